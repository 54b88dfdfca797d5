# shellcheck shell=bash
# What the page on backups assumes: a member whose archive has revisions 1 to 5, and a data directory of etcd.
# As on that page, the test replaces the paths and ports.

mkdir -p /backup/ /tmp/ /var/lib/drystone
cp -R "$TESTDATA/3.7" /var/lib/etcd
drystone --name m1 --backup-url file:///backup/archive --backup-interval 100ms \
    --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380 &

await_archive() { until drystone utl backup list file:///backup/archive -w json | grep "$1"; do sleep 0.1; done; }

# Revisions before the first image cannot be restored.
await_archive '"images":1'
for value in 1 2 3 4; do drystone ctl --endpoints 127.0.0.1:2379 --command-timeout 60s put a $value; done
await_archive '"lastRevision":5'
