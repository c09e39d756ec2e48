//! What is proposed, and what comes of it: reports, orders, members, entries, outcomes.

use holdfast_failover::delivery::{DeliveryProblem, DeliveryReport, LagCause, ProviderReport};

use super::*;

pub(in crate::tests) fn kind() -> impl Strategy<Value = Kind> {
    any::<u16>().prop_map(Kind)
}

prop_compose! {
    pub(in crate::tests) fn prerequisite()(
        name in dns_name(),
        condition in prop_oneof![
            any::<bool>().prop_map(|exists| Condition::Name { exists }),
            (kind(), any::<bool>()).prop_map(|(kind, exists)| Condition::Set { kind, exists }),
            record_data().prop_map(Condition::Holds),
        ],
    ) -> Prerequisite {
        Prerequisite { name, condition }
    }
}

prop_compose! {
    pub(in crate::tests) fn change()(
        name in dns_name(),
        action in prop_oneof![
            (ms(), record_data()).prop_map(|(ttl, data)| Action::Add { ttl, data }),
            Just(Action::RemoveName),
            kind().prop_map(Action::RemoveSet),
            record_data().prop_map(Action::Remove),
        ],
    ) -> Change {
        Change { name, action }
    }
}

prop_compose! {
    pub(in crate::tests) fn zone_update()(
        (zone, key) in (dns_name(), dns_name()),
        prerequisites in vec(prerequisite().boxed(), 0..3), changes in vec(change().boxed(), 0..3),
    ) -> ZoneUpdate {
        ZoneUpdate { zone, key, prerequisites, changes }
    }
}

prop_compose! {
    pub(in crate::tests) fn actor()(
        kind in select(vec![ActorKind::Person, ActorKind::Workload, ActorKind::Agent, ActorKind::System]),
        name in text(), groups in vec(text(), 0..2), token in of(credentials::acting_token()),
    ) -> Actor {
        Actor { kind, name, groups, token: token.map(Box::new) }
    }
}

prop_compose! {
    pub(in crate::tests) fn target()(service in service_id(), endpoint in endpoint_name(), check in check_name()) -> Target {
        Target { service, endpoint, check }
    }
}

pub(in crate::tests) fn failure() -> impl Strategy<Value = Failure> {
    let phases = vec![
        Phase::Resolve,
        Phase::Connect,
        Phase::Tls,
        Phase::Send,
        Phase::FirstByte,
        Phase::Body,
        Phase::Assert,
        Phase::Heartbeat,
    ];
    let kinds = vec![
        FailureKind::Refused,
        FailureKind::Reset,
        FailureKind::Timeout,
        FailureKind::Unreachable,
        FailureKind::NoAddress,
        FailureKind::Certificate,
        FailureKind::Protocol,
        FailureKind::Status,
        FailureKind::Content,
        FailureKind::Slow,
        FailureKind::Silent,
        FailureKind::AwaitsStandby,
        FailureKind::Overloaded,
        FailureKind::Unwritable,
    ];
    (select(phases), select(kinds), text()).prop_map(|(phase, kind, detail)| Failure {
        phase,
        kind,
        detail,
    })
}

pub(in crate::tests) fn abstention() -> impl Strategy<Value = Abstention> {
    use AbstentionKind as Kind;
    let kinds = vec![
        Kind::Late,
        Kind::ClockStep,
        Kind::Denied,
        Kind::Resources,
        Kind::Invalid,
        Kind::Unresolved,
        Kind::NoRoute,
        Kind::CutOff,
    ];
    (select(kinds), text()).prop_map(|(kind, detail)| Abstention { kind, detail })
}

pub(in crate::tests) fn observer_state() -> impl Strategy<Value = ObserverState> {
    select(vec![ObserverState::Unknown, ObserverState::Up, ObserverState::Down])
}

prop_compose! {
    pub(in crate::tests) fn observation()(
        target in target(), fingerprint: u64, state in observer_state(), failure in of(failure().boxed()),
        latency in any::<u64>().prop_map(Duration::from_nanos), since in stamp(), abstention in of(abstention().boxed()),
        role in of(select(vec![EndpointRole::Primary, EndpointRole::Standby, EndpointRole::Lagging])),
        drill_fault in of(stamp()), failure_percent: u8,
    ) -> Observation {
        Observation { target, fingerprint, state, failure, latency, since, abstention, role, drill_fault, failure_percent }
    }
}

pub(in crate::tests) fn extent() -> impl Strategy<Value = Extent> {
    prop_oneof![
        Just(Extent::Changes),
        (of(target().boxed()), any::<bool>())
            .prop_map(|(after, last)| Extent::Page { after, last }),
    ]
}

prop_compose! {
    pub(in crate::tests) fn report()(
        (agent, boot, sequence) in any::<(u64, u64, u64)>(),
        extent in extent(),
        observations in vec(observation().boxed(), 0..4),
        ballot in of(ballot::cast_ballot().boxed()),
    ) -> Report {
        Report { agent: AgentId(agent), boot: BootId(boot), sequence, extent, observations, ballot }
    }
}

pub(in crate::tests) fn scope() -> impl Strategy<Value = Scope> {
    prop_oneof![endpoint_name().prop_map(Scope::Endpoint), pool_name().prop_map(Scope::Pool)]
}

pub(in crate::tests) fn order() -> impl Strategy<Value = Order> {
    prop_oneof![
        pool_name().prop_map(Order::Pin),
        scope().prop_map(Order::ForceUp),
        scope().prop_map(Order::ForceDown),
        scope().prop_map(Order::Drain),
        ms().prop_map(Order::LowerTtl),
    ]
}

fn splice() -> impl Strategy<Value = Splice> {
    (any::<u32>(), any::<u32>(), records()).prop_map(|(at, gone, come)| Splice { at, gone, come })
}

pub(in crate::tests) fn client_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        (zone().boxed(), any::<Option<u64>>())
            .prop_map(|(zone, if_revision)| Command::ApplyZone { zone, if_revision }),
        (any::<u64>(), zone().boxed(), vec(splice(), 0..3), any::<Option<u64>>()).prop_map(
            |(since, head, splices, if_revision)| {
                Command::PatchZone { patch: ZonePatch { since, head, splices }, if_revision }
            }
        ),
        dns_name().prop_map(|name| Command::DeleteZone { name }),
        (dns_name(), tsig_key(), any::<bool>())
            .prop_map(|(name, key, replace)| Command::ApplyTsigKey { name, key, replace }),
        dns_name().prop_map(|name| Command::RemoveTsigKey { name }),
        zone_update().boxed().prop_map(Command::UpdateZone),
        (dns_name(), signing_change().boxed())
            .prop_map(|(zone, change)| Command::ChangeSigning { zone, change }),
        (service().boxed(), any::<Option<u64>>())
            .prop_map(|(service, if_revision)| Command::ApplyService { service, if_revision }),
        (service_id(), any::<Option<u64>>())
            .prop_map(|(id, if_revision)| Command::DeleteService { id, if_revision }),
        (service_id(), pool_name(), endpoint().boxed()).prop_map(|(service, pool, endpoint)| {
            Command::RegisterEndpoint { service, pool, endpoint }
        }),
        (service_id(), endpoint_name())
            .prop_map(|(service, endpoint)| Command::DeregisterEndpoint { service, endpoint }),
        (service_id(), order().boxed(), text(), ms(), text()).prop_map(
            |(service, order, reason, lasting, ticket)| {
                Command::SetOverride { service, order, reason, lasting, ticket }
            }
        ),
        (any::<u64>(), text())
            .prop_map(|(id, reason)| Command::ClearOverride { id: OverrideId(id), reason }),
        (text(), ms()).prop_map(|(reason, lasting)| Command::Pause { reason, lasting }),
        text().prop_map(|reason| Command::Resume { reason }),
        text().prop_map(|reason| Command::ResumeMonitoring { reason }),
        pause_command().boxed(),
        (alert_key(), text(), any::<bool>()).prop_map(|(key, comment, withdraw)| {
            Command::AcknowledgeAlert { key, comment, withdraw }
        }),
        new_incident().prop_map(Command::OpenIncident),
        record_events().boxed(),
        (any::<u64>(), incident_change().boxed())
            .prop_map(|(id, change)| Command::ChangeIncident { id: IncidentId(id), change }),
        change_report().boxed().prop_map(Command::ReportChange),
        vec(outside_alert(), 0..3).prop_map(|alerts| Command::ReportAlerts { alerts }),
    ]
}

fn pause_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        (of(paused_part()), text(), text(), ms()).prop_map(|(part, reason, ticket, lasting)| {
            Command::SetPause { part, reason, ticket, lasting }
        }),
        (paused_part(), text()).prop_map(|(part, reason)| Command::EndPause { part, reason }),
        guidance::steer().boxed(),
        run::run_command().boxed(),
    ]
}

prop_compose! {
    pub(in crate::tests) fn member()(
        name in text(), region in text(), peer_address in text(), api_address in text(), directory: u128,
    ) -> Member {
        Member { name, region, peer_address, api_address, directory }
    }
}

prop_compose! {
    pub(in crate::tests) fn settings()(
        warm_up in ms(), max_moves: Option<u32>, window in ms(), ttl_floor in ms(),
        upgrade_after in of(ms()), max_removed_percent: Option<u8>, panic_percent: Option<u8>,
        evacuate_by_others: bool, exempt_outages: bool, open_registration: bool, strict_admission: bool,
    ) -> Settings {
        Settings {
            warm_up, max_moves, window, ttl_floor, upgrade_after, max_removed_percent, panic_percent, evacuate_by_others,
            exempt_outages,
            open_registration, strict_admission,
        }
    }
}

prop_compose! {
    pub(in crate::tests) fn settings_change()(
        warm_up in of(ms()), max_moves: Option<Option<u32>>, window in of(ms()),
        ttl_floor in of(ms()), upgrade_after in of(ms()), max_removed_percent: Option<Option<u8>>,
        panic_percent: Option<Option<u8>>, evacuate_by_others: Option<bool>, exempt_outages: Option<bool>,
        open_registration: Option<bool>, strict_admission: Option<bool>,
    ) -> SettingsChange {
        SettingsChange {
            warm_up, max_moves, window, ttl_floor, upgrade_after, max_removed_percent, panic_percent, evacuate_by_others,
            exempt_outages,
            open_registration, strict_admission,
        }
    }
}

pub(in crate::tests) fn membership_change() -> impl Strategy<Value = MembershipChange> {
    let id = || (0_u64..6).prop_map(AgentId);
    prop_oneof![
        (id(), member()).prop_map(|(id, member)| MembershipChange::Add { id, member }),
        id().prop_map(MembershipChange::Promote),
        id().prop_map(MembershipChange::Remove),
        id().prop_map(MembershipChange::TransferLeadership),
        (id(), of(text()), of(text())).prop_map(|(id, peer_address, api_address)| {
            MembershipChange::Update { id, peer_address, api_address }
        }),
    ]
}

/// A recovery: generation, survivor, who is left out, and why.
pub(in crate::tests) fn recovery() -> impl Strategy<Value = (u64, AgentId, Vec<AgentId>, String)> {
    let id = || any::<u64>().prop_map(AgentId);
    (any::<u64>(), id(), vec(id(), 0..3), text())
}

/// What Raft says of members: those from 1 to this many, of which the first vote, in a change that is half done or not.
pub(in crate::tests) fn members() -> impl Strategy<Value = (Vec<Member>, usize, bool)> {
    (vec(member(), 1..6), 0_usize..6, any::<bool>())
}

pub(in crate::tests) fn alert_key() -> impl Strategy<Value = AlertKey> {
    (select(AlertFamily::ALL.to_vec()), service_id())
        .prop_map(|(family, id)| AlertKey::new(family.label(), &id.to_string()))
}

pub(in crate::tests) fn severity() -> impl Strategy<Value = Severity> {
    select(Severity::ALL.to_vec())
}

prop_compose! {
    pub(in crate::tests) fn agent_conditions()(
        (boot, sequence) in any::<(u64, u64)>(),
        conditions in vec((select(AgentTrouble::ALL.to_vec()), severity()), 0..4),
    ) -> AgentConditions {
        let condition = |(trouble, severity)| AgentCondition { trouble, severity };
        let conditions = conditions.into_iter().map(condition).collect();
        AgentConditions { boot: BootId(boot), sequence, conditions }
    }
}

prop_compose! {
    pub(in crate::tests) fn outside_alert()(
        labels in vec((label(), label()), 0..3), annotations in vec((text(), text()), 0..3),
        source in text(), began in stamp(), until in stamp(),
    ) -> OutsideAlert {
        let labels = Labels::new(labels).expect("they are short");
        let annotations = annotations.into_iter().collect();
        OutsideAlert { labels, report: OutsideReport { annotations, source, began, until } }
    }
}

prop_compose! {
    pub(in crate::tests) fn destination()(
        receiver in resource_name(), first in resource_name(), route in text(),
        labels in vec((label(), label()), 0..3),
    ) -> Destination {
        let labels = Labels::new(labels).expect("they are short");
        Destination { receiver, group: GroupKey { receiver: first, route, labels } }
    }
}

prop_compose! {
    pub(in crate::tests) fn letter()(
        number: u64, severity in severity(), firing in vec(alert_key(), 0..3), acknowledged: bool,
    ) -> PendingNotification {
        PendingNotification { number, severity, firing: firing.into_iter().collect(), acknowledged }
    }
}

prop_compose! {
    pub(in crate::tests) fn plan()(
        declared: u64, rules in text(), until in stamp(), spans in vec((stamp(), stamp()), 0..4),
    ) -> Plan {
        let spans = spans.into_iter().map(|(from, until)| Span { from, until }).collect();
        Plan { declared, rules, until, spans }
    }
}

fn window(name: ResourceName) -> ResourceKey {
    ResourceKey { kind: ResourceKind::Maintenance, name }
}

pub(in crate::tests) fn outbox_change() -> impl Strategy<Value = OutboxChange> {
    let result = prop_oneof![
        of(text()).prop_map(|message| AttemptResult::Done { message }),
        (stamp(), any::<bool>(), text()).prop_map(|(retry_at, perhaps_done, reason)| {
            AttemptResult::Later { retry_at, perhaps_done, reason }
        }),
        text().prop_map(AttemptResult::Refused),
        (stamp(), vec(text(), 1..3), text()).prop_map(|(retry_at, missing, reason)| {
            let missing = missing.into_iter().collect();
            AttemptResult::Incomplete { retry_at, missing, reason }
        }),
    ];
    prop_oneof![
        letter().prop_map(OutboxChange::Write),
        any::<u64>().prop_map(OutboxChange::Begin),
        (any::<u64>(), result).prop_map(|(term, result)| OutboxChange::End(term, result)),
        Just(OutboxChange::Retry),
    ]
}

pub(in crate::tests) fn group_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        report().boxed().prop_map(Command::RecordObservations),
        delivery_report().boxed(),
        (any::<u64>(), vec((target(), any::<bool>()), 0..3))
            .prop_map(|(term, beats)| Command::RecordHeartbeats { term, beats }),
        (any::<u64>(), service_id(), convergence().boxed()).prop_map(
            |(term, service, convergence)| Command::RecordConvergence {
                term,
                service,
                convergence
            }
        ),
        (any::<u64>(), dns_name(), any::<u64>(), fetched().boxed()).prop_map(
            |(term, zone, declared, fetched)| Command::RecordZoneCopy {
                term,
                zone,
                declared,
                fetched
            }
        ),
        (any::<u64>(), dns_name(), any::<u64>(), of(text())).prop_map(
            |(term, zone, declared, problem)| Command::RecordZoneSource {
                term,
                zone,
                declared,
                problem
            }
        ),
        any::<(u64, u64, u64)>().prop_map(|(term, agent, boot)| Command::SilenceObserver {
            term,
            agent: AgentId(agent),
            boot: BootId(boot)
        }),
        (any::<u64>(), agent_name(), region(), any::<bool>()).prop_map(
            |(id, name, region, observer)| Command::AdmitAgent {
                id: AgentId(id),
                name,
                region,
                observer
            }
        ),
        prop_oneof![membership_change().prop_map(Command::RequestMembership), lease_end().boxed()],
        any::<u64>().prop_map(|id| Command::RemoveAgent { id: AgentId(id) }),
        any::<(u64, u64)>()
            .prop_map(|(term, leader)| Command::BeginTerm { term, leader: AgentId(leader) }),
        settings_change().prop_map(Command::ChangeSettings),
        replay_command().boxed(),
        credentials::credential_command().boxed(),
        drill_command().boxed(),
        backups::backup_command().boxed(),
        retention_command().boxed(),
        prop_oneof![
            Just(Command::AdvanceTime),
            Just(Command::KeepWatch),
            Just(Command::RecordAcceptance),
            any::<(u64, bool, bool, bool)>().prop_map(|(agent, voter, prober, dns)| {
                let roles = holdfast_state::cluster::agent_roles::AgentRoles { voter, prober, dns };
                Command::DeclareRoles { agent: AgentId(agent), roles }
            }),
            (any::<u64>(), vec(any::<IpAddr>(), 0..3))
                .prop_map(|(agent, addresses)| {
                    Command::DeclareDnsAddresses { agent: AgentId(agent), addresses }
                })
                .boxed(),
            custody::custody_command().boxed(),
            prop_oneof![custody::heritage_command(), approvals::approval_command()].boxed(),
            ownership::ownership_command().boxed(),
            prop_oneof![attestation::attest(), registration::lease_command()].boxed(),
            call::call_command().boxed(),
            (any::<u64>(), service_id(), dns_name(), vec(any::<IpAddr>(), 0..3))
                .prop_map(|(agent, service, name, addresses)| {
                    let lookups = vec![holdfast_failover::host_names::HostLookup {
                        service,
                        name,
                        addresses,
                    }];
                    Command::RecordAddresses { agent: AgentId(agent), lookups }
                })
                .boxed()
        ],
        any::<u32>().prop_map(|version| Command::RaiseLogicVersion { version }),
        (any::<u64>(), agent_conditions()).prop_map(|(agent, reported)| {
            Command::ReportConditions { agent: AgentId(agent), reported }
        }),
        (destination().boxed(), outbox_change().boxed())
            .prop_map(|(to, change)| Command::ChangeOutbox { to, change }),
        (any::<u64>(), resource_name(), plan())
            .prop_map(|(term, name, plan)| Command::RecordPlan { term, key: window(name), plan }),
        recovery().prop_map(|(generation, survivor, left_out, reason)| {
            Command::RecoverGroup { generation, survivor, left_out, reason }
        }),
    ]
}

prop_compose! {
    pub(in crate::tests) fn entry()(
        at in stamp(), request_id: Option<u128>, digest: Option<u64>, actor in actor().boxed(),
        command in prop_oneof![client_command().boxed(), group_command().boxed()],
    ) -> Entry {
        Entry { at, request_id: request_id.map(RequestId), digest, actor, command }
    }
}

pub(in crate::tests) fn outcome() -> impl Strategy<Value = Outcome> {
    let refused = prop_oneof![
        (text(), text())
            .prop_map(|(field, problem)| Rejection::InvalidSpec(SpecError { field, problem })),
        (text(), text()).prop_map(|(kind, name)| Rejection::NotFound { kind, name }),
        (text(), any::<u64>(), any::<u64>()).prop_map(|(name, expected, stored)| {
            Rejection::StaleRevision { name, expected, stored }
        }),
        (text(), text(), text()).prop_map(|(name, owner, next_step)| Rejection::NameInUse {
            name,
            owner,
            next_step
        }),
        (text(), text()).prop_map(|(problem, next_step)| Rejection::Signing { problem, next_step }),
        (text(), text()).prop_map(|(problem, next_step)| Rejection::Frozen { problem, next_step }),
        (text(), text()).prop_map(|(problem, next_step)| Rejection::Run { problem, next_step }),
        (text(), text())
            .prop_map(|(problem, next_step)| Rejection::Ownership { problem, next_step }),
        (text(), text()).prop_map(|(problem, next_step)| Rejection::Unsafe { problem, next_step }),
        any::<u64>().prop_map(Rejection::RequestIdReused),
        text().prop_map(Rejection::QuotaExceeded),
        (any::<u64>(), text())
            .prop_map(|(id, problem)| Rejection::ApprovalRequired { id, problem }),
        (text(), text())
            .prop_map(|(problem, next_step)| Rejection::Approval { problem, next_step }),
        any::<u64>().prop_map(Rejection::MonitoringStopped),
        (text(), text()).prop_map(|(name, zones)| Rejection::OutsideZones { name, zones }),
        (text(), text(), text()).prop_map(|(name, user, next_step)| Rejection::InUse {
            name,
            user,
            next_step
        }),
        (select(UpdateCode::ALL.to_vec()), text())
            .prop_map(|(code, problem)| Rejection::Update(UpdateRefusal { code, problem })),
        text().prop_map(Rejection::InvalidOrder),
        text().prop_map(Rejection::Superseded),
        (text(), any::<u64>()).prop_map(|(what, limit)| Rejection::LimitReached { what, limit }),
        (text(), text())
            .prop_map(|(problem, next_step)| Rejection::Membership { problem, next_step }),
    ];
    let result = prop_oneof![
        Just(Ok(Reply::Done)),
        any::<(u64, bool)>()
            .prop_map(|(revision, changed)| Ok(Reply::Stored { revision, changed })),
        any::<(u64, u64)>().prop_map(|(id, at)| Ok(Reply::Ordered {
            id: OverrideId(id),
            expires_at: Timestamp(at)
        })),
        refused.prop_map(Err),
    ];
    (any::<u64>(), result).prop_map(|(index, result)| Outcome { index, result })
}

fn lease_end() -> impl Strategy<Value = Command> {
    let grant = || (service_id(), any::<u64>().prop_map(Epoch));
    prop_oneof![
        (any::<u64>().prop_map(AgentId), vec(grant(), 0..3))
            .prop_map(|(agent, grants)| Command::AcknowledgeWithdrawals { agent, grants }),
        vec(grant(), 0..3).prop_map(|grants| Command::ExpireLeases { grants }),
        (grant(), endpoint_name()).prop_map(|((service, epoch), endpoint)| {
            Command::ReleaseAuthorization { service, endpoint, epoch }
        }),
    ]
}

fn delivery_report() -> impl Strategy<Value = Command> {
    (any::<[u64; 2]>(), any::<[u32; 2]>(), service_id(), of(text())).prop_map(
        |([term, index], ttls, service, obstacle)| {
            let [ttl, replaced_ttl] = ttls.map(|ttl| Duration::from_secs(ttl.into()));
            let problem = obstacle.as_ref().map(|it| DeliveryProblem::new(LagCause::Held, it));
            let lag = problem.clone();
            let is_empty = obstacle.as_ref().map(String::is_empty);
            let found = Vec::from(["2001:db8::1", "lb.test"].map(|it| it.parse().expect("valid")));
            let services =
                vec![DeliveryReport { service, lag, ttl, replaced_ttl, obstacle, found, is_empty }];
            let provider = "main".parse().expect("a name");
            let report = ProviderReport { term, provider, index, problem, services };
            Command::RecordDelivery(Box::new(report))
        },
    )
}
