//! Transfer of a member's whole state between two Drystone members.

pub(crate) mod dir;
pub(crate) mod etcd;
pub(crate) mod frame;
pub(crate) mod receive;
pub(crate) mod send;
