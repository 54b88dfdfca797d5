//! A process that kills a job on time, even if this process is suspended or killed.
#![expect(unsafe_code, reason = "there is no safe way to fork")]

use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use nix::unistd::{Pid, getpid, getppid, setsid};

use super::fork::run_in_child;
use super::groups::Groups;

/// The time between SIGTERM and SIGKILL once `lock` has died. It lets `sudo` or `docker run` pass the signal on.
const ORPHAN_GRACE: Duration = Duration::from_secs(1);

/// The pause between searches for the job's process groups. Once `lock` has died, those of orphans cannot be found.
const SEARCH_PAUSE: Duration = Duration::from_millis(100);

/// Which group to kill, and when. The time counts from an instant that both processes know.
#[derive(Clone, Copy)]
struct Order {
    group: i32,
    after_millis: u64,
}

impl Order {
    const NONE: Order = Order { group: 0, after_millis: u64::MAX };

    fn time_left(self, started: Instant) -> Duration {
        Duration::from_millis(self.after_millis).saturating_sub(started.elapsed())
    }

    fn write(self, socket: &mut UnixStream) -> io::Result<()> {
        socket
            .write_all(&[&self.group.to_ne_bytes()[..], &self.after_millis.to_ne_bytes()].concat())
    }

    fn read(socket: &mut UnixStream) -> io::Result<Order> {
        let mut group = [0; size_of::<i32>()];
        let mut after_millis = [0; size_of::<u64>()];
        socket.read_exact(&mut group)?;
        socket.read_exact(&mut after_millis)?;
        Ok(Order {
            group: i32::from_ne_bytes(group),
            after_millis: u64::from_ne_bytes(after_millis),
        })
    }
}

/// The connection to the guard. When it closes, the guard stops the job without waiting for the deadline.
pub(super) struct Guard {
    orders: UnixStream,
    started: Instant,
}

impl Guard {
    pub(super) fn start(mut groups: Groups) -> io::Result<Guard> {
        let (orders, mut received) = UnixStream::pair()?;
        orders.set_nonblocking(true)?;
        let started = Instant::now();
        let lock = getpid();

        let work = || {
            // SAFETY: this is the child's copy of the descriptor, which it never uses or drops.
            unsafe { nix::libc::close(orders.as_raw_fd()) };
            // SIGKILL and SIGSTOP cannot be blocked, and are often sent to a whole process group.
            let _ = setsid();

            let order =
                last_order(&mut received, started, |order| find_groups(order, lock, &mut groups));
            if order.group != Order::NONE.group {
                stop(order, lock, &mut groups, order.time_left(started));
            }
        };
        // SAFETY: `work` only makes system calls, and keeps its data on the stack.
        unsafe { run_in_child(c"lock-guard", work) }?;
        Ok(Guard { orders, started })
    }

    /// Replaces the guard's order.
    pub(super) fn kill_at(&mut self, group: Pid, deadline: Instant) {
        let after = deadline.saturating_duration_since(self.started);
        let after_millis = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
        self.send(Order { group: group.as_raw(), after_millis });
    }

    /// Withdraws the guard's order.
    pub(super) fn dismiss(&mut self) {
        self.send(Order::NONE);
    }

    fn send(&mut self, order: Order) {
        // If the guard is gone, this process still stops the job itself.
        let _ = order.write(&mut self.orders);
    }
}

/// Receives orders until a deadline passes or the connection closes. Calls `search` regularly meanwhile.
fn last_order(orders: &mut UnixStream, started: Instant, mut search: impl FnMut(Order)) -> Order {
    let mut order = Order::NONE;
    loop {
        let timeout = order.time_left(started).min(SEARCH_PAUSE);
        let timeout = PollTimeout::try_from(timeout).unwrap_or(PollTimeout::ZERO);
        if poll(&mut [PollFd::new(orders.as_fd(), PollFlags::POLLIN)], timeout) == Ok(1) {
            let Ok(next) = Order::read(orders) else { return order };
            order = next;
        } else if order.time_left(started).is_zero() {
            return order;
        } else if order.group != Order::NONE.group {
            search(order);
        }
    }
}

fn find_groups(order: Order, lock: Pid, groups: &mut Groups) {
    let command = Pid::from_raw(order.group);
    groups.add(command);
    groups.add_descendants(command, None);
    // While `lock` lives, it has adopted the command's orphans.
    if getppid() == lock {
        groups.add_descendants(lock, None);
    }
    groups.retain_living();
}

fn stop(order: Order, lock: Pid, groups: &mut Groups, time_left: Duration) {
    find_groups(order, lock, groups);
    if !time_left.is_zero() {
        groups.send(Signal::SIGTERM);
        std::thread::sleep(ORPHAN_GRACE.min(time_left));
        find_groups(order, lock, groups);
    }
    groups.send(Signal::SIGKILL);
}
