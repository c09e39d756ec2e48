//! Chooses the agent to restart next.

use super::agent::{Agent, Health};

#[derive(Debug, Clone, Copy)]
pub(super) enum Step<'a> {
    Restart(&'a Agent),
    Wait,
    Finish,
}

pub(super) fn next(agents: &[Agent]) -> Step<'_> {
    if agents.iter().all(|agent| agent.health == Health::Ready && !agent.is_outdated) {
        return Step::Finish;
    }
    let chosen = agents.iter().rfind(|agent| agent.is_outdated && may_restart(agent, agents));
    chosen.map_or(Step::Wait, Step::Restart)
}

fn may_restart(agent: &Agent, agents: &[Agent]) -> bool {
    let mut others = agents.iter().filter(|other| other.name != agent.name);
    if agent.health == Health::Stopped {
        // The new template may be the repair, unless it does not start either.
        others.all(|it| it.is_outdated || !matches!(it.health, Health::Stopped | Health::Absent))
    } else {
        others.all(|other| other.health == Health::Ready)
    }
}

#[cfg(test)]
mod tests {
    use super::Health::{Absent, Ready, Settling, Stopped, Unconfirmed, Unready};
    use super::*;

    /// The next step for agents of which the first `outdated` have an earlier template.
    fn step(outdated: usize, healths: &[Health]) -> String {
        let agent = |(ordinal, health): (usize, &Health)| Agent {
            name: ordinal.to_string(),
            health: *health,
            is_outdated: ordinal < outdated,
            resource_version: None,
        };
        let agents: Vec<Agent> = healths.iter().enumerate().map(agent).collect();
        match next(&agents) {
            Step::Restart(agent) => format!("restart {}", agent.name),
            Step::Wait => "wait".to_owned(),
            Step::Finish => "finish".to_owned(),
        }
    }

    #[test]
    fn ready_agents_restart_from_the_highest_ordinal() {
        let steps = [3, 2, 1, 0].map(|outdated| step(outdated, &[Ready; 3]));
        assert_eq!(steps, ["restart 2", "restart 1", "restart 0", "finish"]);
    }

    #[test]
    fn no_ready_agent_restarts_while_another_is_not_ready() {
        for health in [Absent, Stopped, Unready, Settling, Unconfirmed] {
            assert_eq!(step(2, &[Ready, Ready, health]), "wait");
            assert_eq!(step(3, &[Ready, Ready, Ready, Ready, health]), "wait");
            assert_eq!(step(0, &[health, Ready, Ready]), "wait");
        }
    }

    #[test]
    fn the_only_failing_agent_goes_first() {
        for health in [Stopped, Unready, Unconfirmed] {
            assert_eq!(step(3, &[health, Ready, Ready]), "restart 0");
        }
    }

    #[test]
    fn unready_agents_may_still_form_the_quorum() {
        assert_eq!(step(3, &[Unready; 3]), "wait");
        assert_eq!(step(2, &[Unready, Ready, Stopped]), "wait");
    }

    #[test]
    fn stopped_agents_get_the_new_template_only_while_it_starts() {
        assert_eq!(step(3, &[Stopped; 3]), "restart 2");
        assert_eq!(step(2, &[Stopped, Stopped, Unready]), "restart 1");
        assert_eq!(step(2, &[Stopped, Unready, Stopped]), "wait");
        assert_eq!(step(2, &[Stopped, Unready, Absent]), "wait");
    }
}
