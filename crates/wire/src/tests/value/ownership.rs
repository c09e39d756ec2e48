//! Arbitrary changes of region groups and of owners.

use std::sync::Arc;

use holdfast_failover::answers::ZoneOwner;
use holdfast_state::regions::registry::{
    Ownership, OwnershipNews, OwnershipStep, Parcel, RegionChange, ReleaseProof, ZoneMove,
    ZoneRelease,
};
use holdfast_types::hash::Hash;
use holdfast_types::{GroupId, RegionName};

use super::*;

fn eu() -> RegionName {
    RegionName::new("eu").expect("a name")
}

prop_compose! {
    fn release()(
        (from, to, version) in any::<(u32, u32, u32)>(),
        (generation, index, epoch) in any::<(u64, u64, u64)>(),
        (apex, bytes, since) in (dns_name(), vec(any::<u8>(), 0..9), stamp()),
    ) -> ZoneRelease {
        let (from, to, parcel) = (GroupId(from), GroupId(to), Hash::of(&bytes));
        let proof = ReleaseProof { from, generation, index, apex, to, epoch, parcel };
        ZoneRelease { proof, parcel: Parcel { version, bytes: Arc::new(bytes) }, since }
    }
}

pub(super) fn ownership_command() -> impl Strategy<Value = Command> {
    (release(), text(), 0..8_usize).prop_map(|(ZoneRelease { proof, parcel, .. }, declined, n)| {
        let (apex, to, epoch, region) = (proof.apex.clone(), proof.to, proof.epoch, eu());
        let voters = [AgentId(proof.index)].into();
        match n {
            0 => Command::ChangeRegion(RegionChange::Add { region }),
            1 => Command::ChangeRegion(RegionChange::Remove { region }),
            2 => Command::ChangeRegion(RegionChange::Refound { region }),
            3 => {
                Command::ChangeRegion(RegionChange::NoteVoters { region, founding: epoch, voters })
            }
            4 => Command::MoveZone(ZoneMove::Release { apex, to }),
            5 => Command::MoveZone(ZoneMove::Acquire { proof, parcel }),
            6 => Command::MoveZone(ZoneMove::Learn { apex, owner: to, epoch, declined }),
            _ => Command::MoveZone(ZoneMove::Reclaim { apex }),
        }
    })
}

pub(super) fn ownership_event() -> impl Strategy<Value = Event> {
    let step = select(vec![
        OwnershipStep::RegionAdded,
        OwnershipStep::ZoneReclaimed,
        OwnershipStep::ServiceAcquired,
    ]);
    (step, text(), text(), any::<u64>(), text()).prop_map(|(step, group, zone, number, note)| {
        Event::Ownership(Box::new(OwnershipNews { step, group, zone, number, note }))
    })
}

pub(crate) fn kept_ownership() -> impl Strategy<Value = Ownership> {
    (release(), text(), any::<(u32, u64, bool)>()).prop_map(|(release, why, (last, lead, held))| {
        let ReleaseProof { apex, from, epoch, index, .. } = release.proof.clone();
        let carried =
            held.then(|| ("shop".parse().expect("a name"), lead.is_multiple_of(2).then(eu)));
        Ownership {
            last_group: last,
            voters: [(eu(), [AgentId(index)].into())].into(),
            owners: Arc::new([(apex.clone(), ZoneOwner { group: from, epoch, held })].into()),
            releases: [(apex.clone(), release)].into(),
            declined: [(apex, why)].into(),
            lead,
            carried_pauses: carried.into_iter().collect(),
            ..Ownership::default()
        }
    })
}
