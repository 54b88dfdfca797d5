//! The process and its runtime.

use super::of;
use crate::family::{Family, NONE, Section, counter, gauge, summary};

const ANONYMOUS: &str =
    "anonymous resident memory, which is the memory that the program has allocated";
const NO_COLLECTOR: &str = "Drystone has no garbage collector";
const NOT_COUNTED: &str = "the allocator does not count allocations";
const OF_GO: &str = "this is specific to the Go runtime";

pub(super) const FAMILIES: [Family; 42] = of(
    Section::Process,
    [
        counter("process_cpu_seconds_total", NONE, "Total user and system CPU time."),
        gauge("process_open_fds", NONE, "Open file descriptors."),
        gauge("process_max_fds", NONE, "Maximum number of open file descriptors."),
        gauge("process_virtual_memory_bytes", NONE, "Virtual memory size in bytes."),
        gauge("process_virtual_memory_max_bytes", NONE, "Maximum virtual memory size in bytes."),
        gauge("process_resident_memory_bytes", NONE, "Resident memory size in bytes."),
        gauge("process_start_time_seconds", NONE, "Unix time at which the process started."),
        counter(
            "process_network_receive_bytes_total",
            NONE,
            "Bytes received over the network by all processes in this network namespace.",
        ),
        counter(
            "process_network_transmit_bytes_total",
            NONE,
            "Bytes sent over the network by all processes in this network namespace.",
        ),
        gauge("os_fd_used", NONE, "Open file descriptors."),
        gauge("os_fd_limit", NONE, "Maximum number of open file descriptors."),
        gauge("promhttp_metric_handler_requests_in_flight", NONE, "Scrapes in progress."),
        counter(
            "promhttp_metric_handler_requests_total",
            &["code"],
            "Scrapes, by HTTP status code.",
        ),
        gauge("go_info", &["version"], "Always 1. The label is the compiler version.")
            .nearest("the rustc version"),
        gauge("go_goroutines", NONE, "Number of async tasks.")
            .nearest("tasks of the async runtime instead of goroutines"),
        gauge("go_threads", NONE, "Number of threads in the process."),
        gauge("go_sched_gomaxprocs_threads", NONE, "Number of threads that run tasks.")
            .nearest("the async runtime's worker threads"),
        gauge("go_memstats_alloc_bytes", NONE, "Bytes of memory in use.").nearest(ANONYMOUS),
        gauge("go_memstats_heap_alloc_bytes", NONE, "Bytes of memory in use.").nearest(ANONYMOUS),
        gauge("go_memstats_heap_inuse_bytes", NONE, "Bytes of memory in use.").nearest(ANONYMOUS),
        gauge("go_memstats_sys_bytes", NONE, "Bytes of memory obtained from the system.")
            .nearest("peak resident memory"),
        gauge("go_memstats_heap_sys_bytes", NONE, "Bytes of memory obtained from the system.")
            .nearest("peak resident memory"),
        gauge("go_memstats_stack_inuse_bytes", NONE, "Stack size in bytes.")
            .nearest("only the main thread's stack"),
        gauge("go_memstats_stack_sys_bytes", NONE, "Stack size in bytes.")
            .nearest("only the main thread's stack"),
        gauge(
            "go_memstats_heap_idle_bytes",
            NONE,
            "Bytes obtained from the system but not in use.",
        )
        .nearest("peak resident memory minus currently allocated memory"),
        gauge("go_memstats_heap_released_bytes", NONE, "Bytes returned to the system.")
            .nearest("peak resident memory minus current resident memory"),
        gauge("go_memstats_heap_objects", NONE, "Number of allocated objects.").idle(NOT_COUNTED),
        counter("go_memstats_alloc_bytes_total", NONE, "Bytes allocated so far.").idle(NOT_COUNTED),
        counter("go_memstats_mallocs_total", NONE, "Objects allocated so far.").idle(NOT_COUNTED),
        counter("go_memstats_frees_total", NONE, "Objects freed so far.").idle(NOT_COUNTED),
        summary("go_gc_duration_seconds", "Duration of garbage collection pauses.")
            .idle(NO_COLLECTOR),
        gauge("go_gc_gogc_percent", NONE, "Heap growth between garbage collections, in percent.")
            .idle(NO_COLLECTOR),
        gauge("go_gc_gomemlimit_bytes", NONE, "The garbage collector's memory limit.")
            .idle(NO_COLLECTOR),
        gauge(
            "go_memstats_next_gc_bytes",
            NONE,
            "Heap size that triggers the next garbage collection.",
        )
        .idle(NO_COLLECTOR),
        gauge("go_memstats_last_gc_time_seconds", NONE, "When the last garbage collection ended.")
            .idle(NO_COLLECTOR),
        gauge("go_memstats_gc_sys_bytes", NONE, "Bytes used by the garbage collector.")
            .idle(NO_COLLECTOR),
        gauge("go_memstats_buck_hash_sys_bytes", NONE, "Bytes used by the profiler's hash table.")
            .idle(OF_GO),
        gauge("go_memstats_mcache_inuse_bytes", NONE, "Bytes in use by mcache structures.")
            .idle(OF_GO),
        gauge("go_memstats_mcache_sys_bytes", NONE, "Bytes reserved for mcache structures.")
            .idle(OF_GO),
        gauge("go_memstats_mspan_inuse_bytes", NONE, "Bytes in use by mspan structures.")
            .idle(OF_GO),
        gauge("go_memstats_mspan_sys_bytes", NONE, "Bytes reserved for mspan structures.")
            .idle(OF_GO),
        gauge("go_memstats_other_sys_bytes", NONE, "Bytes used for other Go runtime allocations.")
            .idle(OF_GO),
    ],
);
