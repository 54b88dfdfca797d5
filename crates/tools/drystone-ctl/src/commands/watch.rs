//! `watch`: prints events of one watch, or of several that are started with `-i`.

use std::io::{BufRead, Write as _};
use std::process::{Command as Process, Stdio};

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_client::raw::Watch;
use drystone_client::{Error, WatchOptions};
use drystone_go::flags::{self, Line};
use tokio::sync::mpsc;

use super::range::bounds;
use crate::context::{Context, ENV_WATCH_KEY, ENV_WATCH_RANGE_END, Limit, Session};
use crate::exit::{Exit, Failure, call_message};
use crate::go;
use crate::io::read_line;
use crate::print::{Answer, RPC};
use crate::tree::WatchFlags;

#[cfg(test)]
mod tests;

/// What to watch, and the command to run for each event.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WatchCommand {
    key: Bytes,
    range_end: Bytes,
    command: Vec<Vec<u8>>,
}

const PREFIX_WITH_END: &str = "`range_end` and `--prefix` are mutually exclusive";
const BAD_COUNT: &str = "bad number of arguments";

pub(crate) async fn watch(
    context: &mut Context<'_>,
    interactive: bool,
    flags: &WatchFlags,
) -> Result<Exit, Failure> {
    let env = WatchEnv::read(context);
    let order = match interactive {
        true => None,
        false => {
            let order = order(flags, &context.line, &env).map_err(Failure::arguments)?;
            Some(order.ok_or_else(|| Failure::arguments(PREFIX_WITH_END))?)
        }
    };
    let settings = context.settings(RPC, Limit::None, true)?;
    let session = context.open(&settings).await?;
    let mut running = Running::new();
    match order {
        Some(order) => {
            running.start(&session, flags, order);
            follow(context, &session, &mut running).await
        }
        None => run_interactive(context, &session, &env, &mut running).await,
    }
}

/// The key and range end from the environment.
#[derive(Clone, Debug, Default)]
struct WatchEnv {
    key: Option<String>,
    range_end: Option<String>,
}

impl WatchEnv {
    fn read(context: &Context<'_>) -> WatchEnv {
        let variable = |name: &str| context.io.env.get(name).filter(|v| !v.is_empty()).cloned();
        WatchEnv { key: variable(ENV_WATCH_KEY), range_end: variable(ENV_WATCH_RANGE_END) }
    }
}

/// Combines arguments and environment. Returns `None` for the mistake in [`PREFIX_WITH_END`], after which an interactive
/// session goes on.
fn order(flags: &WatchFlags, line: &Line, env: &WatchEnv) -> Result<Option<WatchCommand>, String> {
    let split = line.dash.unwrap_or(line.args.len());
    let (keys, command) = line.args.split_at(split);
    if line.dash.is_some() && command.is_empty() {
        return Err(format!("{BAD_COUNT} (found separator --, but no commands)"));
    }
    let prefix = flags.prefix;
    let (key, end) = match (keys, &env.key) {
        ([], None) => match &env.range_end {
            Some(end) => {
                let end = go::quote(end.as_bytes());
                return Err(format!(
                    "{ENV_WATCH_KEY} is empty but got {ENV_WATCH_RANGE_END}={end}"
                ));
            }
            None => return Err(BAD_COUNT.to_owned()),
        },
        ([], Some(key)) => (key.as_bytes(), env.range_end.as_ref().map(String::as_bytes)),
        ([_, ..], Some(_)) => {
            return Err(format!("{BAD_COUNT} (found conflicting environment key)"));
        }
        ([key], None) => (key.as_slice(), None),
        ([key, end], None) => (key.as_slice(), Some(end.as_slice())),
        (_, None) => return Err(BAD_COUNT.to_owned()),
    };
    if prefix && end.is_some() {
        return Ok(None);
    }
    let (key, range_end) = bounds(key, end, prefix, false);
    Ok(Some(WatchCommand { key, range_end, command: command.to_vec() }))
}

/// An event of a watch, with the command to run for it.
struct WatchNotice {
    command: Vec<Vec<u8>>,
    result: Result<pb::WatchResponse, Error>,
}

/// The watches of one run; each has a task, which waits while its events are not printed.
struct Running {
    out: mpsc::Sender<WatchNotice>,
    happened: mpsc::Receiver<WatchNotice>,
    progress: Vec<mpsc::Sender<()>>,
}

impl Running {
    fn new() -> Running {
        let (out, happened) = mpsc::channel(1);
        Running { out, happened, progress: Vec::new() }
    }

    fn start(&mut self, session: &Session, flags: &WatchFlags, order: WatchCommand) {
        let request = pb::WatchCreateRequest {
            key: order.key,
            range_end: order.range_end,
            start_revision: flags.rev.max(0),
            progress_notify: flags.progress_notify,
            prev_kv: flags.prev_kv,
            ..Default::default()
        };
        let options = WatchOptions { require_leader: true, created_notify: false };
        let watch = session.client.watch(request, options);
        let (progress, progress_requests) = mpsc::channel(1);
        self.progress.retain(|progress| !progress.is_closed());
        self.progress.push(progress);
        tokio::spawn(drive(watch, progress_requests, self.out.clone(), order.command));
    }

    fn request_progress(&self) {
        for progress in &self.progress {
            // A full channel already contains a request.
            let _ = progress.try_send(());
        }
    }
}

async fn drive(
    mut watch: Watch,
    mut progress_requests: mpsc::Receiver<()>,
    out: mpsc::Sender<WatchNotice>,
    command: Vec<Vec<u8>>,
) {
    loop {
        let result = tokio::select! {
            Some(()) = progress_requests.recv() => {
                watch.request_progress();
                continue;
            }
            result = watch.next() => result,
        };
        let Some(result) = result.transpose() else { return };
        let last = result.is_err();
        let gone = out.send(WatchNotice { command: command.clone(), result }).await.is_err();
        if last || gone {
            return;
        }
    }
}

/// Prints the events of one watch until it ends.
async fn follow(
    context: &mut Context<'_>,
    session: &Session,
    running: &mut Running,
) -> Result<Exit, Failure> {
    while let Some(happened) = running.happened.recv().await {
        if print(context, session, happened)? {
            break;
        }
    }
    Err(Failure::new(Exit::INTERRUPTED, "watch is canceled by the server"))
}

/// Reads commands from standard input while events are printed.
async fn run_interactive(
    context: &mut Context<'_>,
    session: &Session,
    env: &WatchEnv,
    running: &mut Running,
) -> Result<Exit, Failure> {
    let stdin = std::mem::replace(&mut context.io.stdin, Box::new(std::io::empty()));
    let mut lines = read_lines(stdin);
    loop {
        tokio::select! {
            Some(happened) = running.happened.recv() => {
                print(context, session, happened)?;
            }
            line = lines.recv() => {
                let error = match line {
                    Some(Ok(line)) => {
                        execute_line(context, session, env, running, &line)?;
                        continue;
                    }
                    Some(Err(error)) => error.to_string(),
                    None => "EOF".to_owned(),
                };
                return Err(Failure::input(format!("error reading watch request line: {error}")));
            }
        }
    }
}

/// The lines of a blocking stream, read on a thread of its own.
fn read_lines(mut input: Box<dyn BufRead + Send>) -> mpsc::Receiver<std::io::Result<Vec<u8>>> {
    let (out, lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        while let Some(line) = read_line(&mut input).transpose() {
            let failed = line.is_err();
            if out.blocking_send(line).is_err() || failed {
                return;
            }
        }
    });
    lines
}

/// Executes one line of `watch -i`.
fn execute_line(
    context: &mut Context<'_>,
    session: &Session,
    env: &WatchEnv,
    running: &mut Running,
    line: &[u8],
) -> Result<(), Failure> {
    let shown = String::from_utf8_lossy(line).into_owned();
    let args = go::split_args(line).ok_or_else(|| Failure::input("invalid syntax"))?;
    match args.first().map(Vec::as_slice) {
        None => context.err(format!("Invalid command: {shown} (watch and progress supported)")),
        Some(b"progress") => running.request_progress(),
        Some(b"watch") if args.len() < 2 && env.key.is_none() => {
            context.err(format!("Invalid command {shown} (command type or key is not provided)"));
        }
        Some(b"watch") => {
            let line = flags::read::<WatchFlags>(&args[1..])
                .map_err(|error| Failure::arguments(error.to_string()))?;
            let flags = line.parse();
            match order(&flags, &line, env).map_err(Failure::arguments)? {
                Some(order) => running.start(session, &flags, order),
                None => context.err(format!("Invalid command {shown} ({PREFIX_WITH_END})")),
            }
        }
        Some(_) => context.err(format!("Invalid command {shown} (only support watch)")),
    }
    Ok(())
}

/// Prints an event and runs the command; returns whether the watch has ended.
fn print(
    context: &mut Context<'_>,
    session: &Session,
    happened: WatchNotice,
) -> Result<bool, Failure> {
    let response = match happened.result {
        Ok(response) => response,
        Err(error) => {
            context.err(format!("watch was canceled ({})", call_message(&error)));
            return Ok(true);
        }
    };
    if response.canceled {
        context.err(format!("watch was canceled ({})", cancel_reason(&response)));
    } else if response.events.is_empty() {
        let revision = response.revision();
        context.out(format!("progress notify: {revision}\n"))?;
    }
    context.show(session, Answer::Watch(&response))?;
    if !happened.command.is_empty() {
        execute(context, &happened.command, &response)?;
    }
    Ok(response.canceled)
}

fn cancel_reason(response: &pb::WatchResponse) -> String {
    if response.compact_revision != 0 {
        return "etcdserver: mvcc: required revision has been compacted".to_owned();
    }
    if response.cancel_reason.is_empty() {
        return "etcdserver: mvcc: required revision is a future revision".to_owned();
    }
    // etcd's client formats the reason as an error of gRPC only if the watch had begun.
    if response.created {
        return response.cancel_reason.clone();
    }
    call_message(&Error::Server {
        code: drystone_client::Code::FailedPrecondition,
        message: response.cancel_reason.clone(),
    })
}

/// Runs the command for each event, one after the other.
fn execute(
    context: &mut Context<'_>,
    command: &[Vec<u8>],
    response: &pb::WatchResponse,
) -> Result<(), Failure> {
    use std::os::unix::ffi::OsStrExt as _;
    let args: Vec<&std::ffi::OsStr> =
        command.iter().map(|arg| std::ffi::OsStr::from_bytes(arg)).collect();
    let [program, args @ ..] = args.as_slice() else { return Ok(()) };
    let revision = response.revision();
    for event in &response.events {
        let kv = event.kv.clone().unwrap_or_default();
        context.io.stdout.flush()?;
        let status = Process::new(program)
            .args(args)
            .env("ETCD_WATCH_REVISION", revision.to_string())
            .env("ETCD_WATCH_EVENT_TYPE", go::quote(event.r#type().as_str_name().as_bytes()))
            .env("ETCD_WATCH_KEY", go::quote(&kv.key))
            .env("ETCD_WATCH_VALUE", go::quote(&kv.value))
            .stdin(Stdio::null())
            .status();
        let reason = match status {
            Ok(status) if status.success() => continue,
            Ok(status) => match status.code() {
                Some(code) => format!("exit status {code}"),
                None => status.to_string(),
            },
            Err(error) => {
                let reason = match error.kind() {
                    std::io::ErrorKind::NotFound => "no such file or directory".to_owned(),
                    _ => error.to_string(),
                };
                format!("fork/exec {}: {reason}", program.to_string_lossy())
            }
        };
        let shown: Vec<String> = command.iter().map(|arg| go::quote(arg)).collect();
        context.err(format!("command [{}] error ({reason})", shown.join(" ")));
        return Err(Failure::silent(Exit::ERROR));
    }
    Ok(())
}
