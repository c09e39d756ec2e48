//! Floods a server that has a tenth of a processor, and counts the answers of a good client.
//!
//! A thread that never rests shares the server's processor, and the server gets `nice` 10. The
//! scheduler then weighs them 1,024 to 110. The server's capacity is what it answers in a tenth of
//! a second, at the cost of an answer in the rounds before.

use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::process::{Pid, getpriority_process, setpriority_process};
use tokio::time::Instant;

use super::{Load, SERVER_CPU, Server, XDP};
use crate::load::paced::{self, Paced};
use crate::load::{closed, on_cpu};
use crate::process::cpu_us;
use crate::report::{Bound, Report};
use crate::stat::Series;

const NICE: i32 = 10;
/// The server's part of its processor.
const PART: f64 = 0.1;
/// The flood, in capacities. It is a little above the goal, which the last burst would else miss.
const TIMES: f64 = 10.1;
/// The questions a second of the good client.
const GOOD: u32 = 2000;
/// The questions of one system call.
const BURST: usize = 64;

/// Floods a server, to which an answer costs so many microseconds, for so long.
pub(super) async fn measure(
    load: &Load,
    Server { link, pid }: Server,
    (cost_us, span): (f64, Duration),
    report: &mut Report,
) -> Result<()> {
    hold_back(pid)?;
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
    let rival = on_cpu(SERVER_CPU, move || {
        while lasts.strong_count() > 0 {
            std::hint::spin_loop();
        }
        Ok(())
    });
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
        report.goal("flood in capacities", Bound::AtLeast(10.0), rate / capacity);
        report.goal("% of a good client's answers in it", Bound::AtLeast(99.9), kept);
    }
    Ok(())
}

/// Lowers the priority of each thread of a process.
fn hold_back(pid: u32) -> Result<()> {
    for task in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = Pid::from_raw(task?.file_name().to_string_lossy().parse()?);
        // A thread that has ended since has no priority.
        if getpriority_process(thread).is_ok_and(|nice| nice < NICE) {
            setpriority_process(thread, NICE)?;
        }
    }
    Ok(())
}
