//! A state machine that holds all commands, one after the other, in memory or on a simulated disk.

use drystone_raft_wal::{Applied, Bytes, DiskState, Entry, Pieces, StateMachine};
use std::cell::RefCell;
use std::io;
use std::rc::Rc;

/// What survives a crash of a history on disk.
pub(crate) type Files = Rc<RefCell<(Vec<u8>, Applied)>>;

#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) commands: Vec<u8>,
    applied: Applied,
    files: Option<Files>,
    import: Vec<u8>,
}

impl History {
    pub(crate) fn open(files: Option<&Files>) -> Self {
        let (commands, applied) = files.map(|it| it.borrow().clone()).unwrap_or_default();
        Self { commands, applied, files: files.cloned(), import: Vec::new() }
    }

    /// A store also flushes by itself.
    pub(crate) fn sync(&self) {
        if let Some(files) = &self.files {
            files.replace((self.commands.clone(), self.applied));
        }
    }
}

impl StateMachine for History {
    fn apply(&mut self, entry: &Entry) {
        self.commands.extend(&entry.data);
        self.applied = Applied { index: entry.index, term: entry.term };
    }

    fn snapshot(&self) -> Bytes {
        assert!(self.files.is_none());
        self.commands.clone().into()
    }

    fn restore(&mut self, snapshot: Bytes) -> io::Result<()> {
        assert!(self.files.is_none());
        self.commands = snapshot.into();
        Ok(())
    }

    /// The context is as long as the longest history was when the read began.
    fn read_ready(&mut self, context: Bytes) {
        assert!(self.commands.len() >= context.len(), "a stale read");
    }

    fn on_disk(&mut self) -> Option<&mut dyn DiskState> {
        self.files.is_some().then_some(self)
    }
}

impl DiskState for History {
    fn applied(&self) -> Applied {
        self.applied
    }

    fn flush(&mut self, applied: Applied) -> io::Result<()> {
        assert!(applied >= self.applied);
        self.applied = applied;
        self.sync();
        Ok(())
    }

    fn export(&mut self) -> io::Result<Pieces> {
        let Applied { index, term } = self.applied;
        let all = [&self.commands[..], &index.0.to_be_bytes(), &term.0.to_be_bytes()].concat();
        let pieces = Vec::from_iter(all.chunks(100).map(|it| Ok(Bytes::copy_from_slice(it))));
        Ok(Box::new(pieces.into_iter()))
    }

    fn begin_import(&mut self) -> io::Result<()> {
        self.import.clear();
        Ok(())
    }

    fn import(&mut self, piece: Bytes) -> io::Result<()> {
        self.import.extend(piece);
        Ok(())
    }

    fn finish_import(&mut self) -> io::Result<()> {
        let (rest, term) = self.import.split_last_chunk().unwrap();
        let (commands, index) = rest.split_last_chunk().unwrap();
        let mut applied = Applied::default();
        (applied.index.0, applied.term.0) = (u64::from_be_bytes(*index), u64::from_be_bytes(*term));
        self.commands = commands.to_vec();
        self.flush(applied)
    }
}
