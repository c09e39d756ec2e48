//! Chooses among configured and discovered agents.
//!
//! A discovered agent takes no time from a configured one, and gets no request before it has named
//! the right cluster.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_wire::pb::metadata::{ABOUT_METADATA, DECLARES_METADATA, GROUP_METADATA};
use holdfast_wire::pb::v1 as pb;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::{Answer, Attempt, Client, HEAD_START, Member, should_try_next_member};
use crate::failure::{Failure, problem_of};
use crate::refresher::Refresher;
use crate::roster::{Roster, SharedRoster};
use crate::stubs::cluster;

impl Client {
    /// Also uses the agents that this refresher discovers.
    #[must_use]
    pub fn following(self, refresher: &Refresher) -> Self {
        Self { roster: Arc::clone(&refresher.roster), ..self }
    }

    pub(crate) fn clone_for_background_refresh(self, roster: Arc<SharedRoster>) -> Self {
        Self { roster, is_background: true, ..self.of_all_groups() }
    }

    /// The addresses of the configured and the discovered agents.
    pub fn members(&self) -> Vec<String> {
        self.roster.lock().addresses(&self.connection.members)
    }

    pub(crate) fn roster(&self) -> Roster {
        self.roster.lock().clone()
    }

    /// The member that answered last.
    pub fn last_asked(&self) -> String {
        self.addresses_preferred_first().into_iter().next().unwrap_or_default()
    }

    /// Asks this member first from now on, if it is one of those addressed.
    pub fn prefer(&self, address: &str) {
        if let Some(known) = self.members().into_iter().find(|one| one == address) {
            *self.preferred.lock() = Some(known);
        }
    }

    /// Begins with the next member from now on, where the one that answered last has failed since.
    pub fn pass_over(&self) {
        if let Some(next) = self.addresses_preferred_first().get(1) {
            self.prefer(next);
        }
    }

    /// All addresses, starting at the preferred one.
    fn addresses_preferred_first(&self) -> Vec<String> {
        let mut all = self.members();
        let preferred = self.preferred.lock();
        let first = all.iter().position(|one| Some(one) == preferred.as_ref());
        all.rotate_left(first.unwrap_or(0));
        all
    }

    /// The order of one call: the preferred agent, then the configured, discovered and demoted ones.
    fn order(&self) -> Vec<String> {
        let mut all = self.addresses_preferred_first();
        let roster = self.roster.lock();
        if let Some((_, others)) = all.split_first_mut() {
            others.sort_by_key(|one| {
                (roster.demoted.contains(one), !self.is_configured_address(one))
            });
        }
        all
    }

    pub(super) fn is_configured_address(&self, address: &str) -> bool {
        self.connection.members.iter().any(|one| one == address)
    }

    /// The number of agents among which this one divides the remaining time, itself included.
    pub(super) fn count_agents_sharing_deadline(
        &self,
        address: &str,
        untried: &VecDeque<String>,
    ) -> usize {
        let is_alike =
            |one: &&String| self.is_configured_address(one) == self.is_configured_address(address);
        1 + untried.iter().filter(is_alike).count()
    }

    /// Returns the connection to an address, and closes those to former members.
    pub(super) fn member(&self, address: &str) -> Result<Member, Failure> {
        let mut pool = self.pool.lock();
        if let Some(member) = pool.get(address) {
            return Ok(member.clone());
        }
        let current = self.members();
        pool.retain(|address, _| current.contains(address));
        let member = Member::new(address, &self.connection.security)?;
        pool.insert(address.to_owned(), member.clone());
        Ok(member)
    }

    /// Asks every agent once.
    ///
    /// A client in a hurry holds a lease, and repeats a failed call at once. Silent discovered agents
    /// must not put that off, so it meanwhile retries the configured ones that have failed.
    pub(super) async fn try_each_agent<'a>(
        &self,
        what: &str,
        attempt: &dyn Fn(Channel) -> Attempt<'a>,
        was_open: bool,
    ) -> Result<Answer<()>, Failure> {
        let order = self.order();
        if self.patience == Duration::MAX || order.iter().all(|one| self.is_configured_address(one))
        {
            return self.ask_in_turn(order, what, attempt, was_open, &drop).await;
        }
        let failed = RefCell::new(Vec::new());
        let requeue = |address: String| {
            if self.is_configured_address(&address) {
                failed.borrow_mut().push(address);
            }
        };
        let retries = Box::pin(async {
            loop {
                tokio::time::sleep(HEAD_START).await;
                if let Ok(answer) =
                    self.ask_in_turn(failed.take(), what, attempt, true, &requeue).await
                {
                    return answer;
                }
            }
        });
        tokio::select! {
            biased;
            answer = self.ask_in_turn(order, what, attempt, was_open, &requeue) => answer,
            answer = retries => Ok(answer),
        }
    }

    /// Asks one agent about the global group.
    pub(crate) async fn describe(
        &self,
        channel: Channel,
    ) -> Result<Response<pb::GetClusterResponse>, Status> {
        let mut request = self.request(pb::GetClusterRequest::default());
        for header in [GROUP_METADATA, ABOUT_METADATA, DECLARES_METADATA] {
            request.metadata_mut().remove(header);
        }
        cluster(channel).get_cluster(request).await
    }

    /// Errors: a remembered address may belong to another cluster by now.
    pub(super) async fn verify_cluster_identity(&self, member: &Member) -> Result<(), Status> {
        if self.is_configured_address(&member.address) || member.is_verified.load(Ordering::Relaxed)
        {
            return Ok(());
        }
        let (reason, message) = match self.describe(member.channel(&self.connection.security)).await
        {
            Ok(seen) if seen.get_ref().cluster == self.roster.lock().cluster => {
                member.is_verified.store(true, Ordering::Relaxed);
                return Ok(());
            }
            Ok(_) => (
                "OTHER_CLUSTER".to_owned(),
                format!("{} belongs to another cluster", member.address),
            ),
            Err(status) if should_try_next_member(&status) => return Err(status),
            Err(status) => (problem_of(&status), status.message().to_owned()),
        };
        let details = ErrorDetails::with_error_info(reason, "holdfast", []);
        Err(Status::with_error_details(Code::Unavailable, message, details))
    }
}
