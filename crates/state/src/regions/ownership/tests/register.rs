//! Founding, removing and refounding the group of a region.

use super::*;

fn remove(region: &str) -> Command {
    Command::ChangeRegion(RegionChange::Remove { region: named(region) })
}

fn refound() -> Command {
    Command::ChangeRegion(RegionChange::Refound { region: named("eu") })
}

#[test]
fn a_region_with_members_gets_a_group_whose_id_is_never_used_again() {
    let mut state = group(GroupId::GLOBAL);
    seat(&mut state, &[(1, "eu"), (2, "global"), (3, "eu")]);
    assert!(refusal(&mut state, add("ap")).contains("no member"));
    assert!(refusal(&mut state, add("global")).contains("group of all agents"));
    assert_eq!(attempt(&mut state, add("eu")), Ok(Reply::Stored { revision: 2, changed: true }));
    assert_eq!(attempt(&mut state, add("eu")), Ok(Reply::Stored { revision: 2, changed: false }));
    let view = state.view();
    let founders: Vec<_> = view.region_groups.values().flat_map(|one| &one.founders).collect();
    assert_eq!(founders, [&AgentId(1), &AgentId(3)]);
    apply(&mut state, remove("eu"));
    assert!(refusal(&mut state, remove("eu")).contains("has no group"));
    assert_eq!(attempt(&mut state, add("eu")), Ok(Reply::Stored { revision: 3, changed: true }));
    assert!(refusal(&mut group(EU), add("eu")).contains("only the global group"));
}

#[test]
fn a_group_stays_while_it_receives_or_owns_a_zone() {
    let mut two = Two::new();
    apply(&mut two.global, release(&apex(), EU));
    assert!(refusal(&mut two.global, remove("eu")).contains("on its way"));
    two.settle();
    assert!(refusal(&mut two.global, remove("eu")).contains("owns zone example.test"));
    two.send(&apex(), GroupId::GLOBAL);
    apply(&mut two.global, remove("eu"));
}

#[test]
fn a_group_is_founded_anew_only_when_its_last_voters_have_no_majority() {
    let mut state = Two::new().global;
    let note = |founding| {
        let voters = [3, 4, 5].map(AgentId).into();
        Command::ChangeRegion(RegionChange::NoteVoters { region: named("eu"), founding, voters })
    };
    assert!(refusal(&mut state, refound()).contains("1 of the 1 voters"));
    apply(&mut state, note(1));
    seat(&mut state, &[(2, "us"), (4, "eu"), (5, "eu")]);
    assert!(refusal(&mut state, refound()).contains("2 of the 3 voters"), "the founder is gone");
    seat(&mut state, &[(2, "us"), (5, "eu"), (6, "eu")]);
    apply(&mut state, refound());
    let entry = state.data.ownership.group(EU).expect("the id stays");
    assert_eq!((entry.founding, &entry.founders), (2, &[5, 6].map(AgentId).into()));
    assert!(matches!(attempt(&mut state, note(1)), Err(Rejection::Superseded(_))));
}

#[test]
fn a_restored_group_gives_out_no_id_of_the_lost_one() {
    let backup = Two::new().global;
    let mut lost = backup.clone();
    let mut restored = crate::testing::restored(&backup, HOUR);
    let [first, second] = [&mut lost, &mut restored].map(|state| attempt(state, add("us")));
    assert!(first.is_ok() && second.is_ok() && first != second, "{first:?} {second:?}");
}

#[test]
fn a_working_voter_stays_while_its_regions_quorum_depends_on_it() {
    let mut state = Two::new().global;
    seat(&mut state, &[(1, "eu"), (2, "us"), (3, "eu"), (4, "eu")]);
    state.data.unindexed().membership.voters = [AgentId(2)].into();
    for id in [3, 4] {
        name_servers::serve(&mut state, id.into(), "eu", id);
    }
    state.ownership().voters.insert(named("eu"), [1, 3, 4].map(AgentId).into());
    let remove = |id| {
        Command::RequestMembership(crate::cluster::membership::MembershipChange::Remove(AgentId(
            id,
        )))
    };
    apply(&mut state, remove(3));

    state.data.unindexed().agents.get_mut(&AgentId(4)).expect("admitted").boot = Some(BootId(1));
    let refused = attempt(&mut state, remove(3)).expect_err("a4 is silent");
    assert!(refused.to_string().contains("because a4 does not respond"), "{refused}");
    apply(&mut state, remove(4));
}
