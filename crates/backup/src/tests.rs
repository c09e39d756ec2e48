//! Backups as files: what is written is read, and all else is refused with its reason.

use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use holdfast_seal::{Sealer, SealingKeys};
use holdfast_state::audit::chain::{Content, Hash, Head, Record};
use holdfast_state::log::event::Event;
use holdfast_state::{Actor, Snapshot};
use holdfast_types::seam::Entropy;
use holdfast_types::stored::LOGIC_VERSION;
use holdfast_types::{GroupId, Timestamp};

use crate::frames::MAGIC;
use crate::write;
use crate::write::write_plain;
use crate::{
    AgeIdentity, BackupError, BackupHeader, BackupMetadata, BackupReader, DecryptionKeys,
    EncryptionKeys, Series, WriteError, identities_in, peek, recipients_in, verify, verify_plain,
};

struct Counter(AtomicU64);

impl Entropy for Counter {
    fn next_u64(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }
}

fn sealed() -> EncryptionKeys {
    let sealer = Sealer::new(SealingKeys::new([[1; 32]]), Arc::new(Counter(AtomicU64::new(0))));
    EncryptionKeys { recipients: Vec::new(), sealer: Some(sealer) }
}

fn key(byte: u8) -> DecryptionKeys {
    DecryptionKeys { sealing: SealingKeys::new([[byte; 32]]), identities: Vec::new() }
}

/// A chain of so many records; `history` tells chains apart.
fn chain(length: u64, history: u64) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    for index in 1..=length {
        let content = Content {
            index,
            at: Timestamp(history + index),
            actor: Actor::system(),
            request_id: None,
            service: None,
            event: Event::LogicVersionRaised { version: 2 },
        };
        records.push(Record::after(&head(&records), content, LOGIC_VERSION));
    }
    records
}

fn head(records: &[Record]) -> Head {
    records.last().map_or(Head::EMPTY, Record::head)
}

/// The state at the end of a chain, and the header of its backup with the records after `after`.
fn taken(records: &[Record], after: usize) -> (BackupHeader, Snapshot) {
    let (audit, empty) = (head(records), Snapshot::empty(GroupId(1)));
    let state = Snapshot { index: audit.length, audit, logic_version: LOGIC_VERSION, ..empty };
    let circumstances = BackupMetadata {
        cluster: "prod".into(),
        agent: "a1".into(),
        taken_at: Timestamp(9000),
        known_until: Timestamp(4000),
        quorum: false,
        audit_base: Head::EMPTY,
        audit_after: head(&records[..after]),
    };
    (BackupHeader::of(&state, circumstances), state)
}

fn pages(records: &[Record]) -> impl FnMut(u64) -> Result<Vec<Record>, String> {
    move |first| Ok(records.iter().skip(first as usize - 1).take(7).cloned().collect())
}

fn written(
    locks: &EncryptionKeys,
    (header, state): (BackupHeader, Snapshot),
    records: &[Record],
) -> Result<Vec<u8>, WriteError> {
    let mut file = Vec::new();
    let told = write(&mut file, locks, header, &state, &mut pages(records))?;
    assert_eq!((told.bytes, told.sha256), (file.len() as u64, Hash::of(&file)));
    Ok(file)
}

fn file(records: &[Record], after: usize) -> Vec<u8> {
    written(&sealed(), taken(records, after), records).expect("the chain is intact")
}

fn refusal(file: &[u8]) -> BackupError {
    verify(file, &key(1)).map(drop).expect_err("it is refused")
}

#[test]
fn what_was_written_is_read_with_either_key_and_with_no_other() {
    let (records, identity) = (chain(20, 0), AgeIdentity::generate());
    let (header, state) = taken(&records, 5);
    let locks = EncryptionKeys { recipients: vec![identity.recipient()], ..sealed() };
    let file = written(&locks, (header.clone(), state.clone()), &records).expect("it is intact");
    for openers in [key(1), DecryptionKeys { identities: vec![identity], ..key(2) }] {
        let reader = BackupReader::open(&file[..], &openers).expect("the key fits");
        assert_eq!(*reader.header(), header);
        let mut read = Vec::new();
        let restored = reader.read(&mut |record| {
            read.push(record);
            Ok(())
        });
        assert_eq!((restored, &read[..]), (Ok(state.clone()), &records[5..]));
    }
    let stranger = DecryptionKeys { identities: vec![AgeIdentity::generate()], ..key(2) };
    let sealing_key = key(1).sealing.ids().next();
    let refused = verify(&file[..], &stranger).map(drop);
    assert_eq!(refused, Err(BackupError::Locked { sealing_key, recipients: 1 }));
    assert_eq!(peek(&file[..]).map(|outside| outside.audit_head), Ok(state.audit));
    assert_eq!(header.age().as_secs(), 5);
}

#[test]
fn the_most_post_quantum_recipients_fit_beside_a_sealing_key_and_beside_no_others() {
    let secret = age::pq::Identity::generate().to_string();
    let identities = identities_in(age::secrecy::ExposeSecret::expose_secret(&secret));
    let openers = DecryptionKeys { identities: identities.expect("it is one"), ..key(2) };
    let recipient = openers.identities[0].recipient().to_string().parse().expect("it is one");
    let mut locks =
        EncryptionKeys { recipients: vec![recipient; crate::MOST_RECIPIENTS], ..sealed() };
    let records = chain(3, 0);
    let file = written(&locks, taken(&records, 0), &records).expect("they fit");
    assert_eq!(verify(&file[..], &openers).map(drop), Ok(()));
    assert_eq!(verify(&file[..], &key(1)).map(drop), Ok(()));
    locks.recipients[0] = AgeIdentity::generate().recipient();
    assert!(matches!(locks.check(), Err(WriteError::MixedRecipients)));
}

#[test]
fn nothing_is_written_in_clear_text_or_with_a_broken_chain() {
    let records = chain(20, 0);
    let keyless = Sealer::new(SealingKeys::new([]), Arc::new(Counter(AtomicU64::new(0))));
    for sealer in [None, Some(keyless)] {
        let refused = written(&EncryptionKeys { sealer, ..sealed() }, taken(&records, 0), &records);
        assert!(matches!(refused, Err(WriteError::NoLock)), "{refused:?}");
    }
    let other = chain(20, 1);
    let spliced = [&other[..9], &records[9..]].concat();
    for stored in [&records[..19], &other[..], &spliced[..]] {
        let refused = written(&sealed(), taken(&records, 0), stored);
        assert!(matches!(refused, Err(WriteError::Chain(_))), "{refused:?}");
    }
}

#[test]
fn a_truncated_file_and_an_altered_one_are_told_apart() {
    // The longer chain fills several blocks of age.
    for (length, step) in [(3, 1), (2500, 9973)] {
        let file = file(&chain(length, 0), 0);
        let mac = file.windows(4).position(|bytes| bytes == b"\n---").expect("the header ends");
        let blocks = mac + "\n--- \n".len() + 43 + 16;
        for place in (1..file.len()).step_by(step) {
            // A few of the shorter lengths are those of whole backups.
            let may_be_whole = place > blocks && (place - blocks) % 65_552 % 1024 == 16;
            let cut = refusal(&file[..place]);
            assert!(cut == BackupError::Truncated || may_be_whole, "{place}: {cut}");
            let mut altered = file.clone();
            altered[place] ^= 1;
            let altered = refusal(&altered);
            assert!(
                matches!(altered, BackupError::Altered(_)) || place < blocks,
                "{place}: {altered}"
            );
        }
        refusal(&[&file[..], b"x"].concat());
    }
    assert_eq!(refusal(b""), BackupError::NoBackup("it is empty"));
    assert!(matches!(refusal(b"kind: Service\n"), BackupError::NoBackup(_)));
}

fn plain((header, state): &(BackupHeader, Snapshot), records: &[Record]) -> Vec<u8> {
    let mut plain = Vec::new();
    write_plain(&mut plain, header, state, &mut pages(records)).expect("it is intact");
    plain
}

#[test]
fn a_newer_format_and_newer_rules_are_refused() {
    let records = chain(3, 0);
    let mut backup = taken(&records, 0);
    let mut newer = plain(&backup, &records);
    newer[MAGIC.len() + 3] = 2;
    assert_eq!(verify_plain(&newer[..]).map(drop), Err(BackupError::NewerFormat(2)));
    backup.0.logic_version += 1;
    let refused = refusal(&written(&sealed(), backup, &records).expect("it is intact"));
    assert!(matches!(refused, BackupError::NewerLogic { .. }), "{refused}");
}

/// Anybody can encrypt to a recipient, so the content must hold by itself.
#[test]
fn every_changed_byte_inside_the_encryption_is_found() {
    let records = chain(3, 0);
    let plain = plain(&taken(&records, 0), &records);
    let (start, packed) = plain.split_at(MAGIC.len() + 4);
    let mut frames = Vec::new();
    flate2::read::GzDecoder::new(packed).read_to_end(&mut frames).expect("it is gzip");
    let packed_anew = |frames: &[u8]| {
        let mut out = flate2::write::GzEncoder::new(start.to_vec(), flate2::Compression::fast());
        out.write_all(frames).expect("there is room");
        verify_plain(&out.finish().expect("there is room")[..]).map(drop)
    };
    assert_eq!(packed_anew(&frames), Ok(()));
    for place in 0..frames.len() {
        let mut altered = frames.clone();
        altered[place] ^= 1;
        assert!(packed_anew(&altered).is_err(), "{place}");
    }
    let huge = packed_anew(b"H\xff\xff\xff\xff").expect_err("it is beyond the limit");
    assert!(huge.to_string().contains("the limit is"), "{huge}");
}

#[test]
fn a_state_with_another_hash_is_refused() {
    let records = chain(3, 0);
    let (header, state) = taken(&records, 0);
    let other = (header, Snapshot { alerts_dropped: 1, ..state });
    let file = written(&sealed(), other, &records).expect("the chain is intact");
    let read = BackupReader::open(&file[..], &key(1)).expect("it opens").read(&mut |_| Ok(()));
    assert!(matches!(read, Err(BackupError::Altered(_))), "{read:?}");
}

/// Reads files as a series; returns the records that it gives, and the index of its state.
fn series(folder: &Path, files: &[&[u8]]) -> Result<(Vec<Record>, u64), BackupError> {
    let paths: Vec<PathBuf> = (0..files.len()).map(|n| folder.join(n.to_string())).collect();
    for (path, file) in paths.iter().zip(files) {
        std::fs::write(path, file).expect("there is room");
    }
    let mut read = Vec::new();
    let verified = Series::open(&paths, &key(1), None).and_then(|series| {
        assert_eq!(series.lacks().is_some(), series.audit_after() != Head::EMPTY);
        series.read(&mut |record| {
            read.push(record);
            Ok(())
        })
    });
    Ok((read, verified.map_err(|error| error.why)?.state.index()))
}

#[test]
fn a_series_gives_each_record_once_and_names_a_missing_link() {
    let folder = tempfile::tempdir().expect("a folder");
    let read = |files: &[&[u8]]| series(folder.path(), files);
    let all = chain(30, 0);
    let (first, second, third) = (file(&all[..10], 0), file(&all[..20], 10), file(&all, 20));
    let overlapping = file(&all[..25], 10);
    assert_eq!(read(&[&third, &first, &overlapping, &second]), Ok((all.clone(), 30)));
    assert_eq!(read(&[&third, &second]), Ok((all[10..].to_vec(), 30)));
    assert_eq!(read(&[&first, &third]), Err(BackupError::MissingLink(11..=20)));
    assert_eq!(read(&[&file(&chain(10, 1), 0), &second]), Err(BackupError::Forked(10)));
    assert_eq!(read(&[&first[..first.len() - 1], &second]), Err(BackupError::Truncated));
    let mut foreign = taken(&all, 20);
    foreign.0.cluster = "test".into();
    let foreign = written(&sealed(), foreign, &all).expect("it is intact");
    assert!(matches!(read(&[&first, &foreign]), Err(BackupError::Foreign { .. })));
}

#[test]
fn files_of_keys_are_read_as_people_save_them_and_no_error_repeats_a_key() {
    let recipient = AgeIdentity::generate().recipient();
    let text = format!("\u{feff}# ann\r\n\r\n  {recipient} # her laptop\r\n");
    assert_eq!(recipients_in(&text), Ok(vec![recipient.clone()]));
    assert_eq!(recipients_in(&format!("\"{recipient}\" \r\n")), Ok(vec![recipient.clone()]));
    let told = identities_in(&text).expect_err("it is public").to_string();
    assert!(told.starts_with("line 3: this is a public key"), "{told}");
    let told = recipients_in("AGE-SECRET-KEY-1QQQ").expect_err("it is secret").to_string();
    assert!(told.contains("age-keygen -y") && !told.contains("1QQQ"), "{told}");
    assert!(recipients_in("# nobody\n").is_err());
}
