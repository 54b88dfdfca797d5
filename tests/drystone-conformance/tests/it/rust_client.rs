//! `drystone-client` on Drystone and on etcd. `ETCD_BIN` selects another etcd.

#![cfg(test)]

mod concurrency;
mod connection;
mod go;
mod keys;
mod naming;

use drystone_client::{Keys, Kv, Session};
use drystone_cluster::{Cluster, Launch, Program};
use std::time::Duration;

/// Limit on a case, which would hang if it went wrong.
const HANG_MAX: Duration = Duration::from_secs(300);

async fn start(program: &Program) -> (Cluster, Kv) {
    let launch = Launch { flags: vec!["--bcrypt-cost=4".to_owned()], ..Launch::of(1) };
    let cluster = Cluster::start(program, &launch).await.unwrap();
    let kv = cluster.client().kv();
    (cluster, kv)
}

async fn session(kv: &Kv) -> Session {
    kv.session(HANG_MAX).await.unwrap()
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    while !holds().await {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

async fn until_count(kv: &Kv, prefix: &str, count: i64) {
    until(async || kv.range(Keys::prefix(prefix)).count_only().await.unwrap().count == count).await;
}

macro_rules! cases {
    ($($module:ident::$case:ident $(with $go:literal)?,)*) => {
        cases!(drystone: $($module::$case $(with $go)?,)*);
        cases!(etcd: $($module::$case $(with $go)?,)*);
    };
    ($server:ident: $($module:ident::$case:ident $(with $go:literal)?,)*) => {
        mod $server {
            use super::*;
            $(
                #[tokio::test]
                async fn $case() {
                    let program = Program::$server().unwrap();
                    // With an empty cache, Go's compiler alone can take longer than the limit.
                    $(crate::clients::go_program($go.as_ref()).await;)?
                    tokio::time::timeout(HANG_MAX, $module::$case(&program)).await.unwrap();
                }
            )*
        }
    };
}

cases! {
    concurrency::keys_end_with_their_session,
    concurrency::a_lock_excludes_sessions_and_tasks,
    concurrency::a_waiter_that_gives_up_leaves_the_line,
    concurrency::a_patient_waiter_outlasts_an_outage_and_a_holder_does_not,
    concurrency::a_patient_session_outlives_a_frozen_follower,
    concurrency::observers_see_each_leader,
    concurrency::barriers_make_all_wait,
    concurrency::a_queue_gives_each_item_once_and_in_order,
    concurrency::each_isolation_level_has_its_conflicts,
    connection::endpoints_follow_the_member_list,
    connection::calls_and_streams_renew_their_token,
    connection::a_new_certificate_is_used_without_a_new_client,
    connection::unread_streams_hold_up_nothing_and_lose_nothing,
    concurrency::a_transaction_takes_leases_and_conditions,
    keys::a_cache_catches_up_with_writes_that_cause_no_event,
    naming::go_and_rust_find_each_other_and_share_a_read_write_lock with "./naming",
    naming::a_channel_takes_turns_and_leaves_instances_that_die,
    naming::an_instance_is_registered_again_after_its_lease_is_lost,
    keys::copies_follow_a_cluster_that_has_gone_back,
    naming::calls_avoid_an_instance_that_shuts_down,
    keys::a_list_begins_again_after_a_compaction,
    keys::values_are_read_as_json_wherever_they_appear,
    concurrency::readers_share_a_lock_and_do_not_pass_a_writer,
    concurrency::two_terms_with_one_value_differ,
    connection::tls_comes_from_memory,
    go::go_and_rust_take_turns with "./contend",
    keys::a_namespace_has_only_its_own_keys,
    keys::conditions_compare_their_fields,
    keys::pages_are_of_one_revision,
    keys::a_watch_resumes_and_says_what_it_missed,
    keys::a_cache_sees_own_writes_at_once_and_keeps_its_limit,
}
