//! The parts of every stored type in their stored order, each with its first logic version.
//!
//! `name { a b }` is a struct with its fields, `name [ A B { c } ]` an enum with its variants.
//! Without a mark a part is of version 1, which is what 3d42453 wrote. `@3` says version 3. `@0`
//! says that it is never stored.
//!
//! Invariant: entries of a released version never change. A new part goes to the end of its type,
//! with `@` and the present value of [`LOGIC_VERSION`](crate::stored::LOGIC_VERSION).

use super::lookup::{Part, Shape};

macro_rules! since {
    () => {
        1
    };
    ($since:literal) => {
        $since
    };
}

macro_rules! parts {
    ({ $($field:ident $(@ $since:literal)?)* }) => {
        &[$(Part { name: stringify!($field), since: since!($($since)?), parts: &[] }),*]
    };
    ([ $($variant:ident $(@ $since:literal)? $({ $($field:tt)* })?)* ]) => {
        &[$(Part { name: stringify!($variant), since: since!($($since)?), parts: parts!({ $($($field)*)? }) }),*]
    };
}

macro_rules! shapes {
    ($($name:ident $parts:tt)*) => {
        &[$(Shape { name: stringify!($name), parts: parts!($parts) }),*]
    };
}

/// Shapes of all stored types, ascending by name.
pub(super) const SHAPES: &[Shape] = shapes! {
    Abstention { kind detail }
    AbstentionKind [ Late ClockStep Denied Resources Invalid Unresolved NoRoute CutOff Dependency @18 NotEnabled @18 ]
    AccessChange [ Request Review { id decision comment } Lock { incident lasting reason } Unlock { reason } ]
    AccessDecision [ Approve Deny Revoke ]
    AccessRequest { id by wish requested_at decision reviewer comment until }
    AccessWish { role on lasting reason }
    Acknowledgement { by at comment }
    ActingToken { id name issuer scope }
    Action [ Add { ttl data } RemoveName RemoveSet Remove ]
    Actor { kind name groups @5 token @18 }
    ActorKind [ Person Workload Agent System ]
    Address [ Ip Name ]
    AddressFamily [ ipv4 ipv6 ]
    Admission [ New In Out ]
    Agent { id name region observer heard }
    AgentCondition { trouble severity }
    AgentConditions { boot sequence conditions }
    AgentRoles { voter prober dns }
    AgentState { agent boot sequence paged conditions @9 roles @15 signer @15 void_through @18 dns_addresses @19
        grace_until @19 }
    AgentTrouble [ Certificate Clock AuditStore Disk DiskHangs Quorum@11
        AuditAltered @14 SealingKeys@14 RegionQuorum @18 DnsProvider @18 ]
    Alert { severity labels decision causes acknowledged since resumed_at held ended_at flaps unmuted_at outside withdrawn_at @9
        pages @18 }
    AlertLevel [ journey services ]
    AllDown [ FailOpen LastKnownGood Fallback FailClosed ]
    Announcement { title text }
    Answers { group generation index at logic_version @0 tsig_keys zones names
        owners @15 external @18 }
    ApiToken { id name holder issuer scope parent certificate created_at expires_at }
    ApiTokenChange { token step reason }
    ApiTokenStep [ Created Revoked Expired ]
    Approval { request held }
    ApprovalDecision [ Approve Reject Review ]
    ApprovalPolicy { matchers risk expires_after emergency_needs_person @19 }
    ApprovalRequest { id requester summary subject permission policy reason requested_at due_at status reviewer comment }
    ApprovalStatus [ Pending Approved Rejected Expired Outdated Unreviewed Overdue Reviewed ]
    Ask { verb on }
    AssertOperator [ Equal NotEqual Less AtMost Greater AtLeast Contains NotContains Matches NotMatches Exists NotExists ]
    Assertion { field operator value quantifier }
    Attempt { term begun_at letter }
    AttemptResult [ Done { message } Later { retry_at perhaps_done reason } Refused
        Incomplete { retry_at missing reason } ]
    Attestation [ SecretRead { what } Denied { method problem } StoreAltered { first last reason }
        Refused @19 { method reason problem } ]
    Authorization { epoch holder since lease guarded withdrawal generation @18 }
    AuthorizationStep [ Granted Withdrawn Released Fenced Expired Unwritable @18 Writable @18 ]
    Automatic { active detour admission family_pool @18 lowered @18 spill_pools @18 spill_capacities @19 }
    BackupClaim { agent work number at until }
    BackupEntry { name store agent taken_at index bytes sha256 state_hash audit_length audit_hash follows passed }
    BackupFailure { agent at why }
    BackupLedger { origin since schedules claim entries failures rehearsal proven }
    BackupNews [ Taken Failed Deleted Rehearsed ]
    BackupRehearsal { agent name at took records secrets failure }
    BackupReport [ Plan Claim Renew Ended { taken deleted problem } Rehearsed ]
    BackupSchedule { agent store every rehearse unrehearsed }
    BackupWork [ Take Rehearse ]
    Ballot { cluster group agent region boot sequence size signed_at signer signature }
    Basis [ Unjudged Healthy Ordered AllDown Split @13 Spill @18 ]
    Binding { priority target params }
    BlindSpot { region endpoint phase since }
    BlockReason [ Paused WarmUp Cooldown HoldDown ManualFailback ServiceBudget GroupBudget ObserveMode
        Maintenance @9 Approval @13 ManualMode @13 AwaitsPlan @13 SafetyRule @13
        CrossRegion @15 RemovalBudget @15 Panic @15 Switchover @18 Capacity @18 ]
    Blocked { reason until wanted }
    BodyExpectation [ Contains Matches Pointer { pointer equals } ]
    BudgetMethod [ occurrences timeslices ratio_timeslices ]
    BurnState [ Quiet Firing Recovering ]
    Burning { rules unmeasured due }
    Call { id owner hook action service from to epoch parameters timeout attempts opened_at phase due claims failures
        guard @19 lease @19 deadline @19 }
    CallChange [ Claim { claim } Report { claim result } Release { claim } ClaimRenewable @19 { claim } Renew @19 { claim } ]
    CallOwner [ Test Run Fence Drill Readiness Writer @18 ]
    CallPhase [ Waiting Claimed Resting AtGuard @19 ]
    CallResult { status value output }
    CallSide { pool region addresses ports @19 endpoints @19 }
    CallStatus [ Succeeded Failed Refused TimedOut Unclaimed Cancelled ]
    Candidate { key weight }
    CastBallot { ballot certificates }
    Cause [ Declared Ordered Failed Recovered Judged Load @18 ]
    Change { name action }
    ChangeDetails { region ticket reason rollback }
    ChangeReport [ Begin { service author text link key details } End { change } RollBack @19 { change } ]
    Check { name kind interval timeout rise fall confirm effect @18 address @18 weight_percent @18
        latency_factor @18 address_family @19 }
    CheckEffect [ Required Advisory Shadow ]
    CheckFamily [ any ipv4 ipv6 prefer_ipv4 prefer_ipv6 ]
    CheckKind [ Http Tcp Grpc Dns Tls Heartbeat Database @18 Icmp @18 Udp @18 Promql @18 Command @18
        Transaction @18 Domain @18 ]
    CheckState { fingerprint verdict opinions comparison @18 failure_percent @19 reported_at_secs @19
        wait_ends @19 was_down @19 }
    ClientRegion { region matches at }
    Command [ ApplyZone { zone if_revision } DeleteZone { name } ApplyTsigKey { name key replace } RemoveTsigKey {
        name } UpdateZone ChangeSigning { zone change } RecordZoneCopy { term zone declared fetched }
        RecordZoneSource { term zone declared problem } ApplyService { service if_revision } DeleteService { id
        if_revision } RegisterEndpoint { service pool endpoint } DeregisterEndpoint { service endpoint }
        RecordObservations RecordHeartbeats { term beats } RecordConvergence { term service convergence }
        SilenceObserver { term agent boot } SetOverride { service order reason lasting ticket @9 } ClearOverride { id reason
        } Pause { reason lasting } Resume { reason } AdmitAgent { id name region observer } RemoveAgent { id }
        RequestMembership BeginTerm { term leader } ChangeSettings AdvanceTime RaiseLogicVersion { version }
        RecoverGroup @2 { generation survivor left_out reason } PatchZone @2 { patch if_revision }
        ApplyResource @5 { resource if_revision } DeleteResource @5 { key if_revision } CheckRight @5
        Noted @6 { note change } SettleChange @6 { id keep }
        AcknowledgeAlert @9 { key comment withdraw } ReportConditions @9 { agent reported }
        ChangeOutbox @9 { to change } RecordPlan @9 { term key plan } OpenIncident @9 ChangeIncident @9 { id change } ReportChange @9 ReportAlerts @9 { alerts }
        SetPause @9 { part reason ticket lasting } EndPause @9 { part reason }
        RecordEvents @11 { slo term slices } KeepWatch @12
        ChangeCall @13 { agent id change } TestHook @13
        Steer @13 { service request reason overriding }
        AcknowledgeWithdrawals @13 { agent grants } ExpireLeases @13 { grants }
        ReleaseAuthorization @13 { service endpoint epoch }
        StartRun @13 ChangeRun @13 { id change reason override_rules } ReportHeadroom @13 { service pool percent }
        RecordSeen @13 { run seen }
        ChangeDrill @13 RecordDrillSight @13 { run sight }
        ReplaySpool @14
        Attest @14
        ChangeRetention @14 { change reason } ReportRetention @14
        ChangeSealing @14 ChangeAccess @14
        ChangeCredentials @14
        ReportBackup @14 { agent report }
        Inherit @15
        ChangeRegion @15 MoveZone @15
        DeclareRoles @15 { agent roles }
        RecordAddresses @18 { agent lookups } ResumeMonitoring @18 { reason }
        RegisterLeased @18 RenewLease @18 { lease }
        DecideApproval @18 { id decision comment } ReleaseResource @18 { resource }
        SetSwitches @19 { on off reason } DeclareDnsAddresses @19 { agent addresses }
        ChangeGuardCall @19 { service endpoint id change } RecordDelivery @19 RecordAcceptance @19 ]
    CommandCheck { command port fail_on_warning }
    Condition [ Name { exists } Set { kind exists } Holds ]
    ConsoleSession { started_at expires_at }
    Content { index at actor request_id service event }
    ContentType [ json form text ]
    Convergence { epoch ending followed servers resolvers stragglers faults serial_skew unfollowed }
    Copied { index at serial from mname zone }
    CredentialChange [ Revoke { certificates if_revision } Invite Cancel { name } Claim { digest claim } Finish { digest problem }
        OpenReusable @18 { digest voter uses lasting } Enroll @18 { token claim invitation }
        CreateApiToken @18 RevokeApiToken @18 { id reason } Observe @19 { certificates untrusted }
        RevokeSubject @19 { subject reason } EndSession @19 ]
    Credentials { revoked revision tokens due reusable @18 api_tokens @18 certificates @19 revoked_subjects @19 sign_outs @19 }
    DatabaseCheck { engine port user password database tls max_lag }
    DatabaseEngine [ Postgres Mysql Redis ]
    Declaration [ Zone Service Resource ]
    DeclaredEscalation { after receiver }
    DeclaredRoute { matchers continue receiver group_by group_wait group_interval repeat_interval quiet escalation
        routes }
    Deed [ OrderTaken { order key } OrderEnded { order why } Refused { command reason message } BackupTaken { what }
        SecretRead { what } Dropped { count } ]
    Delivery { provider digest decided_index lag accepted_index accepted_epoch accepted_at accepted ttl
        cached_until obstacle }
    DeliveryLag { index since overdue problem found is_empty }
    DeliveryProblem { cause detail }
    DeliveryReport { service lag ttl replaced_ttl obstacle found is_empty }
    Denial [ Compact Nsec3 ]
    Departures { times @2 }
    Dependency { service soft }
    Destination { receiver group }
    Diagnosis { fault symptom since test_commit next_test_at waiting_since }
    DialogueAction [ Send Expect ExpectBytes StartTls ]
    DialogueStep { action data }
    Direction [ away back rebuild ]
    DnsCheck { port name record_type expect_rcode expect_data tcp @18 assertions @18 }
    DnsProvider { type zone dry_run adopt approximate owner min_ttl scan_interval server key_name algorithm zone_id access_key_id
        secret role region url weighted @19 alias_zones @19 }
    DnsProviderType [ rfc2136 route53 cloudflare ]
    Dnssec { algorithm denial validity delays }
    DomainCheck { domain min_days_left rdap tls }
    Drift { resource owner actor at first revision deleted fields }
    Drill { duration services plan back fault hold rto start repeat except blocked_by abort_on }
    DrillChange [ Start { drill reason } Abort { run reason } Sign { run comment } ]
    DrillFault { region pool endpoints agent leader refuse @18 dns @19 }
    DrillOutcome [ Pending Succeeded Failed Interrupted CapacityCheckFailed ]
    DrillPass { run at recovery rpo }
    DrillRun { id drill spec digest by stage outcome note services agent runs times sight detection ttl rto rpo
        rpo_target sign_offs measures_detection @18 }
    DrillSight { servers resolvers silent }
    DrillSignOff { by at comment }
    DrillStage [ Recovering Propagating Holding Reverting Ended ]
    DrillStanding { turned_at skipped failed }
    DrillTimes { started_at detected_at decided_at acted_at switched_at seen_at reverted_at ended_at }
    DrilledService { left moved }
    Drills { runs passed standings due starter @18 }
    Ds { tag algorithm digest_type digest }
    Effect [ mute hold_failback exclude_from_objectives drain pause @19 ]
    Elevations { requests lockdown }
    EndedCall { id owner hook action service epoch opened_at attempts agent result }
    Ending [ Converged Superseded NotWithin ]
    Endpoint { name address port weight probe @18 }
    EndpointRole [ Primary Standby Lagging ]
    EndpointState { verdict since checks probed_at @12 role @18 serves_reads @18 never_up @18 flaps @18
        expected_down @19 ejected @19 reinstated_at @19 looked_clean @19 }
    Evacuation { run to actor reason started_at override_rules is_returning pending earlier }
    Event [ ZoneApplied { zone digest } ZoneDeleted { zone } ZoneUpdated { zone key changes unnamed }
        TsigKeyApplied { key algorithm } TsigKeyRemoved { key } ZoneSigningChanged { zone change tags reason }
        ZoneCopied { zone from serial added removed digest } ZoneStale { zone problem } ZoneFresh { zone }
        ServiceApplied { digest } ServiceDeleted EndpointRegistered { endpoint address } EndpointDeregistered {
        endpoint } VerdictChanged { endpoint check from to evidence probed_at @12 signed @15 }
        SelectionChanged { epoch from to cause
        trouble_since all_down } MoveBlocked { reason wanted } MoveWithheld { wanted } OverrideSet OverrideEnded {
        order by reason } AutomationPaused AutomationResumed { by reason } AgentAdmitted { agent description }
        AgentRemoved { agent } ObserverSilenced { agent } ObserverHeard { agent } TermBegan { term leader }
        SettingsChanged { from to } LogicVersionRaised { version } CommandRefused { command reason message }
        MembershipRequested TtlChanged { from to cause forgotten_at } FailoverConverged GroupRecovered @2 { generation
        survivor left_out reason } CheckUnjudged @2 { check endpoint endpoints why } CheckJudged @2 { check }
        ResourceApplied @5 { resource } ResourceDeleted @5 { key } DecisionUnsettled @5
        ChangeExplained @6 { reason ticket } ChangeConfirmed @6 { id } ChangeStays @6 { name problem }
        AlertBegan @9 { key severity muted @19 } AlertEnded @9 { key } AlertAcknowledged @9 { key comment withdrawn }
        NoticeDelivered @9 { receiver group } NoticeRefused @9 { receiver group reason }
        NoticeDropped @9 { receiver group }
        IncidentChanged @9 { incident change } OutsideChangeBegan @9 { author text link }
        OutsideChangeEnded @9 { change text rolled_back @19 } PartPaused @9 { part pause } PartResumed @9 { part by reason }
        BreakglassUsed @10 { binding command } ObjectiveRecorded @11 { slo entry }
        CallOpened @13 { key hook action owner epoch } CallEnded @13 { key hook action agent attempts result }
        Guided @13
        AuthorizationChanged @13 { epoch endpoint step }
        RunStarted @13 { run plan reason services } RunStepChanged @13 { run wave step state note }
        RunChanged @13 { run change reason } RunEnded @13
        DrillStarted @13 { run drill reason } DrillSkipped @13 { drill why } DrillEnded @13 DrillSigned @13 { run comment }
        Spooled @14 { agent event }
        SecretRead @14 { what } AuditAltered @14 { agent first last reason }
        RetentionChanged @14 { news reason } AuditPruned @14 RecordPruned @14 { class pruning before }
        SealingKeyUsed @14 { key } SecretsResealed @14 { key names } AccessChanged @14 LockdownBegan @14
        LockdownEnded @14 { incident reason }
        GroupRestored @14
        CertificateRevoked @14 JoinChanged @14 { agent name step note }
        Backup @14
        Ownership @15
        ReachChanged @15 { region endpoint check reachable evidence } Rerouted @15 { epoch region to held_by }
        ObserverCertified @15 { agent certificates } MonitoringChanged @18 { running reason }
        ApiTokenChanged @18
        ApprovalChanged @18 DriftDetected @18 DriftResolved @18 { resource how }
        EjectionChanged @19 { endpoint ejected failure_percent } SubjectRevoked @19 { subject reason } SessionEnded @19 { subject } ]
    EventCount { bad total }
    Evidence { agent region boot sequence state failure since recorded_at abstention @2 }
    Excluded { source kind retroactive spans }
    Exclusion { type matchers from until reason author approved_by }
    ExclusionMode [ neutral drop ]
    ExclusionType [ planned_maintenance force_majeure customer_caused dependency_contractual measurement_fault ]
    Exclusive { lease guarded fence switchover @18 }
    Extent [ Changes Page { after last } ]
    Extraction { name source }
    Failback [ Auto Manual ]
    FailingReceiver { since confirmed }
    FailoverRules { mode failback hold_down cooldown max_moves window all_down exclusive @13
        prevent_cross_region @15 reroute @15 max_hold_down @18 without_headroom @18 max_failure_percent @19 }
    Failure { phase kind detail }
    FailureKind [ Refused Reset Timeout Unreachable NoAddress Certificate Protocol Status Content Slow Silent
        AwaitsStandby @19 Overloaded @19 Unwritable @19 ]
    FamilyAnswer { family pool endpoints basis }
    Fault [ Silent Lame Stale SerialSkew LongTtl KeptTooLong RefusedByResolver NotAtParent NotInZone GlueMissing
        GlueMismatch DsNamesNoKey DsMistaken ]
    Fetched { since serial from mname soa ttl removed added }
    Figures { asked agreed t50 t95 t100 }
    Fitness [ Unknown Good Bad ]
    FollowUp { number text owner due done_at added_at @10 }
    Former { peer_address @2 since @2 name @4 }
    FormerPlace { active placed }
    FormerWriter { service at writer }
    Freeze { matchers risk reason ask start duration repeat except waivers traffic @19 }
    GatePolicy { warn_below block_below risk }
    GateWaiver { approved_by reason until }
    GeoRule { matches pools }
    Group { records nearness pick }
    GroupKey { receiver route labels }
    GroupState { told next }
    GrpcCheck { port service tls }
    GuardCheck { call next_at has_failed problem }
    Guidance { placement fault window_drains withheld_by shifted_at probe_fault @18 intents @19 last_move @19
        evacuated_home @19 ttl_lowered_by @19 capacities @19 }
    GuidanceChange [ Placed { plan run layout } Unplaced { plan back reason } FaultInjected
        FaultWithdrawn { drill reason } MoveApproved { pool reason } RuleOverridden { rule problem }
        DrainWithheld { rule problem } SwitchoverRequested @18 { pool force reason }
        FailedBack @19 { pool reason } ]
    Head { length hash }
    Headroom { percent at }
    HeartbeatCheck { ttl }
    HeldChange { command basis bytes }
    Heritage { generation index sum resources lockdown settings sealing }
    HoldScope { from until service }
    Hole { start low to owed }
    Hook { type url secrets token user password tenant query ca_pem command regions agents side overlap timeout attempts
        parameters answers validates @19 }
    HookCalls { last open tests }
    HookInquiry { hook action service mark open call asked_at agent result }
    HookSide [ from to ]
    HookTest { hook action service from to }
    HookType [ webhook grpc command prometheus guard @19 ]
    HostLookup { service name addresses }
    HttpCheck { tls version method path host headers port expect_status expect_body max_latency follow_redirects
        reuse_connection @16 standby_status @18 body @18 assertions @18 oauth2 @18 proxy @18 proxy_protocol @18
        cookies @18 websocket @18 dialogue @18 watch_connection @18 max_body_bytes @19
        reject_http10 @19 max_header_latency @19 require_tls @19 reject_tls @19 }
    HttpProxy { url headers }
    HttpVersion [ Http11 Http2 ]
    IcmpCheck { hop_limit max_latency }
    Incident { title severity status by rule services alerts began_at opened_at closed_at roles notes follow_ups
        told public_title postmortem responded_at @10 cause @10 }
    IncidentCause [ Unknown Capacity Change Dependency Hardware Network Security Software ]
    IncidentChange [ Note Approve { note } Assign { role person } FollowUp { text owner due } Finish { follow_up }
        Review { status owner } ]
    IncidentNote { number at by text status severity public approved_by }
    IncidentRule { matchers respond_within @10 resolve_within @10 }
    IncidentStatus [ Investigating Identified Monitoring Resolved ]
    Indicator [ time latency events prometheus ]
    Inheritance { generation index sum keys }
    InjectedFault { drill endpoints until }
    Intent { owner selector effect start expiry actor reason obstacle }
    IntentEffect [ Pin Avoid Prefer Share ForceUp ForceDown HoldAll HoldFailback Ttl ]
    IntentObstacle [ SafetyRule Dependency NoSwitchoverHook ]
    IntentOwner [ Override Failover Failback Evacuation Window Plan Drill Pause ]
    IntentSelector [ Service Pools Endpoints ]
    Invitation { member voter digest parcel serial certificate_ends lasting }
    JoinStep [ Invited Claimed Joined Ended ]
    JoinToken { id invitation expires_at claim }
    Journey { services at_least percent weights alerts }
    KeepRule { class keep }
    KeyAlgorithm [ EcdsaP256 Ed25519 ]
    KnownCertificate { serial key holder issued_at expires_at root ca ca_expires_at first_used last_used }
    LagCause [ Pending Unreachable Throttled Rejected Conflict Refused Held ]
    LastFailover { from symptom at seen_at repeats }
    LastMove { cause from by has_ended }
    LastNotice { at firing acknowledged reached }
    LeasedRegistration { service lease ttl endpoints replace if_revision create @19 }
    LedgerEntry [ Began Changed Levels Events Excluded { source kind span retroactive } Included { source from } ]
    LegalHold { id scope reason by at }
    Letter { number severity firing acknowledged }
    LevelStep { from level }
    Lockdown { incident commander reason set_at expires_at }
    LostTime { partial major }
    MailOauth { token_url client_id client_secret scope refresh_token }
    Maintenance { matchers effects reason start duration repeat except public @9 }
    Match [ Network Continent Country Subdivision Asn ]
    Member { name region peer_address api_address directory }
    Membership { members voters joint retired retired_through requested former @2 had_three_regions @19 }
    MembershipChange [ Add { id member } Promote Remove TransferLeadership Update @2 { id peer_address api_address } ]
    Metadata { labels annotations }
    Mode [ Enforce Observe Approve @13 Manual @13 ]
    NameAnswers { service epoch refused sets lease @13 flattened @18 serving @18 }
    NameServer { name addresses }
    Nearness { least next }
    NewApiToken { name workload scope lasting digest certificate }
    NewIncident { title severity services began_at }
    NewNote { text status severity title public cause @10 }
    Note { reason ticket owner provisional takes_over override_rules @13 emergency @18 }
    NotifyTarget { address key }
    OAuth2 { token_url client_id client_secret params }
    Objective { terms since ledger heard_until open excluded burning trails partial_windows @12 }
    Observation { target fingerprint state failure latency since abstention @2 role @18 drill_fault @18 failure_percent @19 }
    ObserverSelection { regions agents outside_region }
    ObserverState [ Unknown Up Down ]
    OfflineBook { cluster origin sequence events dropped held newest serials @19 }
    OfflineHold { standing counted_at computed_at names }
    OfflineMark { signed_at settled adopted ordered_at }
    OfflineMarks { spools services }
    OfflineOrder { cluster service order signed_at lasting reason ticket }
    OnFailure [ stop continue rollback ask ]
    OpinionState { state failure since band sequence boot recorded_at abstention @2 latency_us @12 vote @15 role @18 drill_fault @18 failure_percent @19 }
    Order [ Pin ForceUp ForceDown Drain LowerTtl ]
    Outage [ None Partial Major ]
    Outages { since present changed_at days }
    Outbox { places dropped failing }
    OutboxChange [ Write Begin End Retry ]
    OutboxPlace { known message letter attempt failures retry_at refused reason partial on_hold }
    Outcome { index result }
    OutsideAlert { labels report }
    OutsideChange { service author text link began_at ended_at key details }
    OutsideReport { annotations source began until }
    Override { id service order actor reason set_at expires_at ticket @9 failover @18 target @19 }
    Ownership { groups last_group voters owners releases declined lead carried_pauses @18 }
    OwnershipNews { step group zone number note }
    OwnershipStep [ RegionAdded RegionRemoved RegionRefounded ZoneReleased ZoneAcquired ZoneDeclined ZoneForgotten
        ZoneResumed ZoneReclaimed ServiceReleased @17 ServiceAcquired @17 ServiceForgotten @17 ]
    PageComponent { name description service matchers journey @10 }
    PageGroup { name components }
    Parcel { version bytes }
    ParcelContent { zone services orders pauses tsig_keys sets rules number serial kept_until writers @18 wide_pauses @18 }
    ParentDs { records ttl since seen_at }
    PartialDelivery { number missing }
    PartialWindow { source span endpoints }
    PartialWindows { windows excludes_from }
    Pause { actor reason set_at expires_at ticket @9 }
    PausedPart [ Region Service ]
    Pending { until actor changes }
    Phase [ Resolve Connect Tls Send FirstByte Body Assert Heartbeat ]
    Pick [ All Rotate Weighted Sticky Steered Rerouted @15 ]
    Plan { declared rules until spans }
    PlanCheck { index at due services tier owner urgent unknown findings omitted predicted rto lag inquiries }
    PlanChecks { plans changed due rests_until }
    PlanConcern [ Target Hook Lag Capacity Rule Ttl RecoveryTime Certificate Plan ]
    PlanFinding { concern problem next_step }
    PlanRun { id plan spec children by reason parent drill ungraceful override_rules state heading note paused
        started_at ended_at targets left_out waves steps phases due }
    PlanStep { type name with_previous once services timeout on_failure ungraceful hook ungraceful_hook action
        parameters undo undo_hook max_lag needs headroom share shares every max_errors duration message by_other plan }
    Policy [ Failover Weighted Multivalue { max } Sticky Steered ]
    Pool { name region priority weight min_up endpoints capacity @18 admit @19 }
    PoolAdmission { workloads networks domains }
    PoolEndpoint { pool endpoint }
    PoolLayout { pool share drained }
    Position { base head hole index }
    Postmortem { status owner }
    PostmortemStatus [ Draft InReview Completed ]
    Prefix { address length }
    Prerequisite { name condition }
    Primaries { addresses key }
    ProbeAddress { address port }
    ProbeFault { drill endpoints since until refuse }
    PrometheusSource { url total good bad counter scrape tenant token user @12 password @12 ca_pem @12 delay @18 }
    PromqlCheck { servers expr headers tls assertions }
    PropagationDelays { zone parent }
    ProviderFailure { problem since }
    ProviderReport { term provider index problem services }
    Provisional { id within }
    ProxyProtocol [ V1 V2 ]
    PrunedClass { class records through }
    Pruning { number class ranges through digest archive }
    Quantifier [ Any All ]
    Quorum { regions veto_percent checks @18 observers @18 }
    Quota { services endpoints probes_per_second silences maintenance_windows alert_routes plans slos
        changes_per_second notifications_per_hour @19 }
    Range { from rule }
    Receiver { type url urls routing_key token channel secrets host port user password from to authorization ca_pem
        change_events follow_ups @10 headers @18 content_type @18 body @18 on_acknowledged @18 on_resolved @18 oauth @18
        incidents @19 }
    ReceiverType [ pagerduty slack slack_bot teams smtp webhook alertmanager ]
    Record { name ttl data }
    RecordData [ A Aaaa Cname Srv { priority weight port target } Txt Ns Mx { preference exchange } Caa { flags tag
        value } Ptr Svcb Https Alias Dname Ds { key_tag algorithm digest_type digest } Other { kind data } ]
    RecordSet { ttl pick records }
    RecoveryObjectives { rto rpo mtd }
    RecoveryPlan { steps direction services region from to wave_size trigger rto on_failure_hook @19 }
    Redundancy { policy needs anti_affinity }
    RedundancyPolicy [ OneSpare Double ]
    RegionChange [ Add { region } Remove { region } Refound { region } NoteVoters { region founding voters } ]
    RegionGroup { id region founders founding since first_voters }
    RegionRoutes { regions usual routes }
    RegionRule [ Any Majority All AtLeast Percent ]
    Registers { pool port }
    RegistrationLease { ttl expires_at services }
    RegistrationLeases { by_id due }
    Rejection [ InvalidSpec NotFound { kind name } StaleRevision { name expected stored } NameInUse { name owner
        next_step } OutsideZones { name zones } InUse { name user next_step } InvalidOrder Superseded LimitReached
        { what limit } Signing { problem next_step } Update Membership { problem next_step } Denied @5 { problem next_step }
        Frozen @9 { problem next_step } Unsafe @13 { problem next_step }
        Run @13 { problem next_step }
        Ownership @15 { problem next_step } RequestIdReused @18 QuotaExceeded @18 MonitoringStopped @18
        ApprovalRequired @18 { id problem } Approval @18 { problem next_step } ]
    ReleaseProof { from generation index apex to epoch parcel }
    Removals { times panic_since }
    Reply [ Done Stored { revision changed } Ordered { id expires_at } ]
    Report { agent boot sequence extent observations ballot @15 }
    Requested { index request_id change }
    Reroute { regions after }
    Rerouting { spots routes held }
    Resealed { name texts }
    ResolvedHost { addresses agent }
    Resource { name spec }
    ResourceKey { kind name }
    ResourceKind [ Role @5 Binding @5 Receiver @9 AlertRoute @9 Silence @9 Watchdog @9 Maintenance @9 Freeze @9 IncidentRule @9 StatusPage @9 Journey @10
        Slo @11 Exclusion @11 Hook @13 Switch @13 SafetyRule @13
        Plan @13 Drill @13 Quota @18 DnsProvider @18 ApprovalPolicy @18 ]
    ResourceSpec [ Role @5 Binding @5 Receiver @9 AlertRoute @9 Silence @9 Watchdog @9 Maintenance @9 Freeze @9 IncidentRule @9 StatusPage @9 Journey @10
        Slo @11 Exclusion @11 Hook @13 Switch @13 SafetyRule @13
        Plan @13 Drill @13 Quota @18 DnsProvider @18 ApprovalPolicy @18 ]
    ResourceState { spec revision }
    ResponseField { part key }
    ResponsePart [ Body Header Json Length Answer Authority Additional Value Age @19 ]
    RestoredBackup { generation state_hash index agent known_until missing_records reason }
    Retention { revision rules needs_archive holds pruned streams problem }
    RetentionChange [ Keep { rules needs_archive below_floor } PlaceHold ReleaseHold ForgetStream
        RewindStream @18 { name from } ]
    RetentionClass [ audit incident alert probe notification ]
    RetentionNews [ Kept { rules needs_archive } HoldPlaced HoldReleased StreamForgotten StreamRewound @18 ]
    RetentionReport [ Prune Stream Problem ]
    ReusableToken { digest voter uses created_at expires_at }
    Revision { revision at actor reason ticket created deleted declared bytes }
    Revocation { serial holder until reason key @19 issued_before @19 }
    Risk [ low medium high ]
    Role { allow }
    RoleBinding { role subjects on until limit_reads @18 }
    RoutedRecords { places pick }
    Rules { v4 v6 places sites }
    RunChange [ Approve Pause Resume Abort Rollback Override ]
    RunOf [ Plan Region { region to back wave_size } ]
    RunPhases { failed_at detected_at decided_at acted_at switched_at seen_at }
    RunRequest { of reason ungraceful override_rules }
    RunState [ Running Waiting Blocked Paused RollingBack Succeeded Failed Aborted RolledBack ]
    RunSummary { run plan direction state note services started_at ended_at phases rpo drill }
    RunTarget { wave from to ungraceful lag baseline before }
    SafetyRule { matchers min_regions switch wait }
    SafetySwitch { enabled reason }
    Scope [ Endpoint Pool ]
    Sealed { key nonce ciphertext }
    SealingChange [ Hold { agent keys } Use Reseal ]
    SealingState { key held }
    Selection { active served refused basis family @18 }
    Served { pool endpoint address port weight }
    Service { id dns policy pools checks quorum failover context @9 }
    ServiceBinding { params }
    ServiceContext { owner depends_on objectives @11 redundancy @11 metadata @18 }
    ServiceDns { name ttl ttl_min tier txt https flatten @18 read_name @18 external @18 }
    ServiceOwner { team escalation runbook chat steward runbook_reviewed @10 }
    ServicePlacement { plan run layout set_at from reached had_all }
    ServiceState { spec revision epoch selection selected_at last_good automatic blocked moves steps decided_at
        endpoints ttl convergence departures @2 recheck @2 unjudged @2 guidance @13
        rerouting @15 hosts @18 writer @18 leased @18 deliveries @19 }
    Serving { external exclusive pools }
    ServingEndpoint { name address resolved port weight }
    ServingPool { name region endpoints }
    Settings { warm_up max_moves window ttl_floor upgrade_after @2
        max_removed_percent @15 panic_percent @15 evacuate_by_others @15 exempt_outages @19 open_registration @19
        strict_admission @19 }
    SettingsChange { warm_up max_moves window ttl_floor upgrade_after @2
        max_removed_percent @15 panic_percent @15 evacuate_by_others @15 exempt_outages @19 open_registration @19
        strict_admission @19 }
    Severity [ Info Warning Error Critical ]
    ShadowComparison { since agreed false_alarms missed check_failed endpoint_failed }
    SignOuts { sessions through until }
    SignedVote { ballot place path }
    SignedVotes { needed votes }
    Signing { keys cached_until ready parent }
    SigningChange [ Enable StartRollover NoteParent { records ttl } FinishRollover { forced } AbandonRollover {
        forced } Disable { forced } ]
    Silence { matchers comment until from @10 }
    SlaCredit { below percent }
    SliceCount { at count }
    Slo { service owner description labels target windows indicator partial weights unknown threshold prometheus
        method slice slice_target exclusions alerts min_bad gate waivers family @18 journey @19 credits @19 notice @19 }
    SloTerms { service indicator target period slice method slice_target unknown exclusions min_bad alerts }
    Slot { threshold other }
    Snapshot { group generation index at logic_version settings term warm_up_until pause audit membership agents
        zones deleted_zones tsig_keys services overrides moves replies reply_order update_order
        resources @5 bindings_used @5 revisions @6 owners @6 pending @6 deleted_serials @7
        alerts @9 alerts_dropped @9 groups @9 outbox @9 plans @9 turned_at @9 incidents @9 changes @9 outages @9 pauses @9
        warned_at @10 journeys @10 objectives @11 watched @12 calls @13
        authorizations @13
        runs @13 headroom @13 fired @13 drills @13 readiness @13
        offline @14
        retention @14
        sealing @14 elevations @14
        credentials @14
        backups @14
        audit_base @14
        ownership @15
        inheritance @15
        removals @15 writers @18 monitoring_stopped @18 leases @18 approvals @18 drift @18 sweeps @18
        evacuations @19 failing_providers @19 }
    Soa { mailbox refresh retry expire negative_ttl serial @2 }
    Span { from until }
    Splice { at @2 gone @2 come @2 }
    SpoolMark { sequence index }
    SpoolReplay { origin events standing serials @19 }
    SpooledEvent { sequence at actor deed }
    SpotPhase [ Rising Blind Healing ]
    Spread [ All Weighted Multivalue { max } Sticky ]
    Standby { behind detached avoided_until retry stalls @19 stalled_at @19 }
    Standing [ Up Unsure Down ]
    StandingOrder { order key by taken_at left }
    StatusPage { title url time_zone groups receiver }
    StatusRange { from to }
    SteerRequest [ Order { order lasting ticket failover @18 } Approve Unplace Switchover @18 { pool force }
        Move @19 { goal lasting ticket } ]
    Steered { geo nearest then }
    Steering { geo regions by_place pools rows columns groups }
    Step [ Pinned { pool order } Pool { pool priority up held out min_up standing } Wanted { active endpoints }
        AllDown { policy } Blocked { reason until } Kept Moved { cause } ]
    StepRecord { wave step undo state began_at ended_at deadline note child tasks spared deferred @19 }
    StepState [ Running Waiting Blocked Done Skipped Overridden Failed Cancelled ]
    StepTask { service call stage until retry_at problem failed rule }
    StepType [ check lag capacity drain hook switch ramp bake release wait wait_ttl verify notify approval plan
        lower_ttl @19 ]
    StoredApiToken { token digest }
    StoredReply { index result request @18 }
    StreamCursor { name sent problem rewinds @18 }
    Sweep { scope after }
    SweepScope [ Paused GroupBudget Unremoved Voided Selecting All Alerts ]
    Switchover { to phase origin demoted }
    SwitchoverOrigin [ Selection Approval Command Force ]
    SwitchoverPhase [ Check Demote Fence ]
    SwitchoverRules { hook max_lag }
    Symptom [ Overloaded AwaitsStandby Unwritable Failing Dead ]
    Target { service endpoint check }
    TcpCheck { port send expect tls @18 dialogue @18 proxy_protocol @18 watch_connection @18 }
    TestCommit [ Untested Passed Failed Hung HungTwice ]
    TlsCheck { port options }
    TlsOptions { server_name ca_pem verify min_days_left client_pem @3 allow_expired @19 leaf_only @19 }
    TokenScope { allow on }
    TrafficGoal [ Failover Failback Drain Undrain ]
    Trail { place turns }
    TrailTurn { at weight fitness }
    Trails { settled endpoints }
    TransactionCheck { secrets steps cleanup }
    TransactionStep { name request extract }
    Transfer { allow keys notify }
    Trigger [ manual ask auto ]
    TsigAlgorithm [ HmacSha256 HmacSha384 HmacSha512 ]
    TsigKey { algorithm secret }
    Ttl { served cause forgotten_at calm_since grown_at relapses next }
    TtlCause [ Declared Ordered Doubted AllDown HoldEnds OrderEnds Settling ]
    UdpCheck { port send expect }
    Undo { name before first revision owner was_up @8 }
    Ungraceful [ same skip try ]
    UnknownTime [ exclude up down ]
    UpdateCode [ NameExists SetExists NameMissing SetMissing NotOurs NotInZone Refused ]
    UpdateRefusal { code problem }
    UpdateRule { key names types registers }
    Verb [ read report declare order keys audit administer approve @10 ]
    Verdict [ Unknown Up Down ]
    Waiver { approved_by until matchers }
    Watchdog { url interval }
    WebhookRequest { body path }
    Weighting [ proportional binary statuspage ]
    Withdrawal { since agents endpoint fence overdue restored @14 }
    WithoutHeadroom [ Proceed Spill Approve ApproveReported @19 SpillReported @19 ]
    WriteOutage { since cause alerts }
    Writer { endpoint state published unknown previous revertible switchover refusal standbys call retry outage
        generation fence fence_after stopped needs_promotion fence_error ended_overrides @19 created_override @19
        diagnosis @19 last_failover @19 guard_checks @19 }
    WriterAction [ Lag Demote Promote Verify Detach Rejoin TestCommit @19 ]
    WriterCall { id action other marked revertible }
    WriterFault [ Dead AwaitsStandby Overloaded Recurring CannotDetach CannotWrite Failing ]
    WriterHistory { former lost incomplete restored_at }
    WriterRetry { action at attempts problem }
    WriterState [ Writable Demoted AwaitsPlan Unverified ]
    Zone { name soa name_servers ttl records client_subnet transfer updates dnssec primaries }
    ZoneAnswers { zone serial negative_ttl mname signing resyncs @19 }
    ZoneKey { algorithm public private created }
    ZoneMove [ Release { apex to } Acquire { proof parcel } Learn { apex owner epoch declined } Reclaim { apex } ]
    ZoneOwner { group epoch held }
    ZonePatch { since @2 head @2 splices @2 }
    ZoneRelease { proof parcel since }
    ZoneState { zone revision touched signing copied stale dynamic former_ttls_until serial_lead @2
        member_servers @19 delegations @19 resyncs @19 }
    ZoneUpdate { zone key prerequisites changes }
};
