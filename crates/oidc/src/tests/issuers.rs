//! Several issuers, required claims and the userinfo endpoint.

use super::*;
use crate::userinfo::encode_bearer_token;
use crate::{Challenge, IssuerKind};

fn config(name: &str, audience: &str, kind: IssuerKind) -> IssuerConfig {
    let provider = Challenge {
        name: Some(name.into()),
        client_id: audience.into(),
        userinfo: kind == IssuerKind::People,
        ..Challenge::default()
    };
    IssuerConfig { provider, kind, ..IssuerConfig::default() }
}

#[tokio::test]
async fn a_token_counts_only_for_the_issuer_that_signed_it() {
    let staff = Fixture::start().await;
    let partner = Fixture::start().await;
    let issuers = Issuers(vec![
        staff.issuer(config("jobs", "jobs", IssuerKind::Workloads)),
        staff.issuer(config("staff", CLIENT, IssuerKind::People)),
        partner.issuer(config("partner", CLIENT, IssuerKind::People)),
    ]);
    for (token, expected) in [
        (staff.token(&json!({})), Some("staff")),
        (partner.token(&json!({})), Some("partner")),
        (staff.token(&json!({ "aud": "jobs", "azp": "runner" })), Some("jobs")),
        (staff.token(&json!({ "aud": [CLIENT, "jobs"], "azp": CLIENT })), Some("jobs")),
        (partner.token(&json!({ "aud": "jobs" })), None),
        (partner.signer.sign(&staff.claims(&json!({}))), None),
        (partner.token(&json!({ "iss": "https://other.test" })), None),
    ] {
        assert_eq!(issuers.verify(&token).ok().and_then(|(issuer, _)| issuer.name()), expected);
    }
    assert_eq!(Challenge::parse_all(&issuers.www_authenticate_header()).len(), 2);
}

#[tokio::test]
async fn every_required_claim_needs_one_of_its_values() {
    let fixture = Fixture::start().await;
    let mut config = config("jobs", CLIENT, IssuerKind::Workloads);
    config.require.0.insert("owner".into(), vec!["7".into(), "acme".into()]);
    config.require.0.insert("protected".into(), vec!["true".into()]);
    let issuer = fixture.issuer(config);
    for (claims, is_accepted) in [
        (json!({ "owner": 7, "protected": true }), true),
        (json!({ "owner": ["other", "acme"], "protected": "true" }), true),
        (json!({ "owner": "acme-2", "protected": true }), false),
        (json!({ "owner": "acme" }), false),
    ] {
        assert_eq!(
            identify(&issuer, &fixture.token(&claims)).await.is_ok(),
            is_accepted,
            "{claims}"
        );
    }
}

#[tokio::test]
async fn userinfo_is_fetched_once_and_only_adds_claims_of_the_same_user() {
    let fixture = Fixture::start().await;
    let issuer = fixture.issuer(config("staff", CLIENT, IssuerKind::People));
    let thin = fixture.token(&json!({ "groups": null }));
    fixture.script().responses.extend([
        json!({ "sub": "1", "email": "bob@example.test", "groups": ["sre"] }),
        json!({ "sub": "2", "groups": ["admins"] }),
    ]);
    for _ in 0..2 {
        let identity =
            identify(&issuer, &encode_bearer_token(&thin, Some("a.b.c"))).await.expect("a user");
        assert_eq!(identity.name, "ann@example.test");
        assert_eq!(identity.groups, ["sre"]);
    }
    let paired = fixture.token(&json!({ "at_hash": "other" }));
    for (bearer, problem) in [
        (encode_bearer_token(&thin, Some("second")), "another user"),
        (encode_bearer_token(&paired, Some("a.b.c")), "not issued with"),
        (format!("{thin}~!"), "malformed"),
    ] {
        let error = identify(&issuer, &bearer).await.expect_err(problem);
        assert!(error.problem.contains(problem), "{error}");
    }
    assert_eq!(fixture.script().forms.len(), 2);
    assert_eq!(fixture.script().forms[0]["authorization"], "Bearer a.b.c");
}

#[tokio::test]
async fn an_access_token_that_is_not_ascii_reaches_the_userinfo_endpoint() {
    let fixture = Fixture::start().await;
    let issuer = fixture.issuer(config("staff", CLIENT, IssuerKind::People));
    let thin = fixture.token(&json!({ "groups": null }));
    fixture.script().responses.push_back(json!({ "sub": "1", "groups": ["sre"] }));
    identify(&issuer, &encode_bearer_token(&thin, Some("zürich"))).await.expect("a user");
    assert_eq!(fixture.script().forms[0]["authorization"], "Bearer zürich");
}
