//! Says why a command finds no connection. Its calls are repeated for ever, or until a deadline whose
//! error names no cause.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use drystone_client::Client;
use drystone_client::raw::Transport;
use parking_lot::Mutex;

use crate::exit::{Exit, Failure};
use crate::print::log_line;

/// Time between two looks at the connections of a running command.
const INTERVAL: Duration = Duration::from_secs(3);

/// The connections of all clients of one command. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connections(Arc<Mutex<Vec<Transport>>>);

impl Connections {
    pub(crate) fn add(&self, client: &Client) {
        self.0.lock().push(client.transport());
    }

    /// For a command that shows their errors itself.
    pub(crate) fn stop_logging(&self) {
        self.0.lock().clear();
    }

    /// Runs a command. While it runs and when it has failed, logs each new error of a client that
    /// reaches no endpoint, in the form of etcd's client.
    pub(crate) async fn log_errors(
        &self,
        mut stderr: impl Write,
        command: impl Future<Output = Result<Exit, Failure>>,
    ) -> Result<Exit, Failure> {
        let mut logged = Vec::new();
        let mut log = |except: &str| {
            let errors = self.errors();
            for error in errors.iter().filter(|it| !logged.contains(*it) && !except.contains(*it)) {
                let line = log_line(&[
                    ("level", "warn"),
                    ("logger", "etcd-client"),
                    ("msg", "retrying of unary invoker failed"),
                    ("error", &format!("connection error: {error}")),
                ]);
                // If standard error is closed, the line is lost.
                let _ = writeln!(stderr, "{line}").and_then(|()| stderr.flush());
            }
            logged = errors;
        };
        let mut command = std::pin::pin!(command);
        let result = loop {
            match tokio::time::timeout(INTERVAL, &mut command).await {
                Ok(result) => break result,
                Err(_) => log(""),
            }
        };
        match &result {
            Ok(Exit::SUCCESS) => {}
            Ok(_) => log(""),
            Err(failure) => log(&failure.message),
        }
        result
    }

    pub(crate) fn errors(&self) -> Vec<String> {
        let mut errors: Vec<String> =
            self.0.lock().iter().filter_map(Transport::connection_errors).flatten().collect();
        errors.sort();
        errors.dedup();
        errors
    }
}

/// Standard error for both a command and [`Connections::log_errors`].
#[derive(Clone)]
pub(crate) struct SharedWriter(Arc<Mutex<Box<dyn Write + Send>>>);

impl SharedWriter {
    /// Takes over `writer`, which goes on working.
    pub(crate) fn share(writer: &mut Box<dyn Write + Send>) -> SharedWriter {
        let shared = SharedWriter(Arc::new(Mutex::new(Box::new(io::sink()))));
        *shared.0.lock() = std::mem::replace(writer, Box::new(shared.clone()));
        shared
    }

    /// The writer that was shared.
    pub(crate) fn take(self) -> Box<dyn Write + Send> {
        std::mem::replace(&mut *self.0.lock(), Box::new(io::sink()))
    }
}

impl Write for SharedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.lock().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_client::Config;

    #[tokio::test(start_paused = true)]
    async fn a_command_that_keeps_waiting_logs_the_cause_once() {
        let folder = tempfile::tempdir().unwrap();
        let endpoint = format!("unix://{}/none", folder.path().display());
        let client = Client::new(Config::parse([&endpoint]).unwrap()).unwrap();
        let connections = Connections::default();
        connections.add(&client);
        let command = async {
            client.transport().connect().await.unwrap_err();
            tokio::time::sleep(INTERVAL * 4).await;
            Ok(Exit::SUCCESS)
        };
        let mut log = Vec::new();
        connections.log_errors(&mut log, command).await.unwrap();
        let log = String::from_utf8(log).unwrap();
        assert_eq!(log.lines().count(), 1, "{log}");
        assert!(log.contains(&format!("{endpoint}: No such file or directory")), "{log}");
    }
}
