//! The settings that this member's proposals carry.

use drystone_config::Config;
use drystone_machine::{EntrySettings, FeatureLevel};

/// The settings that this member's flags give in a cluster at `level`. etcd rounds the minimum TTL down
/// to whole heartbeats first. The levels below [`FeatureLevel::ETCD_RULES`] do not.
pub(crate) fn settings(config: &Config, level: FeatureLevel) -> EntrySettings {
    if level < FeatureLevel::ETCD_RULES {
        return EntrySettings::new(config.learners_max, config.lease_ttl_seconds_min());
    }
    let millis = config.heartbeat_interval.as_millis() * (config.election_ticks as u128 * 3 / 2);
    EntrySettings::new(
        config.learners_max,
        i64::try_from(millis.div_ceil(1000)).unwrap_or(i64::MAX),
    )
}
