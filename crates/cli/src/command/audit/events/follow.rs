//! Goes on with what happens, through one member after the other.
//!
//! A stream that breaks, or comes from a member that has fallen behind, is taken up again at a member that hears a quorum,
//! after the last record that was shown: nothing is shown twice and nothing is left out.

use std::pin::pin;
use std::time::Duration;

use holdfast_wire::pb::metadata::ALLOW_STALE_METADATA;
use holdfast_wire::pb::v1 as pb;
use tokio_stream::StreamExt as _;
use tonic::metadata::MetadataValue;

use crate::client::{Client, audit, await_certificate_renewal, certificate_serial};
use crate::clock;
use crate::command::audit::list;
use crate::events::line;
use crate::exit::Exit;
use crate::failure::{Failure, causes};
use crate::output::{Format, json, note};
use crate::session::{Outcome, Session};
use crate::stale_reads::{seek_quorum, wait_until_member_is_stale};

/// How often in a row a broken stream is taken up again without a record in between.
const MAX_RESUMPTIONS: u32 = 30;
/// Time before a broken stream is taken up again.
const RESUME_AFTER: Duration = Duration::from_secs(1);

/// Shows the last records that fit and then what follows, until the output is closed or no member answers.
pub(crate) async fn follow(session: &Session, filter: pb::AuditFilter, last: u32) -> Outcome {
    let place = StreamPosition { shown: None, last, without_gaps: false };
    follow_with(session, filter, place, |record| show(session, record)).await
}

/// Shows one record of a stream.
pub(crate) fn show(session: &Session, record: &pb::AuditRecord) -> Result<(), Failure> {
    let text = line(record, session.out.format == Format::Wide, clock::now());
    session.out.event(&text, &json::of(record))
}

/// As [`follow`], from a place on, and with `take` for each record.
pub(crate) async fn follow_with(
    session: &Session,
    filter: pb::AuditFilter,
    mut place: StreamPosition,
    mut take: impl FnMut(&pb::AuditRecord) -> Result<(), Failure>,
) -> Outcome {
    let mut client = session.client()?;
    seek_quorum(&client).await;
    if place.shown.is_none() && place.last == 0 {
        // What comes after this moment is shown wherever the stream is taken up again.
        let newest = list(&mut client, pb::AuditFilter::default(), true, 1).await?;
        place.shown = newest.head.map(|head| head.length);
    }
    let mut failures = 0;
    loop {
        client.renew();
        let before = place.shown;
        let problem = match stream(&client, &filter, &mut place, &mut take).await {
            Ok(()) => "the member ended the stream".to_owned(),
            Err(Interrupted::Refused(failure))
                if failures == 0 || failure.exit() != Exit::Unavailable =>
            {
                return Err(failure);
            }
            Err(Interrupted::Refused(failure)) => failure.message().to_owned(),
            Err(Interrupted::Broken(problem)) => problem,
            Err(Interrupted::Behind | Interrupted::Renewed) => {
                failures = failures.max(1);
                seek_quorum(&client).await;
                continue;
            }
        };
        failures = if place.shown == before { failures + 1 } else { 1 };
        if failures > MAX_RESUMPTIONS {
            return Err(Failure::new(
                Exit::Unavailable,
                format!("the stream cannot be resumed: {problem}"),
            )
            .next("holdfast doctor"));
        }
        if session.out.format.is_text() {
            note(&format!("! {problem}; reconnecting"));
        }
        tokio::time::sleep(RESUME_AFTER).await;
        seek_quorum(&client).await;
    }
}

/// How far a stream has come.
#[derive(Debug)]
pub(crate) struct StreamPosition {
    /// Sequence of the last record that was shown.
    pub(crate) shown: Option<u64>,
    /// Number of latest records to begin with, if none was.
    pub(crate) last: u32,
    /// Whether a member that lacks a record is left for another.
    pub(crate) without_gaps: bool,
}

/// Why a stream ended.
enum Interrupted {
    Refused(Failure),
    Broken(String),
    /// Its member has fallen behind the others.
    Behind,
    /// The certificate has changed, and the stream would keep the old one in use.
    Renewed,
}

async fn stream(
    client: &Client,
    filter: &pb::AuditFilter,
    place: &mut StreamPosition,
    take: &mut impl FnMut(&pb::AuditRecord) -> Result<(), Failure>,
) -> Result<(), Interrupted> {
    let message = pb::TailRecordsRequest {
        filter: Some(filter.clone()),
        after_sequence: place.shown,
        last: if place.shown.is_some() { 0 } else { place.last },
    };
    let serial = certificate_serial(client);
    let mut renewed = pin!(await_certificate_renewal(serial.as_ref(), client));
    let opened = client.call("follow the audit chain", async |channel| {
        // `wait_until_member_is_stale` leaves a stale member, but only for one that has a quorum.
        let mut request = client.request(message.clone());
        request.metadata_mut().insert(ALLOW_STALE_METADATA, MetadataValue::from_static("true"));
        audit(channel).tail_records(request).await
    });
    let mut records = opened.await.map_err(Interrupted::Refused)?.value;
    let mut behind = pin!(wait_until_member_is_stale(client));
    loop {
        let next = tokio::select! {
            biased;
            () = &mut renewed => return Err(Interrupted::Renewed),
            next = records.next() => next,
            () = &mut behind => return Err(Interrupted::Behind),
        };
        let Some(next) = next else { return Ok(()) };
        let next = next.map_err(|status| Interrupted::Broken(causes(&status)))?;
        let Some(record) = next.record else { continue };
        let next = place.shown.filter(|_| place.without_gaps).map(|shown| shown + 1);
        if let Some(next) = next.filter(|next| *next != record.sequence) {
            let problem = format!("{} lacks record {next}", client.last_asked());
            client.pass_over();
            return Err(Interrupted::Broken(problem));
        }
        place.shown = Some(record.sequence);
        take(&record).map_err(Interrupted::Refused)?;
    }
}

#[cfg(test)]
mod tests;
