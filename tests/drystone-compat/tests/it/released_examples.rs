//! The examples of d6815dc, unchanged. They are compiled, and not run.

#![allow(warnings, clippy::all, reason = "the programs of a release are not changed")]

#[rustfmt::skip]
#[path = "../data/d6815dc/examples/api_wire.rs"]
mod api_wire;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/archive_objects.rs"]
mod archive_objects;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/auth_roles.rs"]
mod auth_roles;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/backend_crash.rs"]
mod backend_crash;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/bench_bench.rs"]
mod bench_bench;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/bolt_contents.rs"]
mod bolt_contents;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/bolt_write_and_read.rs"]
mod bolt_write_and_read;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/client_put_and_watch.rs"]
mod client_put_and_watch;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/config_check.rs"]
mod config_check;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/ctl_ctl.rs"]
mod ctl_ctl;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/gateway_curl.rs"]
mod gateway_curl;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/http2_hello.rs"]
mod http2_hello;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/http2_one_request.rs"]
mod http2_one_request;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/lease_lifetime.rs"]
mod lease_lifetime;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/machine_replay.rs"]
mod machine_replay;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/member_single.rs"]
mod member_single;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/mvcc_time_travel.rs"]
mod mvcc_time_travel;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/peer_two_members.rs"]
mod peer_two_members;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/raft_election.rs"]
mod raft_election;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/raft_three_replicas.rs"]
mod raft_three_replicas;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/rocks_fill.rs"]
mod rocks_fill;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/server_embedded.rs"]
mod server_embedded;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/snapshot_keys.rs"]
mod snapshot_keys;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/testing_failover.rs"]
mod testing_failover;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/testing_find_bug.rs"]
mod testing_find_bug;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/types_ranges.rs"]
mod types_ranges;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/wal_survive.rs"]
mod wal_survive;
#[rustfmt::skip]
#[path = "../data/d6815dc/examples/watch_slow_reader.rs"]
mod watch_slow_reader;
