//! An agent that has earlier answers gets the changes, and a whole snapshot wherever these do not do.

use std::ops::Range;

use holdfast_failover::answers::NameTerms;
use holdfast_types::Epoch;

use super::*;
use crate::regions::answer_feed::deltas::{MOST_EARLIER, REMEMBERED};

/// The names of a large region. Their snapshot needs several messages.
const NAMES: usize = 300;
/// The most bytes for the change of one of them.
const SMALL: usize = 2048;

fn name(number: usize) -> DnsName {
    format!("s{number}.eu.test").parse().expect("a name")
}

/// The next answers, in which these names have new data of about 1 KiB.
fn changed(before: &Answers, numbers: Range<usize>) -> Answers {
    let index = before.index + 1;
    let text = answers(index, 4).names.values().next().cloned().expect("one name");
    let terms = NameTerms { epoch: Epoch(index), ..NameTerms::default() };
    let here = Arc::new(NameAnswers::new(terms, text.sets.clone()));
    let mut next = Answers { index, ..before.clone() };
    next.names.extend(numbers.map(|number| (name(number), here.clone())));
    next
}

impl End {
    fn change(&self, change: impl FnOnce(&Answers) -> Answers) {
        let now = self.lane.answers.current().expect("it has answers");
        self.publisher.publish(Arc::new(change(now.agreed())));
    }
}

/// Polls, checks that both ends serve the same, and returns the bytes that were sent.
async fn catch_up(near: &End, source: &dyn LaneSource, far: &End) -> usize {
    near.lane.poll(source, Duration::ZERO).await.expect("news");
    let agreed = |end: &End| {
        let now = end.lane.answers.current().expect("it has answers");
        Answers { logic_version: 0, ..Answers::clone(now.agreed()) }
    };
    assert!(agreed(near) == agreed(far), "the ends differ");
    far.sent()
}

/// An agent that has the answers of a large region, and its source.
async fn pair() -> (End, End) {
    let (near, far) = (End::of("prod"), End::with(changed(&answers(1, 1), 0..NAMES)));
    assert!(catch_up(&near, &far, &far).await > PIECE);
    (near, far)
}

#[tokio::test(start_paused = true)]
async fn what_changes_comes_and_goes_is_all_that_is_sent_also_by_a_third_agent() {
    let ((near, far), third) = (pair().await, End::of("prod"));
    catch_up(&third, &near, &near).await;
    let zone = holdfast_failover::answers::ZoneAnswers::new(crate::testing::zone(), 1);
    let apex = zone.zone.name.clone();
    let steps: [&dyn Fn(&mut Answers); 5] = [
        &|next| next.names = changed(next, 7..8).names,
        &|next| next.names = changed(next, NAMES..NAMES + 1).names,
        &|next| drop(next.names.remove(&name(9))),
        &|next| drop(next.zones.insert(apex.clone(), Arc::new(zone.clone()))),
        &|next| drop(next.zones.remove(&apex)),
    ];
    for step in steps {
        far.change(|now| {
            let mut next = changed(now, 0..0);
            step(&mut next);
            next
        });
        assert!((1..SMALL).contains(&catch_up(&near, &far, &far).await));
        assert!((1..SMALL).contains(&catch_up(&third, &near, &near).await));
    }
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_is_too_far_behind_gets_a_snapshot() {
    let (near, far) = (End::of("prod"), End::with(changed(&answers(1, 1), 0..8)));
    let other = End::of("prod");
    let whole = catch_up(&near, &far, &far).await;
    for (steps, pause, is_whole) in [
        (MOST_EARLIER - 1, Duration::ZERO, false),
        (MOST_EARLIER, Duration::ZERO, true),
        (1, REMEMBERED, true),
    ] {
        for _ in 0..steps {
            far.change(|now| changed(now, 0..1));
            catch_up(&other, &far, &far).await;
        }
        sleep(pause).await;
        let sent = catch_up(&near, &far, &far).await;
        assert_eq!(sent >= whole, is_whole, "{sent} bytes after {steps} steps");
    }
}

#[tokio::test(start_paused = true)]
async fn changes_that_fill_more_than_a_message_come_as_a_snapshot_in_pieces() {
    let (near, far) = pair().await;
    far.change(|now| changed(now, 0..NAMES - 10));
    let largest = AtomicUsize::new(0);
    let note = |news: &mut LaneNews| {
        largest.fetch_max(news.clone().encode().len(), Ordering::Relaxed);
    };
    catch_up(&near, &Between(&far, |ask| ask, note), &far).await;
    assert!(largest.into_inner() < PIECE + 100);
}

/// A source with something between it and the asker.
struct Between<'a, F>(&'a End, fn(AskLane) -> AskLane, F);

#[async_trait]
impl<F: Fn(&mut LaneNews) + Send + Sync> LaneSource for Between<'_, F> {
    async fn ask(&self, ask: AskLane) -> Result<LaneNews, String> {
        let mut news = self.0.ask((self.1)(ask)).await?;
        (self.2)(&mut news);
        Ok(news)
    }
}

/// Such a source does not read the new field, and such an asker does not write it.
#[tokio::test(start_paused = true)]
async fn with_an_earlier_release_at_either_end_snapshots_are_sent() {
    let (near, far) = pair().await;
    far.change(|now| changed(now, 0..1));
    let unknown = |ask| AskLane { takes_changes: false, ..ask };
    let earlier = Between(&far, unknown, |news: &mut LaneNews| assert_eq!(news.changes, None));
    assert!(catch_up(&near, &earlier, &far).await > PIECE);
}

#[tokio::test(start_paused = true)]
async fn changes_that_lead_elsewhere_are_not_served_and_a_snapshot_follows() {
    let (near, far) = pair().await;
    let damages: [fn(&mut LaneChanges); 2] =
        [|changes| changes.removed_names.push(name(5)), |changes| changes.changed.truncate(60)];
    for damage in damages {
        far.change(|now| changed(now, 0..1));
        let damage = |news: &mut LaneNews| news.changes.iter_mut().for_each(damage);
        assert!(catch_up(&near, &Between(&far, |ask| ask, damage), &far).await > PIECE);
    }
}
