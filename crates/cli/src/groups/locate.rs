//! Finds the group that an id belongs to. Each group numbers its own runs, incidents and the like.
//!
//! An id that two groups have is refused. So is a change while a group that may have the id is
//! unreachable.

use std::fmt;

use futures_util::future::join_all;
use holdfast_ops::alert::AlertKey;
use holdfast_ops::resource::ResourceKey;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Response, Status};

use super::first_response_timeout;
use crate::client::{Client, alerts, approvals, drills, incidents, plans, resources, retention};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::note;
use crate::session::Session;
use crate::survey::fetch_cluster;

/// The next step where the group of an id is unknown.
const NAME_IT: &str = "name its group with --in GROUP";

/// An id without its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum BareId {
    Alert(AlertKey),
    Approval(u64),
    Change(u64),
    Drill(u64),
    Hold(u64),
    Incident(u64),
    Run(u64),
    /// A resource that region groups inherit if the global group has it.
    Shared(ResourceKey),
}

impl fmt::Display for BareId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alert(key) => write!(f, "alert {key}"),
            Self::Approval(id) => write!(f, "approval request {id}"),
            Self::Change(id) => write!(f, "change {id}"),
            Self::Drill(id) => write!(f, "drill run {id}"),
            Self::Hold(id) => write!(f, "legal hold {id}"),
            Self::Incident(id) => write!(f, "incident {id}"),
            Self::Run(id) => write!(f, "run {id}"),
            Self::Shared(key) => write!(f, "{key}"),
        }
    }
}

impl BareId {
    /// Returns the group to ask; `None` if the cluster has only one.
    ///
    /// Errors: the id is ambiguous, or with `is_strict` a group does not say whether it has the id.
    pub(super) async fn locate(
        &self,
        client: &Client,
        is_strict: bool,
    ) -> Result<Option<String>, Failure> {
        let global = client.in_group(GLOBAL_NAME);
        // Even a refusal names the groups.
        if let Err(failure) = fetch_cluster(&global, false).await
            && failure.exit() == Exit::Unavailable
        {
            return Err(failure);
        }
        let regions = client.other_groups();
        if regions.is_empty() {
            return Ok(None);
        }
        if matches!(self, Self::Shared(_)) && self.is_in(&global, is_strict).await? == Some(true) {
            return Ok(Some(GLOBAL_NAME.to_owned()));
        }
        let names = std::iter::once(GLOBAL_NAME.to_owned()).chain(regions);
        let answers = join_all(names.map(async |name: String| {
            let has = self.is_in(&global.in_group(&name), is_strict).await;
            has.map(|has| (name, has))
        }));
        let answers = answers.await.into_iter().collect::<Result<Vec<_>, Failure>>()?;
        self.choose(&answers, is_strict).map(Some)
    }

    fn choose(
        &self,
        answers: &[(String, Option<bool>)],
        is_strict: bool,
    ) -> Result<String, Failure> {
        let [holders, silent] = [Some(true), None].map(|wanted| {
            let groups = answers.iter().filter(|(_, has)| *has == wanted);
            groups.map(|(name, _)| name.as_str()).collect::<Vec<_>>()
        });
        if holders.len() > 1 {
            let message = format!("{self} is in more than one group: {}", holders.join(", "));
            let failure = Failure::new(Exit::Blocked, message);
            return Err(failure.fact("reason:", "AMBIGUOUS".to_owned()).next(NAME_IT));
        }
        let chosen = holders.first().copied().unwrap_or(GLOBAL_NAME);
        if !silent.is_empty() {
            let message =
                format!("{self} may be in a group that is not responding: {}", silent.join(", "));
            if is_strict {
                let next = match holders.first() {
                    Some(name) => format!("if you mean the one in group {name}, add --in {name}"),
                    None => NAME_IT.to_owned(),
                };
                return Err(Failure::new(Exit::Unavailable, message).next(next));
            }
            note(&format!("! {message}; using group {chosen}"));
        }
        Ok(chosen.to_owned())
    }

    /// Returns whether a group has the id, as far as the caller may see; `None` if it does not say.
    ///
    /// Any replica shows that an id exists. Only a quorum shows that it does not.
    ///
    /// Errors: with `is_strict`, the caller may not read a run. Each group counts runs from 1, so a
    /// guess would often hit another one.
    async fn is_in(&self, group: &Client, is_strict: bool) -> Result<Option<bool>, Failure> {
        let must_read = is_strict && matches!(self, Self::Drill(_) | Self::Run(_));
        for consistency in [pb::Consistency::Stale, pb::Consistency::Linearizable] {
            group.begin_again();
            let asked = group.call_idempotent("find the group that has this id", async |channel| {
                self.ask(group, channel, consistency.into()).await
            });
            let Ok(said) = timeout(first_response_timeout(group), asked).await else {
                return Ok(None);
            };
            match said {
                Ok(answer) if answer.value => return Ok(Some(true)),
                Ok(_) => {}
                Err(failure) if failure.is_about_absence() => {}
                Err(failure) if failure.is_denied() && must_read => {
                    return Err(failure.also(format!("or {NAME_IT}")));
                }
                Err(failure) => return Ok(failure.is_denied().then_some(false)),
            }
        }
        Ok(Some(false))
    }

    async fn ask(
        &self,
        client: &Client,
        channel: Channel,
        consistency: i32,
    ) -> Result<Response<bool>, Status> {
        Ok(match self {
            Self::Alert(key) => {
                let key = key.to_string();
                let message = pb::GetAlertRequest { consistency, key, ..Default::default() };
                alerts(channel).get_alert(client.request(message)).await?.map(|_| true)
            }
            Self::Approval(id) => {
                let message = pb::ListApprovalsRequest::default();
                let all = approvals(channel).list_approvals(client.request(message)).await?;
                all.map(|all| all.entries.iter().flat_map(|it| &it.request).any(|it| it.id == *id))
            }
            Self::Change(id) => {
                let message = pb::ListOutsideChangesRequest { consistency, ..Default::default() };
                let all = incidents(channel).list_outside_changes(client.request(message)).await?;
                all.map(|all| all.changes.iter().any(|change| change.id == *id))
            }
            Self::Drill(id) => {
                let run = id.to_string();
                let message = pb::GetDrillRunRequest { consistency, run, ..Default::default() };
                drills(channel).get_drill_run(client.request(message)).await?.map(|_| true)
            }
            Self::Hold(id) => {
                let message = pb::GetRetentionRequest { consistency, ..Default::default() };
                let all = retention(channel).get_retention(client.request(message)).await?;
                all.map(|all| all.retention.unwrap_or_default().holds.iter().any(|it| it.id == *id))
            }
            Self::Incident(id) => {
                let message = pb::GetIncidentRequest { consistency, id: *id, ..Default::default() };
                incidents(channel).get_incident(client.request(message)).await?.map(|_| true)
            }
            Self::Run(id) => {
                let message = pb::GetRunRequest { consistency, id: *id, ..Default::default() };
                plans(channel).get_run(client.request(message)).await?.map(|_| true)
            }
            Self::Shared(key) => {
                let key = Some(key.to_proto());
                let message = pb::GetResourceRequest { consistency, key, ..Default::default() };
                resources(channel).get_resource(client.request(message)).await?.map(|_| true)
            }
        })
    }
}

/// Returns the failure that replaces "not found" while a group that may own the object is unavailable.
pub(super) async fn unconfirmed(
    object: &str,
    absent: &Failure,
    session: &Session,
) -> Option<Failure> {
    let told = &session.out.told;
    // Agents know the services and names of a silent group from its last answers.
    if object.starts_with("service/") || object.starts_with("name/") || told.group.get().is_some() {
        return None;
    }
    let (regions, client) = (told.others.get()?.clone(), session.client().ok()?);
    let silent = join_all(regions.into_iter().map(async |name: String| {
        let group = client.in_group(&name);
        let seen = timeout(group.timeout() / 2, fetch_cluster(&group, false)).await;
        (!matches!(seen, Ok(Ok(seen)) if seen.value.quorum)).then_some(name)
    }));
    let name = silent.await.into_iter().flatten().next()?;
    let message = format!(
        "group {name} is unavailable and may have {object}; the global group says: {}",
        absent.message()
    );
    let next = format!("query one of its agents: --endpoint HOST:PORT --in {name}");
    Some(Failure::new(Exit::Unavailable, message).next(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_id_changes_something_only_if_no_other_group_can_have_it() {
        let (yes, no) = (Some(true), Some(false));
        for (global, eu, is_strict, expected) in [
            (no, yes, true, Ok("eu")),
            (yes, no, true, Ok("global")),
            (no, no, true, Ok("global")),
            (yes, yes, false, Err(Exit::Blocked)),
            (yes, None, true, Err(Exit::Unavailable)),
            (None, yes, false, Ok("eu")),
        ] {
            let answers = [("global".to_owned(), global), ("eu".to_owned(), eu)];
            let chosen = BareId::Run(1).choose(&answers, is_strict);
            assert_eq!(chosen.as_deref().map_err(Failure::exit), expected, "{answers:?}");
        }
    }
}
