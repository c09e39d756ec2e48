//! The program's allocator: mimalloc, and the C library for blocks of medium size.
//!
//! | block | from | because |
//! |---|---|---|
//! | up to 80 KiB | mimalloc | one thread often frees what another allocated, and glibc spends a quarter of an agent's time on that |
//! | up to 2 MiB | the C library | mimalloc keeps most of them in pages of 4 MiB, and one living block keeps all freed ones beside it |
//! | larger | mimalloc | each has a page of its own, which goes back when it is freed |
//!
//! mimalloc is told an alignment only if its blocks lack it anyway. Told any, it rounds most sizes up
//! to the next class: 48 bytes take 64.
//!
//! Transparent huge pages are off, unless `MIMALLOC_ALLOW_THP` is set. With them, the first byte that
//! is touched costs 2 MiB, and the kernel fills in again what was given back. Child processes inherit
//! that setting, so each command but `agent` undoes it.
//!
//! Safety: the size alone chooses the source, and callers of [`GlobalAlloc`] name the size that a
//! block has. So each block returns to the allocator that made it.
#![expect(unsafe_code, reason = "an allocator; no safe interface has these calls")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

use mimalloc::MiMalloc;
use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

/// Larger blocks are medium ones.
pub(super) const LARGEST_SMALL: usize = 80 << 10;
/// Larger blocks are large ones.
pub(super) const LARGEST_MEDIUM: usize = 2 << 20;

/// Each block of mimalloc that has at least so many bytes is aligned to them, as those of `malloc` are.
const USUAL_ALIGNMENT: usize = 2 * size_of::<usize>();

// SAFETY: these are declarations of `mimalloc.h`, and any thread may call the safe ones at any time.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
    safe fn mi_malloc(size: usize) -> *mut u8;
    safe fn mi_zalloc(size: usize) -> *mut u8;
    fn mi_realloc(block: *mut u8, size: usize) -> *mut u8;
}

/// Whether this program turned huge pages off, and not who started it.
static TURNED_OFF: AtomicBool = AtomicBool::new(false);

/// Runs before `main`, because Rust's runtime allocates before it.
#[used]
#[unsafe(link_section = ".init_array")]
static PREPARE: extern "C" fn() = prepare;

/// Where the system refuses a setting, the program only takes more memory.
extern "C" fn prepare() {
    // SAFETY: the name ends in a zero, and no other thread exists that could change the environment.
    let is_chosen = !unsafe { libc::getenv(c"MIMALLOC_ALLOW_THP".as_ptr()) }.is_null();
    if !is_chosen && transparent_huge_pages_are_disabled() == Ok(false) {
        TURNED_OFF.store(disable_transparent_huge_pages(true).is_ok(), Ordering::Relaxed);
    }
    // One heap, because `malloc_trim` shortens only the first. It keeps free blocks until a sweep.
    #[cfg(target_env = "gnu")]
    for (setting, value) in [
        (libc::M_ARENA_MAX, 1),
        (libc::M_MMAP_THRESHOLD, 2 * LARGEST_MEDIUM as i32),
        (libc::M_TRIM_THRESHOLD, 32 * LARGEST_MEDIUM as i32),
        // `calloc` writes to the spare end of the heap, which makes a block resident that nobody uses.
        (libc::M_TOP_PAD, 0),
    ] {
        // SAFETY: it takes two numbers, and no other thread allocates yet.
        unsafe { libc::mallopt(setting, value) };
    }
}

/// Allows huge pages again if this program turned them off, as for a database under `guard`.
pub fn restore_huge_pages() {
    if TURNED_OFF.swap(false, Ordering::Relaxed) {
        // The system has accepted the same call before.
        let _ = disable_transparent_huge_pages(false);
    }
}

/// Frees the empty pages of this thread, and gives mimalloc's free pages back to the system.
pub(super) fn free_own_pages() {
    mi_collect(true);
}

/// Gives the free pages of both allocators back to the system.
pub(super) fn give_back() {
    free_own_pages();
    // SAFETY: it takes a number, and any thread may call it at any time.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0)
    };
}

/// Chooses the source of each block by its size.
#[derive(Debug)]
struct Allocator;

/// Each program that uses this crate allocates here.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

// Always inlined, because tests do not optimise this crate.
#[inline(always)]
fn is_medium(size: usize) -> bool {
    LARGEST_SMALL < size && size <= LARGEST_MEDIUM
}

#[inline(always)]
fn is_aligned_anyway(size: usize, layout: Layout) -> bool {
    layout.align() <= USUAL_ALIGNMENT && layout.align() <= size
}

// SAFETY: both sources keep the contract, and each block returns to its own, as the module says.
unsafe impl GlobalAlloc for Allocator {
    #[inline(always)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's promises are passed on.
        unsafe {
            if is_medium(layout.size()) {
                System.alloc(layout)
            } else if is_aligned_anyway(layout.size(), layout) {
                mi_malloc(layout.size())
            } else {
                MiMalloc.alloc(layout)
            }
        }
    }

    #[inline(always)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's promises are passed on.
        unsafe {
            if is_medium(layout.size()) {
                System.alloc_zeroed(layout)
            } else if is_aligned_anyway(layout.size(), layout) {
                mi_zalloc(layout.size())
            } else {
                MiMalloc.alloc_zeroed(layout)
            }
        }
    }

    #[inline(always)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the block has this size, so it came from this source.
        unsafe {
            if is_medium(layout.size()) {
                System.dealloc(block, layout);
            } else {
                MiMalloc.dealloc(block, layout);
            }
        }
    }

    #[inline(always)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: a block stays with its source only if the new size chooses the same one. Otherwise
        // the two blocks are distinct, and both have the bytes that are copied. The caller promises
        // that the new size makes a valid layout.
        unsafe {
            match (is_medium(layout.size()), is_medium(size)) {
                (false, false) if is_aligned_anyway(size, layout) => mi_realloc(block, size),
                (false, false) => MiMalloc.realloc(block, layout, size),
                // To grow a block, the C library would copy it while it holds its lock.
                (true, true) if size <= layout.size() => System.realloc(block, layout, size),
                _ => {
                    let new = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
                    if !new.is_null() {
                        ptr::copy_nonoverlapping(block, new, size.min(layout.size()));
                        self.dealloc(block, layout);
                    }
                    new
                }
            }
        }
    }
}
