//! Readiness of plans and open calls of hooks as series, which an agent computes for each scrape.

use std::time::Duration;

use holdfast_state::View;

use super::runs::{Gauge, Gauges, page_with};

const STATE: Gauge =
    ("holdfast_plan_readiness", "1 for the result of a plan's last readiness check");
const LAST_CHECK_GAUGE: Gauge =
    ("holdfast_plan_checked_timestamp_seconds", "Time of a plan's last readiness check");
const PREDICTED: Gauge =
    ("holdfast_plan_predicted_seconds", "Recovery time predicted by a plan's last readiness check");
const OPEN_CALLS_GAUGE: Gauge = ("holdfast_hook_open_calls", "Hook calls in progress");

/// Returns the figures in the text format of Prometheus.
pub(super) fn page_of(view: &View) -> String {
    let mut values = Gauges::new();
    let mut add = |gauge: Gauge, labels: String, value: f64| {
        *values.entry(gauge).or_default().entry(labels).or_default() += value;
    };
    for (name, check) in view.readiness.plans.iter() {
        let plan = format!("plan=\"{name}\"");
        add(STATE, format!("{plan},state=\"{}\"", check.label()), 1.0);
        add(LAST_CHECK_GAUGE, plan.clone(), Duration::from_millis(check.at.0).as_secs_f64());
        if let Some(predicted) = check.predicted {
            add(PREDICTED, plan, predicted.as_secs_f64());
        }
    }
    for call in view.calls.open.values() {
        add(OPEN_CALLS_GAUGE, format!("hook=\"{}\"", call.hook), 1.0);
    }
    page_with(values)
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
    use holdfast_state::recovery::hook_call::{HookTest, PING};
    use holdfast_state::recovery::readiness::PlanCheck;
    use holdfast_state::{Command, State};
    use holdfast_types::{ResourceName, Timestamp};
    use serde_json::json;

    use super::*;
    use crate::testing::view_after;

    /// A page with every gauge: the plan `db` is ready, and two tests of the hook `db` wait.
    pub(in crate::telemetry) fn sample() -> String {
        let name: ResourceName = "db".parse().expect("valid");
        let spec = json!({ "type": "command", "command": "pg" });
        let spec = ResourceSpec::read(ResourceKind::Hook, spec).expect("it can be read");
        let (hook, action) = (name.clone(), PING.to_owned());
        let test = HookTest { hook, action, service: None, from: None, to: None };
        let resource = Resource { name: name.clone(), spec };
        let commands = [
            Command::RaiseLogicVersion { version: State::LOGIC_VERSION },
            Command::ApplyResource { resource, if_revision: None },
            Command::TestHook(test.clone()),
            Command::TestHook(test),
        ];
        let at = Timestamp(1_800_000_000_000);
        let mut view = view_after(at, commands.into_iter());
        let predicted = Some(Duration::from_secs(40));
        view.readiness
            .plans
            .insert(name, Arc::new(PlanCheck { at, predicted, ..Default::default() }));
        page_of(&view)
    }

    #[test]
    fn each_check_and_each_open_call_is_counted_and_a_cluster_without_them_has_no_series() {
        let page = sample();
        for line in [
            r#"plan_readiness{plan="db",state="ready"} 1"#,
            r#"plan_checked_timestamp_seconds{plan="db"} 1800000000"#,
            r#"plan_predicted_seconds{plan="db"} 40"#,
            r#"hook_open_calls{hook="db"} 2"#,
        ] {
            assert!(page.contains(&format!("\nholdfast_{line}\n")), "{line} is not in\n{page}");
        }
        assert_eq!(page_of(&View::default()), "");
    }
}
