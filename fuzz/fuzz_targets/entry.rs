//! The data of log entries, with what only etcd writes: requests of v2, any names, any depth.

#![no_main]

use drystone_backend::{Backend as _, Batch, MemBackend};
use drystone_machine::{Author, Machine, MachineConfig, Migration};
use drystone_types::{Entry, LogIndex};
use libfuzzer_sys::fuzz_target;
use std::sync::Arc;
use std::time::Duration;

fuzz_target!(|data: &[u8]| {
    let (store, mut batch) = (Arc::new(MemBackend::new()), Batch::new());
    Migration::begin(&mut batch);
    store.write(&batch).expect("a store in memory");
    let mut machine = Machine::open(store, MachineConfig::default()).expect("an empty store");
    let entry = Entry { index: LogIndex(1), data: data.to_vec().into(), ..Entry::default() };
    assert!(Author::of(data).name.len() <= data.len());
    let _ = machine.apply(&[entry], Duration::ZERO);
});
