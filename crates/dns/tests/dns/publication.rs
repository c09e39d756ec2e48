//! Only what is newer is served, whoever publishes when.

use std::sync::Arc;
use std::thread;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use holdfast_dns::{AnswersSource, PublishOutcome, ReplySettings, Responder, channel};
use holdfast_failover::answers::Answers;
use holdfast_state::View;
use holdfast_watch::WatchExt as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::fixture::{decode, exchange, name, query, udp, view};

fn at(generation: u64, index: u64) -> Arc<Answers> {
    Arc::new(Answers { generation, index, ..Answers::default() })
}

fn served(source: &AnswersSource) -> Option<(u64, u64, bool)> {
    let position = source.current()?.position();
    Some((position.generation, position.index, position.live))
}

#[test]
fn only_what_is_newer_is_served() {
    let (publisher, source) = channel();
    assert_eq!(served(&source), None);
    for (generation, index, outcome) in [
        (1, 5, PublishOutcome::Served),
        (1, 5, PublishOutcome::NotNewer),
        (1, 4, PublishOutcome::NotNewer),
        (0, 900, PublishOutcome::NotNewer),
        (1, 6, PublishOutcome::Served),
        (2, 1, PublishOutcome::Served),
        (1, 7, PublishOutcome::NotNewer),
    ] {
        assert_eq!(publisher.publish(at(generation, index)), outcome, "{generation}/{index}");
    }
    assert_eq!(served(&source), Some((2, 1, true)));
}

#[test]
fn a_restored_view_yields_to_a_live_one_of_the_same_index() {
    let (publisher, source) = channel();
    assert_eq!(source.restore(at(1, 5)), PublishOutcome::Served);
    assert_eq!(publisher.publish(at(1, 4)), PublishOutcome::NotNewer);
    assert_eq!(publisher.publish(at(1, 5)), PublishOutcome::Served);
    assert_eq!(source.restore(at(1, 5)), PublishOutcome::NotNewer);
    assert_eq!(served(&source), Some((1, 5, true)));
}

#[test]
fn the_view_before_is_kept_and_the_one_before_that_is_not() {
    let (publisher, _source) = channel();
    let views = [at(1, 1), at(1, 2), at(1, 3)];
    let weak = views.each_ref().map(Arc::downgrade);
    for view in views {
        publisher.publish(view);
    }
    assert_eq!(weak.map(|view| view.upgrade().is_some()), [false, true, true]);
}

#[test]
fn a_reader_that_missed_publications_does_not_free_its_view() {
    let (publisher, source) = channel();
    publisher.publish(at(1, 1));
    let read = source.current().expect("published");
    for index in 2..6 {
        publisher.publish(at(1, index));
    }
    assert!(Arc::strong_count(&read) > 1, "the reader is the last to hold it");
    let view = Arc::downgrade(&read);
    drop(read);
    assert!(view.upgrade().is_some(), "freed by its reader");
    publisher.publish(at(1, 6));
    assert!(view.upgrade().is_none(), "kept though nobody reads it");
}

#[test]
fn racing_publishers_never_turn_the_view_back() {
    const VIEWS: u64 = 2000;
    let (publisher, source) = channel();
    thread::scope(|scope| {
        for first in 0..3 {
            let publisher = publisher.clone();
            scope.spawn(move || {
                for index in (1 + first..=VIEWS).step_by(3) {
                    publisher.publish(at(1, index));
                    publisher.publish(at(1, index.saturating_sub(50)));
                }
            });
        }
        let mut last = 0;
        while last < VIEWS {
            let index = served(&source).map_or(0, |(_, index, _)| index);
            assert!(index >= last, "{index} after {last}");
            last = index;
            thread::yield_now();
        }
    });
    assert_eq!(
        source.changes().read(|changes| changes.map(|position| position.index)),
        Some(VIEWS)
    );
}

#[tokio::test]
async fn a_watched_view_is_followed() {
    let (publisher, source) = channel();
    let mut changes = source.changes();
    let (views, watched) = watch::channel(Arc::new(View::default()));
    let following = tokio::spawn(publisher.follow(watched, CancellationToken::new()));
    views.send_replace(Arc::new(View { answers: at(1, 9), ..View::default() }));
    changes.wait_for(Option::is_some).await.expect("the source lives");
    assert_eq!(
        served(&source),
        Some((1, 9, true)),
        "a state that applied nothing is not published"
    );
    drop(views);
    following.await.expect("ends with its sender");
}

/// A name that the group may have agreed on is not denied: resolvers would keep that.
#[test]
fn a_name_in_doubt_is_not_denied_and_all_else_is() {
    let (publisher, source) = channel();
    publisher.publish(Arc::new(view(7)));
    let made =
        || Responder::new(source.clone(), Arc::new(ReplySettings::default()), Arc::default());
    for mut responder in [made(), made().handler_only()] {
        responder.acquire();
        let mut code = |owner: &str| {
            let reply = exchange(&mut responder, &query(owner, RecordType::A, None), udp());
            decode(&reply.expect("an answer")).metadata.response_code
        };
        assert_eq!(code("new.example.test."), ResponseCode::NXDomain);
        publisher.doubt(&[name("new.example.test")].into());
        assert_eq!(code("NEW.example.test."), ResponseCode::ServFail);
        assert_eq!(code("new.example.test."), ResponseCode::ServFail);
        assert_eq!(code("no.example.test."), ResponseCode::NXDomain);
        assert_eq!(code("shop.example.test."), ResponseCode::NoError);
        publisher.doubt(&[].into());
        assert_eq!(code("new.example.test."), ResponseCode::NXDomain);
        responder.release();
    }
}
