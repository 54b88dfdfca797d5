//! The client against servers that misbehave deliberately.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod calls;
mod fake;
mod lease;
mod slow_link;
mod srv;
mod watch;
