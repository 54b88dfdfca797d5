//! The signals that ask a program to end.

use crate::process::signal;
use std::io;
use tokio::signal::unix::{Signal, SignalKind};

/// SIGINT and SIGTERM. From the creation of this value on, they no longer end the process.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Installs the handlers. Call it within a runtime.
    ///
    /// # Errors
    /// A handler cannot be installed.
    pub fn new() -> io::Result<Self> {
        let interrupt = signal(SignalKind::interrupt())?;
        Ok(Self { interrupt, terminate: signal(SignalKind::terminate())? })
    }

    /// Waits for one, and returns which it was.
    pub async fn next(&mut self) -> SignalKind {
        tokio::select! {
            _ = self.interrupt.recv() => SignalKind::interrupt(),
            _ = self.terminate.recv() => SignalKind::terminate(),
        }
    }

    /// Waits for either.
    pub async fn received(&mut self) {
        self.next().await;
    }
}
