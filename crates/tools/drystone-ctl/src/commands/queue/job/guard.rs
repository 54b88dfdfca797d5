//! A process that kills a job on time, even if this process is suspended or killed.
#![expect(unsafe_code, reason = "there is no safe way to fork")]

use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, SigmaskHow, Signal, killpg};
use nix::unistd::{ForkResult, Pid, fork, setsid};

/// The time between SIGTERM and SIGKILL once `lock` has died. It lets `sudo` or `docker run` pass the signal on.
const ORPHAN_GRACE: Duration = Duration::from_secs(1);

/// Which group to kill, and when. The time counts from an instant that both processes know.
#[derive(Clone, Copy)]
struct Order {
    group: i32,
    after_millis: u64,
}

impl Order {
    const NONE: Order = Order { group: 0, after_millis: u64::MAX };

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
    pub(super) fn start() -> io::Result<Guard> {
        let (orders, mut received) = UnixStream::pair()?;
        orders.set_nonblocking(true)?;
        let started = Instant::now();

        // The guard keeps all signals blocked, so it survives those meant for `lock`, and runs no inherited handler.
        let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
        // SAFETY: the child only makes system calls. It allocates no memory, takes no lock, and never returns.
        let forked = unsafe { fork() };
        if let Ok(ForkResult::Child) = forked {
            drop(orders);
            // SIGKILL and SIGSTOP cannot be blocked, and are often sent to a whole process group.
            let _ = setsid();
            keep_watch(&mut received, started);
            // SAFETY: `_exit` has no preconditions. Unlike `exit`, it runs none of the parent's cleanup.
            unsafe { nix::libc::_exit(0) };
        }
        mask.thread_set_mask()?;

        forked?;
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

/// The life of the guard process.
fn keep_watch(orders: &mut UnixStream, started: Instant) {
    let time_left =
        |order: Order| Duration::from_millis(order.after_millis).saturating_sub(started.elapsed());

    // Follow the orders until a deadline passes or the connection closes.
    let mut order = Order::NONE;
    loop {
        let timeout = PollTimeout::try_from(time_left(order)).unwrap_or(PollTimeout::MAX);
        if poll(&mut [PollFd::new(orders.as_fd(), PollFlags::POLLIN)], timeout) == Ok(1) {
            let Ok(next) = Order::read(orders) else { break };
            order = next;
        } else if time_left(order).is_zero() {
            break;
        }
    }

    if order.group != Order::NONE.group {
        let group = Pid::from_raw(order.group);
        let grace = ORPHAN_GRACE.min(time_left(order));
        if !grace.is_zero() {
            let _ = killpg(group, Signal::SIGTERM);
            std::thread::sleep(grace);
        }
        let _ = killpg(group, Signal::SIGKILL);
    }
}
