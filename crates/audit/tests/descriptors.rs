//! The audit log outlives a lack of file descriptors. This test takes all of them, so it has a process of its own.

use std::fs::File;

use holdfast_audit::{AppendError, AuditLog, Config, Health};
use holdfast_state::Actor;
use holdfast_state::audit::chain::{Content, Head, Record};
use holdfast_state::log::event::Event;
use holdfast_types::Timestamp;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

fn record_after(head: Head, bytes: usize) -> Record {
    let (index, event) = (head.length + 1, Event::ServiceApplied { digest: "d".repeat(bytes) });
    let (at, actor) = (Timestamp(index), Actor::system());
    Record::after(&head, Content { index, at, actor, request_id: None, service: None, event }, 1)
}

async fn store(log: &AuditLog, record: &Record) -> Result<(), AppendError> {
    log.append(vec![record.clone()], record.sequence).await?;
    log.settle().await?;
    Ok(())
}

#[tokio::test]
async fn the_log_goes_on_when_descriptors_are_free_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let (log, _) = AuditLog::open(&dir.path().join("audit"), &Config::default()).expect("opens");
    let low = Rlimit { current: Some(128), ..getrlimit(Resource::Nofile) };
    setrlimit(Resource::Nofile, low).expect("anybody may lower it");
    let mut chain = vec![record_after(Head::EMPTY, 1)];
    store(&log, &chain[0]).await.expect("descriptors are free");
    // sled needs a file for a large record.
    for bytes in [1, 1 << 20, 1] {
        let record = record_after(log.head(), bytes);
        let mut taken: Vec<File> = std::iter::from_fn(|| File::open(dir.path()).ok()).collect();
        store(&log, &record).await.expect_err("no descriptor is free");
        assert!(
            matches!(log.health(), Health::Halted { mendable: true, .. }),
            "{:?}",
            log.health()
        );
        while let Err(halted) = log.mend().await {
            assert!(halted.mendable && taken.pop().is_some(), "{halted}");
        }
        drop(taken);
        store(&log, &record).await.expect("the log has recovered");
        chain.push(record);
        assert!(log.read(1..=log.head().length, usize::MAX).expect("reads") == chain);
    }
    for limit in [0, 3] {
        let record = record_after(log.head(), 1);
        setrlimit(Resource::Nofile, Rlimit { current: Some(limit), ..low }).expect("it is lower");
        store(&log, &record).await.expect_err("no descriptor is free");
        setrlimit(Resource::Nofile, low).expect("it is within the hard limit");
        log.mend().await.expect("descriptors are free");
        store(&log, &record).await.expect("the log has recovered");
    }
    assert!(!dir.path().join("audit.broken-1").exists(), "it was never damaged");
}
