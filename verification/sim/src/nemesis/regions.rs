//! Carries out the faults that only a run with regions has.

use std::sync::Arc;
use std::time::Duration;

use holdfast_state::cluster::membership::MembershipChange;
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use tokio::time::sleep;

use super::{Nemesis, struck};
use crate::catalogue::{self, SHOP};
use crate::machine::Machine;
use crate::placement::Placement;
use crate::plan::Whom;
use crate::regions::faults::{RegionFault, cut_off};
use crate::regions::wanderer;
use crate::stage::{Live, Stage};
use crate::trace::note;
use crate::world::Trouble;
use crate::{members, writers};

/// How long an agent may be without a lease, as while the writer changes.
const LEASE: Duration = Duration::from_secs(8);
/// How long an agent runs after a copy of its disk was taken.
const AFTER_COPY: Duration = Duration::from_secs(3);
/// Time in which an agent on a lost disk has to be refused.
const REFUSAL: Duration = Duration::from_secs(5);
/// Time in which a region's members follow the global ones; faults come and go meanwhile.
const FOLLOWING: Duration = Duration::from_secs(120);

impl Nemesis {
    pub(super) async fn strike_region(&mut self, fault: RegionFault) -> Result<(), String> {
        let (stage, kind) = (self.stage.clone(), fault.kind());
        match fault {
            RegionFault::Cut(region) => cut_off(&stage, &stage.regions[region]),
            RegionFault::Endpoints { region, hung } => {
                let failing = catalogue::addresses(&stage.regions[region].services[SHOP], 0);
                stage.world.trouble(&failing, if hung { Trouble::Hangs } else { Trouble::Refuses });
            }
            RegionFault::RestartInLease(whom) => {
                let (agent, first) = (struck(&stage, whom), &stage.regions[0]);
                let answers = |live: Live| writers::answered(&live.answers, &first.vault).is_some();
                let holds = || first.agent(agent).is_some_and(answers);
                // Without a lease the fault is not felt, and the run does not count.
                if first.until("a lease", LEASE, holds).await.is_ok() {
                    self.of(agent).crash(&stage, kind);
                    self.start_again(agent).await?;
                }
            }
            RegionFault::LoseDisk { whom, older, both } => {
                self.lose_disk(whom, older, both).await?;
                stage.coverage.felt(kind);
            }
            RegionFault::MoveZone { ahead_ms } => {
                wanderer::release(&stage);
                sleep(Duration::from_millis(ahead_ms)).await;
            }
        }
        Ok(())
    }

    fn of(&mut self, agent: AgentId) -> &mut Machine {
        self.machines.get_mut(&agent).expect("every agent has a machine")
    }

    async fn start_again(&mut self, agent: AgentId) -> Result<(), String> {
        let stage = self.stage.clone();
        self.of(agent).mend(&stage);
        self.of(agent).tend(&stage).await
    }

    /// S11: an agent that has lost what it promised takes part in nothing. Then it is replaced.
    async fn lose_disk(&mut self, whom: Whom, older: bool, both: bool) -> Result<(), String> {
        self.settle().await?;
        let (stage, agent) = (self.stage.clone(), struck(&self.stage, whom));
        let region = stage.region_of(agent).cloned().ok_or("the run has no regions")?;
        // Others know of its promises once they have heard it.
        let hears = |live: &Live| live.group.status().read(|status| status.quorum_ok);
        for group in [&stage, &region] {
            group.until_all("every agent hears a leader", FOLLOWING, hears).await?;
        }
        self.of(agent).crash(&stage, "crash");
        let disks = self.of(agent).other_disks(&stage.plan, older);
        if older {
            self.start_again(agent).await?;
            sleep(AFTER_COPY).await;
            self.of(agent).crash(&stage, "crash");
        }
        for group in [&stage, &region] {
            group.net.admit(None);
            group.enrol(agent, false);
        }
        self.of(agent).spoil(disks, both);
        match self.start_again(agent).await {
            Err(why) if both => note!(stage.trace, "refused: {why}"),
            started => {
                started?;
                let machine = &self.machines[&agent];
                let what = format!("S11: agent {agent} is refused on a lost disk");
                stage.until(&what, REFUSAL, || machine.is_refused(both)).await?;
            }
        }
        self.of(agent).crash(&stage, "crash");
        self.machines.remove(&agent);
        self.newest = Placement::successor(agent);
        self.boot(self.newest).await?;
        self.replacing = Some(tokio::spawn(replace(stage, region, agent)));
        Ok(())
    }
}

/// Replaces an agent in the global group, and waits until its region's group has followed.
async fn replace(stage: Arc<Stage>, region: Arc<Stage>, leaving: AgentId) -> Result<(), String> {
    let joining = Placement::successor(leaving);
    members::change(&stage, &[MembershipChange::Remove(leaving)]).await?;
    members::add(&stage, joining).await?;
    [&stage, &region].into_iter().for_each(|group| group.enrol(joining, true));
    if stage.votes(joining) {
        members::change(&stage, &[MembershipChange::Promote(joining)]).await?;
    }
    let has_followed = |live: &Live| {
        let view = live.view();
        view.members.iter().eq(&region.agents()) && view.voters.iter().eq(&region.agents())
    };
    region
        .until_all("the region's voters follow the global members", FOLLOWING, has_followed)
        .await?;
    [&stage, &region].into_iter().for_each(|group| group.note_members());
    Ok(())
}
