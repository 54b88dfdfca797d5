//! The messages of panics.
//!
//! A panic of a member is a finding like any other. Its place is known to the panic hook alone,
//! which is one for the whole process: a program that looks for findings calls [`capture_panics`]
//! once, and every thread then keeps its last message instead of printing it.

use std::any::Any;
use std::cell::RefCell;

thread_local! {
    static LAST: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Keeps the messages of panics instead of printing them, in the whole process from now on.
pub fn capture_panics() {
    std::panic::set_hook(Box::new(|info| {
        let (file, line) = info.location().map_or(("somewhere", 0), |it| (it.file(), it.line()));
        LAST.set(Some(format!("{}:{line}: {}", short(file), payload_text(info.payload()))));
    }));
}

/// The panic that was just caught in this thread: its file, its line and its text.
pub(crate) fn caught(payload: &(dyn Any + Send)) -> String {
    LAST.take().unwrap_or_else(|| format!("somewhere: {}", payload_text(payload)))
}

/// A file's path from its crate on, which is the same on every machine.
fn short(file: &str) -> String {
    let from = file.rfind("drystone-").map_or(file, |at| &file[at..]);
    let parts: Vec<&str> = from.rsplit('/').take(4).collect();
    parts.into_iter().rev().collect::<Vec<_>>().join("/")
}

fn payload_text(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| payload.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "a panic without a message".to_owned())
}
