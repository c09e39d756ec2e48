//! Arbitrary commands and events about calls of hooks.

use holdfast_ops::resource::HookNumber;
use holdfast_state::recovery::hook_call::{CallChange, CallId, CallResult, CallStatus, HookTest};

use super::*;

fn result() -> impl Strategy<Value = CallResult> {
    use CallStatus::{Cancelled, Failed, Refused, Succeeded, TimedOut, Unclaimed};
    let status = select(vec![Succeeded, Failed, Refused, TimedOut, Unclaimed, Cancelled]);
    (status, any::<Option<i64>>(), text()).prop_map(|(status, value, output)| CallResult {
        status,
        value: value.map(HookNumber),
        output,
    })
}

pub(super) fn call_command() -> impl Strategy<Value = Command> {
    let change = || {
        prop_oneof![
            any::<u32>().prop_map(|claim| CallChange::Claim { claim }),
            (any::<u32>(), result())
                .prop_map(|(claim, result)| CallChange::Report { claim, result }),
            any::<u32>().prop_map(|claim| CallChange::Release { claim }),
            any::<u32>().prop_map(|claim| CallChange::ClaimRenewable { claim }),
            any::<u32>().prop_map(|claim| CallChange::Renew { claim }),
        ]
    };
    let pool = || {
        let name = resource_name().prop_map(|name| name.as_str().parse().expect("a label"));
        of(name)
    };
    prop_oneof![
        (service_id(), resource_name(), any::<u64>(), change()).prop_map(
            |(service, name, id, change)| {
                let endpoint = name.as_str().parse().expect("a label");
                Command::ChangeGuardCall { service, endpoint, id: CallId(id), change }
            }
        ),
        (any::<(u64, u64)>(), change()).prop_map(|((agent, id), change)| Command::ChangeCall {
            agent: AgentId(agent),
            id: CallId(id),
            change
        }),
        (resource_name(), text(), of(service_id()), pool(), pool()).prop_map(
            |(hook, action, service, from, to)| {
                Command::TestHook(HookTest { hook, action, service, from, to })
            }
        ),
    ]
}

pub(super) fn call_event() -> impl Strategy<Value = Event> {
    let parts = (resource_name(), (text(), text(), text()), any::<u32>());
    (parts, of(result())).prop_map(|((hook, (key, action, who), number), result)| match result {
        Some(result) => {
            Event::CallEnded { key, hook, action, agent: who, attempts: number, result }
        }
        None => Event::CallOpened { key, hook, action, owner: who, epoch: Epoch(number.into()) },
    })
}
