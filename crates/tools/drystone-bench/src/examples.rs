//! The examples in `--help`.

pub(crate) const BENCH: &str = "\
Examples:
  # Write for 30 seconds, then delete the keys that were written
  drystone bench put --endpoints 127.0.0.1:2379 --duration 30s --clean

  # Measure reads on a three-member cluster
  drystone bench range --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379

  # Connect with a client certificate
  drystone bench put --endpoints https://10.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key";

pub(crate) const PUT: &str = "\
Examples:
  # Write 4 KiB values with 256 clients, then delete the keys that were written
  drystone bench put --endpoints 127.0.0.1:2379 --val-size 4KiB --clients 256 --duration 30s --clean";

pub(crate) const RANGE: &str = "\
Examples:
  # Create 10,000 keys if they are missing, then read them for 30 seconds
  drystone bench range --endpoints 127.0.0.1:2379 --keys 10000 --duration 30s";

pub(crate) const TXN: &str = "\
Examples:
  # Measure update latency at a fixed 1,000 requests per second
  drystone bench txn --endpoints 127.0.0.1:2379 --rate 1000 --duration 30s";

pub(crate) const LIST: &str = "\
Examples:
  # Read 10,000 keys in a single response, 100 times
  drystone bench list --endpoints 127.0.0.1:2379 --keys 10000 --total 100 --clients 4";

pub(crate) const PAGE: &str = "\
Examples:
  # Read 10,000 keys in pages of 100
  drystone bench page --endpoints 127.0.0.1:2379 --keys 10000 --page-size 100 --duration 30s";

pub(crate) const COUNT: &str = "\
Examples:
  # Count 10,000 keys, 1,000 times
  drystone bench count --endpoints 127.0.0.1:2379 --keys 10000 --total 1000";

pub(crate) const WATCH: &str = "\
Examples:
  # Deliver each of 1,000 puts to 500 watchers
  drystone bench watch --endpoints 127.0.0.1:2379 --watchers 500 --total 1000";

pub(crate) const MIX: &str = "\
Examples:
  # Run the mix with most requests going to a few hot keys
  drystone bench mix --endpoints 127.0.0.1:2379 --skewed --duration 1m";

pub(crate) const PODS: &str = "\
Examples:
  # Create 10,000 pods, then update them while they are watched
  drystone bench pods fill --endpoints 127.0.0.1:2379 --keys 10000
  drystone bench pods update --endpoints 127.0.0.1:2379 --keys 10000 --rate 500 --duration 5m

  # The same with the reads of Kubernetes 1.38
  drystone bench pods update --endpoints 127.0.0.1:2379 --keys 10000 --rate 500 --duration 5m --gets 1000 --no-prev-kv";
