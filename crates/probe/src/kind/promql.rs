//! An instant query to Prometheus about the endpoint, with assertions on its samples.
//!
//! Only a sample can fail the check. An error, a warning, an empty result and NaN say nothing about
//! the endpoint, so the next server is asked, and after the last one the observer abstains.

use holdfast_failover::sample::{AbstentionKind, Phase};
use holdfast_types::spec::{AssertOperator, PromqlCheck};
use hyper::Method;
use serde_json::Value;
use url::{Url, form_urlencoded};

use super::http::{UrlRequest, send_to_url, validate_url};
use crate::assertions;
use crate::attribution::{Step, Stop, abstained, dependency_failed};
use crate::exchange::{Answer, BODY_LIMIT};
use crate::expect::excerpt;
use crate::happy_eyeballs::first_of;
use crate::placeholders::fill;
use crate::prober::{ProbeContext, ProbeSpec};
use crate::setting_error::SettingError;
use crate::trace::Trace;

const PROMETHEUS: &str = "Prometheus";
const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");

pub(crate) async fn probe(course: &mut ProbeContext<'_>, check: &PromqlCheck) -> Step {
    let (net, spec) = (course.net, course.spec);
    let query = query_for(spec, check).map_err(|why| abstained(AbstentionKind::Invalid, why))?;
    let body =
        form_urlencoded::Serializer::new(String::new()).append_pair("query", &query).finish();
    let mut headers = check.headers.clone();
    headers.retain(|(name, _)| !name.eq_ignore_ascii_case(FORM.0));
    headers.push((FORM.0.into(), FORM.1.into()));
    let ask = async |place: usize| {
        let url = query_url(&check.servers[place]);
        let url = url.map_err(|why| abstained(AbstentionKind::Invalid, why))?;
        let request = UrlRequest {
            what: PROMETHEUS,
            method: Method::POST,
            url: url.as_str(),
            headers: &headers,
            body: body.as_bytes(),
            tls: check.tls.as_ref(),
        };
        let mut own = ProbeContext { net, trace: &mut Trace::new(false), spec, found: None };
        let answer = send_to_url(&mut own, request).await?;
        let server = url.origin().ascii_serialization();
        let values = samples(&answer).map_err(|why| {
            dependency_failed(format!("{server}: {}", own.trace.redaction().apply(&why)))
        })?;
        Ok::<_, Stop>((server, own.trace.address, values))
    };
    let trace = &mut *course.trace;
    trace.note(|| format!("query: {query}"));
    trace.enter(Phase::FirstByte);
    trace.depend_on(Some(PROMETHEUS));
    // A silent server keeps its chance, and the last one still gets half of the time.
    let stagger = spec.timeout / u32::try_from(2 * check.servers.len()).unwrap_or(1).max(1);
    let answered = first_of(0..check.servers.len(), stagger, ask).await;
    let (server, address, values) = answered.map_err(|stops| {
        stops.iter().for_each(|stop| trace.note(|| stop.to_string()));
        stops.into_iter().next().unwrap_or_else(|| dependency_failed("the check lists no servers"))
    })?;
    trace.depend_on(None);
    trace.address = address;
    trace.enter(Phase::Assert);
    trace.note(|| format!("{server} returned {}", excerpt(values.join(", ").as_bytes())));
    let mut all = check.assertions.iter();
    let numbers = assertions::ValueType::Data;
    all.try_for_each(|one| assertions::check_values(trace, &net.patterns, one, &values, numbers))
}

/// Checks the placeholders, URLs and assertions of a check. Errors: `field: reason`.
pub(crate) fn validate_settings(check: &PromqlCheck) -> Result<(), SettingError> {
    fill_query(&check.expr, [""; 4])?;
    for (place, server) in check.servers.iter().enumerate() {
        let url =
            query_url(server).map_err(|why| SettingError::new(format!("servers[{place}]"), why))?;
        validate_url(url.as_str(), &check.headers)?;
    }
    let mut all = check.assertions.iter();
    if let Some(place) = all.position(|it| it.operator == AssertOperator::NotExists) {
        return Err(SettingError::new(
            format!("expect.assertions[{place}]"),
            "an empty result is unknown and never passes; count the \
             series instead, as in `count(QUERY) or vector(0)` with `value == 0`",
        ));
    }
    assertions::validate(&check.assertions)
}

fn query_for(spec: &ProbeSpec, check: &PromqlCheck) -> Result<String, SettingError> {
    let endpoint = &spec.endpoint;
    let (service, address) = (spec.target.service.to_string(), endpoint.address.to_string());
    let port = endpoint.port.to_string();
    fill_query(&check.expr, [&service, endpoint.name.as_str(), &address, &port])
}

/// Replaces the placeholders with values that are escaped for a string in double quotes.
fn fill_query(expr: &str, values: [&str; 4]) -> Result<String, SettingError> {
    let [service, endpoint, address, port] =
        values.map(|value| value.replace('\\', "\\\\").replace('"', "\\\""));
    let values: [(&str, &str); 4] =
        [("service", &service), ("endpoint", &endpoint), ("address", &address), ("port", &port)];
    fill(expr, &values).map_err(|why| SettingError::new("expr", why))
}

fn query_url(server: &str) -> Result<Url, String> {
    let mut url = Url::parse(server).map_err(|error| format!("the URL is not valid: {error}"))?;
    let path = format!("{}/api/v1/query", url.path().trim_end_matches('/'));
    url.set_path(&path);
    Ok(url)
}

/// Returns the values of a response, at least one. Errors: why there is nothing to evaluate.
fn samples(answer: &Answer) -> Result<Vec<String>, String> {
    if answer.cut {
        return Err(format!(
            "the result has more than {BODY_LIMIT} bytes; aggregate it, as with max()"
        ));
    }
    let status = answer.status.as_u16();
    let document: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    if !answer.status.is_success() || document["status"] != "success" {
        return Err(match document["error"].as_str() {
            Some(error) => format!("status {status}: {}", error.replace(char::is_control, " ")),
            None => format!("status {status} without a query result; check the URL and headers"),
        });
    }
    // The result may be partial.
    if let Some(warning) = document["warnings"][0].as_str() {
        return Err(format!("warning: {}", warning.replace(char::is_control, " ")));
    }
    let data = &document["data"];
    let pairs = match (data["resultType"].as_str(), &data["result"]) {
        (Some("scalar"), pair) => vec![pair],
        (Some("vector"), Value::Array(all)) => all.iter().map(|one| &one["value"]).collect(),
        _ => return Err("the query must return an instant vector or a scalar".into()),
    };
    if pairs.is_empty() {
        return Err("the result is empty; check the query's labels, or add `or vector(0)`".into());
    }
    let number = |pair: &Value| {
        let text = pair[1].as_str().filter(|text| text.parse().is_ok_and(|it: f64| !it.is_nan()));
        text.map(str::to_owned).ok_or("a sample is not a number (NaN), as after 0 / 0".to_owned())
    };
    pairs.into_iter().map(number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_cannot_leave_its_string() {
        let filled = fill_query(r#"up{a="{{address}}:{{port}}"}"#, ["", "", r#"\"} or 1"#, "80"]);
        assert_eq!(filled.as_deref(), Ok(r#"up{a="\\\"} or 1:80"}"#));
    }

    #[test]
    fn the_api_is_below_the_path_of_a_server() {
        for (server, want) in [
            ("http://a.test:9090", "http://a.test:9090/api/v1/query"),
            ("https://a.test/prom/?dedup=true", "https://a.test/prom/api/v1/query?dedup=true"),
        ] {
            assert_eq!(query_url(server).map(String::from).as_deref(), Ok(want));
        }
    }
}
