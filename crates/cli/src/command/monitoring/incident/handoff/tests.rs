use super::*;
use crate::manifest::sample;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
/// 1970-01-05.
const NOW: u64 = 4 * 24 * HOUR;

fn alert(key: &str) -> pb::Alert {
    pb::Alert {
        key: key.into(),
        severity: "critical".into(),
        summary: "clients get nothing".into(),
        since_ms: NOW - 4 * MINUTE,
        ..Default::default()
    }
}

fn alerts() -> Vec<pb::Alert> {
    let (by, comment) = ("ann".into(), "mine\nnow".into());
    let ack = pb::AlertAcknowledgement { by, at_ms: NOW - 65 * MINUTE, comment };
    let taken = pb::Alert { acknowledged: Some(ack), ..alert("AllDown/web") };
    let told_instead = "ServiceDown/shop".to_owned();
    let below = pb::Alert { told_instead, ..alert("EndpointDown/shop:e1") };
    vec![alert("ServiceDown/shop"), taken, below]
}

fn incidents() -> Vec<pb::Incident> {
    let task = pb::FollowUp {
        number: 700,
        text: "add an uplink".into(),
        owner: "ben".into(),
        due_ms: Some(0),
        ..Default::default()
    };
    let incident = |id, title: &str, closed_at_ms| pb::Incident {
        id,
        title: title.into(),
        severity: "critical".into(),
        status: pb::IncidentStatus::Identified as i32,
        began_at_ms: NOW - 2 * HOUR,
        closed_at_ms,
        ..Default::default()
    };
    let old = incident(600, "long ago", Some(NOW - 9 * HOUR));
    let old = pb::Incident { follow_ups: vec![task], ..old };
    let slow = incident(700, "slow", Some(NOW - HOUR));
    let slow = pb::Incident { cause: pb::IncidentCause::Capacity as i32, ..slow };
    vec![incident(812, "orders fail", None), slow, old]
}

fn orders() -> pb::ListOverridesResponse {
    let order = |id, expires_at_ms| pb::Override {
        id,
        service: "shop".into(),
        order: Some(pb::Order { order: Some(pb::order::Order::Pin("eu".into())) }),
        reason: "a test".into(),
        expires_at_ms,
        ..Default::default()
    };
    let pause = pb::Pause {
        actor: "ann".into(),
        reason: "storm".into(),
        expires_at_ms: NOW + HOUR,
        ..Default::default()
    };
    let overrides = vec![order(77, NOW + 8 * HOUR), order(78, NOW + 8 * HOUR + 1)];
    pb::ListOverridesResponse { overrides, pause: Some(pause), index: 9, ..Default::default() }
}

fn planned() -> Vec<Resource> {
    let silence = json!({
        "matchers": ["service=\"shop\""],
        "comment": "a new disk",
        "until": "1970-01-05T03:00:00Z",
    });
    let racks = json!({
        "effects": ["mute"],
        "reason": "new racks",
        "start": "1970-01-05T02:00 UTC",
        "duration": "2h",
    });
    let declared = [
        sample::entry(ResourceKind::Silence, "disk", silence),
        sample::entry(ResourceKind::Maintenance, "racks", racks),
    ];
    let declared = declared.iter().map(crate::command::resources::resource);
    declared.collect::<Result<_, _>>().expect("readable")
}

fn moved(cause: pb::Cause) -> pb::AuditRecord {
    let moved = pb::SelectionChanged { epoch: 88, cause: cause as i32, ..Default::default() };
    pb::AuditRecord {
        at_ms: NOW - 3 * MINUTE,
        service: "shop".into(),
        kind: "selection.changed".into(),
        event: Some(pb::Event { event: Some(Event::SelectionChanged(moved)) }),
        ..Default::default()
    }
}

fn facts() -> Facts {
    Facts {
        shift: (Timestamp(NOW - 8 * HOUR), Timestamp(NOW)),
        alerts: alerts(),
        incidents: incidents(),
        orders: orders(),
        planned: planned(),
        moves: vec![moved(pb::Cause::Failed)],
    }
}

#[test]
fn the_next_shift_reads_what_is_open_and_what_ends_soon() {
    let text: Vec<String> = sections(&facts()).iter().flat_map(Section::text).collect();
    let expected = [
        "open incidents: 1",
        "  812 critical identified for 2h00m, led by nobody: orders fail",
        "unacknowledged alerts: 1",
        "  critical ServiceDown/shop for 4m00s: clients get nothing",
        "acknowledged alerts: 1",
        r"  critical AllDown/web by ann 1h05m ago: mine\nnow",
        "scheduled to begin or end within 8h00m: 5",
        "  01:00:00.000Z the pause by ann ends: storm",
        "  02:00:00.000Z maintenance racks begins: new racks",
        "  03:00:00.000Z silence disk ends: a new disk",
        "  04:00:00.000Z maintenance racks ends: new racks",
        "  08:00:00.000Z override 77 (pin eu) of shop ends: a test",
        "DNS answers that changed: 1",
        "  1970-01-04T23:57:00.000Z shop now resolves to nothing, because the endpoints it was \
         serving are down",
        "closed incidents: 1",
        "  700: slow, cause capacity",
        "overdue follow-ups: 1",
        "  add an uplink (ben), 3d overdue, after incident 600",
    ];
    assert_eq!(text, expected);
}

#[test]
fn a_quiet_shift_says_so_and_a_long_list_is_cut() {
    let section = |number: usize| {
        let lines = (0..number).map(|line| line.to_string()).collect();
        Section { title: "alerts".to_owned(), more: "holdfast alert list", lines }.text()
    };
    assert_eq!(section(0), ["alerts: none"]);
    let cut = section(MOST_LINES + 2);
    assert_eq!(cut.len(), 1 + MOST_LINES + 1);
    assert_eq!(cut.last().map(String::as_str), Some("  and 2 more: holdfast alert list"));
}

#[test]
fn programs_get_the_messages_of_the_api() {
    let told = told(&facts());
    assert_eq!(told["open_incidents"][0]["id"], 812);
    assert_eq!(told["firing_alerts"][0]["key"], "ServiceDown/shop");
    assert_eq!(told["acknowledged_alerts"][0]["acknowledged"]["by"], "ann");
    assert_eq!(told["next"][0]["at_ms"], NOW + HOUR);
    assert_eq!(told["closed_incidents"][0]["id"], 700);
    assert_eq!(told["overdue"][0]["incident"], 600);
}

#[test]
fn a_declaration_is_no_failover() {
    assert!(is_declared(&moved(pb::Cause::Declared)));
    assert!(!is_declared(&moved(pb::Cause::Ordered)));
}
