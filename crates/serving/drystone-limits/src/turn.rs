//! Work that calls do in their connection's task, where it delays the worker's other connections.

use std::cell::Cell;

thread_local! {
    static KEYS: Cell<usize> = const { Cell::new(0) };
}

/// Notes that the call which is being polled examines so many keys.
pub fn examine(keys: usize) {
    KEYS.set(KEYS.get().saturating_add(keys));
}

/// The keys that this thread has examined since the last call.
pub fn take_examined() -> usize {
    KEYS.take()
}
