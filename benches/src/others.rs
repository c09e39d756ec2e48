//! How much of the machine others take: whatever is neither this process nor its children.
//!
//! That is the time of all, less ours. There are two counts of all, and each can miss some:
//!
//! | count | lacks |
//! |---|---|
//! | of the processors (`/proc/stat`) | softirqs, which most kernels include in the time of a process |
//! | of the processes (`/proc/PID/stat`) | the processes outside a container |
//!
//! The larger one holds. Over loopback, our own softirqs alone would hide a busy neighbour in the first.

use std::fs::{read_dir, read_to_string};

use tokio::time::Instant;

use crate::process::{TICK_US, cpu_us};

/// A watch that has begun.
#[derive(Debug)]
pub(crate) struct Others {
    began: Instant,
    before: Spent,
    /// This process, and the kernel's threads that work for it.
    ours: Vec<u32>,
}

/// Processor time so far, in microseconds.
#[derive(Debug, Clone, Copy, Default)]
struct Spent {
    processors: f64,
    processes: f64,
    /// What the host of a virtual machine has kept from it.
    stolen: f64,
    ours: f64,
}

impl Others {
    /// From this moment on. These threads of the kernel are no others.
    pub(crate) fn watch(threads: &[u32]) -> Self {
        let ours = [&[std::process::id()], threads].concat();
        Self { began: Instant::now(), before: Spent::now(&ours), ours }
    }

    /// The processors that others have used since, on average; children that have ended count as others.
    pub(crate) fn processors(&self) -> f64 {
        let others_us = Spent::now(&self.ours).by_others_since(self.before);
        others_us / 1e6 / self.began.elapsed().as_secs_f64()
    }
}

impl Spent {
    fn now(ours: &[u32]) -> Self {
        let stat = read_to_string("/proc/stat").unwrap_or_default();
        let all = stat.lines().next().unwrap_or_default();
        let processes = read_dir("/proc").into_iter().flatten().flatten();
        let processes = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let stat_of = |pid: u32| read_to_string(format!("/proc/{pid}/stat")).ok();
        Self {
            // user, nice and system.
            processors: fields_us(all, 1, 3),
            stolen: fields_us(all, 8, 1),
            processes: processes.filter_map(stat_of).map(|stat| process_us(&stat)).sum(),
            ours: ours.iter().copied().map(cpu_us).sum(),
        }
    }

    fn by_others_since(self, before: Self) -> f64 {
        let all = (self.processors - before.processors).max(self.processes - before.processes);
        (all - (self.ours - before.ours)).max(0.0) + self.stolen - before.stolen
    }
}

/// The time of a process and of its children that have ended. `ksoftirqd` works for who sends.
fn process_us(stat: &str) -> f64 {
    match stat.rsplit_once(") ") {
        // utime, stime, cutime and cstime.
        Some((name, fields)) if !name.contains("(ksoftirqd/") => fields_us(fields, 11, 4),
        _ => 0.0,
    }
}

/// The sum of some fields that count ticks.
fn fields_us(line: &str, first: usize, count: usize) -> f64 {
    let fields = line.split_whitespace().skip(first).take(count);
    fields.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() * TICK_US
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_our_softirqs_nor_a_container_hide_a_neighbour() {
        let others = |processors, processes, stolen| {
            Spent { processors, processes, stolen, ours: 150.0 }.by_others_since(Spent::default())
        };
        assert_eq!(others(100.0, 150.0, 0.0), 0.0, "a third of ours is softirqs");
        assert_eq!(others(140.0, 190.0, 0.0), 40.0, "a neighbour beside them");
        assert_eq!(others(190.0, 150.0, 0.0), 40.0, "one outside the container");
        assert_eq!(others(100.0, 150.0, 20.0), 20.0, "the host");
    }

    #[test]
    fn a_process_counts_with_its_ended_children_whatever_its_name() {
        let stat = |name| format!("7 ({name}) S 1 7 7 0 -1 4194560 90 80 70 60 1 2 4 8 20 0 1");
        assert_eq!(process_us(&stat("a) b")), 15.0 * TICK_US);
        assert_eq!(process_us(&stat("ksoftirqd/0")), 0.0);
        let spent = Spent::now(&[]);
        assert!(spent.processors > 0.0 && spent.processes > 0.0, "{spent:?}");
    }
}
