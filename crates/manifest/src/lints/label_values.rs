//! Matchers with a value that no such label has, such as `severity="crit"`: most are mistyped.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_ops::alert::{AlertFamily, Labels, Matcher, Matchers, Severity};
use holdfast_ops::resource::{DeclaredRoute, ResourceSpec};
use holdfast_present::humanize;
use holdfast_types::spec::{Service, Tier};

use super::MAX_NAMED;

/// Values that labels can have, by the name of the label.
#[derive(Debug)]
pub struct KnownLabelValues(BTreeMap<String, BTreeSet<String>>);

impl KnownLabelValues {
    /// The values that are the same in every cluster.
    pub fn everywhere() -> Self {
        let names = AlertFamily::ALL.into_iter().map(|family| family.label().to_owned());
        let severities = Severity::ALL.into_iter().map(|severity| severity.label().to_owned());
        let tiers = (0..=u8::MAX).map_while(Tier::new).map(|tier| tier.number().to_string());
        Self(BTreeMap::from([
            ("alertname".to_owned(), names.collect()),
            ("severity".to_owned(), severities.collect()),
            ("tier".to_owned(), tiers.collect()),
        ]))
    }

    /// The values that people declare; none yet.
    pub fn declared() -> Self {
        Self(["service", "zone", "region"].map(|label| (label.to_owned(), BTreeSet::new())).into())
    }

    pub fn add(&mut self, label: &str, values: impl IntoIterator<Item = String>) {
        self.0.entry(label.to_owned()).or_default().extend(values);
    }

    pub fn add_service(&mut self, service: &Service) {
        self.add("service", [service.id.name().to_owned()]);
        let regions = service.pools.iter().filter_map(|pool| pool.region.as_ref());
        self.add("region", regions.map(ToString::to_string));
        for (name, value) in service.context.metadata.labels() {
            self.add(name, [value.to_owned()]);
        }
    }

    pub fn has_label(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// What is wrong with the matchers: a sentence for each label with values that it cannot have.
    pub fn doubts(&self, matchers: &[Matcher]) -> Vec<String> {
        let mut odd: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for matcher in matchers.iter().filter(|one| !self.has_value_of(one)) {
            odd.entry(matcher.name()).or_default().insert(matcher.value());
        }
        odd.into_iter().map(|(label, values)| self.unknown_values_warning(label, &values)).collect()
    }

    /// Whether a known value is what the matcher asks for, or leaves out.
    fn has_value_of(&self, matcher: &Matcher) -> bool {
        let Some(values) = self.0.get(matcher.name()) else { return true };
        let is_meant = |value: &str| {
            let labels = Labels::new([(matcher.name(), value)]);
            labels.is_ok_and(|labels| matcher.matches(&labels) == matcher.comparison().is_equal())
        };
        // An empty value means everything without the label.
        is_meant("") || values.iter().any(|value| is_meant(value))
    }

    fn unknown_values_warning(&self, label: &str, values: &BTreeSet<&str>) -> String {
        let values: Vec<String> = values.iter().map(|value| format!("{value:?}")).collect();
        let known: Vec<&str> =
            self.0.get(label).into_iter().flatten().map(String::as_str).collect();
        let (what, next) = match label {
            "alertname" => {
                let list = "docs/reference/alerts.md#alerts-and-runbooks lists them".to_owned();
                ("alert of Holdfast", list)
            }
            _ if known.is_empty() => (label, "there is none".to_owned()),
            "severity" => ("severity of Holdfast", describe_known_values(&known)),
            _ => (label, describe_known_values(&known)),
        };
        format!("no {what} is called {}; {next}", humanize::first(&values, MAX_NAMED))
    }
}

fn describe_known_values(known: &[&str]) -> String {
    let verb = if known.len() == 1 { "is" } else { "are" };
    format!("there {verb} {}", humanize::first(known, MAX_NAMED))
}

/// All matchers of a declaration.
pub fn matchers_of(spec: &ResourceSpec) -> Vec<Matcher> {
    let mut written: Vec<&[String]> = Vec::new();
    match spec {
        ResourceSpec::AlertRoute(route) => add_route(route, &mut written),
        ResourceSpec::Silence(silence) => written.push(&silence.matchers),
        ResourceSpec::IncidentRule(rule) => written.push(&rule.matchers),
        ResourceSpec::SafetyRule(rule) => written.push(&rule.matchers),
        ResourceSpec::Maintenance(window) => written.push(&window.matchers),
        ResourceSpec::Drill(drill) => written.extend([&drill.blocked_by[..], &drill.abort_on[..]]),
        ResourceSpec::Freeze(freeze) => {
            written.push(&freeze.matchers);
            written.extend(freeze.waivers.iter().map(|waiver| &*waiver.matchers));
        }
        ResourceSpec::StatusPage(page) => {
            let components = page.groups.iter().flat_map(|group| &group.components);
            written.extend(components.map(|component| &*component.matchers));
        }
        _ => {}
    }
    parse_matchers(written.into_iter().flatten())
}

fn add_route<'a>(route: &'a DeclaredRoute, written: &mut Vec<&'a [String]>) {
    written.push(&route.matchers);
    route.routes.iter().for_each(|below| add_route(below, written));
}

/// The matchers in these texts; what is none is refused elsewhere.
pub fn parse_matchers<'a>(written: impl IntoIterator<Item = &'a String>) -> Vec<Matcher> {
    let parsed = written.into_iter().filter_map(|text| text.parse::<Matchers>().ok());
    parsed.flat_map(|all| all.iter().cloned().collect::<Vec<_>>()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    fn doubts_of(known: &KnownLabelValues, matcher: &str) -> Vec<String> {
        known.doubts(&parse_matchers([&matcher.to_owned()]))
    }

    #[test]
    fn a_value_that_no_alert_of_holdfast_has_is_told_with_the_right_ones() {
        let known = KnownLabelValues::everywhere();
        for (wrong, what, next) in [
            ("severity=crit", "severity of Holdfast", "there are critical, error, info, warning"),
            ("severity!=crit", "severity of Holdfast", "there are critical, error, info, warning"),
            ("tier=crit", "tier", "there are 0, 1, 2, 3, 4"),
            (
                "alertname=~\"crit\"",
                "alert of Holdfast",
                "docs/reference/alerts.md#alerts-and-runbooks lists them",
            ),
        ] {
            let expected = format!("no {what} is called \"crit\"; {next}");
            assert_eq!(doubts_of(&known, wrong), [expected], "{wrong}");
        }
        for right in [
            "severity=critical",
            "severity!=info",
            "severity=~crit.*",
            "alertname=~\"Service.*|Other\"",
            "tier=0",
            "tier=\"\"",
            "team=crit",
        ] {
            assert_eq!(doubts_of(&known, right), [""; 0], "{right}");
        }
    }

    #[test]
    fn a_value_that_nobody_declares_is_told_with_those_that_exist() {
        let mut known = KnownLabelValues::declared();
        let expected = "no zone is called \"a.test\"; there is none";
        assert_eq!(doubts_of(&known, "zone=a.test"), [expected]);
        let written = sample::SERVICE.replace("name: eu,", "name: eu, region: west,");
        known.add_service(&sample::service(&written));
        let expected = "no service is called \"shpo\"; there is shop";
        assert_eq!(doubts_of(&known, "service=shpo"), [expected]);
        assert_eq!(doubts_of(&known, "region=eu"), ["no region is called \"eu\"; there is west"]);
        for right in ["service=shop", "service=~s.*", "region=west", "severity=crit"] {
            assert_eq!(doubts_of(&known, right), [""; 0], "{right}");
        }
    }
}
