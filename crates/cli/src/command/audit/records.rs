//! Audit records one by one, from a member or from an exported file, for commands that recompute.
//!
//! No more than a page of them is in memory at once.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use holdfast_audit::record_from_json;
use holdfast_state::audit::chain::Record;
use holdfast_types::stored::LOGIC_VERSION;
use holdfast_wire::pb::v1 as pb;
use tokio_stream::StreamExt as _;

use crate::client::{Client, rpc};
use crate::failure::Failure;
use crate::text_input;

/// Longest line of an export that is read, in bytes.
const LINE_BYTES: u64 = 16 << 20;

/// Why a record that a member exported cannot be read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum RecordDecodeError {
    #[error("a record has an unknown format")]
    UnknownFormat,
    #[error("{0}")]
    InvalidJson(String),
}

/// Gives each record that a member exports to `take`. Errors: the member's, or the first of `take`.
pub(crate) async fn from_member(
    client: &mut Client,
    filter: pb::AuditFilter,
    mut take: impl FnMut(&Record) -> Result<(), Failure>,
) -> Result<(), Failure> {
    const WHAT: &str = "read the audit log";
    client.renew();
    let client = &*client;
    let message = pb::ExportLogRequest { filter: Some(filter), binary: true };
    let mut stream = rpc!(client.call(WHAT), audit.export_log(message)).await?;
    while let Some(page) = stream.next().await {
        let page = page.map_err(|status| Failure::refused(WHAT, &status))?;
        for record in decode_page(&page) {
            let record = record.map_err(|problem| {
                Failure::error(format!("cannot {WHAT}: {problem}"))
                    .next("compare the versions: holdfast version, holdfast cluster status")
            });
            take(&record?)?;
        }
    }
    Ok(())
}

/// Decodes the binary records of a page, or the JSON lines that an older agent sends instead.
fn decode_page(
    page: &pb::ExportLogResponse,
) -> impl Iterator<Item = Result<Record, RecordDecodeError>> {
    let binary = page.records.iter().map(Vec::as_slice).map(decode_binary);
    let json = page.lines.lines().map(record_from_json);
    binary.chain(json.map(|record| record.map_err(RecordDecodeError::InvalidJson)))
}

/// Refuses a record with fields of a newer release. It could be misread, yet match its hash.
fn decode_binary(bytes: &[u8]) -> Result<Record, RecordDecodeError> {
    Record::from_bytes(bytes)
        .filter(|record| record.as_written(&record.content).version <= LOGIC_VERSION)
        .ok_or(RecordDecodeError::UnknownFormat)
}

/// Gives each record of an export to `take`. Errors: a line is none, or the first of `take`.
pub(crate) fn from_file(
    path: &Path,
    mut take: impl FnMut(&Record) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let wrong = |problem: &dyn std::fmt::Display| {
        Failure::error(format!("cannot read {}: {problem}", path.display()))
            .next("specify a file written by `holdfast audit export --out FILE`")
    };
    let mut input = opened(path).map_err(|error| wrong(&error))?;
    let mut line = String::new();
    for number in 1_u64.. {
        line.clear();
        let size = (&mut input).take(LINE_BYTES).read_line(&mut line);
        if size.map_err(|error| wrong(&format_args!("line {number}: {error}")))? == 0 {
            break;
        }
        let text = line.trim_start_matches('\u{feff}').trim_end();
        if !text.is_empty() {
            let is_none = |problem| {
                wrong(&format_args!(
                    "line {number} was edited, or is not a valid audit record: {problem}"
                ))
            };
            take(&record_from_json(text).map_err(is_none)?)?;
        }
    }
    Ok(())
}

/// Opens a file as UTF-8. Only one that was saved otherwise is read whole.
pub(crate) fn opened(path: &Path) -> io::Result<Box<dyn io::BufRead>> {
    let mut file = BufReader::new(File::open(path)?);
    if !matches!(file.fill_buf()?, [0xff | 0xfe | 0, ..]) {
        return Ok(Box::new(file));
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(Box::new(io::Cursor::new(text_input::text(bytes).map_err(io::Error::other)?)))
}

#[cfg(test)]
mod tests {
    use holdfast_state::Actor;
    use holdfast_state::audit::chain::Content;
    use holdfast_state::log::event::Event;
    use holdfast_types::Timestamp;
    use holdfast_types::stored::encode_at;

    use super::*;

    #[test]
    fn binary_and_json_pages_decode_to_the_same_records() {
        let lines = include_str!("../../../../../tests/released/9d7a6a0d/audit.jsonl");
        let decode = |lines: &str, records: Vec<Vec<u8>>| {
            let page = pb::ExportLogResponse { lines: lines.to_owned(), records };
            decode_page(&page).collect::<Result<Vec<Record>, RecordDecodeError>>()
        };
        let expected = decode(lines, Vec::new()).expect("the export is valid");
        assert_eq!(expected.len(), lines.lines().count());
        let binary = expected.iter().map(|record| record.as_bytes().to_vec()).collect();
        assert_eq!(decode("", binary), Ok(expected));
        assert!(decode("", vec![vec![1]]).is_err());
    }

    #[test]
    fn a_record_of_a_newer_logic_version_is_refused() {
        let content = Content {
            index: 1,
            at: Timestamp(1),
            actor: Actor::system(),
            request_id: None,
            service: None,
            event: Event::ServiceDeleted,
        };
        let hash = [0_u8; 32];
        for (version, is_known) in [(LOGIC_VERSION, true), (LOGIC_VERSION + 1, false)] {
            let mut bytes = vec![1_u8];
            bytes.extend(hash);
            bytes.extend([0, u8::try_from(version).expect("it fits one byte")]);
            bytes.extend(encode_at(&content, LOGIC_VERSION));
            bytes.extend(hash);
            assert_eq!(decode_binary(&bytes).is_ok(), is_known, "version {version}");
        }
    }
}
