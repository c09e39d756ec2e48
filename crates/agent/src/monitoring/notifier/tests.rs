//! Leaders, receivers and an outbox, in time that leaps to whatever happens next.

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use holdfast_notify::{
    Delivery, MessageRef, Notification, NotificationStatus, OpenReceiver, Secret, SlackBot,
};
use holdfast_ops::alert::{
    AlertKey, Destination, GroupKey, Labels, Outbox, OutboxChange, OutboxPlace,
    PendingNotification, Severity,
};
use holdfast_state::View;
use holdfast_types::{ResourceName, Timestamp};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
/// Longest time that a test waits.
const LIMIT: Duration = Duration::from_secs(24 * 3600);

/// What the members of the group agree on.
struct Agreed {
    outbox: Arc<Outbox>,
    index: u64,
    at: Timestamp,
    /// Term and number of the leader.
    leader: (u64, u32),
}

/// The group, as one of its members knows it.
#[derive(Clone)]
struct Member {
    number: u32,
    agreed: Arc<watch::Sender<Agreed>>,
    seen: watch::Receiver<Agreed>,
    begun: Instant,
}

/// A notification that arrived at a receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Heard {
    receiver: String,
    id: String,
    status: NotificationStatus,
    /// Time since the test began.
    at: Duration,
}

/// What a receiver does with a notification: how long it takes, and what comes of that.
type Answer = dyn Fn(&Heard) -> (Duration, Delivery) + Send + Sync;

/// All receivers, which are bots of Slack and so take one notification a second.
struct Network {
    answer: Box<Answer>,
    heard: watch::Sender<Vec<Heard>>,
    /// Number of exchanges that came to their end.
    finished: watch::Sender<usize>,
    begun: Instant,
}

/// Pauses are half as long as they may be.
struct Half;

/// A group with its receivers.
struct World {
    agreed: Arc<watch::Sender<Agreed>>,
    network: Arc<Network>,
    begun: Instant,
}

impl Agreed {
    fn latest(&self, member: u32) -> OutboxSnapshot {
        let (term, leader) = self.leader;
        OutboxSnapshot {
            term: (leader == member).then_some(term),
            index: self.index,
            at: self.at,
            outbox: self.outbox.clone(),
            view: Arc::new(View::default()),
        }
    }

    fn change(
        &mut self,
        at: Timestamp,
        to: &Destination,
        change: OutboxChange,
    ) -> Result<(), &'static str> {
        (self.index, self.at) = (self.index + 1, at);
        match change {
            OutboxChange::Begin(term) | OutboxChange::End(term, _) if term < self.leader.0 => {
                Err("the term is over")
            }
            change => Arc::make_mut(&mut self.outbox).apply(at, to, change),
        }
    }
}

impl OutboxAccess for Member {
    fn latest(&mut self) -> OutboxSnapshot {
        self.seen.read_and_update(|seen| seen.latest(self.number))
    }

    fn changed(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.seen.changed().await.expect("the group goes on");
        })
    }

    fn change<'a>(
        &'a self,
        to: &'a Destination,
        change: OutboxChange,
    ) -> BoxFuture<'a, Result<OutboxSnapshot, Unchanged>> {
        Box::pin(async move {
            let at = time(self.begun);
            let mut result = Ok(());
            self.agreed.send_modify(|agreed| result = agreed.change(at, to, change));
            let latest = self.agreed.read(|agreed| agreed.latest(self.number));
            match result {
                Ok(()) => Ok(latest),
                Err(why) => Err(Unchanged::Refused(latest.index, why.to_owned())),
            }
        })
    }

    fn receiver(&self, name: &ResourceName) -> Result<OpenReceiver, Delivery> {
        let (token, channel) = (Secret::new("xoxb-1"), name.to_string());
        Ok(OpenReceiver::SlackBot(SlackBot { token, channel, url: None }))
    }
}

#[async_trait]
impl NotificationTransport for Network {
    async fn deliver(
        &self,
        notification: &Notification,
        _: &str,
        receiver: &OpenReceiver,
        _: Option<&MessageRef>,
    ) -> Delivery {
        let OpenReceiver::SlackBot(bot) = receiver else { panic!("{receiver:?}") };
        let heard = Heard {
            receiver: bot.channel.clone(),
            id: notification.id.clone(),
            status: notification.status,
            at: self.begun.elapsed(),
        };
        let (takes, delivery) = (self.answer)(&heard);
        self.heard.send_modify(|all| all.push(heard));
        sleep(takes).await;
        self.finished.send_modify(|finished| *finished += 1);
        delivery
    }
}

impl Entropy for Half {
    fn next_u64(&self) -> u64 {
        512
    }
}

impl Heard {
    /// Number of the letter.
    fn number(&self) -> u64 {
        let number = self.id.split('/').next().unwrap_or_default();
        number.parse().expect("an id begins with the number of the letter")
    }
}

impl World {
    /// A group that member 1 leads in term 1, and receivers that answer so.
    fn new(answer: impl Fn(&Heard) -> (Duration, Delivery) + Send + Sync + 'static) -> Self {
        let begun = Instant::now();
        let (outbox, at) = (Arc::default(), time(begun));
        let agreed = watch::Sender::new(Agreed { outbox, index: 0, at, leader: (1, 1) });
        let (heard, finished) = (watch::Sender::new(Vec::new()), watch::Sender::new(0));
        let network = Network { answer: Box::new(answer), heard, finished, begun };
        Self { agreed: Arc::new(agreed), network: Arc::new(network), begun }
    }

    /// Begins the task of a member.
    fn start(&self, number: u32) -> (CancellationToken, JoinHandle<()>) {
        let (agreed, seen) = (self.agreed.clone(), self.agreed.subscribe());
        let effects = NotificationSender {
            group: Member { number, agreed, seen, begun: self.begun },
            courier: self.network.clone(),
            entropy: Arc::new(Half),
            cluster: "prod".into(),
            manual: None,
            console: None,
        };
        let cancel = CancellationToken::new();
        (cancel.clone(), tokio::spawn(effects.run(cancel)))
    }

    fn change(&self, to: &Destination, change: OutboxChange) {
        let at = time(self.begun);
        let mut result = Ok(());
        self.agreed.send_modify(|agreed| result = agreed.change(at, to, change));
        assert_eq!(result, Ok(()));
    }

    /// Writes a letter about alerts that fire.
    fn write(&self, to: &Destination, number: u64, severity: Severity, firing: &[&str]) {
        let firing = firing.iter().map(|subject| AlertKey::new("ServiceDown", subject)).collect();
        let letter = PendingNotification { number, severity, firing, acknowledged: false };
        self.change(to, OutboxChange::Write(letter));
    }

    fn elect(&self, term: u64, number: u32) {
        self.agreed.send_modify(|agreed| agreed.leader = (term, number));
    }

    /// Waits until so many notifications arrived, and returns all.
    async fn heard(&self, count: usize) -> Vec<Heard> {
        let mut heard = self.network.heard.subscribe();
        let all = timeout(LIMIT, heard.wait_for(|heard| heard.len() >= count)).await;
        all.expect("the notifications arrive").expect("the network is there").clone()
    }

    /// Waits until a place of the outbox is as it should be.
    async fn until(&self, to: &Destination, holds: impl Fn(&OutboxPlace) -> bool) {
        let mut agreed = self.agreed.subscribe();
        let is_so = |agreed: &Agreed| agreed.outbox.places.get(to).is_some_and(&holds);
        let awaited = timeout(LIMIT, agreed.wait_for(is_so)).await;
        drop(awaited.expect("it becomes so").expect("the group is there"));
    }
}

/// The group's time.
fn time(begun: Instant) -> Timestamp {
    Timestamp(1_000_000) + begun.elapsed()
}

/// The place for a receiver and the group of a service.
pub(super) fn destination(receiver: &str, service: &str) -> Destination {
    let receiver = ResourceName::new(receiver).expect("valid");
    let labels = Labels::new([("service", service)]).expect("valid");
    let group = GroupKey { receiver: receiver.clone(), route: "{}".into(), labels };
    Destination { receiver, group }
}

fn accept(_: &Heard) -> (Duration, Delivery) {
    (Duration::ZERO, Delivery::Done(None))
}

fn is_delivered(place: &OutboxPlace) -> bool {
    place.letter.is_none() && place.attempt.is_none()
}

#[tokio::test(start_paused = true)]
async fn of_a_thousand_letters_one_goes_out_each_second_and_the_pages_first() {
    let world = World::new(accept);
    for number in 0..1000 {
        let severity = if number % 100 == 7 { Severity::Critical } else { Severity::Warning };
        let to = destination("chat", &format!("service-{number}"));
        world.write(&to, number, severity, &["a"]);
    }
    let _leader = world.start(1);
    let heard = world.heard(1000).await;
    let numbers: Vec<u64> = heard.iter().map(Heard::number).collect();
    assert_eq!(numbers[..12], [7, 107, 207, 307, 407, 507, 607, 707, 807, 907, 0, 1]);
    assert!(numbers[10..].is_sorted(), "{numbers:?}");
    assert!(heard.windows(2).all(|pair| pair[1].at - pair[0].at >= SECOND));
    assert!(heard[999].at < 1100 * SECOND, "{:?}", heard[999].at);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_repeats_what_the_former_one_could_not_record() {
    let world = World::new(|_| (10 * SECOND, Delivery::Done(None)));
    let to = destination("pager", "shop");
    world.write(&to, 1, Severity::Critical, &["a"]);
    let _members = [world.start(1), world.start(2)];
    world.heard(1).await;
    world.elect(2, 2);
    let heard = world.heard(2).await;
    assert_eq!(heard[0].id, heard[1].id);
    let pause = heard[1].at - heard[0].at;
    assert!(pause >= 20 * SECOND && pause < 23 * SECOND, "{pause:?}");
    world.until(&to, is_delivered).await;
    assert_eq!(world.network.finished.current(), 1, "the former leader ended its exchange");
    assert_eq!(world.heard(2).await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_was_away_for_two_hours_gets_only_the_newest_letter() {
    const AWAY: Duration = Duration::from_secs(7200);
    let world = World::new(|heard| match heard.at < AWAY {
        true => (Duration::ZERO, Delivery::later("it accepts no connection")),
        false => accept(heard),
    });
    let to = destination("chat", "shop");
    let _leader = world.start(1);
    for number in 1..=12 {
        world.write(&to, number, Severity::Error, &["a"]);
        sleep(AWAY / 12).await;
    }
    world.until(&to, is_delivered).await;
    let heard = world.heard(1).await;
    let (tried, accepted): (Vec<_>, Vec<_>) = heard.iter().partition(|heard| heard.at < AWAY);
    assert_eq!(accepted.iter().map(|heard| heard.number()).collect::<Vec<_>>(), [12]);
    // Half of the longest pause is 30 s, and only the first pauses are shorter.
    assert!(tried.len() <= 250, "{} attempts", tried.len());
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_a_receiver_asks_for_is_its_own_and_for_all_its_letters() {
    const PAUSE: Duration = Duration::from_secs(30);
    let world = World::new(|heard| match heard.receiver == "chat" && heard.at < PAUSE {
        true => {
            let reason = "it answered 429".to_owned();
            let (pause, perhaps_done, is_down) = (PAUSE, false, true);
            (Duration::ZERO, Delivery::Later { pause, perhaps_done, is_down, reason })
        }
        false => accept(heard),
    });
    for (number, receiver, service) in [(1, "chat", "a"), (2, "chat", "b"), (3, "pager", "a")] {
        world.write(&destination(receiver, service), number, Severity::Error, &["a"]);
    }
    let _leader = world.start(1);
    let heard = world.heard(4).await;
    let (chat, pager): (Vec<_>, Vec<_>) = heard.iter().partition(|heard| heard.receiver == "chat");
    assert!(pager[0].at < SECOND, "{pager:?}");
    assert_eq!((pager.len(), chat[0].number()), (1, 1));
    assert!(chat[1..].iter().all(|heard| heard.at >= PAUSE), "{chat:?}");
}

#[tokio::test(start_paused = true)]
async fn a_letter_that_always_fails_holds_back_no_other() {
    let world = World::new(|heard| match heard.number() {
        1 => (Duration::ZERO, Delivery::unanswered("it answered 500")),
        _ => accept(heard),
    });
    world.write(&destination("pager", "stuck"), 1, Severity::Critical, &["a"]);
    let _leader = world.start(1);
    // After ten failures, the pauses are as long as they get.
    world.heard(10).await;
    let (to, written) = (destination("pager", "shop"), Instant::now());
    world.write(&to, 2, Severity::Critical, &["a"]);
    world.until(&to, is_delivered).await;
    assert!(written.elapsed() <= 2 * SECOND, "{:?}", written.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_fails_for_every_letter_is_tried_ever_more_rarely() {
    let world = World::new(|_| (Duration::ZERO, Delivery::unanswered("it answered 500")));
    for number in 0..1000 {
        let to = destination("pager", &format!("service-{number}"));
        world.write(&to, number, Severity::Critical, &["a"]);
    }
    let _leader = world.start(1);
    sleep(3600 * SECOND).await;
    // Half of the longest pause is 30 s, and only the first pauses are shorter.
    let tried = world.heard(1).await.len();
    assert!(tried <= 140, "{tried} attempts in an hour");
}

#[tokio::test(start_paused = true)]
async fn the_end_of_an_alert_arrives_after_its_begin() {
    let world = World::new(|_| (5 * SECOND, Delivery::Done(None)));
    let to = destination("pager", "shop");
    world.write(&to, 1, Severity::Critical, &["a"]);
    let _leader = world.start(1);
    world.heard(1).await;
    world.write(&to, 2, Severity::Critical, &[]);
    let heard = world.heard(2).await;
    let statuses = [heard[0].status, heard[1].status];
    assert_eq!(statuses, [NotificationStatus::Firing, NotificationStatus::Resolved]);
    assert!(heard[1].at - heard[0].at >= 5 * SECOND, "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn people_hear_of_the_end_although_another_recipient_refused_the_begin() {
    let world = World::new(|_| (Duration::ZERO, Delivery::Partly("550 nobody".into())));
    let to = destination("mail", "shop");
    world.write(&to, 1, Severity::Error, &["a"]);
    let _leader = world.start(1);
    world.until(&to, is_delivered).await;
    world.write(&to, 2, Severity::Error, &[]);
    assert_eq!(world.heard(2).await[1].status, NotificationStatus::Resolved);
}

#[tokio::test(start_paused = true)]
async fn people_who_have_a_letter_get_the_next_ones_while_another_misses_it() {
    let world = World::new(|heard| match heard.number() {
        number @ 1..=20 if heard.at > 60 * SECOND => {
            (Duration::ZERO, Delivery::unanswered(format!("451 greylisted {number}")))
        }
        _ => {
            let (missing, reason) = (vec!["bob@example.com".to_owned()], "451 greylisted".into());
            (Duration::ZERO, Delivery::Incomplete { missing, reason })
        }
    });
    let places = (1..=20).map(|number| destination("mail", &format!("service-{number}")));
    let places: Vec<_> = (1..).zip(places).collect();
    for (number, to) in &places {
        world.write(to, *number, Severity::Critical, &["a"]);
    }
    let _leader = world.start(1);
    sleep(600 * SECOND).await;
    let (to, other) = (&places[0].1, destination("mail", "shop"));
    let written = Instant::now();
    world.write(to, 21, Severity::Critical, &["a", "b"]);
    world.write(&other, 22, Severity::Critical, &["a"]);
    for to in [to, &other] {
        world.until(to, |place| place.letter.is_some() && !place.is_unheard()).await;
    }
    assert!(written.elapsed() <= 4 * SECOND, "{:?}", written.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_refused_letter_waits_for_a_person_while_a_newer_one_goes_out() {
    let world = World::new(|heard| match heard.number() {
        1 => (Duration::ZERO, Delivery::Refused("it answered 400".into())),
        _ => accept(heard),
    });
    let to = destination("chat", "shop");
    world.write(&to, 1, Severity::Error, &["a"]);
    let _leader = world.start(1);
    world.until(&to, |place| place.refused.as_deref() == Some("it answered 400")).await;
    sleep(LIMIT / 2).await;
    assert_eq!(world.heard(1).await.len(), 1);
    world.write(&to, 2, Severity::Error, &["a", "b"]);
    assert_eq!(world.heard(2).await[1].number(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_test_that_fails_is_not_repeated_and_keeps_the_reason() {
    let world = World::new(|_| (Duration::ZERO, Delivery::later("it accepts no connection")));
    let chat = ResourceName::new("chat").expect("valid");
    let to = Destination::of_test(&chat);
    world.change(&to, OutboxChange::Write(PendingNotification::of_test(&chat)));
    let _leader = world.start(1);
    world.until(&to, |place| place.refused.as_deref() == Some("it accepts no connection")).await;
    assert_eq!(world.heard(1).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_permission_that_the_leader_does_not_know_is_given_back() {
    let world = World::new(accept);
    let to = destination("pager", "shop");
    world.write(&to, 1, Severity::Critical, &["a"]);
    world.change(&to, OutboxChange::Begin(1));
    let _leader = world.start(1);
    let heard = world.heard(1).await;
    assert!(heard[0].at < 3 * SECOND, "{heard:?}");
    world.until(&to, is_delivered).await;
}

#[tokio::test(start_paused = true)]
async fn the_task_ends_within_a_second_and_records_what_ends_sooner() {
    let world = World::new(|heard| match heard.receiver.as_str() {
        "silent" => (LIMIT, Delivery::Done(None)),
        _ => (SECOND / 10, Delivery::Done(None)),
    });
    let quick = destination("quick", "shop");
    world.write(&quick, 1, Severity::Error, &["a"]);
    world.write(&destination("silent", "shop"), 2, Severity::Error, &["a"]);
    let (cancel, task) = world.start(1);
    world.heard(2).await;
    let told = Instant::now();
    cancel.cancel();
    task.await.expect("it ends");
    assert!(told.elapsed() < SECOND, "{:?}", told.elapsed());
    assert!(world.agreed.read(|agreed| agreed.outbox.places.get(&quick).is_some_and(is_delivered)));
}
