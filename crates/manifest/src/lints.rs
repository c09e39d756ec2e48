//! Lints for likely mistakes. The declaration is accepted, with a warning that suggests a fix.

mod checks;
mod journeys;
mod label_values;
mod labels;
mod owners;
mod records;
mod targets;

use std::time::Duration;

use holdfast_failover::recovery_time::{GroupTimes, shortfall};
use holdfast_present::humanize;
use holdfast_seal::hidden_in_path;
use holdfast_types::Timestamp;
use holdfast_types::spec::{FLOOR, Service, Tier, Zone};
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;

pub use self::journeys::unheard;
pub use self::label_values::{KnownLabelValues, matchers_of, parse_matchers};
pub use self::labels::{
    declared_by, label_name_warnings, matcher_value_warnings, unknown_label_warnings,
};
pub use self::owners::{missing_owner_fields, review_due};
pub use self::records::zone_warnings;
pub use self::targets::{
    MAX_NAME_LOOKUPS, is_missing, missing_target_warning, names_of_services, undeclared,
};
use crate::check::ineffective_manifest_keys;

/// Endpoints or records that a warning names.
pub const MAX_NAMED: usize = 8;
/// What is wrong with a text that is pasted from a page of the web.
const NO_BREAK: &str =
    "contains a no-break space, which is not treated as whitespace; use a plain one";

/// The least TTL with which a service is answered, as far as it is known here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Floor {
    /// The group says so.
    Set(Duration),
    /// Nobody was asked: that of a group that was never told another.
    Usual,
}

/// What a service's own text gives rise to.
pub fn of_service(service: &Service, floor: Floor, now: Timestamp) -> Vec<String> {
    let mut doubts = short_ttls(service, floor);
    // A cluster that is asked says it with its own times, which come on top.
    if floor == Floor::Usual
        && let Some(missed) = shortfall(service, FLOOR, GroupTimes::default())
    {
        doubts.extend(missed_rto_warning(&service.id, &missed.to_string()));
    }
    let idle = service.checks.iter().map(|check| (&check.name, ineffective_manifest_keys(check)));
    doubts.extend(idle.filter(|(_, keys)| !keys.is_empty()).map(|(check, keys)| {
        let (id, keys) = (&service.id, keys.join(", "));
        format!("service {id}: only ttl applies to heartbeat check {check}; remove {keys}")
    }));
    doubts.extend(checks::of_checks(service));
    let lacking = missing_owner_fields(service);
    if !lacking.is_empty() {
        let (id, keys) = (&service.id, lacking.join(" and "));
        doubts.push(format!(
            "service {id}: it is in tier 0 and lacks {keys}; add them, so that on-call knows whom \
             to contact and what to do"
        ));
    }
    doubts.extend(review_due(service, now));
    if service.pools.iter().all(|pool| pool.endpoints.is_empty() && pool.admit.is_none()) {
        doubts.push(format!(
            "service {}: its manifest lists no endpoint, so its name has an address only while one is \
             registered",
            service.id
        ));
    }
    let paths = service.checks.iter().flat_map(|check| {
        let requests = check.kind.http_requests().into_iter();
        requests.map(|http| (format!("the path of check {}", check.name), &http.path))
    });
    let paths: Vec<(String, &String)> = paths.collect();
    let open = paths.iter().filter(|(_, path)| hidden_in_path(path, "").is_some());
    doubts.extend(open.map(|(field, _)| {
        format!(
            "service {}: {field} seems to contain a secret, which the cluster stores in plain text; \
             send it as a header, such as Authorization",
            service.id
        )
    }));
    let texts = service.dns.txt.iter().map(|text| ("dns.txt".to_owned(), text));
    let pasted = paths.into_iter().chain(texts).filter(|(_, text)| is_pasted(text.as_bytes()));
    doubts.extend(pasted.map(|(field, _)| format!("service {}: {field} {NO_BREAK}", service.id)));
    doubts
}

/// Tier 4 promises nothing, so it needs no second region and no objective.
pub fn is_best_effort(tier: Option<Tier>) -> bool {
    tier.map(Tier::number) == Some(4)
}

/// Whether a text has the blank that pages of the web and word processors put between words.
fn is_pasted(text: &[u8]) -> bool {
    text.windows(2).any(|pair| pair == "\u{a0}".as_bytes())
}

/// What is accepted and does not do what it says: TTLs of a service below the floor.
fn short_ttls(service: &Service, floor: Floor) -> Vec<String> {
    let declared = [("dns.ttl", Some(service.dns.ttl)), ("dns.ttl_min", service.dns.ttl_min)];
    let (least, why) = match floor {
        Floor::Set(least) => (least, "the ttl_floor of `holdfast settings show`"),
        Floor::Usual => (FLOOR, "unless `holdfast settings set --ttl-floor` says otherwise"),
    };
    let short = declared.into_iter().filter_map(|(key, ttl)| Some((key, ttl?)));
    let short = short.filter(|(_, ttl)| *ttl < least);
    let told = |ttl: Duration| humanize::seconds(millis(ttl));
    short
        .map(|(key, ttl)| {
            let (service, ttl, least) = (&service.id, told(ttl), told(least));
            format!("service {service}: {key} is {ttl}, and the minimum TTL is {least} ({why})")
        })
        .collect()
}

/// That a declaration has less than half of the records before it: whoever meant to change one finds the others gone.
pub fn removed_records_warning(zone: &Zone, before: usize) -> Option<String> {
    let (name, now) = (&zone.name, zone.records.len());
    let instead = humanize::count(now, "record");
    (now < before / 2).then(|| {
        format!(
            "zone {name}: {instead} instead of {before}; a manifest replaces all records of \
             a zone: holdfast zone get {name} --manifest yaml"
        )
    })
}

/// What a declaration takes away without a word: whatever was declared before or registered since.
pub fn gone(service: impl std::fmt::Display, endpoints: &[String]) -> Option<String> {
    let are = match endpoints.len() {
        0 => return None,
        1 => "is",
        _ => "are",
    };
    let named = humanize::first(endpoints, MAX_NAMED);
    Some(format!(
        "service {service}: {named}, previously registered or defined, {are} not in the \
         manifest, and so no longer served"
    ))
}

/// That a service misses its recovery time objective, where there is such arithmetic.
pub fn missed_rto_warning(service: impl std::fmt::Display, arithmetic: &str) -> Option<String> {
    (!arithmetic.is_empty()).then(|| format!("service {service}: objectives.rto: {arithmetic}"))
}

/// That the cluster stores secrets of checks in plain text.
pub fn plaintext_secrets_warning(
    service: impl std::fmt::Display,
    secrets: &[String],
) -> Option<String> {
    let named = humanize::first(secrets, MAX_NAMED);
    (!secrets.is_empty()).then(|| {
        format!(
            "service {service}: the cluster stores {named} in plain text; give every agent a sealing key (holdfast secret \
             new-key FILE), then apply the service again: docs/guides/services.md#a-check-that-sends-a-secret"
        )
    })
}

/// A key that a zone names and that does not exist; it may come later, so this is no error.
pub fn missing_key(zone: impl std::fmt::Display, missing: &pb::MissingKey) -> String {
    missing_tsig_key_warning(None, zone, missing)
}

/// As [`missing_key`], for a zone that may be in a region group.
pub fn missing_tsig_key_warning(
    group: Option<&str>,
    zone: impl std::fmt::Display,
    missing: &pb::MissingKey,
) -> String {
    let option = group.map(|group| format!("--in {group} ")).unwrap_or_default();
    let pb::MissingKey { field, key } = missing;
    format!(
        "zone {zone}: {field} names TSIG key {key}, which does not exist, so nothing can be signed with it; add it with \
         `holdfast {option}tsig add {key}`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{SERVICE, service};

    fn of_service(service: &Service, floor: Floor) -> Vec<String> {
        super::of_service(service, floor, "2027-01-01T00:00:00Z".parse().expect("a moment"))
    }

    #[test]
    fn secrets_in_plain_text_are_named_with_the_next_step() {
        assert_eq!(plaintext_secrets_warning("shop", &[]), None);
        let told = plaintext_secrets_warning("shop", &["checks[web].send".to_owned()])
            .expect("there is one");
        let start = "service shop: the cluster stores checks[web].send in plain text; ";
        assert!(told.starts_with(start) && told.contains("holdfast secret new-key"), "{told}");
    }

    #[test]
    fn keys_that_heartbeat_checks_do_not_use_are_told() {
        let text = SERVICE.replace("type: tcp", "type: heartbeat, ttl: 30s, rise: 5");
        let expected = "service shop: only ttl applies to heartbeat check tcp; remove rise";
        assert_eq!(of_service(&service(&text), Floor::Usual), [expected]);
    }

    #[test]
    fn a_service_of_tier_0_without_an_owner_is_told() {
        let text = format!("{SERVICE}  tier: 0\n");
        let expected = "service shop: it is in tier 0 and lacks owner.team and owner.runbook; add them, so that \
         on-call knows whom to contact and what to do";
        assert_eq!(of_service(&service(&text), Floor::Usual), [expected]);
        let owner = "owner: { team: pay, runbook: https://wiki.example/shop }";
        assert_eq!(of_service(&service(&format!("{text}  {owner}\n")), Floor::Usual), [""; 0]);
    }

    #[test]
    fn an_objective_that_no_cluster_could_reach_is_told_without_asking_one() {
        let told = |rto: &str| {
            let text = format!("{SERVICE}  objectives: {{ rto: {rto} }}\n");
            of_service(&service(&text), Floor::Usual)
        };
        assert_eq!(told("50s"), [""; 0]);
        let start = "service shop: objectives.rto: 49s cannot be reached: detection 20s + ";
        assert!(told("49s")[0].starts_with(start), "{:?}", told("49s"));
    }

    #[test]
    fn a_path_with_a_no_break_space_is_told() {
        let text = SERVICE.replace("type: tcp", "type: http, path: \"/up\u{a0}\"");
        let told = of_service(&service(&text), Floor::Usual);
        assert!(told[0].contains("the path of check tcp contains a no-break space"), "{told:?}");
        assert_eq!(of_service(&service(SERVICE), Floor::Usual), [""; 0]);
    }

    #[test]
    fn a_secret_in_a_path_is_told_with_the_next_step_and_not_shown() {
        let told = |path: &str| {
            let check = format!("type: http, path: \"{path}\"");
            of_service(&service(&SERVICE.replace("type: tcp", &check)), Floor::Usual)
        };
        let expected = "service shop: the path of check tcp seems to contain a secret, which the cluster stores in \
         plain text; send it as a header, such as Authorization";
        assert_eq!(told("/up?token=hunter2"), [expected]);
        assert_eq!(told("/up?full=1"), [""; 0]);
    }

    #[test]
    fn a_ttl_below_the_groups_floor_is_taken_with_a_warning() {
        let warnings = |declared: &str, floor| {
            let text = SERVICE
                .replace("shop.example.test }", &format!("shop.example.test, {declared} }}"));
            short_ttls(&service(&text), floor)
        };
        let set = |seconds| Floor::Set(Duration::from_secs(seconds));
        let below_ten = "service shop: dns.ttl is 8s, and the minimum TTL is 10s (the ttl_floor of `holdfast \
         settings show`)";
        assert_eq!(warnings("ttl: 8s", set(10)), [below_ten]);
        assert_eq!(warnings("ttl: 10s", set(10)), [""; 0]);
        assert_eq!(warnings("ttl: 3s", set(2)), [""; 0]);
        let below_usual = "service shop: dns.ttl_min is 3s, and the minimum TTL is 5s (unless `holdfast settings set \
         --ttl-floor` says otherwise)";
        assert_eq!(warnings("ttl: 30s, ttl_min: 3s", Floor::Usual), [below_usual]);
        assert_eq!(warnings("ttl: 5s", Floor::Usual), [""; 0]);
    }

    #[test]
    fn endpoints_that_would_go_are_named_and_the_rest_is_counted() {
        assert_eq!(gone("shop", &[]), None);
        let one = gone("shop", &["e1".to_owned()]).expect("it would go");
        assert!(
            one.starts_with("service shop: e1, previously registered")
                && one.contains(" is not in "),
            "{one}"
        );
        let many: Vec<String> = (1..=10).map(|number| format!("e{number}")).collect();
        let many = gone("shop", &many).expect("they would go");
        assert!(many.contains("e7, e8 and 2 more, previously registered"), "{many}");
    }

    #[test]
    fn a_key_that_does_not_exist_is_told_with_where_it_is_named_and_what_adds_it() {
        let (field, key) = ("updates".to_owned(), "dyn.test".to_owned());
        let text = missing_key("example.test", &pb::MissingKey { field, key });
        assert!(text.starts_with("zone example.test: updates names TSIG key dyn.test"), "{text}");
        assert!(text.contains("`holdfast tsig add dyn.test`"), "{text}");
    }
}
