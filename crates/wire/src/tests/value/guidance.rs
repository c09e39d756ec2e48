//! Placements, faults, and what operators ask about them.

use holdfast_failover::overrides::{Scope, TrafficGoal};
use holdfast_failover::placement::{GuidanceChange, InjectedFault, PoolLayout, SteerRequest};
use proptest::collection::btree_set;

use super::*;

pub(super) fn guided() -> impl Strategy<Value = Event> {
    use GuidanceChange as G;
    let layout = (of(pool_name()), any::<u8>(), btree_set(pool_name(), 0..3))
        .prop_map(|(pool, share, drained)| PoolLayout { pool, share, drained });
    let fault = (resource_name(), btree_set(endpoint_name(), 0..3), stamp())
        .prop_map(|(drill, endpoints, until)| InjectedFault { drill, endpoints, until });
    let told = || (resource_name(), text());
    prop_oneof![
        (resource_name(), any::<u64>(), layout).prop_map(|(plan, run, layout)| G::Placed {
            plan,
            run,
            layout
        }),
        (told(), of(pool_name())).prop_map(|((plan, reason), back)| G::Unplaced {
            plan,
            back,
            reason
        }),
        (pool_name(), any::<bool>(), text())
            .prop_map(|(pool, force, reason)| G::SwitchoverRequested { pool, force, reason }),
        (pool_name(), text()).prop_map(|(pool, reason)| G::FailedBack { pool, reason }),
        fault.prop_map(G::FaultInjected),
        told().prop_map(|(drill, reason)| G::FaultWithdrawn { drill, reason }),
        (pool_name(), text()).prop_map(|(pool, reason)| G::MoveApproved { pool, reason }),
        told().prop_map(|(rule, problem)| G::RuleOverridden { rule, problem }),
        told().prop_map(|(rule, problem)| G::DrainWithheld { rule, problem }),
    ]
    .prop_map(Event::Guided)
}

fn traffic_goal() -> impl Strategy<Value = TrafficGoal> {
    let scope = || pool_name().prop_map(Scope::Pool);
    prop_oneof![
        of(pool_name()).prop_map(TrafficGoal::Failover),
        Just(TrafficGoal::Failback),
        scope().prop_map(TrafficGoal::Drain),
        of(scope()).prop_map(TrafficGoal::Undrain),
    ]
}

pub(super) fn steer() -> impl Strategy<Value = Command> {
    let request =
        prop_oneof![
            (pool_name().prop_map(Order::Pin), ms(), text(), any::<bool>()).prop_map(
                |(order, lasting, ticket, failover)| SteerRequest::Order {
                    order,
                    lasting,
                    ticket,
                    failover
                }
            ),
            pool_name().prop_map(SteerRequest::Approve),
            Just(SteerRequest::Unplace),
            (traffic_goal(), of(ms()), text())
                .prop_map(|(goal, lasting, ticket)| SteerRequest::Move { goal, lasting, ticket }),
            (pool_name(), any::<bool>())
                .prop_map(|(pool, force)| SteerRequest::Switchover { pool, force }),
        ];
    (service_id(), request, text(), vec(resource_name(), 0..3)).prop_map(
        |(service, request, reason, overriding)| Command::Steer {
            service,
            request,
            reason,
            overriding,
        },
    )
}
