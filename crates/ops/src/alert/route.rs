//! Routes: the tree that decides who is told of an alert, and when.
//!
//! ```text
//! {}                              receiver: chat
//! ├─ {severity="critical"}        receiver: pager, continue
//! └─ {team="db"}                  receiver: db-chat
//! ```
//!
//! An alert takes the first child that matches, and with `continue` the next ones too. It stays at
//! a route without such a child. A route has the settings of the one above it, except for its
//! matchers, `continue` and quiet times. These are the rules of Alertmanager. Escalation is our
//! addition.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::spelled;

use super::{Labels, Matcher, Matchers};

/// A route with those below it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AlertRoute {
    /// Matchers of the alerts that take the route; the first route has none.
    pub matchers: Matchers,
    /// Alerts that take the route also try the next ones beside it (`continue`).
    pub continues: bool,
    /// Receiver of the alerts.
    pub receiver: Option<ResourceName>,
    /// Labels whose values alerts of a group have in common; `...` stands for all labels.
    pub group_by: Option<Vec<String>>,
    /// Time for which a group waits for further alerts before its first notice.
    pub group_wait: Option<Duration>,
    /// Shortest time between two notices of a group with different content.
    pub group_interval: Option<Duration>,
    /// Time after which a notice is repeated.
    pub repeat_interval: Option<Duration>,
    /// Maintenance windows in which the receivers of this route are told of no new alert.
    pub quiet: Vec<ResourceName>,
    /// Further receivers, while nobody acknowledges an alert.
    pub escalation: Option<Vec<Escalation>>,
    /// Routes below this one, in the order in which alerts try them.
    pub routes: Vec<AlertRoute>,
}

/// A further receiver, while nobody acknowledges an alert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Escalation {
    /// Time since the first receiver was told.
    pub after: Duration,
    /// Receiver that is told then.
    pub receiver: ResourceName,
}

/// An alert's route to its receivers, with the merged settings of all routes along it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedRoute {
    /// Matchers of the routes, such as `{}/{severity="critical"}`.
    pub route: String,
    /// First receiver.
    pub receiver: Option<ResourceName>,
    /// Labels whose values alerts of a group have in common; `...` stands for all labels.
    pub group_by: Vec<String>,
    /// Time for which a group waits for further alerts before its first notice.
    pub group_wait: Duration,
    /// A route declares `group_wait`, so it also delays critical alerts.
    pub declares_wait: bool,
    /// Shortest time between two notices of a group with different content.
    pub group_interval: Duration,
    /// Time after which a notice is repeated.
    pub repeat_interval: Duration,
    /// Maintenance windows in which the way is quiet.
    pub quiet: Vec<ResourceName>,
    /// Further receivers, while nobody acknowledges an alert.
    pub escalation: Vec<Escalation>,
}

/// The ways that an alert takes through the routes, and why.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoutePath<'a> {
    /// Routes that the alert tried, in order.
    pub visits: Vec<RouteVisit<'a>>,
    /// Ways that it takes.
    pub ways: Vec<ResolvedRoute>,
}

/// A route that an alert tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouteVisit<'a> {
    /// Number of routes above this one.
    pub depth: usize,
    /// The route.
    pub route: &'a AlertRoute,
    /// Matcher that the alert does not fulfil; `None` if it takes the route.
    pub refused_by: Option<&'a Matcher>,
}

impl Default for ResolvedRoute {
    /// Returns the settings that Alertmanager has by default.
    fn default() -> Self {
        Self {
            route: String::new(),
            receiver: None,
            group_by: Vec::new(),
            group_wait: Duration::from_secs(30),
            declares_wait: false,
            group_interval: Duration::from_secs(5 * 60),
            repeat_interval: Duration::from_secs(4 * 3600),
            quiet: Vec::new(),
            escalation: Vec::new(),
        }
    }
}

impl ResolvedRoute {
    /// Returns the labels that the alerts of a group have in common.
    pub fn group_labels(&self, labels: &Labels) -> Labels {
        let by_all = self.group_by.iter().any(|name| name == "...");
        if by_all { labels.clone() } else { labels.only(&self.group_by) }
    }

    /// Returns `true` if this way tells each receiver of another one, and each as soon.
    pub fn covers(&self, other: &Self) -> bool {
        other.steps().all(|(after, receiver)| {
            self.steps().any(|(own, named)| named == receiver && own <= after)
        })
    }

    /// Returns `true` if this way waits much longer than another one before its first notice.
    pub fn lags_behind(&self, other: &Self) -> bool {
        self.group_wait > other.group_wait + MOST_LAG
    }

    /// Returns the receivers, each with the time after which it is told.
    pub(super) fn steps(&self) -> impl Iterator<Item = (Duration, &ResourceName)> {
        let first = self.receiver.iter().map(|receiver| (Duration::ZERO, receiver));
        first.chain(self.escalation.iter().map(|step| (step.after, &step.receiver)))
    }
}

/// Longest time by which the notice of a cause may delay that of an alert which it explains.
const MOST_LAG: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(86_400);

impl AlertRoute {
    /// Most routes of a tree.
    pub const MOST: usize = 1000;
    /// Most routes above each other.
    pub const DEEPEST: usize = 8;
    /// Most elements of each list of a route.
    const MOST_LISTED: usize = 20;

    /// Returns the ways that an alert with these labels takes, and why.
    pub fn path(&self, labels: &Labels) -> RoutePath<'_> {
        let mut path = RoutePath::default();
        self.follow(labels, &ResolvedRoute::default(), 0, &mut path);
        path
    }

    /// Tries this route for an alert, below a way. Returns `true` if the alert takes it.
    fn follow<'a>(
        &'a self,
        labels: &Labels,
        above: &ResolvedRoute,
        depth: usize,
        path: &mut RoutePath<'a>,
    ) -> bool {
        let refused_by = self.matchers.refusing(labels);
        path.visits.push(RouteVisit { depth, route: self, refused_by });
        if refused_by.is_some() {
            return false;
        }
        let (way, before) = (self.below(above), path.ways.len());
        for route in &self.routes {
            if route.follow(labels, &way, depth + 1, path) && !route.continues {
                break;
            }
        }
        if path.ways.len() == before {
            path.ways.push(way);
        }
        true
    }

    /// Returns the ways that end at this route, or at one below it.
    pub(super) fn ways(&self) -> Vec<ResolvedRoute> {
        let mut ways = Vec::new();
        self.add_ways(&ResolvedRoute::default(), &mut ways);
        ways
    }

    fn add_ways(&self, above: &ResolvedRoute, ways: &mut Vec<ResolvedRoute>) {
        let way = self.below(above);
        self.routes.iter().for_each(|route| route.add_ways(&way, ways));
        ways.push(way);
    }

    /// Returns the way above with this route at its end.
    fn below(&self, above: &ResolvedRoute) -> ResolvedRoute {
        let slash = if above.route.is_empty() { "" } else { "/" };
        ResolvedRoute {
            route: format!("{}{slash}{}", above.route, self.matchers),
            receiver: self.receiver.as_ref().or(above.receiver.as_ref()).cloned(),
            group_by: self.group_by.as_ref().unwrap_or(&above.group_by).clone(),
            group_wait: self.group_wait.unwrap_or(above.group_wait),
            declares_wait: self.group_wait.is_some() || above.declares_wait,
            group_interval: self.group_interval.unwrap_or(above.group_interval),
            repeat_interval: self.repeat_interval.unwrap_or(above.repeat_interval),
            quiet: self.quiet.clone(),
            escalation: self.escalation.as_ref().unwrap_or(&above.escalation).clone(),
        }
    }

    /// Checks the whole tree. Errors: the first invalid field, with the allowed values.
    pub fn validate(&self) -> Result<(), SpecError> {
        if !self.matchers.is_empty() || self.continues {
            let problem = "every alert takes the first route, so it has no matchers or continue";
            return Err(spec_error("matchers", problem));
        }
        if self.receiver.is_none() {
            let problem = "name who is told of alerts that take no other route";
            return Err(spec_error("receiver", problem));
        }
        let mut left = Self::MOST;
        self.validate_below("", &ResolvedRoute::default(), 0, &mut left)
    }

    /// Checks the route at `field` and those below it, of which there may be `left`.
    fn validate_below(
        &self,
        field: &str,
        above: &ResolvedRoute,
        depth: usize,
        left: &mut usize,
    ) -> Result<(), SpecError> {
        if *left == 0 || depth == Self::DEEPEST {
            let (most, deepest) = (Self::MOST, Self::DEEPEST);
            let problem = format!("at most {most} routes, and {deepest} above each other");
            return Err(spec_error(format!("{field}routes"), problem));
        }
        *left -= 1;
        let way = self.below(above);
        way.validate().map_err(|SpecError { field: part, problem }| {
            spec_error(format!("{field}{part}"), problem)
        })?;
        for (place, route) in self.routes.iter().enumerate() {
            route.validate_below(&format!("{field}routes[{place}]."), &way, depth + 1, left)?;
        }
        Ok(())
    }
}

impl ResolvedRoute {
    /// Checks the settings of the way's last route.
    fn validate(&self) -> Result<(), SpecError> {
        let repeats = (self.group_interval.max(60 * SECOND), 7 * DAY);
        for (field, duration, (least, most)) in [
            ("group_wait", self.group_wait, (Duration::ZERO, HOUR)),
            ("group_interval", self.group_interval, (SECOND, DAY)),
            ("repeat_interval", self.repeat_interval, repeats),
        ] {
            if !(least..=most).contains(&duration) {
                let problem = format!("must be {} to {}", spelled(least), spelled(most));
                return Err(spec_error(field, problem));
            }
        }
        for (field, count) in [
            ("group_by", self.group_by.len()),
            ("quiet", self.quiet.len()),
            ("escalation", self.escalation.len()),
        ] {
            if count > AlertRoute::MOST_LISTED {
                let problem = format!("at most {} are allowed", AlertRoute::MOST_LISTED);
                return Err(spec_error(field, problem));
            }
        }
        let steps: Vec<_> = self.steps().collect();
        let in_order = steps.is_sorted_by(|(before, _), (after, _)| before < after);
        if !in_order || self.escalation.iter().any(|step| step.after > DAY) {
            let problem = "each step comes later than the one before it, and within a day";
            return Err(spec_error("escalation", problem));
        }
        let twice = steps.iter().enumerate().find(|(place, (_, receiver))| {
            steps.iter().take(*place).any(|(_, before)| before == receiver)
        });
        if let Some((_, (_, receiver))) = twice {
            let problem = format!("{receiver} is named twice; repeat_interval repeats a notice");
            return Err(spec_error("escalation", problem));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec;

    use super::*;

    fn name(text: &str) -> ResourceName {
        ResourceName::new(text).expect("valid")
    }

    fn route(matchers: &str, receiver: &str, routes: Vec<AlertRoute>) -> AlertRoute {
        AlertRoute {
            matchers: matchers.parse().expect("valid"),
            receiver: (!receiver.is_empty()).then(|| name(receiver)),
            routes,
            ..AlertRoute::default()
        }
    }

    /// Pages also go to the chat of their team.
    fn tree() -> AlertRoute {
        let pages = AlertRoute { continues: true, ..route("severity=critical", "pager", vec![]) };
        let night = route("service=backup", "", vec![]);
        let db = route("team=db", "db-chat", vec![night]);
        route("", "chat", vec![pages, db, route("team=~.+", "team-chat", vec![])])
    }

    fn labels(text: &str) -> Labels {
        let labels = text.split_whitespace().filter_map(|label| label.split_once('='));
        Labels::new(labels).expect("valid")
    }

    #[test]
    fn an_alert_takes_the_first_route_that_matches_and_goes_on_where_it_may() {
        let tree = tree();
        for (alert, expected) in [
            ("severity=warning", vec![("{}", "chat")]),
            ("severity=critical", vec![(r#"{}/{severity="critical"}"#, "pager")]),
            ("team=db", vec![(r#"{}/{team="db"}"#, "db-chat")]),
            ("team=web", vec![(r#"{}/{team=~".+"}"#, "team-chat")]),
            ("team=db service=backup", vec![(r#"{}/{team="db"}/{service="backup"}"#, "db-chat")]),
            (
                "severity=critical team=db",
                vec![(r#"{}/{severity="critical"}"#, "pager"), (r#"{}/{team="db"}"#, "db-chat")],
            ),
        ] {
            let ways = tree.path(&labels(alert)).ways;
            let receiver = |way: &ResolvedRoute| way.receiver.as_ref().map(ToString::to_string);
            let taken = ways.iter().map(|way| (way.route.as_str(), receiver(way)));
            let taken: Vec<(&str, Option<String>)> = taken.collect();
            let expected = expected.into_iter().map(|(route, name)| (route, Some(name.into())));
            let expected: Vec<(&str, Option<String>)> = expected.collect();
            assert_eq!(taken, expected, "{alert}");
        }
    }

    #[test]
    fn a_path_says_why_it_passes_by_a_route() {
        let tree = tree();
        let path = tree.path(&labels("team=db"));
        let visits = path.visits.iter().map(|visit| {
            let refused_by = visit.refused_by.map(|matcher| format!("{matcher}"));
            (visit.depth, format!("{}", visit.route.matchers), refused_by.unwrap_or_default())
        });
        let expected = [
            (0, "{}", ""),
            (1, r#"{severity="critical"}"#, r#"severity="critical""#),
            (1, r#"{team="db"}"#, ""),
            (2, r#"{service="backup"}"#, r#"service="backup""#),
        ];
        let expected =
            expected.map(|(depth, route, by)| (depth, String::from(route), String::from(by)));
        assert_eq!(visits.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_route_has_the_settings_of_the_one_above_except_for_quiet_times() {
        let below = AlertRoute { group_wait: Some(SECOND), ..route("team=db", "", vec![]) };
        let boss = Escalation { after: HOUR, receiver: name("boss") };
        let above = AlertRoute {
            group_by: Some(vec!["region".into()]),
            group_wait: Some(HOUR),
            quiet: vec![name("nights")],
            escalation: Some(vec![boss.clone()]),
            ..route("", "chat", vec![below])
        };
        let ways = above.path(&labels("team=db")).ways;
        let expected = ResolvedRoute {
            route: r#"{}/{team="db"}"#.into(),
            receiver: Some(name("chat")),
            group_by: vec!["region".into()],
            group_wait: SECOND,
            declares_wait: true,
            escalation: vec![boss],
            ..ResolvedRoute::default()
        };
        assert_eq!(ways, [expected]);
    }

    #[test]
    fn a_way_covers_another_one_if_it_tells_everybody_there_as_soon() {
        let way = |receiver: &str, further: &[(Duration, &str)]| {
            let step = |(after, receiver): &(Duration, &str)| Escalation {
                after: *after,
                receiver: name(receiver),
            };
            let escalation = further.iter().map(step).collect();
            ResolvedRoute { receiver: Some(name(receiver)), escalation, ..ResolvedRoute::default() }
        };
        let to_boss = way("chat", &[(HOUR, "boss")]);
        for (own, other, expected) in [
            (way("chat", &[]), way("chat", &[]), true),
            (way("pager", &[]), way("chat", &[]), false),
            (to_boss.clone(), way("chat", &[]), true),
            (to_boss.clone(), way("boss", &[]), false),
            (way("chat", &[]), to_boss.clone(), false),
            (way("chat", &[(SECOND, "boss")]), to_boss.clone(), true),
            (way("chat", &[(DAY, "boss")]), to_boss, false),
        ] {
            assert_eq!(own.covers(&other), expected, "{own:?} {other:?}");
        }
    }

    #[test]
    fn alerts_group_by_the_named_labels_or_by_all() {
        let labels = labels("service=shop region=eu");
        for (group_by, expected) in
            [(vec![], "{}"), (vec!["region", "team"], r#"{region="eu"}"#), (vec!["..."], "all")]
        {
            let group_by = group_by.into_iter().map(String::from).collect();
            let common =
                ResolvedRoute { group_by, ..ResolvedRoute::default() }.group_labels(&labels);
            let expected = if expected == "all" { format!("{labels}") } else { expected.into() };
            assert_eq!(format!("{common}"), expected);
        }
    }

    #[test]
    fn a_tree_that_tells_nobody_or_never_ends_is_refused() {
        let step = |after, receiver| Escalation { after, receiver: name(receiver) };
        let escalating = |steps: &[Escalation]| AlertRoute {
            escalation: Some(steps.to_vec()),
            ..route("", "chat", vec![])
        };
        let chain = |length| {
            (1..length).fold(route("", "chat", vec![]), |below, _| route("", "chat", vec![below]))
        };
        let wide = |count| route("", "chat", vec![route("a=b", "", vec![]); count]);
        let hasty = AlertRoute { repeat_interval: Some(SECOND), ..route("a=b", "", vec![]) };
        for (tree, expected) in [
            (tree(), None),
            (route("", "", vec![]), Some("receiver")),
            (route("a=b", "chat", vec![]), Some("matchers")),
            (route("", "chat", vec![hasty]), Some("routes[0].repeat_interval")),
            (escalating(&[step(SECOND, "ann"), step(HOUR, "ben")]), None),
            (escalating(&[step(HOUR, "ann"), step(SECOND, "ben")]), Some("escalation")),
            (escalating(&[step(HOUR, "chat")]), Some("escalation")),
            (chain(AlertRoute::DEEPEST), None),
            (wide(AlertRoute::MOST - 1), None),
            (wide(AlertRoute::MOST), Some("routes[999].routes")),
        ] {
            let problem = tree.validate().err();
            assert_eq!(problem.as_ref().map(|problem| problem.field.as_str()), expected);
        }
        let problem = chain(AlertRoute::DEEPEST + 1).validate().expect_err("too deep");
        assert!(problem.field.starts_with("routes[0].routes[0]."), "{problem}");
    }
}
