//! DnsService: what DNS answers, by the same function and from the same view.

use std::ops::Bound;

use holdfast_failover::answer::{self, Answer, AnswerData, AnswerRecord, Code, Kind};
use holdfast_failover::answers::{Answers, NameAnswers, ZoneAnswers};
use holdfast_failover::steer::{self, Client};
use holdfast_state::View;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Denial, RecordData};
use holdfast_types::time::millis;
use holdfast_types::zone::presentation::absolute;
use holdfast_types::zone::signing::Ds;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::dns_service_server::DnsService;
use tonic::{Request, Response, Status};

use super::{propagation, wait_applied};
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{client_of, named, page_size};

const NSEC3PARAM: Kind = Kind(51);
const DNSKEY: Kind = Kind(48);
const CDS: Kind = Kind(59);
const CDNSKEY: Kind = Kind(60);

/// RRSIG, NSEC and NSEC3.
const MADE_BY_SIGNING: [Kind; 3] = [Kind(46), Kind(47), Kind(50)];
/// The NSEC3 parameters of every zone that has any (RFC 9276): SHA-1, no further iterations, no salt.
const NO_SALT: [u8; 5] = [1, 0, 0, 0, 0];

/// DnsService.
#[derive(Debug)]
pub(crate) struct Dns(pub(crate) Context);

impl DnsService for Dns {
    async fn preview_answer(
        &self,
        request: Request<pb::PreviewAnswerRequest>,
    ) -> Result<Response<pb::PreviewAnswerResponse>, Status> {
        let call = Call::of(request)?;
        let name: DnsName = named("name", &call.body.name)?;
        let kind = kind_of(&call.body.r#type)?;
        let (view, withheld) = self.0.served();
        let answers = &view.answers;
        let client = match call.body.client.as_str() {
            "" => Client::anybody(call.body.turn),
            text => client_of(&self.0, text, call.body.turn)?,
        };
        let service = answers.of_service(&name).and_then(|here| here.service.as_ref());
        call.caller.check_scope(&format!("name/{name}"), &|scope| match service {
            Some(id) => scope.has_service(id),
            None => answer::zone_of(answers, &name)
                .is_some_and(|it| scope.has(&format!("zone/{}", it.zone.name))),
        })?;
        let mut answer = answer::answer(answers, &name, kind, &client);
        let zone = answer::zone_of(answers, &name).filter(|zone| !zone.signing.keys.is_empty());
        if let Some(zone) = zone {
            check_shown(&name, kind)?;
            add_key_records(zone, &name, kind, &mut answer);
        }
        let decided = answers.names.get(&name);
        let mut steps = decided.map(|here| steps(&view, here, kind, &client)).unwrap_or_default();
        steps.extend(
            decided
                .filter(|_| answer.code == Code::ServerFailure)
                .and_then(|here| dead_alias(here)),
        );
        if let Some(id) = service.filter(|_| answers.external.contains_key(&name)) {
            steps.push(format!("service {id} is external, so other name servers answer for it"));
        }
        let service = service.map(ToString::to_string);
        let records = |records: &[AnswerRecord]| records.iter().map(presented).collect();
        let response = pb::PreviewAnswerResponse {
            rcode: rcode(answer.code).to_owned(),
            authoritative: answer.authoritative,
            answers: records(&answer.answers),
            authority: records(&answer.authority),
            additional: records(&answer.additional),
            index: answers.index,
            generation: answers.generation,
            service: service.unwrap_or_default(),
            epoch: answers.epoch_for_name(&name).0,
            scope: answer.scope.into(),
            steps,
            signed: zone.is_some(),
        };
        let response = match withheld {
            Some(why) => failed(response, why),
            None => response,
        };
        Ok(at(answers.index, response))
    }

    async fn dump_answers(
        &self,
        request: Request<pb::DumpAnswersRequest>,
    ) -> Result<Response<pb::DumpAnswersResponse>, Status> {
        let call = Call::of(request)?;
        let (view, withheld) = self.0.served();
        let response = dump(&view.answers, &call.body, withheld.is_some())?;
        Ok(at(view.answers.index, response))
    }

    async fn check_propagation(
        &self,
        request: Request<pb::CheckPropagationRequest>,
    ) -> Result<Response<pb::CheckPropagationResponse>, Status> {
        let call = Call::of(request)?;
        let response = propagation::check(&self.0, &call.body).await?;
        Ok(at(response.index, response))
    }

    async fn wait_applied(
        &self,
        request: Request<pb::WaitAppliedRequest>,
    ) -> Result<Response<pb::WaitAppliedResponse>, Status> {
        Ok(Response::new(wait_applied::wait(&self.0, Call::of(request)?).await?))
    }
}

/// What DNS answers in place of what was decided, where it answers SERVFAIL to every question.
fn failed(decided: pb::PreviewAnswerResponse, why: String) -> pb::PreviewAnswerResponse {
    let pb::PreviewAnswerResponse { index, generation, service, epoch, .. } = decided;
    pb::PreviewAnswerResponse {
        rcode: rcode(Code::ServerFailure).to_owned(),
        index,
        generation,
        service,
        epoch,
        steps: vec![why],
        ..pb::PreviewAnswerResponse::default()
    }
}

/// How the records of a service's set were chosen.
fn steps(view: &View, here: &NameAnswers, kind: Kind, client: &Client) -> Vec<String> {
    let set = here.sets.of(kind);
    let service = here.service.as_ref().and_then(|id| view.services.get(id));
    let steps = set.zip(service).map(|(set, service)| steer::explain(&service.spec, &set, client));
    steps.unwrap_or_default()
}

/// Why an ALIAS is answered with a failure.
fn dead_alias(here: &NameAnswers) -> Option<String> {
    let mut records = here.sets.listed().iter().flat_map(|set| &set.records);
    records.find_map(|(data, _)| match data {
        RecordData::Alias(target) => Some(format!(
            "the ALIAS record points to {target}, which has no address; correct the ALIAS or the \
             records of {target}"
        )),
        _ => None,
    })
}

/// Says whether records of a type are shown of a signed zone. Errors: only agents have them, since they sign.
fn check_shown(name: &DnsName, kind: Kind) -> Result<(), Refusal> {
    if !MADE_BY_SIGNING.contains(&kind) {
        return Ok(());
    }
    let problem = format!(
        "records of type {kind} are generated during signing and are not shown here; query an \
         agent: dig @AGENT {name} {kind} +dnssec"
    );
    Err(Refusal::field("type", problem))
}

/// Adds the records of an apex that its keys make, which stand in no declaration (RFC 4034, 7344).
fn add_key_records(zone: &ZoneAnswers, name: &DnsName, kind: Kind, answer: &mut Answer) {
    let signing = &zone.signing;
    let other = |data: Vec<u8>| RecordData::Other { kind, data: data.into() };
    let data: Vec<RecordData> = match kind {
        _ if *name != zone.zone.name => return,
        DNSKEY => signing.keys.iter().map(|key| other(key.dnskey())).collect(),
        CDNSKEY => signing.for_parent().iter().map(|key| other(key.dnskey())).collect(),
        CDS => signing.for_parent().iter().map(|key| other(Ds::of(name, key).to_data())).collect(),
        NSEC3PARAM => {
            let dnssec = zone.zone.dnssec.iter().filter(|dnssec| dnssec.denial == Denial::Nsec3);
            dnssec.map(|_| other(NO_SALT.to_vec())).collect()
        }
        _ => return,
    };
    if data.is_empty() {
        return;
    }
    let record = |data| AnswerRecord {
        name: name.clone(),
        ttl: zone.zone.ttl,
        data: AnswerData::Record(data),
    };
    answer.answers = data.into_iter().map(record).collect();
    answer.authority.clear();
}

/// A page of names with what DNS answers for them: SERVFAIL for each, where it is `withheld`.
fn dump(
    answers: &Answers,
    request: &pb::DumpAnswersRequest,
    withheld: bool,
) -> Result<pb::DumpAnswersResponse, Refusal> {
    let zone: Option<DnsName> = match request.zone.as_str() {
        "" => None,
        zone => Some(named("zone", zone)?),
    };
    let after: Bound<DnsName> = match request.page_token.as_str() {
        "" => Bound::Unbounded,
        token => Bound::Excluded(named("page_token", token)?),
    };
    let mut found = answers
        .names
        .iter_from(after.as_ref())
        .filter(|(name, _)| zone.as_ref().is_none_or(|zone| name.is_within(zone)));
    let page: Vec<_> = found.by_ref().take(page_size(request.page_size)).collect();
    let more = found.next().is_some();
    let last = page.last().filter(|_| more).map(|(name, _)| name.to_string());
    Ok(pb::DumpAnswersResponse {
        names: page.into_iter().map(|(name, here)| dumped(answers, name, here, withheld)).collect(),
        next_page_token: last.unwrap_or_default(),
        index: answers.index,
        at_ms: answers.at.0,
    })
}

fn dumped(
    answers: &Answers,
    name: &DnsName,
    here: &NameAnswers,
    withheld: bool,
) -> pb::NameAnswers {
    let sets = here.sets.all();
    let sets = sets.iter().filter(|_| !withheld);
    let records = sets.flat_map(|set| {
        set.records.iter().map(|(data, _)| {
            let data = AnswerData::Record(data.clone());
            presented(&AnswerRecord { name: name.clone(), ttl: set.ttl, data })
        })
    });
    pb::NameAnswers {
        name: name.to_string(),
        service: here.service.as_ref().map(ToString::to_string).unwrap_or_default(),
        epoch: answers.epoch_for_name(name).0,
        refused: withheld || here.refused,
        records: records.collect(),
    }
}

fn kind_of(text: &str) -> Result<Kind, Refusal> {
    match text {
        "" => Ok(Kind::A),
        text => text.parse().map_err(|problem: String| Refusal::field("type", problem)),
    }
}

fn rcode(code: Code) -> &'static str {
    match code {
        Code::NoError => "NOERROR",
        Code::NameError => "NXDOMAIN",
        Code::Refused => "REFUSED",
        Code::ServerFailure => "SERVFAIL",
        Code::NameTooLong => "YXDOMAIN",
    }
}

/// A record in presentation form (RFC 1035, 5.1).
fn presented(record: &AnswerRecord) -> pb::AnswerRecord {
    let (kind, data) = match &record.data {
        AnswerData::Record(data) => (data.kind().to_string(), data.to_string()),
        AnswerData::Soa { primary, soa, serial, minimum } => {
            let seconds = |duration: &std::time::Duration| duration.as_secs();
            let text = format!(
                "{} {} {serial} {} {} {} {}",
                absolute(primary),
                absolute(&soa.mailbox),
                seconds(&soa.refresh),
                seconds(&soa.retry),
                seconds(&soa.expire),
                seconds(minimum),
            );
            ("SOA".to_owned(), text)
        }
    };
    pb::AnswerRecord {
        name: absolute(&record.name),
        ttl_ms: millis(record.ttl),
        r#type: kind,
        data,
    }
}
