//! Polls a rarely ready future only after a wakeup. Other polls cost one memory load.
//!
//! A connection task wakes for each query and would also poll its deadline, eviction and shutdown
//! futures, which takes locks. [`PollOnWake`] gives its future a separate waker, and polls it only
//! after that waker fires.
//!
//! Invariant: no wakeup is lost. Each poll gets a new flag, which is set before the task wakes.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use tokio::time::{Instant, Sleep};

/// A future that is polled only when it has asked for that.
pub(crate) struct PollOnWake<F> {
    future: F,
    /// `None` while the future has to be polled in any case.
    bell: Option<Arc<WakeFlag>>,
}

/// Wakes a task, and remembers that it did.
struct WakeFlag {
    rung: AtomicBool,
    task: Waker,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.rung.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

impl<F> PollOnWake<F> {
    pub(crate) fn new(future: F) -> Self {
        Self { future, bell: None }
    }

    pub(crate) fn get(&self) -> &F {
        &self.future
    }

    /// The future, to be changed. The next poll reaches it.
    pub(crate) fn change(&mut self) -> &mut F {
        self.bell = None;
        &mut self.future
    }
}

impl<F: Future + Unpin> PollOnWake<F> {
    #[cold]
    fn poll_anew(&mut self, task: &Waker) -> Poll<F::Output> {
        let bell = Arc::new(WakeFlag { rung: AtomicBool::new(false), task: task.clone() });
        let waker = Waker::from(Arc::clone(&bell));
        let polled = Pin::new(&mut self.future).poll(&mut Context::from_waker(&waker));
        self.bell = polled.is_pending().then_some(bell);
        polled
    }
}

impl<F: Future + Unpin> Future for PollOnWake<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        match &self.bell {
            Some(bell) if !bell.rung.load(Ordering::Acquire) && bell.task.will_wake(cx.waker()) => {
                Poll::Pending
            }
            _ => self.poll_anew(cx.waker()),
        }
    }
}

/// Waits for this deadline by an alarm that is set for it or for an earlier one.
pub(crate) async fn ring(alarm: &mut PollOnWake<Pin<&mut Sleep>>, deadline: Instant) {
    if deadline < alarm.get().deadline() {
        alarm.change().as_mut().reset(deadline);
    }
    (&mut *alarm).await;
    while alarm.get().deadline() < deadline {
        alarm.change().as_mut().reset(deadline);
        (&mut *alarm).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};
    use std::future::poll_fn;

    use super::*;

    /// A task that remembers whether it was woken.
    fn task() -> (Arc<WakeFlag>, Waker) {
        let bell = Arc::new(WakeFlag { rung: AtomicBool::new(false), task: Waker::noop().clone() });
        (Arc::clone(&bell), Waker::from(bell))
    }

    fn poll<F: Future + Unpin>(future: &mut F, task: &Waker) -> Poll<F::Output> {
        Pin::new(future).poll(&mut Context::from_waker(task))
    }

    /// What a future that never ends has seen.
    #[derive(Default)]
    struct Seen {
        polls: Cell<usize>,
        waker: RefCell<Option<Waker>>,
    }

    impl Seen {
        fn future(&self) -> impl Future<Output = ()> + Unpin {
            poll_fn(|cx| {
                self.polls.set(self.polls.get() + 1);
                self.waker.replace(Some(cx.waker().clone()));
                Poll::Pending
            })
        }

        fn wake(&self) {
            self.waker.take().expect("it was polled").wake();
        }
    }

    #[test]
    fn a_future_is_polled_again_only_after_its_wake_or_a_change() {
        let (seen, (woken, task)) = (Seen::default(), task());
        let mut seldom = PollOnWake::new(seen.future());
        let polls_after_three = |seldom: &mut PollOnWake<_>| {
            assert!((0..3).all(|_| poll(seldom, &task).is_pending()));
            seen.polls.get()
        };
        assert_eq!(polls_after_three(&mut seldom), 1);
        assert!(!woken.rung.load(Ordering::Relaxed));
        seen.wake();
        assert!(woken.rung.load(Ordering::Relaxed), "the wake reaches the task");
        assert_eq!(polls_after_three(&mut seldom), 2);
        seldom.change();
        assert_eq!(polls_after_three(&mut seldom), 3);
    }

    #[test]
    fn the_task_that_polled_last_is_woken() {
        let (seen, (first, one), (second, other)) = (Seen::default(), task(), task());
        let mut seldom = PollOnWake::new(seen.future());
        assert!(poll(&mut seldom, &one).is_pending() && poll(&mut seldom, &other).is_pending());
        seen.wake();
        assert_eq!([first, second].map(|task| task.rung.load(Ordering::Relaxed)), [false, true]);
    }

    #[test]
    fn a_wake_during_the_poll_is_not_lost() {
        let (mut yielded, (_, task)) = (false, task());
        let mut seldom = PollOnWake::new(poll_fn(|cx| {
            cx.waker().wake_by_ref();
            if std::mem::replace(&mut yielded, true) { Poll::Ready(()) } else { Poll::Pending }
        }));
        assert!(poll(&mut seldom, &task).is_pending());
        assert!(poll(&mut seldom, &task).is_ready());
        assert!(poll(&mut seldom, &task).is_ready(), "a timer that has fired says so again");
    }
}
