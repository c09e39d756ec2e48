//! Renews the certificate of a member or a client, for the same key, name and addresses.

use std::time::Duration;

use holdfast_types::Timestamp;
use holdfast_types::logic_version::CLIENT_RENEWAL;
use holdfast_wire::ca::{
    AGENT_DAYS, Authority, CertificateRole, CertificateTerms, Subject, host_operator_name,
};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::{CertificateFacts, ServerTls};
use tonic::Code;

use crate::server::context::Context;
use crate::server::refusal::Refusal;

/// Returns the CA. Errors: this agent does not hold its key.
pub(super) fn authority(context: &Context) -> Result<Authority, Refusal> {
    context.deps.facts.authority().map_err(|why| {
        Refusal::new(
            Code::FailedPrecondition,
            "NO_CA_KEY",
            format!("this agent cannot sign certificates: {why}"),
            "ask a voter that `holdfast init` or `holdfast join` set up; on other clusters, create \
             a token for one agent with `holdfast cluster token --name NAME`",
        )
    })
}

/// Returns the new certificate in PEM. It needs a quorum, so that a recent revocation or removal counts.
pub(super) async fn renew(
    context: &Context,
    shown: Option<CertificateFacts>,
    within: Duration,
) -> Result<String, Refusal> {
    let (shown, subject) = shown
        .and_then(|shown| Subject::of(&shown).map(|subject| (shown, subject)))
        .ok_or_else(|| renewal_refusal("the request has no certificate that Holdfast issued"))?;
    let is_agent = subject.role == CertificateRole::Agent;
    if !is_agent && !shown.is_renewable_by_client() {
        return Err(renewal_refusal(
            "personal certificates and those issued with --days alone cannot renew themselves",
        ));
    }
    let authority = authority(context)?;
    let view = context.read(within).await?;
    let members = context.deps.agreement.overview().members;
    if !is_host_a_member(&subject, members.iter().map(|member| member.name.as_str())) {
        return Err(renewal_refusal(format!("the host of {} is not a member", shown.holder)));
    }
    if view.credentials.revocation_list().covers(shown.id())
        || is_agent && view.credentials.blocks_renewal(&shown.holder, shown.ends)
    {
        return Err(renewal_refusal(format!("the certificate of {} is revoked", shown.holder)));
    }
    let now = context.deps.clock.now();
    if is_agent {
        return authority
            .certify(&subject, &shown.public_key, now, AGENT_DAYS)
            .map_err(renewal_refusal);
    }
    // Older agents revoke by serial only, which would leave the renewed certificate valid.
    if view.answers.logic_version < CLIENT_RENEWAL {
        return Err(renewal_refusal(format!(
            "client certificate renewal requires cluster version {CLIENT_RENEWAL}"
        )));
    }
    let material = context.tls.as_ref().and_then(ServerTls::material);
    let bundle = material.as_ref().map(|material| material.authorities()).unwrap_or_default();
    let terms = client_certificate_terms(&shown, &authority, bundle, now)?;
    authority.certify_with_terms(&subject, &shown.public_key, now, terms).map_err(renewal_refusal)
}

/// Returns a response with this agent's CAs, by which clients follow a rotation.
pub(super) fn trusted_authorities(context: &Context) -> pb::RenewCertificateResponse {
    let Some(material) = context.tls.as_ref().and_then(ServerTls::material) else {
        return pb::RenewCertificateResponse::default();
    };
    pb::RenewCertificateResponse {
        certificate: String::new(),
        authorities: material.authorities().iter().map(CertificateFacts::pem).collect(),
        signer: material.signer().fingerprint.to_string(),
    }
}

fn renewal_refusal(why: impl ToString) -> Refusal {
    let next = "renew it on the host that has the CA key: holdfast ca renew FILE --dir DIR";
    Refusal::new(Code::FailedPrecondition, "NOT_RENEWABLE", why.to_string(), next)
}

/// Whether the host of an agent or operator is among the members. A workload needs none.
fn is_host_a_member<'a>(subject: &Subject, mut members: impl Iterator<Item = &'a str>) -> bool {
    match subject.role {
        CertificateRole::Agent => members.any(|name| name == subject.name),
        CertificateRole::User => members.any(|name| host_operator_name(name) == subject.name),
        CertificateRole::Workload => true,
    }
}

/// Returns the terms of a client's next certificate. Errors: this CA must not sign one now.
fn client_certificate_terms(
    shown: &CertificateFacts,
    authority: &Authority,
    bundle: &[CertificateFacts],
    now: Timestamp,
) -> Result<CertificateTerms, Refusal> {
    // A connection outlives the certificate of its handshake.
    if shown.ends < now {
        return Err(renewal_refusal("the certificate has expired"));
    }
    let own = authority.facts().map_err(renewal_refusal)?;
    let signer = bundle
        .iter()
        .filter(|one| {
            **one == own
                || one.is_cluster_authority(authority.cluster())
                    && one.is_earlier_in_bundle(&own, bundle)
        })
        .find(|one| shown.is_signed_by(one))
        .ok_or_else(|| {
            renewal_refusal("this agent does not hold the key of the certificate's CA")
        })?;
    let terms = CertificateTerms::of(shown);
    let ends_with_signer = shown.ends >= signer.ends;
    match (*signer == own, ends_with_signer) {
        (true, true) => {
            Err(renewal_refusal("the CA expires soon; replace it with `holdfast ca rotate`"))
        }
        // Clients ask later than this, which leaves room for clock skew.
        (true, false) if now < shown.ends.before(terms.lifetime / 2) => {
            Err(renewal_refusal("more than half of the certificate's lifetime is left"))
        }
        // The old CA cut it short, so its intended lifetime is unknown.
        (false, true) => CertificateTerms::valid_for_days(AGENT_DAYS).map_err(renewal_refusal),
        (_, false) => Ok(terms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u64) -> Timestamp {
        Timestamp(1_795_000_000_000 + number * 86_400_000)
    }

    fn subject(role: CertificateRole, name: &str) -> Subject {
        Subject { role, name: name.into(), groups: vec![], dns_names: vec![], addresses: vec![] }
    }

    fn issued(authority: &Authority, days: u32) -> CertificateFacts {
        let issued = authority.issue(&subject(CertificateRole::Workload, "db"), day(0), days);
        CertificateFacts::all_in(issued.unwrap().cert_pem.as_bytes(), "").unwrap().remove(0)
    }

    #[test]
    fn a_client_keeps_its_lifetime_and_moves_only_to_a_newer_ca() {
        let foreign = Authority::create("other", day(0), 100).unwrap();
        let old = Authority::create("c", day(0), 100).unwrap();
        let new = old.successor(day(0), 1000).unwrap();
        let bundle = [&foreign, &old, &new].map(|one| one.facts().unwrap());
        for (case, shown, signing, today, days) in [
            ("due", issued(&old, 30), &old, 20, Some(30)),
            ("early", issued(&old, 30), &old, 10, None),
            ("expired", issued(&old, 30), &old, 31, None),
            ("rotated", issued(&old, 30), &new, 1, Some(30)),
            ("back to the old CA", issued(&new, 30), &old, 20, None),
            ("foreign", issued(&foreign, 30), &old, 20, None),
            ("the CA expires", issued(&old, 200), &old, 90, None),
            ("cut short", issued(&old, 200), &new, 90, Some(365)),
        ] {
            let terms = client_certificate_terms(&shown, signing, &bundle, day(today)).ok();
            assert_eq!(
                terms,
                days.map(|days| CertificateTerms::valid_for_days(days).unwrap()),
                "{case}"
            );
        }
    }

    #[test]
    fn an_operator_renews_only_while_its_host_is_a_member() {
        let operator = subject(CertificateRole::User, "operator@ns1");
        assert!(is_host_a_member(&operator, ["ns1", "ns2"].into_iter()));
        assert!(!is_host_a_member(&operator, ["ns10", "ns2"].into_iter()));
        let long = "n".repeat(63);
        let operator = subject(CertificateRole::User, &host_operator_name(&long));
        assert_eq!(operator.name.len(), 64);
        assert!(is_host_a_member(&operator, [long.as_str()].into_iter()));
    }
}
