//! Runs the full-screen `top`: the terminal, its keys, and the measurements.

use std::io;
use std::mem::DropGuard;
use std::time::Duration;

use drystone_go::process::signal;
use drystone_inspect::{Cluster, Inspector, Load};
use futures::FutureExt as _;
use futures::future::{BoxFuture, pending};
use ratatui::crossterm::event::{self, Event, KeyEventKind};
use tokio::signal::unix::SignalKind;
use tokio::sync::mpsc;

use super::RETRY_PAUSE;
use super::draw::draw;
use super::state::{Effect, State};
use crate::exit::Failure;
use drystone_go::signals::Signals;

/// How soon the thread that reads keys notices the end.
const KEY_WAIT: Duration = Duration::from_millis(100);
const EVENTS_MAX: usize = 64;

pub(super) async fn run(
    inspector: &Inspector,
    mut state: State,
    signals: &mut Signals,
) -> Result<(), Failure> {
    let cluster = inspector.cluster()?;
    // Their default would leave the terminal in its raw mode.
    let mut hangup = signal(SignalKind::hangup())?;
    let mut quit = signal(SignalKind::quit())?;
    // Gives the terminal back, also after an error. It may be gone by then.
    let _restore = DropGuard::new((), |()| drop(ratatui::try_restore()));
    let mut terminal = ratatui::try_init()?;
    let (sender, mut events) = mpsc::channel(EVENTS_MAX);
    std::thread::Builder::new().name("keys".to_owned()).spawn(move || read_events(&sender))?;
    let mut measuring = measure(cluster, Duration::ZERO).boxed();
    let mut reading: BoxFuture<'_, String> = pending().boxed();
    loop {
        terminal.draw(|frame| draw(frame, &state))?;
        tokio::select! {
            () = signals.received() => return Ok(()),
            _ = hangup.recv() => return Ok(()),
            _ = quit.recv() => return Ok(()),
            load = &mut measuring => {
                measuring = measure(cluster, if load.is_ok() { Duration::ZERO } else { RETRY_PAUSE }).boxed();
                match load {
                    Ok(load) => state.add(load),
                    Err(error) => state.error = Some(error.to_string()),
                }
            }
            text = &mut reading => {
                reading = pending().boxed();
                state.page.iter_mut().for_each(|page| page.text.clone_from(&text));
            }
            event = events.recv() => {
                let Some(event) = event.transpose()? else { return Ok(()) };
                // Any other event, such as a new size, only draws again.
                let key = event.as_key_event().filter(|key| key.kind != KeyEventKind::Release);
                match key.and_then(|key| state.press(key)) {
                    Some(Effect::Quit) => return Ok(()),
                    Some(Effect::Read(request)) => {
                        state.show_page(&request.title(), "Reading…");
                        reading = async move { request.read(inspector).await.unwrap_or_else(|error| format!("Error: {error}")) }.boxed();
                    }
                    None if state.page.is_none() => reading = pending().boxed(),
                    None => {}
                }
            }
        }
    }
}

async fn measure(cluster: &Cluster, pause: Duration) -> drystone_inspect::Result<Load> {
    tokio::time::sleep(pause).await;
    cluster.load().await
}

fn read_events(events: &mpsc::Sender<io::Result<Event>>) {
    while !events.is_closed() {
        let event =
            event::poll(KEY_WAIT).and_then(|is_ready| is_ready.then(event::read).transpose());
        let has_failed = event.is_err();
        if event.transpose().is_some_and(|event| events.blocking_send(event).is_err()) || has_failed
        {
            return;
        }
    }
}
