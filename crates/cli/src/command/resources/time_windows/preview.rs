//! What a maintenance window, freeze or silence covers now, for people who are about to declare it.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_ops::alert::{AlertKey, ENDPOINT_LABELS, Labels, Matchers, labels_of_service, mutes};
use holdfast_ops::resource::{Effect, ResourceSpec};
use holdfast_present::window_coverage::WindowCoverage;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::spec::Service;
use holdfast_wire::pb::v1 as pb;
use serde_json::Value;

use crate::client::{Client, rpc};
use crate::command::failover::service;
use crate::command::zones::zone;
use crate::failure::Failure;
use crate::groups::{in_all, unanswered};
use crate::humanize;

/// Names that a line shows.
const MAX_NAMED: usize = 10;
/// A label that only the group knows.
const OWNER: &str = "owner";
/// What a silence does.
const MUTE: &[Effect] = &[Effect::Mute];

/// What a declaration covers now.
#[derive(Debug, Default)]
pub(crate) struct Covered {
    /// Each covered object, such as `shop (e1, e2)`.
    names: Vec<String>,
    /// Whether the matchers ask for something that cannot be foreseen here.
    is_open: bool,
    /// A warning for each region group that is missing, and each drain that may have no effect.
    pub(super) gaps: Vec<String>,
    /// Labels by which a window would steer traffic, and which no service has.
    pub(super) unknown_labels: Vec<String>,
}

impl Covered {
    pub(super) fn data(&self) -> Value {
        self.names.clone().into()
    }

    pub(super) fn text(&self) -> String {
        match self.names.is_empty() {
            true => "currently matches nothing".to_owned(),
            false => format!("matches {}", humanize::first(&self.names, MAX_NAMED)),
        }
    }

    /// What people must not miss: the matchers may be wrong.
    pub(super) fn warning(&self) -> Option<String> {
        if self.is_open {
            return Some("ownership is not part of this preview".to_owned());
        }
        let text = "check the matchers against `holdfast get services -o wide`; \
                    `region` matches the `region` key of a pool, and `pool` its name";
        (self.names.is_empty() && self.gaps.is_empty()).then(|| text.to_owned())
    }
}

/// Finds what a declaration covers now, in its own group and in those that inherit it.
pub(crate) async fn covered(client: &Client, spec: &ResourceSpec) -> Result<Covered, Failure> {
    let client = match client.group() {
        Some(GLOBAL_NAME) => client.apart().of_all_groups(),
        _ => client.apart(),
    };
    let mut parts =
        in_all(&client, async |mut group: Client| covered_in(&mut group, spec).await).await;
    let mut all = parts.remove(0).1?;
    for (name, part) in parts {
        match part {
            Ok(part) => {
                all.names.extend(part.names);
                all.gaps.extend(part.gaps);
                all.unknown_labels.retain(|label| part.unknown_labels.contains(label));
            }
            Err(failure) => {
                all.unknown_labels.clear();
                all.gaps.push(format!("the preview is incomplete: {}", unanswered(&name, &failure)))
            }
        }
    }
    Ok(all)
}

async fn covered_in(client: &mut Client, spec: &ResourceSpec) -> Result<Covered, Failure> {
    let mut covered = Covered::default();
    let (matchers, effects) = match spec {
        ResourceSpec::Maintenance(window) => (window.covers(), Some(window.effects.as_slice())),
        ResourceSpec::Silence(silence) => (silence.covers(), Some(MUTE)),
        ResourceSpec::Freeze(freeze) => (freeze.covers(), None),
        _ => return Ok(covered),
    };
    let matchers = matchers.map_err(|error| Failure::usage(error.to_string()))?;
    covered.is_open = matchers.iter().any(|one| one.name() == OWNER);
    // A window without matchers is a quiet time, which matches nothing by itself.
    if effects.is_some_and(<[Effect]>::is_empty) {
        return Ok(covered);
    }
    let services = service::declared(client, "", false).await?;
    if effects.unwrap_or_default().iter().any(|effect| effect.affects_dns_answers()) {
        covered.unknown_labels = unknown_labels(&services, &matchers);
    }
    if effects.unwrap_or_default().contains(&Effect::Drain) {
        covered.gaps.extend(full_drain_warning(&services, &matchers));
    }
    for service in services {
        if effects.is_some_and(|effects| effects.contains(&Effect::Drain)) {
            covered.gaps.extend(kept_writer(&service, &matchers));
        }
        covered.names.extend(match effects {
            Some(_) => covered_endpoints(&service, &matchers),
            None => {
                let is_hit = matchers.matches(&labels_of_service(&service, None));
                is_hit.then(|| service.id.to_string())
            }
        });
    }
    client.renew();
    match effects {
        Some(effects) if effects.contains(&Effect::Mute) => {
            covered.names.extend(muted(client, &matchers).await?);
        }
        Some(_) => {}
        None => {
            let zones = zone::list(client, false).await?.zones.into_iter().map(|zone| zone.name);
            covered.names.extend(zones.filter(|name| {
                Labels::new([("zone", name.as_str())]).is_ok_and(|labels| matchers.matches(&labels))
            }));
        }
    }
    Ok(covered)
}

fn unknown_labels(services: &[Service], matchers: &Matchers) -> Vec<String> {
    let declared = services.iter().flat_map(|service| service.context.metadata.labels());
    let known: BTreeSet<&str> = declared.map(|(name, _)| name).chain(ENDPOINT_LABELS).collect();
    let names = matchers.iter().map(|matcher| matcher.name());
    names.filter(|name| !known.contains(name)).map(str::to_owned).collect()
}

/// A warning for the services whose traffic has nowhere to go.
fn full_drain_warning(services: &[Service], matchers: &Matchers) -> Option<String> {
    let is_fully_drained = |service: &&Service| {
        WindowCoverage::find(service, None, matchers).is_some_and(|it| it.is_whole_service())
    };
    let ids: Vec<String> =
        services.iter().filter(is_fully_drained).map(|service| service.id.to_string()).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "DNS will not change for {}: every endpoint is drained, so the healthy ones keep serving; \
             narrow the window, such as with --match pool=NAME",
            humanize::first(&ids, MAX_NAMED)
        )
    })
}

/// A warning for a covered service whose writer may move only by plans.
fn kept_writer(service: &Service, matchers: &Matchers) -> Option<String> {
    let coverage = WindowCoverage::find(service, None, matchers)?;
    let id = &service.id;
    coverage.drain_may_leave_writer_in_place().then(|| {
        format!(
            "a maintenance window cannot move the writer of {id} if promotion requires a plan; \
             run that plan before you stop the writer"
        )
    })
}

/// The covered endpoints of a service.
fn covered_endpoints(service: &Service, matchers: &Matchers) -> Option<String> {
    let coverage = WindowCoverage::find(service, None, matchers)?;
    Some(format!("{} ({})", service.id, humanize::first(&coverage.endpoints, MAX_NAMED)))
}

/// The alerts that fire now and would be muted.
async fn muted(client: &Client, matchers: &Matchers) -> Result<Vec<String>, Failure> {
    let message = pb::ListAlertsRequest::default();
    let answer = rpc!(read(client, "list alerts", false), alerts.list_alerts(message));
    Ok(muted_of(answer.await?.alerts, matchers))
}

/// Those of the alerts that fire which matchers mute.
fn muted_of(firing: Vec<pb::Alert>, matchers: &Matchers) -> Vec<String> {
    let labelled = firing.into_iter().filter_map(|alert| {
        let labels = alert.labels.into_iter().map(|one| (one.name, one.value));
        Some((alert.key.parse().ok()?, Labels::new(labels).ok()?))
    });
    let firing: BTreeMap<AlertKey, Labels> = labelled.collect();
    let muted = firing.iter().filter(|one| mutes(matchers, *one, |key| firing.get(key)));
    muted.map(|(key, _)| format!("alert {key}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::sample;

    #[test]
    fn a_preview_counts_no_warning_that_the_silence_makes_pointless() {
        let alert = |key: &str| {
            let (name, _) = key.split_once('/').expect("a key");
            let labels = [("alertname", name), ("service", "shop")];
            let label = |(name, value): (&str, &str)| pb::AlertLabel {
                name: name.to_owned(),
                value: value.to_owned(),
            };
            let labels = labels.map(label).into();
            pb::Alert { key: key.to_owned(), labels, ..Default::default() }
        };
        let firing = ["ServiceDown/shop", "SilenceEnds/ServiceDown/shop"].map(alert);
        let muted = muted_of(firing.into(), &"service=shop".parse().expect("valid"));
        assert_eq!(muted, ["alert ServiceDown/shop"]);
    }

    #[test]
    fn a_preview_warns_of_a_covered_writer_without_a_switchover() {
        let mut service = sample::service(sample::SERVICE);
        let [eu, us] = ["pool=eu", "pool=us"].map(|it| it.parse::<Matchers>().expect("valid"));
        assert_eq!(kept_writer(&service, &eu), None);
        service.failover.exclusive = Some(holdfast_types::spec::Exclusive::default());
        assert!(kept_writer(&service, &eu).is_some());
        assert_eq!(kept_writer(&service, &us), None);
    }

    #[test]
    fn a_preview_names_the_endpoints_and_warns_of_labels_that_nothing_has() {
        let service = sample::service(sample::SERVICE);
        for (matchers, expected) in
            [("service=shop", Some("shop (e1)")), ("pool=eu", Some("shop (e1)")), ("pool=us", None)]
        {
            let found = covered_endpoints(&service, &matchers.parse().expect("valid"));
            assert_eq!(found.as_deref(), expected, "{matchers}");
            let covered = Covered { names: found.into_iter().collect(), ..Covered::default() };
            assert_eq!(covered.warning().is_some(), expected.is_none(), "{matchers}");
        }
    }

    #[test]
    fn a_preview_warns_if_every_endpoint_would_be_drained() {
        let services = [sample::service(sample::SERVICE)];
        for (matchers, warns) in [("service=shop", true), ("pool=us", false)] {
            let warning = full_drain_warning(&services, &matchers.parse().expect("valid"));
            assert_eq!(warning.is_some(), warns, "{matchers}");
        }
    }
}
