//! Freezes a disk now and then.

use crate::volume::{Freeze, Volume};
use parking_lot::{Condvar, Mutex};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

/// The disk works for this long between two freezes, and before the first.
const WORKS: Duration = Duration::from_secs(5);

/// Freezes a file system again and again until it is ended.
pub(super) struct Stalls {
    ended: Arc<(Mutex<bool>, Condvar)>,
    thread: Option<JoinHandle<anyhow::Result<u32>>>,
}

impl Stalls {
    pub(super) fn begin(volume: &Volume, each: Duration) -> anyhow::Result<Stalls> {
        let ended = Arc::new((Mutex::new(false), Condvar::new()));
        let root = volume.root().to_owned();
        let thread = std::thread::Builder::new().name("stalls".to_owned()).spawn({
            let ended = ended.clone();
            move || {
                let mut count = 0;
                while !waited(&ended, WORKS) {
                    let held = Freeze::begin(&root)?;
                    count += 1;
                    eprintln!("rejoin: the disk is frozen for {each:?}");
                    waited(&ended, each);
                    held.thaw()?;
                }
                Ok(count)
            }
        })?;
        Ok(Stalls { ended, thread: Some(thread) })
    }

    /// Ends it; how often the disk was frozen.
    pub(super) fn end(mut self) -> anyhow::Result<u32> {
        self.join().unwrap_or(Ok(0))
    }

    fn join(&mut self) -> Option<anyhow::Result<u32>> {
        let (ended, changed) = &*self.ended;
        *ended.lock() = true;
        changed.notify_all();
        self.thread.take()?.join().ok()
    }
}

impl Drop for Stalls {
    fn drop(&mut self) {
        if let Some(Err(error)) = self.join() {
            eprintln!("rejoin: the disk could not be frozen: {error:#}");
        }
    }
}

/// Waits until the end, or for `time`; whether it is the end.
fn waited((ended, changed): &(Mutex<bool>, Condvar), time: Duration) -> bool {
    let mut ended = ended.lock();
    changed.wait_while_for(&mut ended, |ended| !*ended, time);
    *ended
}
