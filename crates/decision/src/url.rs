//! The decision URL: `/served/TARGET` is 200 while the target is served and 503 otherwise, and
//! `/not-served/TARGET` is the reverse.
//!
//! Both statuses are statements about the target. Every other outcome has a status of its own, which
//! is the same in both forms. An agent without a quorum marks its response as stale.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::source::{Finding, Source};
use crate::target::{FORMS, Part, Target};
use crate::tokens::Tokens;

/// The header of a stale response, as in the API.
const STALE_HEADER: &str = "holdfast-stale";

/// A status, the result for the metric, and the body.
type Reply = (StatusCode, &'static str, Value);

/// Returns the routes of the decision URL. Without tokens, it is open to all who can connect.
pub fn router(source: Source, tokens: Tokens) -> Router {
    Router::new().fallback_service(get(respond).with_state(Arc::new((source, tokens))))
}

async fn respond(
    State(shared): State<Arc<(Source, Tokens)>>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let (source, tokens) = &*shared;
    let is_allowed = tokens.0.is_empty() || presented(&uri, &headers).any(|it| tokens.accept(it));
    let (status, result, body) = if is_allowed {
        reply(source, &uri)
    } else {
        let next =
            "send a token of decision.tokens as `Authorization: Bearer TOKEN` or ?token=TOKEN";
        error(StatusCode::UNAUTHORIZED, "unauthorized", "the token is missing or wrong", next)
    };
    crate::count("http", result);
    let is_stale = body.get("stale").is_some();
    let mut response = (status, [(CACHE_CONTROL, "no-store")], Json(body)).into_response();
    if is_stale {
        response.headers_mut().insert(STALE_HEADER, HeaderValue::from_static("true"));
    }
    if !is_allowed {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

/// Returns the tokens of a request. Some health checks cannot set a header, so the query counts too.
fn presented<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
    let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' '));
    let header = header.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let query = uri.query().and_then(|all| all.split('&').find_map(|it| it.strip_prefix("token=")));
    header.map(|(_, token)| token.trim()).into_iter().chain(query)
}

/// Any value but `false` counts, so that a misspelled one does not admit stale decisions.
fn requires_quorum(uri: &Uri) -> bool {
    let parameters = uri.query().unwrap_or_default().split('&');
    let mut pairs = parameters.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.any(|(name, value)| name == "require_quorum" && value != "false")
}

fn reply(source: &Source, uri: &Uri) -> Reply {
    let path = uri.path();
    let asked = [("/served/", true), ("/not-served/", false)]
        .into_iter()
        .find_map(|(prefix, wanted)| Some((Target::parse(path.strip_prefix(prefix)?)?, wanted)));
    let Some((target, wanted)) = asked else {
        let next = format!("request /served/ or /not-served/, followed by {FORMS}");
        return not_found_reply("this is not a valid URL of the decision API", &next);
    };
    let decisions = source.latest();
    let is_stale = source.is_stale(&decisions, &target.service);
    let is_refused = is_stale && requires_quorum(uri);
    let finding = if is_refused { Finding::Unknown } else { source.find(&decisions, &target) };
    let (status, result, mut body) = describe(&target, finding, wanted);
    if is_stale {
        body["stale"] = json!(true);
    }
    (status, result, body)
}

fn describe(target: &Target, finding: Finding, wanted: bool) -> Reply {
    let service = &target.service;
    match finding {
        Finding::Known(decision, percent) => {
            let is_served = percent > 0;
            let mut body = json!({ "service": service });
            match &target.part {
                Part::Whole => {}
                Part::Pool(name, family) => {
                    body["pool"] = json!(name);
                    if let Some(family) = family {
                        body["family"] = json!(family.label());
                    }
                }
                Part::Endpoint(name) => body["endpoint"] = json!(name),
            }
            body["served"] = json!(is_served);
            body["epoch"] = json!(decision.epoch().0);
            let status =
                if is_served == wanted { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
            (status, if is_served { "served" } else { "not_served" }, body)
        }
        Finding::NoSuchPart => not_found_reply(
            &format!("service {service} has no such pool or endpoint"),
            &format!("holdfast status {service}"),
        ),
        Finding::NoSuchService => {
            not_found_reply(&format!("there is no service {service}"), "holdfast service list")
        }
        Finding::Unknown => error(
            StatusCode::MISDIRECTED_REQUEST,
            "unknown",
            &format!("this agent has no current data for service {service}"),
            "query another agent, and run `holdfast doctor`",
        ),
    }
}

fn not_found_reply(what: &str, next: &str) -> Reply {
    error(StatusCode::NOT_FOUND, "not_found", what, next)
}

fn error(status: StatusCode, result: &'static str, what: &str, next: &str) -> Reply {
    (status, result, json!({ "error": what, "next": next }))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use axum::body::{Body, to_bytes};
    use axum::http::Request;
    use holdfast_failover::serving::Serving;
    use holdfast_types::GroupId;
    use tower::ServiceExt as _;

    use super::*;
    use crate::testing::{Agent, serving, tokens};

    async fn send(routes: &Router, request: Request<Body>) -> (u16, HeaderMap, String) {
        let (head, body) = routes.clone().oneshot(request).await.expect("infallible").into_parts();
        let body = to_bytes(body, 4096).await.expect("a small body");
        (head.status.as_u16(), head.headers, String::from_utf8_lossy(&body).into_owned())
    }

    fn request(method: &str, path: &str) -> Request<Body> {
        Request::builder().method(method).uri(path).body(Body::empty()).expect("valid")
    }

    /// Returns the statuses of the plain and the inverted form.
    async fn statuses(agent: &Agent, target: &str) -> [u16; 2] {
        let routes = router(agent.source.clone(), Tokens::default());
        let plain = send(&routes, request("GET", &format!("/served/{target}"))).await;
        [plain.0, send(&routes, request("GET", &format!("/not-served/{target}"))).await.0]
    }

    #[tokio::test]
    async fn the_status_says_whether_a_service_pool_or_endpoint_is_served() {
        let agent = Agent::new();
        agent.serve(serving([1, 0, 0]));
        for (target, expected) in [
            ("shop", [200, 503]),
            ("default/shop/pool/eu", [200, 503]),
            ("shop/pool/us", [503, 200]),
            ("shop/pool/eu/ipv4", [200, 503]),
            ("shop/pool/eu/ipv6", [503, 200]),
            ("shop/endpoint/e1", [200, 503]),
            ("shop/endpoint/e2", [503, 200]),
            ("shop/pool/ap", [404, 404]),
            ("other", [404, 404]),
            ("shop/pools/eu", [404, 404]),
        ] {
            assert_eq!(statuses(&agent, target).await, expected, "{target}");
        }
        agent.serve(serving([0, 0, 0]));
        assert_eq!(statuses(&agent, "shop").await, [503, 200]);
    }

    #[tokio::test]
    async fn a_response_has_the_epoch_and_is_never_cached() {
        let agent = Agent::new();
        agent.serve(serving([1, 0, 0]));
        let routes = router(agent.source.clone(), Tokens::default());
        let (_, headers, body) = send(&routes, request("GET", "/served/shop/pool/us")).await;
        assert_eq!(body, r#"{"service":"shop","pool":"us","served":false,"epoch":7}"#);
        assert_eq!(headers[CACHE_CONTROL], "no-store");
        let (status, _, body) = send(&routes, request("HEAD", "/served/shop/pool/eu")).await;
        assert_eq!((status, body.as_str()), (200, ""));
        assert_eq!(send(&routes, request("POST", "/served/shop")).await.0, 405);
    }

    #[tokio::test]
    async fn an_agent_that_does_not_know_says_neither_200_nor_503() {
        let agent = Agent::new();
        assert_eq!(statuses(&agent, "shop/pool/eu").await, [421, 421]);
        agent.serve(serving([1, 0, 0]));
        agent.restart_from_disk();
        assert_eq!(statuses(&agent, "shop/pool/eu").await, [200, 503]);
        assert_eq!(statuses(&agent, "shop/pool/ap").await, [421, 421]);
        assert_eq!(statuses(&agent, "other").await, [421, 421]);
    }

    #[tokio::test]
    async fn a_writer_is_served_only_under_the_lease() {
        let agent = Agent::new();
        agent.serve(Serving { exclusive: true, ..serving([1, 0, 0]) });
        assert_eq!(statuses(&agent, "shop/endpoint/e1").await, [503, 200]);
        agent.lease.store(true, Ordering::Relaxed);
        assert_eq!(statuses(&agent, "shop/endpoint/e1").await, [200, 503]);
    }

    #[tokio::test]
    async fn a_token_is_accepted_in_the_header_or_the_query() {
        let agent = Agent::new();
        agent.serve(serving([1, 0, 0]));
        let routes = router(agent.source.clone(), tokens());
        for (path, header, expected) in [
            ("/served/shop", "Bearer secret", 200),
            ("/served/shop?a=b&token=secret", "", 200),
            ("/served/shop?token=wrong", "Basic secret", 401),
            ("/served/other", "", 401),
        ] {
            let mut request = request("GET", path);
            request.headers_mut().insert(AUTHORIZATION, HeaderValue::from_static(header));
            assert_eq!(send(&routes, request).await.0, expected, "{path} {header}");
        }
    }

    #[tokio::test]
    async fn a_stale_decision_is_marked_and_refused_to_those_who_require_a_quorum() {
        let agent = Agent::new();
        agent.serve(serving([1, 0, 0]));
        for (stale, path, expected) in [
            (GroupId::GLOBAL, "/served/shop", (200, true)),
            (GroupId::GLOBAL, "/not-served/shop?require_quorum=false", (503, true)),
            (GroupId::GLOBAL, "/served/shop?require_quorum=true", (421, true)),
            (GroupId::GLOBAL, "/not-served/shop?a=b&require_quorum", (421, true)),
            (GroupId(2), "/served/shop?require_quorum=true", (200, false)),
            (GroupId(2), "/served/other", (404, true)),
        ] {
            let source = agent.source.clone().with_stale_group_lookup(move || vec![stale]);
            let routes = router(source, Tokens::default());
            let (status, headers, body) = send(&routes, request("GET", path)).await;
            assert_eq!((status, headers.contains_key(STALE_HEADER)), expected, "{path}");
            assert_eq!(body.contains(r#""stale":true"#), expected.1, "{body}");
        }
    }
}
