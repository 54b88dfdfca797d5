//! Takes the old members' alarms out of a state of the archive.
//!
//! An alarm is a log entry, so the newest state has the very alarm that made the operator restore. It is
//! about a member's disk, which the new cluster does not have. The state itself has passed the checks of
//! the replay, and a new member that is damaged or full raises its own alarm.

use drystone_backend::{Backend, Batch};
use drystone_machine::{Alarms, RaisedBy};

/// `store` is the temporary one of the replay.
pub(super) fn clear(store: &dyn Backend) -> anyhow::Result<()> {
    let mut alarms = Alarms::load(store)?;
    let mut batch = Batch::new();
    for (member, alarm) in alarms.list(None).collect::<Vec<_>>() {
        alarms.deactivate(member, alarm, RaisedBy::Operator, &mut batch);
        eprintln!("note: dropped the {} alarm of former member {member}", alarm.name());
    }
    if !batch.is_empty() {
        store.write(&batch)?;
        store.flush()?;
    }
    Ok(())
}
