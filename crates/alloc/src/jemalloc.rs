//! The settings of jemalloc. The environment variable `_RJEM_MALLOC_CONF` overrides them.
#![expect(unsafe_code, reason = "jemalloc is configured through its C interface")]

use std::ffi::CStr;
use std::io;
use std::ptr::null_mut;

/// | option | reason |
/// |---|---|
/// | `narenas` | threads that share an arena fill each other's partly used pages |
/// | `dirty_decay_ms`, `muzzy_decay_ms` | a freed page leaves the resident set after about 0.5 s |
/// | `tcache_max` | each thread would otherwise keep its own stock of larger blocks |
/// | `disable_large_size_classes` | large blocks of a few sizes reuse each other's pages |
/// | `calloc_madvise_threshold` | sled's large zeroed tables stay mostly untouched, unless the allocator clears them |
/// | `thp` | the first byte of a huge page costs 2 MiB, and the kernel refills returned pages |
const OPTIONS: &CStr = c"narenas:2,dirty_decay_ms:500,muzzy_decay_ms:0,tcache_max:4096,\
      disable_large_size_classes:false,calloc_madvise_threshold:262144,\
      thp:never,max_background_threads:1";

#[repr(transparent)]
struct StaticCString(*const std::ffi::c_char);

// SAFETY: it points to a literal, which never changes.
unsafe impl Sync for StaticCString {}

// SAFETY: jemalloc declares this weak symbol as `const char *`, for programs to define.
#[used]
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: StaticCString = StaticCString(OPTIONS.as_ptr());

/// Starts the thread that purges freed pages. It is not in [`OPTIONS`], since short commands need none.
pub(super) fn start_background_thread() -> io::Result<()> {
    let mut enabled = true;
    // SAFETY: the name is a C string, the setting is a `bool`, and its old value is not requested.
    let code = unsafe {
        tikv_jemalloc_sys::mallctl(
            c"background_thread".as_ptr(),
            null_mut(),
            null_mut(),
            (&raw mut enabled).cast(),
            size_of::<bool>(),
        )
    };
    if code == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(code)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jemalloc_reads_the_options() {
        let mut arenas = 0_u32;
        let mut size = size_of::<u32>();
        // SAFETY: the name is a C string, the option is an `unsigned`, and nothing is written to it.
        let code = unsafe {
            tikv_jemalloc_sys::mallctl(
                c"opt.narenas".as_ptr(),
                (&raw mut arenas).cast(),
                &raw mut size,
                null_mut(),
                0,
            )
        };
        assert_eq!((code, arenas), (0, 2));
    }
}
