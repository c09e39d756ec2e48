//! Starts and stops the program as the lease says.
//!
//! | the endpoint | the program runs |
//! |---|---|
//! | has a lease | as the writer of that grant |
//! | has none | not at all, or with `--standby` as a standby |
//!
//! Each change of role ends all processes of the old role first. They get the stop signal and the grace, as far as the
//! lease allows.

use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use holdfast_types::time::millis;
use holdfast_watch::WatchExt as _;
use rustix::process::Pid;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::time::Instant;

use super::health::Health;
use super::keeper::{self, LAPSED, STOP};
use super::lease::{Grant, Lease, Standing};
use super::{Args, TICK, process_tree, uptime};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::session::Outcome;

/// The pause before a program that ended by itself starts again.
const RESTART_AFTER: Duration = Duration::from_millis(500);
/// How often the guard looks whether a program has stopped: the next writer waits for that.
const STOPPING_TICK: Duration = Duration::from_millis(1);
/// The longest wait for news while no program runs.
const IDLE: Duration = Duration::from_secs(60);
/// The deadline of a standby.
const NEVER: Duration = Duration::from_millis(u64::MAX);

/// Why a program does not go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// The endpoint has another role now.
    Role,
    /// The lease ran out.
    Lapsed,
    /// The guard was told to stop.
    Told,
    /// It ended by itself, with success or not.
    Itself(bool),
}

/// Keeps a reload or a closed terminal from killing the writer. The handlers outlive their streams.
pub(super) fn ignore_reload_signals() -> io::Result<()> {
    for kind in [SignalKind::hangup(), SignalKind::user_defined1(), SignalKind::user_defined2()] {
        drop(signal(kind)?);
    }
    Ok(())
}

/// What the guard waits for.
struct GuardEvent {
    standing: watch::Receiver<Standing>,
    term: Signal,
    interrupt: Signal,
}

impl GuardEvent {
    fn of(lease: &Lease) -> io::Result<Self> {
        ignore_reload_signals()?;
        let (term, interrupt) =
            (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        Ok(Self { standing: lease.standing.subscribe(), term, interrupt })
    }

    /// Waits for news, at most so long. Says whether the guard was told to stop.
    async fn is_told_within(&mut self, time: Duration) -> bool {
        tokio::select! {
            biased;
            _ = self.term.recv() => true,
            _ = self.interrupt.recv() => true,
            _ = self.standing.changed() => false,
            () = tokio::time::sleep(time) => false,
        }
    }
}

/// Runs the program in each role that the endpoint gets. Errors: it cannot be started, or it failed.
pub(super) async fn supervise(args: &Args, lease: &Lease, health: &Health) -> Outcome {
    let cannot = |error: io::Error| Failure::error(format!("cannot start the program: {error}"));
    let mut news = GuardEvent::of(lease).map_err(cannot)?;
    if !args.standby {
        args.tell("waiting for the lease");
    }
    loop {
        let held = lease.standing.read(|standing| standing.at(uptime()));
        if held.is_none() && !args.standby {
            if news.is_told_within(IDLE).await {
                return Ok(Exit::Success);
            }
            continue;
        }
        if held.is_some() {
            lease.begin_writing();
        }
        let began = Instant::now();
        let end = Running::start(args, held).map_err(cannot)?.run(args, &mut news).await;
        lease.end_writing();
        // A writer that ends at once serves nobody, whatever its exit code.
        health.ended(
            began,
            end == End::Itself(false)
                || end == End::Itself(true) && held.is_some() && began.elapsed() < RESTART_AFTER,
        );
        let pause = match end {
            End::Itself(_) if args.standby => RESTART_AFTER,
            End::Told | End::Itself(true) => return Ok(Exit::Success),
            End::Itself(false) => {
                return Err(Failure::error("the program failed; the guard is exiting"));
            }
            End::Role | End::Lapsed => Duration::ZERO,
        };
        // Each renewal is news, and none shortens the pause.
        let again = Instant::now() + pause;
        while Instant::now() < again {
            if news.is_told_within(TICK).await {
                return Ok(Exit::Success);
            }
        }
    }
}

/// A program under its keeper.
struct Running {
    keeper: Pid,
    socket: UnixStream,
    /// The grant of a writer.
    grant: Option<Grant>,
    /// The uptime at which it is killed.
    until: Duration,
}

impl Running {
    fn start(args: &Args, held: Option<(Grant, Duration)>) -> io::Result<Self> {
        let (grant, until) = held.map_or((None, NEVER), |(grant, until)| (Some(grant), until));
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_nonblocking(true)?;
        let number = |of: fn(Grant) -> u64| grant.map(|it| of(it).to_string()).unwrap_or_default();
        let mut command = keeper::command(millis(until), args.signal, &args.command);
        command
            .stdin(OwnedFd::from(theirs))
            .env_remove(super::parent::PARENT_PID_VARIABLE)
            .env("HOLDFAST_SERVICE", args.service.to_string())
            .env("HOLDFAST_GUARD", args.name.as_str())
            .env("HOLDFAST_ROLE", if grant.is_some() { "writer" } else { "standby" })
            .env("HOLDFAST_GENERATION", number(|grant| grant.generation))
            .env("HOLDFAST_EPOCH", number(|grant| grant.epoch));
        let keeper = command.spawn().map(|child| Pid::from_child(&child))?;
        match grant {
            Some(grant) => args.tell(&format!("started the writer of epoch {}", grant.epoch)),
            None => args.tell("started the standby"),
        }
        Ok(Self { keeper, socket, grant, until })
    }

    /// Returns when no process of the program exists.
    async fn run(mut self, args: &Args, news: &mut GuardEvent) -> End {
        let end = loop {
            let standing = news.standing.current();
            if let Some(end) = self.look(&standing) {
                break end;
            }
            if news.is_told_within(TICK).await {
                break End::Told;
            }
        };
        if matches!(end, End::Role | End::Told) {
            self.ask_to_stop(args.grace).await;
        }
        process_tree::kill_all().await;
        let role = if self.grant.is_some() { "writer" } else { "standby" };
        args.tell(&match end {
            End::Role if self.grant.is_some() => {
                "stopped the writer: it no longer holds the lease".to_owned()
            }
            End::Role | End::Told => format!("stopped the {role}"),
            End::Lapsed => "killed the writer: its lease expired".to_owned(),
            End::Itself(_) => format!("the {role} has exited"),
        });
        end
    }

    /// Passes a longer lease on to the keeper, or says why the program does not go on.
    fn look(&mut self, standing: &Standing) -> Option<End> {
        let now = uptime();
        if now >= self.until {
            return Some(End::Lapsed);
        }
        if let Some(status) = process_tree::ended(self.keeper) {
            return Some(match status.exit_status() {
                Some(code) if code == i32::from(LAPSED.code()) => End::Lapsed,
                code => End::Itself(code == Some(0)),
            });
        }
        match (self.grant, standing.at(now)) {
            (Some(grant), _) if standing.has_lost(grant) => return Some(End::Role),
            (None, Some(_)) => return Some(End::Role),
            (Some(_), Some((_, until))) if until > self.until => {
                self.until = until;
                self.send(millis(until));
            }
            _ => {}
        }
        None
    }

    async fn ask_to_stop(&mut self, grace: Duration) {
        let until = self.until.min(uptime().saturating_add(grace));
        self.send(STOP);
        while uptime() < until && process_tree::ended(self.keeper).is_none() {
            tokio::time::sleep(STOPPING_TICK).await;
        }
    }

    fn send(&mut self, message: u64) {
        // A keeper that does not get it kills the program earlier, or the guard kills both.
        let _ = self.socket.write_all(&message.to_be_bytes());
    }
}
