//! Which certificates are in use, in the words of all members.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use holdfast_state::access::credentials::Revocation;
use holdfast_state::access::holder::{HolderRole, holder_role};
use holdfast_state::access::revocation_list::{CertificateId, RevocationList};
use holdfast_types::Timestamp;
use holdfast_types::logic_version::MANAGED_CREDENTIALS;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::failure::Failure;
use crate::survey::{Member, survey};

/// A member, and what it says of its certificates.
#[derive(Debug, Clone, Default)]
pub(super) struct AgentUse {
    pub(super) name: String,
    pub(super) voter: bool,
    /// Why it says nothing; empty if it has answered.
    pub(super) silence: String,
    pub(super) certificate: Option<pb::CertificateInfo>,
    /// Fingerprints of the authorities that it trusts.
    pub(super) trusts: Vec<String>,
    /// What is wrong with its files; may be empty.
    pub(super) problem: String,
}

/// The certificates in use.
#[derive(Debug, Clone, Default)]
pub(super) struct Usage {
    pub(super) agents: Vec<AgentUse>,
    /// The cluster version in force.
    pub(super) logic_version: u32,
    /// Revocations and tokens of the member that knows most, and the last connection of each client.
    pub(super) known: pb::GetCredentialsResponse,
}

impl Usage {
    /// Asks every member. Errors: none answers, or the caller may not read.
    pub(super) async fn ask(client: &Client) -> Result<Self, Failure> {
        let survey = survey(client, false).await?;
        let is_able =
            |member: &&Member| node(member).is_some_and(|node| node.certificate.is_some());
        let asked = survey.members.iter().filter(is_able).map(async |member| {
            let client = client.only(&member.listed.api_address, client.timeout())?;
            let message = pb::GetCredentialsRequest {};
            let what = "inspect the certificates";
            rpc!(client.call(what), credentials.get_credentials(message)).await
        });
        let answers: Vec<_> = join_all(asked).await;
        if let Some(Err(failure)) = answers.first().filter(|_| answers.iter().all(Result::is_err)) {
            return Err(failure.clone());
        }
        let answers: Vec<pb::GetCredentialsResponse> = answers.into_iter().flatten().collect();
        let mut known = answers.iter().max_by_key(|one| one.index).cloned().unwrap_or_default();
        let seen: Vec<pb::SeenClient> = answers.into_iter().flat_map(|one| one.clients).collect();
        let certificates = seen.iter().filter_map(|client| client.certificate.as_ref());
        let holders: BTreeSet<String> = certificates.map(|one| one.holder.clone()).collect();
        let absent = known.certificates.iter().filter(|one| !holders.contains(&one.holder));
        known.clients =
            latest(seen.into_iter().chain(absent.filter_map(client_from_inventory_entry)));
        let unasked = survey.cluster.members.iter().skip(survey.members.len()).map(|member| {
            let silence = "was not queried, because there are too many members".to_owned();
            AgentUse {
                name: member.name.clone(),
                voter: member.voter,
                silence,
                ..AgentUse::default()
            }
        });
        Ok(Self {
            agents: survey.members.iter().map(agent).chain(unasked).collect(),
            logic_version: survey.cluster.logic_version,
            known,
        })
    }

    /// The rules of all revocations.
    pub(super) fn revocation_list(&self) -> RevocationList {
        revocation_list(&self.known.revoked)
    }

    /// Every certificate that the cluster has recorded, including replaced ones.
    pub(super) fn recorded_certificates(&self) -> impl Iterator<Item = pb::CertificateInfo> {
        self.known.certificates.iter().map(certificate_info)
    }

    /// The certificates that agents show, and with which clients last connected.
    pub(super) fn certificates(&self) -> impl Iterator<Item = &pb::CertificateInfo> {
        let clients = self.known.clients.iter().filter_map(|client| client.certificate.as_ref());
        self.agents.iter().filter_map(|agent| agent.certificate.as_ref()).chain(clients)
    }
}

/// The fields of a certificate that a revocation can match.
pub(crate) fn certificate_id(info: &pb::CertificateInfo) -> CertificateId<'_> {
    CertificateId {
        serial: &info.serial,
        key: &info.key,
        holder: &info.holder,
        issued_at: Timestamp(info.issued_at_ms),
    }
}

fn revocation_list(revoked: &[pb::Revocation]) -> RevocationList {
    let decoded = revoked.iter().filter_map(|one| Revocation::from_proto(one.clone()).ok());
    decoded.flat_map(|one| one.rules()).collect()
}

fn node(member: &Member) -> Option<&pb::Node> {
    member.answer.as_ref().ok()?.node.as_ref()
}

fn agent(member: &Member) -> AgentUse {
    let node = node(member).cloned().unwrap_or_default();
    let silence = match &member.answer {
        Err(failure) => {
            format!("does not respond ({})", failure.first_problem().unwrap_or(failure.message()))
        }
        Ok(_) if node.logic_version < MANAGED_CREDENTIALS => "runs an older binary".to_owned(),
        Ok(_) if node.certificate.is_none() => "uses no certificate".to_owned(),
        Ok(_) => String::new(),
    };
    AgentUse {
        name: member.listed.name.clone(),
        voter: member.listed.voter,
        silence,
        certificate: node.certificate,
        trusts: node.authorities.into_iter().map(|one| one.fingerprint).collect(),
        problem: node.certificate_problem,
    }
}

fn certificate_info(known: &pb::KnownCertificate) -> pb::CertificateInfo {
    pb::CertificateInfo {
        serial: known.serial.clone(),
        fingerprint: String::new(),
        holder: known.holder.clone(),
        expires_at_ms: known.expires_at_ms,
        signer: known.root.clone(),
        key: known.key.clone(),
        issued_at_ms: known.issued_at_ms,
    }
}

/// The inventory's entry for a client, which outlasts the restart of the agent that saw it.
fn client_from_inventory_entry(known: &pb::KnownCertificate) -> Option<pb::SeenClient> {
    (holder_role(&known.holder) != Some(HolderRole::Agent)).then(|| pb::SeenClient {
        certificate: Some(certificate_info(known)),
        connected_at_ms: known.first_used_ms,
        ..Default::default()
    })
}

/// Merges what the agents have seen: the last certificate of each holder, and all connected ones.
fn latest(clients: impl Iterator<Item = pb::SeenClient>) -> Vec<pb::SeenClient> {
    let mut by_serial = BTreeMap::<String, pb::SeenClient>::new();
    for client in clients {
        let Some(certificate) = client.certificate else { continue };
        let merged = by_serial.entry(certificate.serial.clone()).or_default();
        merged.certificate.get_or_insert(certificate);
        merged.connected_at_ms = merged.connected_at_ms.max(client.connected_at_ms);
        merged.connected |= client.connected;
        merged.trusts.extend(client.trusts);
    }
    let mut clients: Vec<pb::SeenClient> = by_serial.into_values().collect();
    let ends = |client: &pb::SeenClient| client.certificate.as_ref().map(|one| one.expires_at_ms);
    clients.sort_by_key(|client| Reverse((client.connected_at_ms, client.connected, ends(client))));
    let holder =
        |client: &pb::SeenClient| client.certificate.as_ref().map(|one| one.holder.clone());
    let mut holders = BTreeSet::new();
    clients.retain(|client| holders.insert(holder(client)) || client.connected);
    clients.sort_by_cached_key(holder);
    clients
}
