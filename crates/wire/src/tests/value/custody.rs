//! Arbitrary commands and events of sealing keys, and of rights for a limited time.

use holdfast_ops::resource::{Resource, ResourceSpec, Role, Verb};
use holdfast_state::access::elevation::{
    AccessChange, AccessDecision, AccessRequest, AccessWish, Lockdown,
};
use holdfast_state::access::sealing::{Resealed, SealingChange};

use super::*;

fn key_id() -> impl Strategy<Value = SealingKeyId> {
    any::<[u8; 8]>().prop_map(SealingKeyId)
}

fn wish() -> impl Strategy<Value = AccessWish> {
    (resource_name(), vec(text(), 0..3), ms(), text())
        .prop_map(|(role, on, lasting, reason)| AccessWish { role, on, lasting, reason })
}

fn decision() -> impl Strategy<Value = AccessDecision> {
    select(vec![AccessDecision::Approve, AccessDecision::Deny, AccessDecision::Revoke])
}

pub(super) fn custody_command() -> impl Strategy<Value = Command> {
    let resealed = (text(), vec((text(), text()), 0..3));
    let sealing = prop_oneof![
        (any::<u64>(), vec(key_id(), 0..3))
            .prop_map(|(agent, keys)| SealingChange::Hold { agent: AgentId(agent), keys }),
        key_id().prop_map(SealingChange::Use),
        vec(resealed.prop_map(|(name, texts)| Resealed { name, texts }), 0..3)
            .prop_map(SealingChange::Reseal),
    ];
    let access = prop_oneof![
        wish().prop_map(AccessChange::Request),
        (any::<u64>(), decision(), text())
            .prop_map(|(id, decision, comment)| AccessChange::Review { id, decision, comment }),
        (any::<u64>(), ms(), text()).prop_map(|(id, lasting, reason)| {
            AccessChange::Lock { incident: IncidentId(id), lasting, reason }
        }),
        text().prop_map(|reason| AccessChange::Unlock { reason }),
    ];
    prop_oneof![sealing.prop_map(Command::ChangeSealing), access.prop_map(Command::ChangeAccess)]
}

pub(super) fn heritage_command() -> impl Strategy<Value = Command> {
    let lockdown = (any::<u64>(), text(), text(), stamp(), stamp()).prop_map(
        |(id, commander, reason, set_at, expires_at)| Lockdown {
            incident: IncidentId(id),
            commander,
            reason,
            set_at,
            expires_at,
        },
    );
    let role = resource_name().prop_map(|name| Resource {
        name,
        spec: ResourceSpec::Role(Role { allow: vec![Verb::Read] }),
    });
    let place = (any::<u64>(), any::<u64>(), any::<[u8; 32]>());
    (place, vec(role, 0..3), of(lockdown), settings(), of(key_id())).prop_map(
        |((generation, index, sum), resources, lockdown, settings, key)| {
            Command::Inherit(Box::new(holdfast_state::regions::inherited_config::InheritedConfig {
                generation,
                index,
                sum: holdfast_types::hash::Hash(sum),
                resources,
                lockdown,
                settings,
                sealing: holdfast_state::access::sealing::SealingState {
                    key,
                    ..Default::default()
                },
            }))
        },
    )
}

pub(super) fn custody_event() -> impl Strategy<Value = Event> {
    let request = (any::<u64>(), wish(), stamp(), of(decision()), of(stamp()), (text(), text()));
    prop_oneof![
        key_id().prop_map(|key| Event::SealingKeyUsed { key }),
        (key_id(), vec(text(), 0..3))
            .prop_map(|(key, names)| Event::SecretsResealed { key, names }),
        request.prop_map(|(id, wish, requested_at, decision, until, (by, reviewer))| {
            let comment = format!("{by}{reviewer}!");
            let request =
                AccessRequest { id, by, wish, requested_at, decision, reviewer, comment, until };
            Event::AccessChanged(Box::new(request))
        }),
        (any::<u64>(), text(), text(), stamp(), stamp()).prop_map(
            |(id, commander, reason, set_at, expires_at)| {
                let incident = IncidentId(id);
                Event::LockdownBegan(Lockdown { incident, commander, reason, set_at, expires_at })
            }
        ),
        (any::<u64>(), text())
            .prop_map(|(id, reason)| Event::LockdownEnded { incident: IncidentId(id), reason }),
    ]
}
