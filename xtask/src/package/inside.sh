#!/bin/sh
# Tests the package in a booted Debian. The argument names a stage, and the system boots again for each
# stage. The first command that fails ends the test.
set -eux

# Waits until a command succeeds.
until_true() {
    tries=0
    until "$@"; do
        tries=$((tries + 1))
        [ "$tries" -lt 600 ]
        sleep 0.1
    done
}
property() { systemctl show drystone --property "$1" --value; }
restarted() { [ "$(property NRestarts)" = "$1" ] && systemctl --quiet is-active drystone; }
reads_world() { [ "$(drystone ctl get --print-value-only hello)" = world ]; }
has_state() { [ "$(property ActiveState)" = "$1" ]; }
delivered() { [ "$(grep '"deleted"' /var/log/syslog | grep -o "\"/$1/[0-9]*\"" | sort -u | wc -l)" = 800 ]; }
rotates() {
    drystone ctl put "$(printf %0100000d 0)" v > /dev/null
    ls /var/log/drystone/audit-*.log
}
settings() {
    cat <<END
ETCD_NAME=m$1
ETCD_LISTEN_CLIENT_URLS=http://127.0.0.$1:2379
ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.$1:2379
ETCD_LISTEN_PEER_URLS=http://127.0.0.$1:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.$1:2380
ETCD_INITIAL_CLUSTER=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
END
}
start_others() {
    for n in 2 3; do
        settings $n > /root/m$n.env
        systemd-run --collect --unit m$n --property EnvironmentFile=/root/m$n.env /root/other --data-dir /root/m$n
    done
}
# Fails unless dpkg succeeds in time. Its output is left in /root/upgrade.
upgrade() {
    before=$(property MainPID)
    timeout 150 dpkg --install /root/drystone.deb > /root/upgrade 2>&1
    cat /root/upgrade
    [ "$(property MainPID)" != "$before" ]
}

machine_image() {
    # The installation does not start the service.
    dpkg --install /root/drystone.deb
    dpkg --verify drystone
    getent passwd drystone
    [ "$(systemctl is-enabled drystone)" = disabled ]
    [ "$(systemctl is-active drystone)" = inactive ]
    [ -s /usr/share/man/man1/drystone.1.gz ]
    [ -s /usr/share/bash-completion/completions/drystone ]
    [ -s /usr/share/zsh/vendor-completions/_drystone ]
    [ -s /usr/share/fish/vendor_completions.d/drystone.fish ]

    # Image builders reset the machine ID, so systemd treats the next boot as the first one. The unit
    # without a preset shows that it did.
    printf '[Service]\nExecStart=true\n[Install]\nWantedBy=multi-user.target\n' > /etc/systemd/system/no-preset.service
    # These would wait for a terminal and for a network.
    systemctl mask systemd-firstboot.service systemd-networkd-wait-online.service
    echo uninitialized > /etc/machine-id
}

one_member() {
    # The first boot of a machine image does not start the service either.
    [ "$(systemctl is-enabled no-preset)" = enabled ]
    [ "$(systemctl is-enabled drystone)" = disabled ]
    has_state inactive
    [ ! -e /var/lib/drystone/default ]

    # `start` returns after the server has sent READY=1, so it serves clients.
    systemctl enable --now drystone
    [ "$(property Type)" = notify ]
    drystone ctl put hello world
    reads_world
    curl --fail --silent http://127.0.0.1:2379/health | grep '"health":"true"'

    # The process is sandboxed: own user, no capabilities, a seccomp filter, a read-only root, and a
    # data directory that only its user can read.
    process=$(property MainPID)
    [ "$(stat --format %U "/proc/$process")" = drystone ]
    grep '^CapBnd:[[:space:]]*0*$' "/proc/$process/status"
    grep '^NoNewPrivs:[[:space:]]*1$' "/proc/$process/status"
    grep '^Seccomp:[[:space:]]*2$' "/proc/$process/status"
    grep '^[^ ]* / [^ ]* ro,' "/proc/$process/mounts"
    [ "$(stat --format '%U %a' /var/lib/drystone)" = 'drystone 700' ]
    systemd-analyze security --threshold 19 drystone | tail -n 1
    # It must not hide what the alerts and the dashboard need.
    curl --fail --silent http://127.0.0.1:2379/metrics > /root/metrics
    grep '^process_start_time_seconds [1-9]' /root/metrics
    grep '^process_network_receive_bytes_total' /root/metrics

    # After a crash or SIGHUP it restarts with its data, and it stops cleanly.
    kill -KILL "$process"
    until_true restarted 1
    kill -HUP "$(property MainPID)"
    until_true restarted 2
    reads_world
    systemctl stop drystone
    [ "$(property Result)" = success ]
    [ "$(property ActiveState)" = inactive ]

    # The settings may hold credentials.
    [ "$(stat -c %a /etc/default/drystone)" = 600 ]

    # Settings are read from the file. The service may write a backup, and reads root's request for an image.
    install -d -o drystone /var/backups/drystone
    cat >> /etc/default/drystone <<END
ETCD_BACKUP_URL=file:///var/backups/drystone
ETCD_BACKUP_INTERVAL=100ms
ETCD_AUDIT_LOG_PATH=/var/log/drystone/audit.log
ETCD_DRYSTONE_ACCESS_LOG=/var/log/drystone/access.log
ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:2399
END
    systemctl start drystone
    curl --fail --silent http://127.0.0.1:2399/health | grep '"health":"true"'
    until_true drystone utl backup verify file:///var/backups/drystone
    drystone utl backup image file:///var/backups/drystone --timeout 1m

    # It may write the logs at the manual's paths.
    drystone ctl put audited 1
    until_true grep -q audited /var/log/drystone/audit.log
    until_true test -s /var/log/drystone/access.log

    # rsyslog delivers every key of a mass deletion, also after logrotate has replaced the file.
    cat > /etc/rsyslog.d/drystone.conf <<END
module(load="imfile")
input(type="imfile" file="/var/log/drystone/audit.log" tag="drystone-audit" reopenOnTruncate="on")
END
    systemctl restart rsyslog
    printf '/var/log/drystone/audit.log {\nrotate 4\ncreate\n}\n' > /etc/logrotate.d/drystone
    for round in before after; do
        for hundred in 1 2 3 4 5 6 7 8; do
            { echo; seq -f "put /$round/$hundred%060g v" 100; echo; echo; } | drystone ctl txn > /dev/null
        done
        drystone ctl del --prefix "/$round/"
        until_true delivered "$round"
        logrotate --force /etc/logrotate.d/drystone
    done
    [ "$(drystone ctl audit --operation delete | grep -c ' delete /')" = 1600 ]

    # After the member's own rotation, other users can still read the file through its group or its ACL.
    groupadd shippers
    useradd --groups shippers by-group
    useradd by-acl
    usermod --append --groups shippers drystone
    echo ETCD_AUDIT_LOG_MAXSIZE=1 >> /etc/default/drystone
    systemctl restart drystone
    log=/var/log/drystone/audit.log
    setfacl --modify group:shippers:x,user:by-acl:x /var/log/drystone
    chgrp shippers $log
    chmod 640 $log
    setfacl --modify user:by-acl:r $log
    until_true rotates 2> /dev/null
    drystone ctl put rotated 1
    until_true grep -q '"rotated"' $log
    [ "$(stat --format '%G %a' $log)" = 'shippers 640' ]
    for user in by-group by-acl; do runuser --user $user -- grep -q '"rotated"' $log; done
    if runuser --user nobody -- cat $log; then exit 1; fi

    # The doctor knows which paths the unit may write to.
    drystone utl doctor --data-dir /var/lib/drystone/new --audit-log-path /var/log/drystone/new.log | grep '^ok *systemd unit'
    drystone utl doctor --data-dir /var/lib/drystone/new --wal-dir /srv/wal | grep 'cannot write to /srv/wal\.'

    # Removing the package stops the service and keeps settings and data for the next installation.
    dpkg --remove drystone
    [ -z "$(pidof drystone)" ]
    [ -d /var/lib/drystone/default/member ]
    dpkg --install /root/drystone.deb
    [ "$(systemctl is-enabled drystone)" = enabled ]
    systemctl start drystone
    reads_world
    curl --fail --silent http://127.0.0.1:2399/health | grep '"health":"true"'

    # An upgrade starts the new binary.
    before=$(property MainPID)
    dpkg --install /root/drystone.deb
    [ "$(property MainPID)" != "$before" ]
    systemctl is-active drystone
    reads_world
}

three_members() {
    # An enabled service starts at boot.
    until_true has_state active
    reads_world

    # The packaged service is m1. The other members run a copy of the binary, which upgrades do not replace.
    systemctl stop drystone
    mv /var/lib/drystone/default /var/lib/drystone/single
    cp /usr/bin/drystone /root/other
    settings 1 > /etc/default/drystone
    start_others
    systemctl start drystone
    drystone ctl put hello world
    until_true drystone ctl member can-stop m1

    # With a quorum, an upgrade returns when the member serves again.
    upgrade
    if grep Warning /root/upgrade; then exit 1; fi
    has_state active
    reads_world

    # Without a quorum, it returns with a warning. The member becomes ready when the others are back.
    systemctl stop m2 m3
    upgrade
    grep '^Warning: restarting drystone even though' /root/upgrade
    grep '^Warning: drystone is not ready' /root/upgrade
    has_state activating
    start_others
    until_true has_state active
    reads_world

    # It also reports a member that cannot start.
    echo ETCD_HEARTBEAT_INTERVAL=0 >> /etc/default/drystone
    upgrade
    grep '^Warning: drystone failed to start' /root/upgrade
    settings 1 > /etc/default/drystone
    until_true has_state active

    # A removed member stays down, also after an upgrade. A pending restart would show as "activating".
    id=$(drystone ctl member list | sed -n 's/, started, m1,.*//p')
    until_true drystone ctl --endpoints 127.0.0.2:2379 member remove "$id"
    until_true has_state inactive
    [ "$(property Result)" = success ]
    dpkg --install /root/drystone.deb
    has_state inactive

    # A purge leaves only the data, the logs and the user that owns them.
    dpkg --purge drystone
    [ ! -e /etc/default/drystone ]
    [ ! -e /usr/bin/drystone ]
    [ ! -e /etc/systemd/system/multi-user.target.wants/drystone.service ]
    [ -d /var/lib/drystone/default/member ]
    getent passwd drystone
}

"$1"
echo "$1 has passed"
