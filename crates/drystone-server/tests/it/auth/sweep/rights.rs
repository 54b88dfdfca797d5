//! A reference model: which user could read and write which key at which time.
//!
//! A change takes effect at some time between its request and its response. So a response is
//! checked against several states: from the newest one that was acknowledged when the request was
//! sent, to the newest one that was requested when the response arrived.

use super::marks::{AREAS, MARKED, Marks};
use drystone_api::authpb::{Permission, permission::Type};
use parking_lot::RwLock;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Users besides root.
pub(super) const USERS: usize = 5;
pub(super) const ROLES: usize = 6;

/// The user of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Who {
    Root,
    User(usize),
    /// A client without a token.
    Anonymous,
}

/// The marked names that each user may read and write: one bit for each.
#[derive(Clone, Debug, Default)]
struct State {
    read: [u64; USERS],
    write: [u64; USERS],
}

impl State {
    fn may_read(&self, who: Who, key: usize) -> bool {
        match who {
            Who::Root => true,
            Who::User(user) => self.read[user] >> key & 1 == 1,
            Who::Anonymous => false,
        }
    }

    fn may_write(&self, who: Who, key: usize) -> bool {
        match who {
            Who::Root => true,
            Who::User(user) => self.write[user] >> key & 1 == 1,
            Who::Anonymous => false,
        }
    }
}

/// All states in their order.
#[derive(Debug)]
pub(super) struct Rights {
    states: RwLock<Vec<State>>,
    answered: AtomicUsize,
}

impl Rights {
    pub(super) fn new() -> Self {
        Self { states: RwLock::new(vec![State::default()]), answered: AtomicUsize::new(0) }
    }

    /// The newest acknowledged state.
    pub(super) fn answered(&self) -> usize {
        self.answered.load(Ordering::SeqCst)
    }

    /// The newest requested state, which may apply already.
    pub(super) fn requested(&self) -> usize {
        self.states.read().len() - 1
    }

    /// Records a change that is about to be requested.
    pub(super) fn begin_change(&self, model: &Model, marks: &Marks) {
        self.states.write().push(model.state(marks));
    }

    /// Records that the newest change was acknowledged.
    pub(super) fn answer(&self) {
        self.answered.store(self.requested(), Ordering::SeqCst);
    }

    /// Whether `who` could read the key at any time since a state.
    pub(super) fn could_read(&self, who: Who, key: usize, since: usize) -> bool {
        self.states.read()[since..].iter().any(|state| state.may_read(who, key))
    }

    pub(super) fn could_write(&self, who: Who, key: usize, since: usize) -> bool {
        self.states.read()[since..].iter().any(|state| state.may_write(who, key))
    }
}

/// The key range of a permission.
type Bounds = (String, String);

/// Roles with their permissions, and users with their roles.
#[derive(Clone, Debug)]
pub(super) struct Model {
    pub(super) roles: Vec<BTreeMap<Bounds, Type>>,
    pub(super) users: Vec<BTreeSet<usize>>,
}

impl Model {
    pub(super) fn new() -> Self {
        Self { roles: vec![BTreeMap::new(); ROLES], users: vec![BTreeSet::new(); USERS] }
    }

    fn state(&self, marks: &Marks) -> State {
        let mut state = State::default();
        for (user, roles) in self.users.iter().enumerate() {
            for (ends, kind) in roles.iter().flat_map(|role| &self.roles[*role]) {
                for key in (0..MARKED).filter(|key| covers(ends, &marks.span(*key))) {
                    state.read[user] |= u64::from(*kind != Type::Write) << key;
                    state.write[user] |= u64::from(*kind != Type::Read) << key;
                }
            }
        }
        state
    }
}

fn covers((key, end): &Bounds, (first, past): &Bounds) -> bool {
    let below = match end.as_str() {
        "" => *past == format!("{key}\0"),
        "\0" => true,
        end => past.as_str() <= end,
    };
    key <= first && below
}

/// A permission for one plain key, one or several areas, or everything from an area on.
pub(super) fn permission(random: &mut StdRng, marks: &Marks) -> Permission {
    let area = random.random_range(0..AREAS.len());
    let begin = format!("{}/", AREAS[area]);
    let (key, end) = match random.random_range(0..12) {
        0..6 => (begin, format!("{}0", AREAS[area])),
        6..10 => (marks.name(Marks::plain(random)), String::new()),
        10 => (begin, format!("{}0", AREAS[random.random_range(area..AREAS.len())])),
        _ => (begin, "\0".to_owned()),
    };
    let kind = [Type::Read, Type::Write, Type::Readwrite][random.random_range(0..3)];
    Permission { perm_type: kind.into(), key: key.into(), range_end: end.into() }
}
