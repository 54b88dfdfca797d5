//! Metrics of the process, read from the system. Values that cannot be read stay unchanged.

use drystone_metrics::{Registry, metric};
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::sync::LazyLock;
use tokio::runtime::Handle;

/// The compiler's version. Go programs report Go's version in the same series.
pub const COMPILER: &str = concat!("rustc-", env!("CARGO_PKG_RUST_VERSION"));
/// `/proc/self/status` has sizes in kibibytes.
const KIB: f64 = 1024.0;

/// Boot time in seconds since 1970. It is read once: the system recomputes it whenever its clock is
/// adjusted, and alerts count changes of the process's start time as restarts.
static BOOTED: LazyLock<Option<f64>> = LazyLock::new(|| {
    let text = fs::read_to_string("/proc/stat").ok()?;
    text.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
});

/// Updates all metrics. Reads a few small files.
pub fn sample(registry: &Registry) {
    let gauge = |name, value: f64| registry.gauge(name, &[]).set(value);
    if let Some(open) = fs::read_dir("/proc/self/fd").ok().map(Iterator::count) {
        // One of them is the directory that is read here.
        let open = f64::from(u32::try_from(open.saturating_sub(1)).unwrap_or(u32::MAX));
        gauge(metric!("process_open_fds"), open);
        gauge(metric!("os_fd_used"), open);
    }
    let descriptors = limit(Resource::Nofile);
    gauge(metric!("process_max_fds"), descriptors);
    gauge(metric!("os_fd_limit"), descriptors);
    gauge(metric!("process_virtual_memory_max_bytes"), limit(Resource::As));
    memory(registry, &fs::read_to_string("/proc/self/status").unwrap_or_default());
    if let Ok(stat) = fs::read_to_string("/proc/self/stat") {
        times(registry, &stat);
    }
    if let Ok(netstat) = fs::read_to_string("/proc/self/net/netstat") {
        for (column, name) in [
            ("InOctets", metric!("process_network_receive_bytes_total")),
            ("OutOctets", metric!("process_network_transmit_bytes_total")),
        ] {
            if let Some(bytes) = ip_column(&netstat, column) {
                registry.counted_elsewhere(name, &[]).set(bytes);
            }
        }
    }
    registry.gauge(metric!("go_info"), &[COMPILER]).set(1.0);
    if let Ok(runtime) = Handle::try_current() {
        let count = |number: usize| f64::from(u32::try_from(number).unwrap_or(u32::MAX));
        gauge(metric!("go_goroutines"), count(runtime.metrics().num_alive_tasks()));
        gauge(metric!("go_sched_gomaxprocs_threads"), count(runtime.metrics().num_workers()));
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
fn limit(resource: Resource) -> f64 {
    getrlimit(resource).current.unwrap_or(u64::MAX) as f64
}

fn memory(registry: &Registry, status: &str) {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
    let number = |key| drystone_go::process::status_number(status, key).map(|it| it as f64);
    for (key, unit, names) in [
        ("VmSize:", KIB, &[metric!("process_virtual_memory_bytes")][..]),
        ("VmRSS:", KIB, &[metric!("process_resident_memory_bytes")]),
        ("VmHWM:", KIB, &[metric!("go_memstats_sys_bytes"), metric!("go_memstats_heap_sys_bytes")]),
        (
            "RssAnon:",
            KIB,
            &[
                metric!("go_memstats_alloc_bytes"),
                metric!("go_memstats_heap_alloc_bytes"),
                metric!("go_memstats_heap_inuse_bytes"),
            ],
        ),
        (
            "VmStk:",
            KIB,
            &[metric!("go_memstats_stack_inuse_bytes"), metric!("go_memstats_stack_sys_bytes")],
        ),
        ("Threads:", 1.0, &[metric!("go_threads")]),
    ] {
        let Some(number) = number(key) else { continue };
        for name in names {
            registry.gauge(name, &[]).set(number * unit);
        }
    }
    // Peak memory minus current memory.
    for (key, name) in [
        ("RssAnon:", metric!("go_memstats_heap_idle_bytes")),
        ("VmRSS:", metric!("go_memstats_heap_released_bytes")),
    ] {
        if let (Some(most), Some(now)) = (number("VmHWM:"), number(key)) {
            registry.gauge(name, &[]).set((most - now).max(0.0) * KIB);
        }
    }
}

/// Parses the fields after the command's name, which may contain any character.
fn times(registry: &Registry, stat: &str) {
    let Some((_, rest)) = stat.rsplit_once(')') else { return };
    let fields: Vec<f64> = rest.split_whitespace().map(|f| f.parse().unwrap_or(0.0)).collect();
    // Indexes relative to the state: user time, system time and start time.
    let [Some(user), Some(system), Some(start)] = [11, 12, 19].map(|at| fields.get(at)) else {
        return;
    };
    // Linux reports these times in hundredths of a second on all supported architectures.
    let hertz = 100.0;
    let spent = registry.counted_elsewhere(metric!("process_cpu_seconds_total"), &[]);
    spent.set((user + system) / hertz);
    if let Some(booted) = *BOOTED {
        registry.gauge(metric!("process_start_time_seconds"), &[]).set(booted + start / hertz);
    }
}

/// A value from the two lines that begin with `IpExt:`, the first with names, the second with
/// values.
fn ip_column(netstat: &str, column: &str) -> Option<f64> {
    let mut lines = netstat.lines().filter(|line| line.starts_with("IpExt:"));
    let names = lines.next()?;
    let numbers = lines.next()?;
    let at = names.split_whitespace().position(|name| name == column)?;
    numbers.split_whitespace().nth(at)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_metrics::Scrape;

    #[test]
    fn the_process_is_described() {
        let registry = Registry::new();
        sample(&registry);
        let scrape = Scrape::parse(&registry.render()).unwrap();
        for name in [
            "process_open_fds",
            "process_max_fds",
            "process_virtual_memory_bytes",
            "process_resident_memory_bytes",
            "process_start_time_seconds",
            "go_threads",
            "go_memstats_alloc_bytes",
            "go_memstats_stack_sys_bytes",
            "go_memstats_heap_idle_bytes",
        ] {
            assert!(scrape.value(name, &[]).is_some_and(|value| value > 0.0), "{name}");
        }
        let resident = scrape.value("process_resident_memory_bytes", &[]);
        assert!(resident <= scrape.value("process_virtual_memory_bytes", &[]));
    }

    #[test]
    fn a_command_with_brackets_in_its_name_hides_nothing() {
        let registry = Registry::new();
        times(&registry, "1 (a) b)) S 0 1 1 0 -1 4 9 0 0 0 300 200 0 0 20 0 1 0 50 0 0");
        let scrape = Scrape::parse(&registry.render()).unwrap();
        assert_eq!(scrape.value("process_cpu_seconds_total", &[]), Some(5.0));
    }

    #[test]
    fn columns_are_found_by_name() {
        let text = "TcpExt: A B\nTcpExt: 1 2\nIpExt: A InOctets\nIpExt: 3 4\n";
        assert_eq!(ip_column(text, "InOctets"), Some(4.0));
        assert_eq!(ip_column(text, "Gone"), None);
    }
}
