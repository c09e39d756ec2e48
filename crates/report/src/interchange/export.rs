//! Writes objectives as documents of OpenSLO v1.
//!
//! An annotation keeps the keys for which OpenSLO has no place, so an import gives the objective
//! again. Tokens, logins and waivers are left out.

use holdfast_ops::resource::{BudgetMethod, BurnRule, Indicator, Slo, SloTerms};
use holdfast_types::ResourceName;
use holdfast_types::time::millis;
use serde_json::{Map, Value, json};

use super::{OPENSLO, OWN_KEYS, OWN_SOURCE, window};

/// Keys of an objective that only the annotation has.
const UNPLACED: [&str; 7] =
    ["owner", "partial", "weights", "unknown", "exclusions", "min_bad", "gate"];
/// Name of the target of all alert policies, which stands for the routes of the cluster.
const ROUTES: &str = "holdfast-routes";

/// Returns the documents of these objectives, each after those that it names.
pub fn export_openslo<'a>(
    objectives: impl IntoIterator<Item = (&'a ResourceName, &'a Slo, &'a SloTerms)>,
) -> Vec<Value> {
    let (mut named, mut slos) = (Vec::<Value>::new(), Vec::new());
    for (name, slo, terms) in objectives {
        let mut needs = vec![document("Service", slo.service.name(), json!({}))];
        let mut spec = json!({ "service": slo.service.name() });
        if let Some(description) = &slo.description {
            spec["description"] = description.as_str().into();
        }
        spec["indicator"] = json!({ "metadata": { "name": name }, "spec": indicator(name, slo) });
        if let Some(source) = &slo.prometheus {
            let spec = json!({ "type": "Prometheus", "connectionDetails": { "url": source.url } });
            needs.push(document("DataSource", name.as_str(), spec));
        }
        spec["timeWindow"] = slo.windows().iter().take(1).map(window::written).collect();
        spec["budgetingMethod"] = match terms.method {
            BudgetMethod::Occurrences => "Occurrences".into(),
            BudgetMethod::Timeslices => "Timeslices".into(),
            BudgetMethod::RatioTimeslices => "RatioTimeslices".into(),
        };
        spec["objectives"] = json!([target(slo, terms)]);
        if terms.alerts {
            let policies = terms.rules().map(|rule| policy(&rule, terms));
            let reference = |one: &Value| json!({ "alertPolicyRef": one["metadata"]["name"] });
            spec["alertPolicies"] = policies.iter().map(reference).collect();
            needs.push(document(
                "AlertNotificationTarget",
                ROUTES,
                json!({ "target": OWN_SOURCE }),
            ));
            needs.extend(policies);
        }
        needs.retain(|one| !named.contains(one));
        named.extend(needs);
        let mut written = document("SLO", name.as_str(), spec);
        if !slo.labels.is_empty() {
            written["metadata"]["labels"] = json!(slo.labels);
        }
        written["metadata"]["annotations"] = json!({ OWN_KEYS: own_keys(slo).to_string() });
        slos.push(written);
    }
    named.extend(slos);
    named
}

fn document(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": OPENSLO, "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn indicator(name: &ResourceName, slo: &Slo) -> Value {
    let spec = json!({ "service": slo.service, "sli": slo.indicator });
    let own = json!({ "metricSource": { "type": OWN_SOURCE, "spec": spec } });
    let ratio = match (&slo.prometheus, slo.indicator) {
        (Some(source), _) => {
            let mut ratio = json!({ "counter": source.counter });
            let (good, bad) = (source.good.as_ref(), source.bad.as_ref());
            for (key, query) in [("good", good), ("bad", bad), ("total", Some(&source.total))] {
                let Some(query) = query else { continue };
                let spec = json!({ "query": query });
                let source = json!({ "metricSourceRef": name, "type": "Prometheus", "spec": spec });
                ratio[key] = json!({ "metricSource": source });
            }
            ratio
        }
        (None, Indicator::Latency) => return json!({ "thresholdMetric": own }),
        (None, Indicator::Time) => json!({ "counter": false, "rawType": "success", "raw": own }),
        (None, Indicator::Events | Indicator::Prometheus) => {
            json!({ "counter": false, "bad": own, "total": own })
        }
    };
    json!({ "ratioMetric": ratio })
}

fn target(slo: &Slo, terms: &SloTerms) -> Value {
    let mut target = json!({ "target": terms.target.ratio() });
    if let Some(threshold) = slo.threshold {
        (target["op"], target["value"]) = ("lte".into(), millis(threshold.0).into());
    }
    if terms.method == BudgetMethod::Timeslices {
        target["timeSliceTarget"] = terms.slice_target.ratio().into();
    }
    if terms.method != BudgetMethod::Occurrences {
        target["timeSliceWindow"] = window::minutes(terms.slice.0).into();
    }
    target
}

/// Returns the policy of a rule. OpenSLO has one window, so an annotation has the short one.
fn policy(rule: &BurnRule, terms: &SloTerms) -> Value {
    let name = format!("holdfast-{}-{}", rule.name.replace('_', "-"), terms.period);
    let condition = json!({
        "kind": "AlertCondition",
        "metadata": { "name": name },
        "spec": {
            "severity": if rule.pages { "page" } else { "ticket" },
            "condition": {
                "kind": "burnrate",
                "op": "gte",
                "threshold": rule.factor(terms.period),
                "lookbackWindow": window::minutes(rule.long),
                "alertAfter": "0m",
            },
        },
    });
    let spec = json!({
        "alertWhenBreaching": true,
        "alertWhenResolved": true,
        "alertWhenNoData": true,
        "conditions": [condition],
        "notificationTargets": [{ "targetRef": ROUTES }],
    });
    let mut policy = document("AlertPolicy", &name, spec);
    let short = window::minutes(rule.short);
    policy["metadata"]["annotations"] = json!({ "holdfast/short-window": short });
    policy
}

fn own_keys(slo: &Slo) -> Value {
    let all = json!(slo);
    let of = |all: &Value, keys: &[&str]| -> Map<String, Value> {
        keys.iter().filter_map(|key| Some(((*key).to_owned(), all.get(key)?.clone()))).collect()
    };
    let mut own = of(&all, &UNPLACED);
    if slo.service.to_string() != slo.service.name() {
        own.extend(of(&all, &["service"]));
    }
    let has_window = slo.method.unwrap_or_default() != BudgetMethod::Occurrences;
    if !has_window || slo.slice.is_some_and(|slice| !slice.0.as_secs().is_multiple_of(60)) {
        own.extend(of(&all, &["slice"]));
    }
    if let [_, more @ ..] = slo.windows.as_slice()
        && !more.is_empty()
    {
        own.insert("windows".to_owned(), json!(more));
    }
    let source = of(&all["prometheus"], &["scrape", "delay", "tenant", "ca_pem"]);
    if !source.is_empty() {
        own.insert("prometheus".to_owned(), source.into());
    }
    own.into()
}
