//! Adding a service, with the defaults of `holdfast service create`.

use std::fmt::Display;
use std::str::FromStr;

use holdfast_manifest::new_service::{DefaultsVersion, NewService};
use holdfast_manifest::{Format, ManifestError, NoFiles};
use holdfast_types::logic_version::FAILURE_RATIO;
use holdfast_wire::wording::reworded;

use super::{Action, Plan, create, reason};
use crate::api::Problem;
use crate::command::CommandLine;
use crate::pages::service_link;
use crate::query::Query;
use crate::view::{Cell, Field, Part};
use crate::visit::Visit;

const DEFAULT_CHECK: &str = "tcp";
const NAME_SERVERS: &[(&str, &str)] =
    &[("", "Holdfast, in one of its zones"), ("yes", "Another DNS provider, or no DNS")];
const TCP_WARNING: &str = "A TCP check passes even if the server hangs or returns errors. For a web \
                           server, use a check such as http:/healthz.";

pub(super) async fn add(visit: &Visit<'_>) -> Action {
    let form = &visit.query;
    let pools = Field::new("pools", "Pools, one per line, the primary first", form.get("pools"))
        .hint("eu=203.0.113.21:80,203.0.113.22:80\nus=198.51.100.21:80");
    let fields = vec![
        Field::new("name", "Service name", form.get("name")).hint("shop").required(),
        Field::new("dns", "DNS name", form.get("dns")).hint("shop.svc.example.com"),
        Field::new("external", "Served by", form.get("external")).choices(NAME_SERVERS),
        Field { is_long: true, ..pools.required() },
        Field::new(
            "check",
            "Health check: tcp, http:/PATH or https:/PATH",
            form.or("check", DEFAULT_CHECK),
        ),
        reason(form),
    ];
    let is_blank = form.get("name").is_empty() || form.get("pools").is_empty();
    let plan = if is_blank { Ok(Plan::empty_form()) } else { plan(visit).await };
    let effect = "Holdfast checks every endpoint and sends traffic to the first healthy pool.";
    Action {
        fields,
        is_draft: true,
        command: if is_blank { CommandLine::default() } else { command(form) },
        ..Action::new("Add service".to_owned(), effect, "services".to_owned(), plan)
    }
}

fn pool_field_lines(form: &Query) -> impl Iterator<Item = &str> {
    form.get("pools").lines().map(str::trim).filter(|line| !line.is_empty())
}

fn command(form: &Query) -> CommandLine {
    let mut line =
        CommandLine::of("service create").name(form.get("name")).option("dns", form.get("dns"));
    if !form.get("external").is_empty() {
        line = line.flag("external");
    }
    pool_field_lines(form)
        .fold(line, |line, pool| line.option("pool", pool))
        .option("check", form.get("check"))
        .option("reason", form.get("reason"))
}

fn parse_field<T: FromStr<Err: Display>>(label: &str, text: &str) -> Result<T, Problem> {
    text.parse::<T>().map_err(|error| Problem::invalid(format!("{label}: {error}")))
}

fn parse_form(form: &Query) -> Result<NewService, Problem> {
    let external = !form.get("external").is_empty();
    let dns = match form.get("dns") {
        "" if external => None,
        "" => return Err(Problem::invalid("DNS name: enter a name in one of the cluster's zones")),
        name => Some(parse_field("DNS name", name)?),
    };
    Ok(NewService {
        id: parse_field("Service name", form.get("name"))?,
        dns,
        external,
        pools: pool_field_lines(form)
            .map(|line| parse_field("Pools", line))
            .collect::<Result<Vec<_>, _>>()?,
        check: parse_field("Health check", form.or("check", DEFAULT_CHECK))?,
        fast: false,
        watch_connection: None,
        interval: None,
        ttl: None,
        labels: Vec::new(),
    })
}

async fn plan(visit: &Visit<'_>) -> Result<Plan, Problem> {
    let service = parse_form(&visit.query)?;
    let is_upgraded = visit.pulse.groups().all(|group| group.logic_version >= FAILURE_RATIO);
    let defaults =
        if is_upgraded { DefaultsVersion::Current } else { DefaultsVersion::WithoutFailureRatio };
    let regions: Vec<String> =
        visit.pulse.cluster.members.iter().map(|member| member.region.clone()).collect();
    let manifest = service.to_manifest(defaults, &regions);
    validate(&manifest)?;
    let preview = render_service_preview(&service, visit.query.or("check", DEFAULT_CHECK));
    let plan = create::plan(visit, manifest.clone(), preview, manifest)
        .await
        .map_err(reword_advice_for_form)?;
    Ok(plan.with_redirect(service_link(&service.id.to_string())))
}

/// Replaces advice about a manifest key with advice about the form's field.
fn reword_advice_for_form(problem: Problem) -> Problem {
    if problem.reason != "OUTSIDE_ZONES" {
        return problem;
    }
    let next = "correct the DNS name, or choose another DNS provider under “Served by”";
    Problem { next: next.to_owned(), ..problem }
}

/// Reports an invalid entry without referring to the manifest, which the user never sees.
fn validate(manifest: &str) -> Result<(), Problem> {
    match holdfast_manifest::parse(manifest, Format::Yaml, &NoFiles) {
        Err(ManifestError::Impossible { error, .. }) => {
            Err(Problem::invalid(reworded(&error.to_string())))
        }
        // The agent reports any other error.
        _ => Ok(()),
    }
}

fn render_service_preview(service: &NewService, check: &str) -> Vec<Part> {
    let external = if service.external { "not served by Holdfast's DNS" } else { "" };
    let mut facts = vec![
        ("Service", Cell::new(&service.id)),
        ("DNS name", Cell::maybe(service.dns.as_ref()).detail(external)),
        ("Health check", Cell::new(check)),
    ];
    for (position, pool) in service.pools.iter().enumerate() {
        let role = if position == 0 { "Primary pool" } else { "Standby pool" };
        facts.push((role, Cell::new(&pool.name).detail(pool.addresses.join(", "))));
    }
    let mut parts = vec![Part::facts(facts)];
    parts.extend(service.check.is_tcp().then(|| Part::warning(TCP_WARNING)));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_outside_the_zones_refers_to_the_form() {
        let problem = Problem { reason: "OUTSIDE_ZONES".into(), ..Problem::invalid("no zone") };
        assert!(reword_advice_for_form(problem).next.contains("Served by"));
    }

    #[test]
    fn an_invalid_entry_is_reported_with_its_field() {
        let valid = "name=shop&dns=shop.test&pools=eu=192.0.2.1:80,+192.0.2.2:80%0D%0A%0D%0Aus=192.0.2.3:80";
        let with = |entry: &str| parse_form(&Query::parse(format!("{valid}&{entry}").as_bytes()));
        assert_eq!(with("").expect("valid").pools.len(), 2);
        assert!(with("dns=&external=yes").is_ok());
        for (entry, label) in [
            ("name=my+shop", "Service name"),
            ("dns=", "DNS name"),
            ("pools=eu=", "Pools"),
            ("check=ping", "Health check"),
        ] {
            assert!(with(entry).expect_err(entry).message.starts_with(label), "{entry}");
        }
    }
}
