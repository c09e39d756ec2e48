//! Streams the body of a last-known-good file, and encodes only the names that have changed.
//!
//! ```text
//! cluster, position, keys, zones, number of names │ name and data │ name and data │ … │ later parts
//! ```
//!
//! The bytes of an unchanged name are copied from the previous file, so only their length stays in
//! memory.
//!
//! Invariant: the body has the same bytes as the whole view encoded at once.

use std::io::{self, Read, Write};
use std::sync::Arc;

use holdfast_failover::answers::{Answers, NameAnswers};
use holdfast_types::{DnsName, SharedMap, stored};

/// The positions of the names in a body.
#[derive(Debug)]
pub(super) struct Layout {
    names: SharedMap<DnsName, Arc<NameAnswers>>,
    /// The encoded length of each name with its data, in the order of `names`.
    lengths: Vec<u32>,
    /// The bytes before the first name.
    pub(super) head: u64,
    /// The bytes of the whole body.
    pub(super) length: u64,
    pub(super) versions: Versions,
}

/// The logic versions of a view.
#[derive(Debug, Clone)]
pub(super) struct Versions {
    in_force: u32,
    /// The lowest version that can express all names.
    of_names: u32,
    /// A name that needs `of_names`. While it is unchanged, that version cannot fall.
    witness: Option<DnsName>,
    /// The lowest version that can express the view, in which the body is written.
    pub(super) of_body: u32,
}

impl Versions {
    /// Finds the versions of a view, from its changes since an earlier body where possible.
    pub(super) fn of(answers: &Answers, earlier: Option<&Layout>) -> Self {
        let in_force = answers.logic_version.max(1);
        let still_applies = |earlier: &&Layout| {
            let is_unchanged = |name: &DnsName| earlier.names.get(name) == answers.names.get(name);
            earlier.versions.in_force == in_force
                && earlier.versions.witness.as_ref().is_none_or(is_unchanged)
        };
        let none = SharedMap::new();
        let (known, mut of_names, mut witness) = match earlier.filter(still_applies) {
            Some(Layout { names, versions, .. }) => {
                (names, versions.of_names, versions.witness.clone())
            }
            None => (&none, 1, None),
        };
        for (name, _, data) in known.differences(&answers.names) {
            if of_names >= in_force {
                break;
            }
            let needed = data.map_or(1, |data| stored::encode(&(name, data), in_force).version);
            if needed > of_names {
                (of_names, witness) = (needed, Some(name.clone()));
            }
        }
        let mut of_body = of_names;
        if of_body < in_force {
            let rest = Answers { names: SharedMap::new(), ..answers.clone() };
            of_body = of_body.max(stored::encode(&rest, in_force).version);
        }
        Self { in_force, of_names, witness, of_body }
    }
}

/// Writes the body of a view. It stops early once the body is longer than `limit`.
///
/// `earlier` is a body of the same version, with a reader at its first name.
pub(super) fn write(
    out: &mut dyn Write,
    (cluster, answers): (&str, &Answers),
    versions: &Versions,
    earlier: Option<(&Layout, &mut dyn Read)>,
    limit: u64,
) -> io::Result<Layout> {
    let version = versions.of_body;
    let head = encode_head(cluster, answers, version);
    out.write_all(&head)?;
    let mut layout = Layout {
        names: answers.names.clone(),
        lengths: Vec::with_capacity(answers.names.len()),
        head: head.len() as u64,
        length: head.len() as u64,
        versions: versions.clone(),
    };
    let mut earlier = earlier
        .map(|(earlier, reader)| (earlier.names.iter().zip(&earlier.lengths).peekable(), reader));
    let mut bytes = Vec::new();
    for (name, data) in &answers.names {
        let mut is_copied = false;
        while let Some((entries, reader)) = &mut earlier
            && !is_copied
            && let Some(((old_name, old_data), length)) = entries.next_if(|((old_name, _), _)| {
                *old_name == name || DnsName::cmp(old_name, name).is_lt()
            })
        {
            bytes.resize(*length as usize, 0);
            reader.read_exact(&mut bytes)?;
            is_copied = old_name == name && old_data == data;
        }
        if !is_copied {
            bytes = stored::encode_at(&(name, data), version);
        }
        layout.length += bytes.len() as u64;
        if layout.length > limit {
            return Ok(layout);
        }
        layout.lengths.push(u32::try_from(bytes.len()).map_err(io::Error::other)?);
        out.write_all(&bytes)?;
    }
    let tail = encode_tail(answers, version);
    out.write_all(&tail)?;
    layout.length += tail.len() as u64;
    Ok(layout)
}

/// Encodes the parts before the first name, in their stored order.
fn encode_head(cluster: &str, answers: &Answers, version: u32) -> Vec<u8> {
    let Answers { group, generation, index, at, tsig_keys, zones, names, .. } = answers;
    let head = (cluster, group, generation, index, at, tsig_keys, zones, names.len());
    stored::encode_at(&head, version)
}

/// Encodes the parts after the last name, which depend on the version.
fn encode_tail(answers: &Answers, version: u32) -> Vec<u8> {
    let bare = Answers { zones: SharedMap::new(), names: SharedMap::new(), ..answers.clone() };
    stored::encode_at(&("", &bare), version).split_off(encode_head("", &bare, version).len())
}
