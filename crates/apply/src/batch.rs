//! Sends many documents, several at a time, in an order that keeps what refers to each other apart.
//!
//! ```text
//! zones ─▶ services ─┬─▶ taken
//!                    └─▶ a name that another service of the run gives up ─▶ once more, after that one
//! ```
//!
//! A kind is sent in batches, so that the next one begins only when every outcome of the last is known. After a document
//! that is not taken none begins, and those under way are awaited. Each document has a request number of its own, made of
//! its place, so the same command with the same `--request-id` does nothing twice, however far the first run came.
//!
//! A document that waits for an approval does not stop the others of its kind, so one run requests all their approvals.

use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::StreamExt as _;
use futures_util::stream;
use holdfast_client::failure::Failure;

/// Documents under way at once: a fraction of what one connection, and the leader, work on.
pub(crate) const MAX_CONCURRENT_DOCUMENTS: usize = 64;
/// Documents of a batch.
const BATCH: usize = 16 * MAX_CONCURRENT_DOCUMENTS;
/// The reason of a refusal that another document of the run may lift.
pub(crate) const NAME_IN_USE: &str = "NAME_IN_USE";

/// What came of a document; `None` where it was never sent, since another one was not taken.
pub type Sent<T> = Option<Result<T, Failure>>;

/// Sends `documents`, whose places begin at `first`, and says what came of each. `send` gets a document and the number of its
/// request. A second attempt has the number `again` higher. None begins after a failure for which `stops` holds.
pub(crate) async fn send<D, T>(
    documents: &[D],
    first: usize,
    again: usize,
    stops: &dyn Fn(&Failure) -> bool,
    send: impl AsyncFn(&D, usize) -> Result<T, Failure>,
) -> Vec<Sent<T>> {
    let mut came = Vec::with_capacity(documents.len());
    for (number, batch) in documents.chunks(BATCH).enumerate() {
        let first = first + number * BATCH;
        let mut is_stopped = false;
        for (place, outcome) in together(batch, first, stops, &send).await.into_iter().enumerate() {
            let outcome = match outcome {
                Some(Err(failure)) if failure.reason() == Some(NAME_IN_USE) && !is_stopped => {
                    Some(send(&batch[place], first + place + again).await)
                }
                outcome => outcome,
            };
            is_stopped |= matches!(&outcome, Some(Err(failure)) if stops(failure));
            came.push(outcome);
        }
        if is_stopped {
            break;
        }
    }
    came.resize_with(documents.len(), || None);
    came
}

/// The outcomes of a batch in its order.
async fn together<D, T>(
    batch: &[D],
    first: usize,
    stops: &dyn Fn(&Failure) -> bool,
    send: &impl AsyncFn(&D, usize) -> Result<T, Failure>,
) -> Vec<Sent<T>> {
    let stopped = AtomicBool::new(false);
    let stopped = &stopped;
    let one = async |(place, document): (usize, &D)| {
        if stopped.load(Ordering::Relaxed) {
            return None;
        }
        let outcome = send(document, first + place).await;
        let ends = |failure: &Failure| failure.reason() != Some(NAME_IN_USE) && stops(failure);
        stopped.fetch_or(outcome.as_ref().is_err_and(ends), Ordering::Relaxed);
        Some(outcome)
    };
    stream::iter(batch.iter().enumerate())
        .map(one)
        .buffered(MAX_CONCURRENT_DOCUMENTS)
        .collect()
        .await
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use tonic::{Code, Status};
    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;

    fn refused(reason: &str) -> Failure {
        let details = ErrorDetails::with_error_info(reason, "holdfast", []);
        Failure::refused("apply", &Status::with_error_details(Code::AlreadyExists, "no", details))
    }

    #[tokio::test]
    async fn several_are_under_way_at_once_and_each_has_a_number_of_its_own() {
        let (under_way, most) = (Cell::new(0), Cell::new(0));
        let documents: Vec<usize> = (0..3 * BATCH).collect();
        let came = send(&documents, 5, 10_000, &|_| true, async |document, number| {
            under_way.set(under_way.get() + 1);
            most.set(most.get().max(under_way.get()));
            tokio::task::yield_now().await;
            under_way.set(under_way.get() - 1);
            Ok((*document, number))
        })
        .await;
        assert_eq!(most.get(), MAX_CONCURRENT_DOCUMENTS);
        let expected = documents.iter().map(|place| Some(Ok::<_, Failure>((*place, place + 5))));
        assert!(came.into_iter().eq(expected));
    }

    #[tokio::test]
    async fn nothing_begins_after_a_refusal_and_what_is_under_way_is_awaited() {
        let (begun, ended) = (Cell::new(0), Cell::new(0));
        let documents: Vec<usize> = (0..BATCH).collect();
        let came = send(&documents, 0, BATCH, &|_| true, async |document, _| {
            begun.set(begun.get() + 1);
            if *document == 3 {
                return Err(refused("INVALID_SPEC"));
            }
            tokio::task::yield_now().await;
            ended.set(ended.get() + 1);
            Ok(*document)
        })
        .await;
        assert_eq!(came[3], Some(Err(refused("INVALID_SPEC"))));
        assert!(begun.get() <= MAX_CONCURRENT_DOCUMENTS, "{} begun", begun.get());
        assert_eq!(ended.get(), begun.get() - 1);
        assert_eq!(came.len(), BATCH, "of each it is told what came of it");
        assert_eq!(came.iter().flatten().count(), begun.get(), "the others were never sent");
    }

    #[tokio::test]
    async fn a_name_that_another_document_gives_up_is_asked_for_once_more() {
        let numbers = RefCell::new(Vec::new());
        let came = send(&["takes", "gives"], 0, 2, &|_| true, async |document, number| {
            numbers.borrow_mut().push(number);
            let given_up = numbers.borrow().contains(&1);
            if *document == "takes" && !given_up {
                Err(refused(NAME_IN_USE))
            } else {
                Ok(*document)
            }
        })
        .await;
        assert_eq!(came, [Some(Ok("takes")), Some(Ok("gives"))]);
        assert_eq!(*numbers.borrow(), [0, 1, 2], "a refusal is remembered under its number");
        let came =
            send(&["taken"], 0, 1, &|_| true, async |_, _| Err::<(), _>(refused(NAME_IN_USE)))
                .await;
        assert_eq!(came, [Some(Err(refused(NAME_IN_USE)))]);
    }
}
