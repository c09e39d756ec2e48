//! Checks by the gRPC health protocol.

use super::*;

#[tokio::test]
async fn grpc_checks() {
    let at = servers::http(|request| match request.headers().get("te").map(|te| te.as_bytes()) {
        Some(b"trailers") if request.uri().path() == "/grpc.health.v1.Health/Check" => {
            grpc_health(1, "0")
        }
        _ => text(400, ""),
    })
    .await;
    let grpc = |tls| GrpcCheck { service: "shop.v1.Shop".into(), tls, ..GrpcCheck::default() };
    let authority = Authority::new();
    let config = authority.server("shop.test", (2027, 6, 1), &["h2"]);
    let tls = Some(trusting(&authority.pem));
    let secure = servers::https(config, |_| grpc_health(1, "0")).await;
    let status = Want::Fail(P::Assert, K::Status);
    for (case, at, check, want) in [
        ("serving", at, grpc(None), Want::Pass),
        ("serving over TLS", secure, grpc(tls), Want::Pass),
        ("not serving", servers::http(|_| grpc_health(2, "0")).await, grpc(None), status.clone()),
        (
            "unknown service",
            servers::http(|_| grpc_health(0, "5")).await,
            grpc(None),
            status.clone(),
        ),
        ("HTTP error", servers::http(|_| text(503, "")).await, grpc(None), status),
        (
            "no gRPC",
            servers::http(|_| text(200, "")).await,
            grpc(None),
            Want::Fail(P::Assert, K::Protocol),
        ),
        ("refused", servers::nobody().await, grpc(None), Want::Fail(P::Connect, K::Refused)),
        (
            "hangs",
            servers::raw(servers::hold).await,
            grpc(None),
            Want::Fail(P::FirstByte, K::Timeout),
        ),
    ] {
        expect(case, at, check, want).await;
    }
}
