//! The tests run with the program's allocator.

use std::collections::HashSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::sync::mpsc;

use tokio::runtime::Runtime;

use super::allocator::{LARGEST_MEDIUM, LARGEST_SMALL};
use super::*;

#[test]
fn a_block_keeps_its_bytes_between_any_two_sizes() {
    let sizes = [1, LARGEST_SMALL, LARGEST_SMALL + 1, LARGEST_MEDIUM, LARGEST_MEDIUM + 1];
    let bytes = (1..=251).collect::<Vec<u8>>().repeat(LARGEST_MEDIUM / 250);
    for (from, to) in sizes.into_iter().flat_map(|from| sizes.map(|to| (from, to))) {
        let mut block = vec![0_u8; from];
        assert_eq!((block[0], block[from - 1]), (0, 0));
        block.copy_from_slice(&bytes[..from]);
        block.truncate(to);
        block.shrink_to_fit();
        block.reserve_exact(to - block.len());
        assert_eq!(block.capacity(), to);
        assert!(block == bytes[..from.min(to)], "from {from} to {to} bytes");
    }
}

#[test]
fn blocks_are_aligned_and_take_no_more_than_their_size() {
    #[derive(Clone, Copy)]
    #[repr(align(64))]
    struct Line {
        _bytes: [u8; 64],
    }
    let (mut words, mut lines) = (Vec::new(), Vec::new());
    for count in 1..200 {
        words.reserve_exact(1);
        words.push(0_u128);
        lines.reserve_exact(1);
        lines.push(Line { _bytes: [0; 64] });
        assert!(words.as_ptr().is_aligned() && lines.as_ptr().is_aligned(), "{count}");
    }
    // A new thread, which has no free block of this size.
    let neighbours = thread::spawn(|| {
        let blocks: Vec<_> = (0..5000).map(|_| Box::new([0_u64; 12])).collect();
        let addresses: Vec<usize> = blocks.iter().map(|block| block.as_ptr().addr()).collect();
        addresses.windows(2).filter(|pair| pair[0].abs_diff(pair[1]) == 96).count()
    });
    assert!(neighbours.join().expect("it ends") > 2500);
}

/// Counts the addresses whose pages are in memory.
fn resident(addresses: &[usize]) -> usize {
    let pages = File::open("/proc/self/pagemap").expect("Linux has it");
    let smaps = fs::read_to_string("/proc/self/smaps").expect("Linux has it");
    let page = smaps.lines().find_map(|line| line.strip_prefix("KernelPageSize:"));
    let page = page.and_then(|rest| rest.split_whitespace().next()?.parse::<usize>().ok());
    let page = page.expect("the size of a page") << 10;
    let is_resident = |address: &&usize| {
        let mut entry = [0; 8];
        pages.read_exact_at(&mut entry, (**address / page * 8) as u64).expect("an entry");
        u64::from_ne_bytes(entry) >> 63 == 1
    };
    addresses.iter().filter(is_resident).count()
}

#[test]
fn freed_blocks_go_back_to_the_system_though_their_neighbours_live() {
    for (size, count) in [(256 << 10, 128), (LARGEST_MEDIUM + 1, 32)] {
        let mut blocks: Vec<Vec<u8>> = (0..count).map(|_| vec![1; size]).collect();
        let freed = blocks.iter().skip(1).step_by(2);
        let middles: Vec<usize> = freed.map(|block| block.as_ptr().addr() + size / 2).collect();
        assert_eq!(resident(&middles), count / 2);
        blocks.iter_mut().skip(1).step_by(2).for_each(|block| *block = Vec::new());
        // Other tests take some of them again, and only one thread at a time gives pages back.
        let gone = (0..100).any(|_| {
            allocator::give_back();
            resident(&middles) < count / 4
        });
        assert!(gone, "{} blocks of {size} bytes stay", resident(&middles));
    }
}

#[test]
fn huge_pages_are_off_until_they_are_restored() {
    let are_off = rustix::thread::transparent_huge_pages_are_disabled;
    assert_eq!(are_off(), Ok(true));
    let parent = format!("/proc/{}/status", std::os::unix::process::parent_id());
    let parent_has_none =
        fs::read_to_string(parent).expect("Linux has it").contains("THP_enabled:\t0");
    restore_huge_pages();
    let restored = are_off();
    // The other tests count pages.
    rustix::thread::disable_transparent_huge_pages(true).expect("allowed");
    assert_eq!(restored, Ok(parent_has_none));
}

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(4).build().expect("a runtime")
}

/// Returns how many threads a round reaches.
fn reached(runtime: &Runtime, hold: Duration) -> usize {
    let (sender, threads) = mpsc::channel();
    on_each_worker(runtime.handle(), hold, move || {
        sender.send(thread::current().id()).expect("it listens");
    });
    threads.try_iter().collect::<HashSet<_>>().len()
}

#[test]
fn a_sweep_reaches_workers_that_sleep() {
    assert_eq!(reached(&runtime(), Duration::from_secs(10)), 4);
}

#[test]
fn a_sweep_reaches_spare_threads() {
    let (runtime, (sender, threads)) = (runtime(), mpsc::channel());
    on_spare_threads(runtime.handle(), 3, Duration::from_secs(10), move || {
        sender.send(thread::current().id()).expect("it listens");
    });
    assert_eq!(threads.try_iter().collect::<HashSet<_>>().len(), 3);
}

#[test]
fn a_sweep_does_not_wait_for_a_busy_worker() {
    let runtime = runtime();
    let ((began, busy), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    runtime.spawn(async move {
        began.send(()).expect("it listens");
        let _ = released.recv();
    });
    busy.recv().expect("it begins");
    assert!((1..=3).contains(&reached(&runtime, LONGEST_HOLD)));
    drop(release);
}
