# shellcheck shell=bash
# Four machines, 10.0.0.1 to 10.0.0.4, as the Debian package leaves them, and the operator's beside them.
# Each has its own network, /etc and /var/lib. ssh, sudo and systemctl are stand-ins.
# This runs as root, in new namespaces of the network, the mounts and the processes.

drystone=$(command -v drystone)
mount -t tmpfs tmpfs /run
mkdir /run/bin /run/machines
# The service's user may not be allowed into the folder of the binary.
touch /run/bin/drystone
mount --bind "$drystone" /run/bin/drystone
export PATH=/run/bin:$PATH
# All machines share this, as over NFS.
mount -t tmpfs tmpfs /var/backups
install -d -o 999 -g 999 /var/backups/drystone

cat >/run/bin/ssh <<'END'
#!/bin/bash
exec nsenter --target "$(cat "/run/machines/$1")" --net --mount env -i "PATH=$PATH" bash -c "${*:2}" 9>&-
END

cat >/run/bin/sudo <<'END'
#!/bin/bash
if [ "$1" = -u ]; then exec setpriv --reuid "$2" --regid "$2" --clear-groups "${@:3}"; fi
exec "$@"
END

cat >/run/bin/systemctl <<'END'
#!/bin/bash
set -e
unit=${!#}
is_running() { pid=$(cat /var/lib/pid 2>/dev/null) && [ -e "/proc/$pid/exe" ]; }
stop() {
    if is_running; then kill "$pid"; fi
    while is_running; do sleep 0.05; done
}
start() {
    rm -f /var/lib/journal
    install -d -m 700 -o "$unit" -g "$unit" "/var/lib/$unit"
    (
        set -a
        ETCD_DATA_DIR=/var/lib/$unit/default
        . "/etc/default/$unit"
        program=$(grep -s ^ExecStart= "/etc/loaded/$unit" | tail -n 1 | cut -d= -f2-)
        eval "exec sudo -u $unit ${program:-$unit}"
    ) >/var/lib/journal 2>&1 </dev/null &
    echo $! >/var/lib/pid
}
# The unit is of the type notify.
wait_until_ready() {
    until grep -qs 'ready to serve client requests' /var/lib/journal; do
        is_running || { cat /var/lib/journal >&2; exit 1; }
        sleep 0.05
    done
}
# Drop-in files count only after a reload.
reload() {
    mkdir -p /etc/loaded
    shopt -s nullglob
    for unit in drystone etcd; do cat /dev/null /etc/systemd/system/$unit.service.d/*.conf >/etc/loaded/$unit; done
}
case $* in
daemon-reload) reload ;;
"cat etcd") echo 'ExecStart=/usr/bin/etcd $DAEMON_ARGS' ;;
"stop $unit" | "disable --now $unit") stop ;;
"enable --now --no-block $unit") is_running || start ;;
"start $unit" | "enable --now $unit") is_running || start; wait_until_ready ;;
"restart $unit") stop; start; wait_until_ready ;;
*) echo "no stand-in for: systemctl $*" >&2; exit 1 ;;
esac
END
chmod +x /run/bin/{ssh,sudo,systemctl}

ip link set lo up
ip link add lan type bridge
ip address add 10.0.0.100/24 dev lan
ip link set lan up
for n in 1 2 3 4; do
    root=$PWD/machine$n
    mkdir -p "$root"/{etc/default,lib}
    cp -a /etc/alternatives /etc/ld.so.cache "$root/etc"
    printf 'root:x:0:0::/:\ndrystone:x:999:999::/var/lib/drystone:\netcd:x:998:998::/var/lib/etcd:\n' >"$root/etc/passwd"
    printf 'root:x:0:\ndrystone:x:999:\netcd:x:998:\n' >"$root/etc/group"
    unshare --net --mount sleep infinity &
    machine=$!
    disown
    until [ "$(cat /proc/$machine/comm)" = sleep ]; do sleep 0.01; done
    echo $machine >/run/machines/10.0.0.$n
    ip link add m$n up master lan type veth peer name eth0 netns $machine
    ssh 10.0.0.$n "ip link set lo up && ip address add 10.0.0.$n/24 dev eth0 && ip link set eth0 up &&
        mount --bind $root/etc /etc && mount --bind $root/lib /var/lib"
done
mkdir operator
cd operator
