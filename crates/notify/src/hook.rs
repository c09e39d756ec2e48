//! Calls hooks over the network, once: a signed webhook, a gRPC server, or Prometheus.
//!
//! The hooks here have their secrets opened, and no result shows one. The caller ends an attempt
//! that takes too long.

use std::time::Duration;

use holdfast_ops::resource::{Hook, HookNumber, HookType};
use holdfast_state::recovery::hook_call::{Call, CallResult, CallStatus, PING};
use holdfast_types::Timestamp;
use serde_json::{Value, json};

use crate::courier::Courier;
use crate::delivery::Delivery;
use crate::grpc;
use crate::http::{Answer, Post};
use crate::prometheus::{PrometheusLogin, PrometheusServer, QueryFailure, QueryMoments};
use crate::secret::Secret;
use crate::tls::authorities_in;
use crate::webhook::{Webhook, source};

/// Query by which a ping reaches Prometheus if it cannot fill the declared one.
const ANY_QUERY: &str = "vector(1)";
/// Longest notice of a certificate's expiry.
const EXPIRY_NOTICE: Duration = Duration::from_secs(14 * 86_400);

impl Courier {
    /// Returns when the certificate of a hook's server expires, if that is within 14 days.
    ///
    /// It must also be in the last tenth of its lifetime, by when a short-lived one is renewed.
    pub async fn imminent_certificate_expiry(
        &self,
        hook: &Hook,
        at: Timestamp,
    ) -> Option<Timestamp> {
        let protocol = matches!(hook.r#type, HookType::Grpc).then_some(b"h2".as_slice());
        let post = bare(hook, "", at).ok()?;
        let der = self.http.certificate(&post, protocol).await?;
        let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
        let validity = certificate.validity();
        let [start, end] = [validity.not_before, validity.not_after]
            .map(|time| Timestamp(u64::try_from(time.timestamp()).unwrap_or(0) * 1000));
        (end.since(at) < EXPIRY_NOTICE.min(end.since(start) / 10)).then_some(end)
    }

    /// Connects to the server of a hook, with TLS if it has that, and sends nothing.
    pub async fn reach_hook(&self, hook: &Hook, at: Timestamp) -> CallResult {
        let reached = async { self.http.stream(&bare(hook, "", at)?, None).await };
        let said = "it accepts connections; nothing is sent, because the hook's `answers` does \
            not list the action";
        hidden(hook, reached.await.map(|_| CallResult::new(CallStatus::Succeeded, said)))
    }

    /// Posts an event of a cluster, with this data, to a webhook.
    pub async fn post_to_hook(
        &self,
        (hook, call): (&Hook, &Call),
        (cluster, data): (&str, Value),
        at: Timestamp,
    ) -> CallResult {
        let event = json!({
            "specversion": "1.0",
            "id": call.idempotency_key(),
            "source": source(cluster),
            "type": "holdfast.hook.called",
            "time": call.opened_at.to_string(),
            "datacontenttype": "application/json",
            "data": data,
        });
        self.post_event(hook, call.idempotency_key(), &event, call.timeout * 2, at).await
    }

    /// Asks a webhook whether it accepts the change that `data` describes.
    pub async fn call_validation_webhook(
        &self,
        hook: &Hook,
        cluster: &str,
        id: String,
        data: Value,
        at: Timestamp,
    ) -> CallResult {
        let event = json!({
            "specversion": "1.0",
            "id": id,
            "source": source(cluster),
            "type": "holdfast.change.proposed",
            "time": at.to_string(),
            "datacontenttype": "application/json",
            "data": data,
        });
        self.post_event(hook, id, &event, hook.timeout() * 2, at).await
    }

    async fn post_event(
        &self,
        hook: &Hook,
        id: String,
        event: &Value,
        limit: Duration,
        at: Timestamp,
    ) -> CallResult {
        let secrets = hook.secrets.iter().map(Secret::new).collect();
        let ca_pem = given(&hook.ca_pem).map(str::to_owned);
        let webhook = Webhook::new(Secret::new(&hook.url), secrets, ca_pem);
        let posted = async {
            let signed = webhook.signed(id, at, event);
            let mut post = Post { limit, ..signed.map_err(Delivery::Broken)? };
            post.headers.extend(bearer(hook));
            read(&self.http.send(&post).await?)
        };
        hidden(hook, posted.await)
    }

    /// Sends a message to a method of a gRPC server; `read` reads the message of a success.
    pub async fn ask_hook(
        &self,
        (hook, call): (&Hook, &Call),
        (method, message): (&str, &[u8]),
        read: fn(&[u8]) -> CallResult,
        at: Timestamp,
    ) -> CallResult {
        let asked = async {
            let post = Post { limit: call.timeout, ..bare(hook, method, at)? };
            grpc::unary(&self.http, &post, message).await
        };
        hidden(hook, asked.await.map(|response| read(&response)))
    }

    /// Asks Prometheus for the present value of a hook's query.
    pub async fn query_hook(&self, hook: &Hook, call: &Call, at: Timestamp) -> CallResult {
        let is_ping = call.action == PING;
        let query = match hook.query_with(placeholders(call)) {
            Ok(query) => query,
            Err(_) if is_ping => ANY_QUERY.to_owned(),
            Err(name) => {
                let why =
                    format!("the query uses {{{{.{name}}}}}, which has no value in this call");
                return CallResult::new(CallStatus::Refused, &why);
            }
        };
        let token = given(&hook.token).map(|token| PrometheusLogin::Token(Secret::new(token)));
        let basic = |user: &str| PrometheusLogin::Basic(user.into(), Secret::new(&hook.password));
        let server = PrometheusServer {
            url: hook.url.clone(),
            tenant: given(&hook.tenant).map(str::to_owned),
            login: token.or(given(&hook.user).map(basic)),
            ca_pem: given(&hook.ca_pem).map(str::to_owned),
        };
        let moments = QueryMoments { first: at, last: at, step: call.timeout };
        let series = match self.query(&server, &query, moments, at).await {
            Ok(series) => series,
            Err(QueryFailure::Later(why)) => return CallResult::new(CallStatus::Failed, &why),
            Err(QueryFailure::Wrong(why)) => return CallResult::new(CallStatus::Refused, &why),
        };
        let value = series.values.into_values().next().and_then(HookNumber::nearest);
        let why = match (series.warning, value) {
            _ if is_ping => return CallResult::success(value),
            (None, Some(_)) => return CallResult::success(value),
            (Some(warning), _) => format!("its response may be incomplete: {warning}"),
            (None, None) => "the query returns no series, or no finite number".to_owned(),
        };
        CallResult::new(CallStatus::Failed, &why)
    }
}

/// Returns the values for [`Hook::PLACEHOLDERS`]. They are names, so none can end a quoted text.
fn placeholders(call: &Call) -> [&str; 6] {
    let service = call.service.as_ref();
    [
        service.map(|id| id.name()),
        service.map(|id| id.namespace()),
        call.from.pool.as_ref().map(|pool| pool.as_str()),
        call.to.pool.as_ref().map(|pool| pool.as_str()),
        call.from.region.as_ref().map(|region| region.as_str()),
        call.to.region.as_ref().map(|region| region.as_str()),
    ]
    .map(Option::unwrap_or_default)
}

fn given(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

fn bearer(hook: &Hook) -> Option<(&'static str, String)> {
    given(&hook.token).map(|token| ("authorization", format!("Bearer {token}")))
}

/// Makes a request without a body for a path at the server of a hook.
fn bare(hook: &Hook, path: &str, at: Timestamp) -> Result<Post, Delivery> {
    let post = Post::json(&hook.url, path, &Value::Null, at).map_err(Delivery::Broken)?;
    let authorities = authorities_in(given(&hook.ca_pem)).map_err(Delivery::Broken)?;
    Ok(Post { authorities, headers: bearer(hook).into_iter().collect(), ..post })
}

/// Reads the answer of a webhook: a number, or an object with `value` and `output`, or any text.
fn read(answer: &Answer) -> Result<CallResult, Delivery> {
    if !answer.is_success() {
        return Err(if answer.is_passing() { answer.later() } else { answer.refused() });
    }
    let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    // The beginning of a number is another number.
    let number = body.as_f64().or(body["value"].as_f64()).filter(|_| answer.is_whole);
    let text = String::from_utf8_lossy(&answer.body);
    let output = body["output"].as_str().unwrap_or(&text).to_owned();
    Ok(CallResult { output, ..CallResult::success(number.and_then(HookNumber::nearest)) })
}

/// Returns the result of an exchange without the secrets of the hook.
fn hidden(hook: &Hook, exchanged: Result<CallResult, Delivery>) -> CallResult {
    let (status, value, said) = match exchanged {
        Ok(result) => (result.status, result.value, result.output),
        Err(Delivery::Refused(why) | Delivery::Broken(why)) => (CallStatus::Refused, None, why),
        Err(Delivery::Later { reason, .. }) => (CallStatus::Failed, None, reason),
        Err(_) => (CallStatus::Failed, None, "it did not respond".to_owned()),
    };
    // The host may stand in a reason, such as that of a wrong certificate.
    let path = hook.url.splitn(4, '/').nth(3);
    let secrets = hook.secrets.iter().chain([&hook.token]).map(String::as_str).chain(path);
    let said = secrets.fold(said, |text, secret| Secret::new(secret).hidden_in(&text));
    CallResult { value, ..CallResult::new(status, &said) }
}
