//! What people and programs are told of a run, and of a dry one.

use std::convert::Infallible;

use holdfast_apply::warnings::warnings_of;
use holdfast_apply::{Applied, Report};
use holdfast_manifest::lints::{self, Floor};
use holdfast_ops::resource::ResourceSpec;
use holdfast_seal::{change_secrets, hidden_in_path, is_sealed};
use holdfast_types::spec::Service;
use holdfast_wire::Convert as _;
use holdfast_wire::convert::spec_to_json;
use serde_json::{Value, json};

use crate::command::resources::history::unconfirmed::{self, Trial};
use crate::failure::Failure;
use crate::humanize;
use crate::manifest::Manifest;
use crate::output::{Page, SECRET, json as told};

/// An object that was pruned, or would be.
pub(super) struct PrunedObject {
    key: String,
    warnings: Vec<String>,
}

pub(super) fn pruned_objects(report: &Report) -> Vec<PrunedObject> {
    let results = report.surplus.iter().zip(&report.deletions);
    let deleted = results.filter_map(|(key, sent)| {
        Some(PrunedObject { key: key.to_string(), warnings: sent.clone()?.ok()? })
    });
    deleted.collect()
}

/// Returns the deletions as lines and as data.
fn deletions(deleted: &[PrunedObject], validate_only: bool) -> (Vec<String>, Vec<Value>) {
    let what = if validate_only { "would be deleted" } else { "deleted" };
    let lines = deleted.iter().map(|one| format!("{} {what}", one.key)).collect();
    let data = deleted.iter().map(|one| {
        let (kind, name) = one.key.split_once('/').unwrap_or_default();
        let mut row =
            json!({ "kind": kind, "name": name, "deleted": true, "validate_only": validate_only });
        if !one.warnings.is_empty() {
            row["warnings"] = json!(one.warnings);
        }
        row
    });
    (lines, data.collect())
}

/// What came of a run, with how long its changes wait for a confirmation.
pub(super) fn page(
    applied: &[Applied],
    deleted: &[PrunedObject],
    validate_only: bool,
    trial: Option<&Trial>,
) -> Page {
    let line = |one: &Applied| match (validate_only, one.changed) {
        (true, true) if one.revision == 0 => format!("{} {} would be created", one.kind, one.name),
        (true, true) => format!("{} {} would be changed", one.kind, one.name),
        (false, true) => format!("{} {} applied (revision {})", one.kind, one.name, one.revision),
        _ if one.is_skipped() => format!("{} {} skipped", one.kind, one.name),
        (_, false) => format!("{} {} unchanged (revision {})", one.kind, one.name, one.revision),
    };
    let data: Vec<Value> = applied
        .iter()
        .map(|one| {
            let mut row = json!({
                "kind": one.kind,
                "name": one.name,
                "changed": one.changed,
                "revision": one.revision,
                "index": one.index,
                "validate_only": validate_only,
                "warnings": warnings_of(one, applied),
            });
            if let Some(group) = &one.group {
                row["in"] = group.as_str().into();
            }
            row
        })
        .collect();
    let (gone, gone_data) = deletions(deleted, validate_only);
    let lines: Vec<String> = applied.iter().map(line).chain(gone).collect();
    let data: Vec<Value> = data.into_iter().chain(gone_data).collect();
    let warnings = applied.iter().flat_map(|one| warnings_of(one, applied));
    let warnings = warnings.chain(deleted.iter().flat_map(|one| one.warnings.clone()));
    unconfirmed::line(json!({ "documents": data }), lines.join("\n"), trial).warnings(warnings)
}

/// A dry run judges each document by what is stored, and so not by those before it in the run.
pub(super) fn beside(failure: Failure, before: &[Applied]) -> Failure {
    let changing: Vec<String> = before
        .iter()
        .filter(|one| one.changed)
        .map(|one| format!("{} {}", one.kind, one.name))
        .collect();
    if changing.is_empty() {
        return failure;
    }
    failure.also(format!(
        "if it needs {}, apply that first: a dry run stores nothing",
        changing.join(", ")
    ))
}

/// A service with other words in place of the secrets of its checks, as far as they are in plain text.
fn without_secrets(service: &Service) -> Service {
    let mut shown = service.clone();
    for check in &mut shown.checks {
        let Ok(()) = change_secrets(check, |_, secret| {
            let is_sealed = std::str::from_utf8(secret).is_ok_and(is_sealed);
            Ok::<_, Infallible>((!is_sealed).then(|| SECRET.into()))
        });
        for http in check.kind.http_requests_mut() {
            if let Some(path) = hidden_in_path(&http.path, SECRET) {
                http.path = path;
            }
        }
    }
    shown
}

/// The content of a plain kind with another word in place of each secret, as far as it is in plain text.
fn without_plain_secrets(spec: &ResourceSpec) -> ResourceSpec {
    let mut shown = spec.clone();
    for (_, secret) in shown.secrets() {
        if !secret.is_empty() && !is_sealed(secret) {
            *secret = SECRET.into();
        }
    }
    shown
}

/// What would be sent, without secrets.
pub(super) fn intended(documents: &[Manifest]) -> Page {
    let line = |document: &Manifest| match document {
        Manifest::Zone(zone) => {
            format!(
                "zone {} is valid, with {}",
                zone.name,
                humanize::count(zone.records.len(), "record")
            )
        }
        Manifest::Service(service) => format!(
            "service {} is valid, {}: {}, {}, {}",
            service.id,
            match service.dns.is_nameless() {
                true => "without a DNS name".to_owned(),
                false => format!("for {}", service.dns.name),
            },
            humanize::count(service.pools.len(), "pool"),
            humanize::count(service.endpoints().count(), "endpoint"),
            humanize::count(service.checks.len(), "check")
        ),
        Manifest::Resource(one) => format!("{} {} is valid", one.spec.kind().noun(), one.name),
    };
    let sent = |document: &Manifest| match document {
        Manifest::Zone(zone) => json!({ "kind": "zone", "zone": told::of(&zone.to_proto()) }),
        Manifest::Service(service) => {
            json!({ "kind": "service", "service": told::of(&without_secrets(service).to_proto()) })
        }
        Manifest::Resource(one) => {
            let kind = one.spec.kind().noun();
            let spec = spec_to_json(&without_plain_secrets(&one.spec));
            json!({ "kind": kind, "name": one.name.as_str(), "spec": spec })
        }
    };
    let lines: Vec<String> = documents.iter().map(line).collect();
    let data: Vec<Value> = documents.iter().map(sent).collect();
    let doubts = documents.iter().flat_map(|document| match document {
        Manifest::Service(service) => lints::of_service(service, Floor::Usual, crate::clock::now()),
        Manifest::Zone(zone) => lints::zone_warnings(zone),
        Manifest::Resource(one) => lints::matcher_value_warnings(one),
    });
    Page::line(json!({ "documents": data }), format!("{}\nnothing was sent", lines.join("\n")))
        .warnings(doubts.chain(lints::label_name_warnings(documents)))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use holdfast_wire::pb::v1 as pb;

    use super::*;
    use crate::manifest::sample::{SERVICE, ZONE};
    use crate::manifest::{self, Format};
    use crate::output::Format as Form;

    #[test]
    fn a_provider_in_the_same_run_covers_a_name() {
        let run = [
            Applied { uncovered_name: "shop.example.org".parse().ok(), ..Applied::default() },
            Applied { provider_zone: "example.org".parse().ok(), ..Applied::default() },
        ];
        assert!(warnings_of(&run[0], &run).is_empty());
        assert!(warnings_of(&run[0], &run[..1])[0].contains("no DnsProvider covers shop."));
    }

    #[test]
    fn a_dry_run_shows_what_would_be_sent() {
        let text = format!("{ZONE}---\n{SERVICE}");
        let documents = manifest::parse(&text, Format::Yaml, Path::new(".")).expect("right");
        let page = intended(&documents);
        let text = page.render(Form::Table, false).expect("printable");
        let expected = "zone example.test is valid, with 0 records\nservice shop is valid, for shop.example.test: \
         1 pool, 1 endpoint, 1 check\nnothing was sent\n";
        assert_eq!(text, expected);
        let data: Value = serde_json::from_str(&page.render(Form::Json, false).expect("printable"))
            .expect("JSON");
        assert_eq!(data["documents"][1]["service"]["pools"][0]["endpoints"][0]["ip"], "192.0.2.10");
    }

    #[test]
    fn a_dry_run_shows_no_database_password() {
        let text = SERVICE.replace("type: tcp", "type: postgres, user: u, password: hunter1");
        let documents = manifest::parse(&text, Format::Yaml, Path::new(".")).expect("right");
        let text = intended(&documents).render(Form::Json, false).expect("printable");
        assert!(text.contains("password") && !text.contains("hunter"), "{text}");
    }

    #[test]
    fn a_dry_run_shows_no_secret() {
        let check = "type: https, path: \"/up?token=hunter1\", headers: { Accept: all, Cookie: hunter2 }, \
            tls: { client_pem: hunter3 }";
        let receiver = "---\napiVersion: holdfast/v1\nkind: Receiver\nmetadata: { name: chat }\n\
            spec: { type: slack, url: \"https://hooks.example/hunter4\" }\n";
        let text = SERVICE.replace("type: tcp", check) + receiver;
        let documents = manifest::parse(&text, Format::Yaml, Path::new(".")).expect("right");
        let page = intended(&documents);
        for form in [Form::Table, Form::Json, Form::Yaml] {
            let text = page.render(form, false).expect("printable");
            assert!(!text.contains("hunter"), "{text}");
        }
        let data: Value = serde_json::from_str(&page.render(Form::Json, false).expect("printable"))
            .expect("JSON");
        let headers = &data["documents"][0]["service"]["checks"][0]["http"]["headers"];
        assert_eq!([&headers[0]["value"], &headers[1]["value"]], ["all", "(secret)"]);
        assert_eq!(data["documents"][1]["spec"]["url"], "(secret)");
    }

    #[test]
    fn what_came_of_each_is_told() {
        let applied = |changed| Applied {
            kind: "service",
            name: "shop".into(),
            changed,
            revision: 7,
            index: 9,
            ..Applied::default()
        };
        let text = |changed, only| {
            page(&[applied(changed)], &[], only, None)
                .render(Form::Table, false)
                .expect("printable")
        };
        assert_eq!(text(true, false), "service shop applied (revision 7)\n");
        assert_eq!(text(false, false), "service shop unchanged (revision 7)\n");
        assert_eq!(text(true, true), "service shop would be changed\n");
    }

    #[test]
    fn what_was_applied_is_told_with_its_warnings_though_another_document_failed() {
        let short =
            Applied { kind: "service", warnings: vec!["too short".into()], ..Applied::default() };
        let told = page(&[short], &[], false, None);
        assert!(told.render(Form::Table, false).expect("printable").contains("! too short"));
        let data = told.render(Form::Json, false).expect("printable");
        let data: Value = serde_json::from_str(&data).expect("JSON");
        assert_eq!(data["documents"][0]["warnings"], json!(["too short"]));
    }

    #[test]
    fn an_alias_that_leads_to_nothing_is_told_unless_the_run_brings_what_it_leads_to() {
        let alias =
            |target: &str| pb::DeadAlias { name: "www.example.test".into(), target: target.into() };
        let zone = Applied {
            kind: "zone",
            name: "example.test".into(),
            dead: vec![alias("shop.example.test"), alias("nowhere.example.test")],
            ..Applied::default()
        };
        let answers = Some("shop.example.test".into());
        let run = [zone, Applied { kind: "service", answers, ..Applied::default() }];
        let told = warnings_of(&run[0], &run);
        assert_eq!(told.len(), 1, "{told:?}");
        assert!(told[0].contains("points to nowhere.example.test"), "{told:?}");
        assert!(told[0].contains("resolvers get SERVFAIL for www.example.test"), "{told:?}");
        assert_eq!(warnings_of(&run[0], &run[..1]).len(), 2, "the service was not taken");
    }

    #[test]
    fn a_dry_run_that_is_refused_says_what_it_did_not_store() {
        let zone = |changed| Applied {
            kind: "zone",
            name: "example.test".into(),
            changed,
            index: 9,
            ..Applied::default()
        };
        let refused = || Failure::error("shop.example.test lies in no zone").next("apply one");
        assert_eq!(beside(refused(), &[zone(false)]), refused(), "it is stored as it stands here");
        let told = beside(refused(), &[zone(true)]).to_string();
        assert!(told.contains("apply one; if it needs zone example.test"), "{told}");
    }
}
