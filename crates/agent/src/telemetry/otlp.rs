//! Turns this agent's page of metrics into messages of OTLP, with the same names and labels.
//!
//! Counters and histograms are cumulative since the start of the process. A figure without data has no
//! point.

use holdfast_types::Timestamp;
use serde_json::{Value, json};

use super::samples::{Sample, comment, unescaped};

/// The most data points of one request.
const BATCH: usize = 2000;
/// `AGGREGATION_TEMPORALITY_CUMULATIVE`.
const CUMULATIVE: u8 = 2;

/// Returns the messages of the type `Metric` for each request. Counting began at the first time.
pub(super) fn batches(page: &str, times: (Timestamp, Timestamp)) -> Vec<Vec<Value>> {
    let (mut batches, mut room) = (Vec::<Vec<Value>>::new(), 0);
    for metric in page.split_terminator("\n\n") {
        let Some((name, kind)) = comment(metric, "# TYPE ") else { continue };
        let help = comment(metric, "# HELP ").map_or("", |(_, help)| help);
        for points in points_of(metric, name, kind, times).chunks(BATCH) {
            let (key, data) = match kind {
                "counter" => {
                    ("sum", json!({ "aggregationTemporality": CUMULATIVE, "isMonotonic": true }))
                }
                "histogram" => (kind, json!({ "aggregationTemporality": CUMULATIVE })),
                _ => (kind, json!({})),
            };
            let mut message = json!({ "name": name, "description": unescaped(help) });
            message[key] = data;
            message[key]["dataPoints"] = points.into();
            match batches.last_mut().filter(|_| points.len() <= room) {
                Some(batch) => batch.push(message),
                None => {
                    batches.push(vec![message]);
                    room = BATCH;
                }
            }
            room -= points.len();
        }
    }
    batches
}

/// The page has the buckets or quantiles of a series, then its sum, and then its count.
fn points_of(metric: &str, name: &str, kind: &str, times: (Timestamp, Timestamp)) -> Vec<Value> {
    let (mut points, mut steps, mut sum) = (Vec::new(), Vec::<(f64, f64)>::new(), 0.0);
    for sample in metric.lines().filter_map(Sample::read) {
        let step = sample.labels.last().filter(|(label, _)| ["le", "quantile"].contains(label));
        let mut point = match (sample.name.strip_prefix(name), step) {
            (_, Some((_, bound))) => {
                steps.extend(bound.parse::<f64>().map(|bound| (bound, sample.value)));
                continue;
            }
            (Some("_sum"), None) => {
                sum = sample.value;
                continue;
            }
            (Some("_count"), None) => spread(kind, &std::mem::take(&mut steps), sum, sample.value),
            _ if sample.value.is_finite() => json!({ "asDouble": sample.value }),
            _ => continue,
        };
        let attribute = |(key, text): &(&str, &str)| json!({ "key": key, "value": { "stringValue": unescaped(text) } });
        point["attributes"] = sample.labels.iter().map(attribute).collect();
        point["startTimeUnixNano"] = nanoseconds(times.0.min(times.1));
        point["timeUnixNano"] = nanoseconds(times.1);
        points.push(point);
    }
    points
}

/// Returns the point of a histogram or a summary. A bucket of OTLP does not hold those below it.
fn spread(kind: &str, steps: &[(f64, f64)], sum: f64, count: f64) -> Value {
    let mut point = json!({ "count": count.to_string(), "sum": sum });
    if kind == "histogram" {
        let below = std::iter::once(0.0).chain(steps.iter().map(|(_, up_to)| *up_to));
        let counts = steps.iter().zip(below).map(|((_, up_to), below)| (up_to - below).to_string());
        point["bucketCounts"] = counts.collect();
        let bounds = steps.iter().map(|(bound, _)| *bound);
        point["explicitBounds"] = bounds.filter(|bound| bound.is_finite()).collect();
    } else {
        let quantile = |(at, value): &(f64, f64)| json!({ "quantile": at, "value": value });
        point["quantileValues"] = steps.iter().map(quantile).collect();
    }
    point
}

fn nanoseconds(at: Timestamp) -> Value {
    (u128::from(at.0) * 1_000_000).to_string().into()
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};

    use super::*;

    fn exported(record: fn()) -> Vec<Vec<Value>> {
        let seconds = Matcher::Suffix("_seconds".into());
        let builder = PrometheusBuilder::new().set_buckets_for_metric(seconds, &[1.0, 5.0]);
        let recorder = builder.expect("it has buckets").build_recorder();
        metrics::with_local_recorder(&recorder, record);
        batches(&recorder.handle().render(), (Timestamp(1), Timestamp(2)))
    }

    #[test]
    fn each_kind_of_metric_has_its_message() {
        let all = exported(|| {
            metrics::describe_counter!("a_total", "Things");
            metrics::counter!("a_total", "team" => "the \"A\"").increment(3);
            metrics::gauge!("level").set(-1.5);
            metrics::gauge!("unknown").set(f64::NAN);
            for took in [0.5, 2.0, 3.0, 9.0] {
                metrics::histogram!("took_seconds").record(took);
            }
            metrics::histogram!("writes").record(4.0);
        });
        let named = |name: &str| all[0].iter().find(|one| one["name"] == name).expect(name);
        let points = |mut point: Value, attributes: Value| {
            point["attributes"] = attributes;
            point["startTimeUnixNano"] = "1000000".into();
            point["timeUnixNano"] = "2000000".into();
            json!([point])
        };
        assert_eq!((all.len(), all[0].len()), (1, 4), "{all:?}");
        let team = json!([{ "key": "team", "value": { "stringValue": "the \"A\"" } }]);
        let counted = points(json!({ "asDouble": 3.0 }), team);
        let sum =
            json!({ "aggregationTemporality": 2, "isMonotonic": true, "dataPoints": counted });
        assert_eq!(
            named("a_total"),
            &json!({ "name": "a_total", "description": "Things", "sum": sum })
        );
        let level = points(json!({ "asDouble": -1.5 }), json!([]));
        assert_eq!(named("level")["gauge"]["dataPoints"], level);
        let took = json!({
            "count": "4", "sum": 14.5, "bucketCounts": ["1", "2", "1"], "explicitBounds": [1.0, 5.0],
        });
        assert_eq!(named("took_seconds")["histogram"]["dataPoints"], points(took, json!([])));
        let writes = &named("writes")["summary"]["dataPoints"][0];
        assert_eq!((&writes["count"], &writes["sum"]), (&json!("1"), &json!(4.0)));
        assert_eq!(writes["quantileValues"][0]["quantile"], 0.0);
    }

    #[test]
    fn no_request_has_more_points_than_the_limit() {
        let all = exported(|| {
            for number in 0..2 * BATCH + 1 {
                metrics::gauge!("many", "number" => number.to_string()).set(1.0);
            }
        });
        let points = |metric: &Value| metric["gauge"]["dataPoints"].as_array().map_or(0, Vec::len);
        let sizes: Vec<usize> = all.iter().map(|batch| batch.iter().map(points).sum()).collect();
        assert_eq!(sizes, [BATCH, BATCH, 1]);
    }
}
