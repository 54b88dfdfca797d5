//! The allocator of the program, and its statistics.
#![expect(unsafe_code, reason = "the allocator is C, and passes its statistics to a callback")]

use std::ffi::{CStr, c_char, c_void};

/// Servers allocate and free many small buffers on many threads, for which the system's allocator
/// is slow and releases memory late.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Uses huge pages for all but the beginning of the heap, unless memory is scarce. They make a large
/// index faster, but would triple the heap of a small member.
#[cfg(target_os = "linux")]
pub(crate) fn use_huge_pages_when_large() {
    use rustix::mm::{Advice, madvise};
    /// The allocator gives each kind of page its own 32 MiB, so even a small heap spreads over three times that.
    const SMALL_BYTES: usize = 128 << 20;
    /// What the allocator reserves at first. It advises the kernel on later arenas itself.
    const ARENA_BYTES: usize = 1 << 30;
    if !may_use_huge_pages() {
        return;
    }
    let mut first = Box::new(0_u8);
    let arena = (&raw mut *first).cast::<c_void>().map_addr(|address| address & !((2 << 20) - 1));
    // SAFETY: this advice changes the contents of no memory, and no other thread exists yet.
    unsafe {
        let _ = madvise(arena, SMALL_BYTES, Advice::LinuxNoHugepage);
        let _ = madvise(
            arena.wrapping_byte_add(SMALL_BYTES),
            ARENA_BYTES - SMALL_BYTES,
            Advice::LinuxHugepage,
        );
        libmimalloc_sys::mi_option_set(libmimalloc_sys::mi_option_allow_thp, 1);
    }
    // The feature `no_thp` has turned them off for the process.
    let _ = rustix::thread::disable_transparent_huge_pages(false);
}

#[cfg(target_os = "linux")]
fn may_use_huge_pages() -> bool {
    // SAFETY: this is the C library's signature, and the function has no preconditions.
    unsafe extern "C" {
        safe fn getpagesize() -> std::ffi::c_int;
    }
    // With larger base pages, a huge page has 32 or 512 MiB instead of 2.
    getpagesize() == 4096
        && drystone_config::scaled(1) == 1
        && std::env::var_os("MIMALLOC_ALLOW_THP").is_none()
}

/// Returns free memory to the system, which the allocators otherwise do only while they are in use.
#[cfg(target_os = "linux")]
pub(crate) fn release() {
    use std::sync::atomic::{AtomicI64, Ordering};
    /// CPU time between two calls: a twelfth of a core.
    const BUSY_MILLIS: i64 = 400;
    static CPU_MILLIS: AtomicI64 = AtomicI64::new(0);
    // rustix's clocks ask the kernel for the address of the vDSO, and crash under valgrind, which unmaps it.
    // SAFETY: this is the C library's signature on 64-bit Linux, and the function has no preconditions.
    unsafe extern "C" {
        /// The process's CPU time in microseconds.
        safe fn clock() -> i64;
    }
    if may_use_huge_pages() {
        // The kernel fills the gaps again to make huge pages, which pays only for a busy member.
        let now = clock() / 1_000;
        let is_busy = now - CPU_MILLIS.swap(now, Ordering::Relaxed) >= BUSY_MILLIS;
        let _ = rustix::thread::disable_transparent_huge_pages(!is_busy);
        if is_busy {
            return;
        }
    }
    // A thread that has never allocated collects nothing.
    drop(std::hint::black_box(Box::new(0_u8)));
    // SAFETY: any thread may call it at any time.
    unsafe { libmimalloc_sys::mi_collect(true) };
    // RocksDB uses the system's allocator.
    #[cfg(target_env = "gnu")]
    {
        // SAFETY: this is glibc's signature, and the function has no preconditions.
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}

/// Makes the allocator return freed memory at once while half of a small memory limit is in use. It normally keeps
/// that memory for a second, which is faster, but a burst of large requests frees 100 MiB in that time.
#[cfg(target_os = "linux")]
pub(crate) fn release_eagerly_near_limit() {
    use libmimalloc_sys::{mi_option_get, mi_option_purge_delay, mi_option_set};
    const INTERVAL: std::time::Duration = std::time::Duration::from_millis(100);
    let is_small = drystone_config::scaled(1) == 0;
    let Some(limit) = drystone_config::hard_memory_limit().filter(|_| is_small) else { return };
    let limit = limit as u64;

    // SAFETY: an option is one aligned integer, which the allocator reads anew whenever it frees a page.
    let usual_delay = unsafe { mi_option_get(mi_option_purge_delay) };
    std::thread::spawn(move || {
        let mut was_near = false;
        loop {
            std::thread::sleep(INTERVAL);
            let Some(bytes) = drystone_go::process::status_bytes("RssAnon:") else { continue };

            // The lower threshold keeps the setting for as long as the burst lasts.
            let is_near = bytes > if was_near { limit / 3 } else { limit / 2 };
            if std::mem::replace(&mut was_near, is_near) != is_near {
                // SAFETY: as above.
                unsafe {
                    mi_option_set(mi_option_purge_delay, if is_near { 0 } else { usual_delay })
                };
                if is_near {
                    release();
                }
            }
        }
    });
}

/// Capacity for the statistics, which are about half as long.
const STATISTICS_BYTES: usize = 16 << 10;

/// The allocator's statistics as text: reserved, committed and used memory.
pub(crate) fn statistics() -> String {
    // With sufficient capacity, so that nothing is allocated while the statistics are written.
    let mut text = String::with_capacity(STATISTICS_BYTES);
    let into = (&raw mut text).cast::<c_void>();
    // SAFETY: the callback is called before this returns, on this thread, and with this `into`,
    // which points to a string that is not used elsewhere meanwhile.
    unsafe { libmimalloc_sys::mi_stats_print_out(Some(add), into) };
    text
}

/// # Safety
/// `into` points to a `String` that is not used elsewhere, `piece` to text that ends with a zero.
unsafe extern "C" fn add(piece: *const c_char, into: *mut c_void) {
    // SAFETY: as the caller promises.
    let (piece, into) = unsafe { (CStr::from_ptr(piece), &mut *into.cast::<String>()) };
    into.push_str(&piece.to_string_lossy());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_allocator_reports_committed_memory() {
        let text = statistics();
        assert!(text.contains("commit"), "{text}");
    }
}
