//! Floods a server that has a tenth of a processor, and counts the answers of a good client.
//!
//! A rival with real-time priority takes the rest of the server's processor. (`nice` would weigh
//! each thread, and lets a process have more.) The server's capacity is what it answers in a tenth
//! of a second, at the cost of an answer in the rounds before.

use std::net::UdpSocket;
use std::process::Command;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::thread::gettid;
use tokio::time::Instant;

use super::{Load, SERVER_CPU, Server, XDP};
use crate::load::paced::{self, Paced};
use crate::load::{closed, on_cpu};
use crate::process::cpu_us;
use crate::report::{Bound, Report};
use crate::stat::Series;

/// The server's part of its processor.
const PART: f64 = 0.1;
/// The rival pauses once in each period. Its waking takes a while, so it asks for less than [`PART`].
const PERIOD: Duration = Duration::from_millis(10);
const PAUSE: Duration = Duration::from_micros(950);
/// The flood, in capacities. It is a little above the goal, which the last burst would else miss.
const TIMES: f64 = 10.1;
/// The questions a second of the good client.
const GOOD: u32 = 2000;
/// The questions of one system call.
const BURST: usize = 64;

/// Floods a server, to which an answer costs so many microseconds, for so long.
pub(super) async fn measure(
    load: &Load,
    Server { link, pid, .. }: Server,
    cost_us: f64,
    span: Duration,
    report: &mut Report,
) -> Result<()> {
    let (capacity, questions) = (PART * 1e6 / cost_us, Arc::clone(&load.questions));
    let ask = move || {
        // Nobody reads it: the kernel drops the replies to the flood.
        let flooder = UdpSocket::bind(link.flooder())?;
        closed::cut_into(&flooder, &questions)?;
        let burst: Vec<u8> =
            questions.iter().cycle().take(BURST).flat_map(|one| one.wire.clone()).collect();
        let (began, mut sent) = (Instant::now(), 0.0);
        let paced = paced::run(link.server(), &questions, GOOD, span, || {
            if sent < began.elapsed().as_secs_f64() * capacity * TIMES {
                flooder.send_to(&burst, link.server())?;
                sent += BURST as f64;
            }
            Ok(())
        })?;
        Ok((paced, sent / began.elapsed().as_secs_f64()))
    };
    // The rival runs while this is held.
    let flooding = Arc::new(());
    let lasts = Arc::downgrade(&flooding);
    let rival = on_cpu(SERVER_CPU, move || take_the_rest(&lasts));
    let flood = async move {
        let _flooding = flooding;
        let (began, before) = (Instant::now(), cpu_us(pid));
        let measured = load.clients.run(ask).await;
        (measured, (cpu_us(pid) - before) / 1e6 / began.elapsed().as_secs_f64())
    };
    let (rivalled, (measured, part)) = tokio::join!(rival, flood);
    let (Paced { waits_us, wrong, lost }, rate) = rivalled.and(measured).context(link.name)?;
    let kept = 100.0 * waits_us.len() as f64 / (waits_us.len() as u64 + wrong + lost) as f64;
    let name = link.name;
    report.number(&format!("{name}: flood/s"), rate);
    report.number(&format!("{name}: flood in capacities"), rate / capacity);
    report.number(&format!("{name}: flood, part of a core"), part);
    report.number(&format!("{name}: flood, % answered"), kept);
    report.series(&format!("{name}: flood, wait us"), &Series::of(waits_us));
    if name == XDP.name {
        report.goal("part of a core in the flood", Bound::AtMost(PART), part);
        report.goal("flood in capacities", Bound::AtLeast(10.0), rate / capacity);
        report.goal("% of a good client's answers in it", Bound::AtLeast(99.9), kept);
    }
    Ok(())
}

/// Keeps this thread's processor from all others but for the pauses, while the flood lasts.
#[expect(
    clippy::disallowed_methods,
    reason = "the thread is no worker, and its pause is the point"
)]
fn take_the_rest(flood: &Weak<()>) -> Result<()> {
    let thread = gettid().as_raw_nonzero().to_string();
    let done = Command::new("chrt").args(["--fifo", "--pid", "1", &thread]).output()?;
    let complaint = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "no real-time priority, so give --flood-seconds 0: {complaint}");
    while flood.strong_count() > 0 {
        let until = Instant::now() + PERIOD.saturating_sub(PAUSE);
        while Instant::now() < until {
            std::hint::spin_loop();
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}
