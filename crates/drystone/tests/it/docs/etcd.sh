# shellcheck shell=bash
# Starts a cluster of etcd on the first three machines of machines.sh, as Debian's unit does. m3 leads it.

touch /run/bin/etcd
# A unit names the program by the path that it has in the package.
mkdir /run/package
ln -s /run/bin/drystone /run/package
for n in 1 2 3; do
    ssh 10.0.0.$n "mount --bind $DRYSTONE_ETCD_BIN/etcd /run/bin/etcd &&
        mount -t overlay -o lowerdir=/run/package:/usr/bin overlay /usr/bin && mount -t tmpfs -o mode=755 tmpfs /opt &&
        cat >/etc/default/etcd && systemctl enable --now --no-block etcd" <<END
ETCD_NAME=m$n
ETCD_LISTEN_CLIENT_URLS=http://10.0.0.$n:2379
ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.$n:2379
ETCD_LISTEN_PEER_URLS=http://10.0.0.$n:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.$n:2380
ETCD_INITIAL_CLUSTER=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380
END
done
for n in 1 2 3; do ssh 10.0.0.$n systemctl start etcd; done
(
    export ETCDCTL_ENDPOINTS=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379
    drystone ctl put greeting hello
    drystone ctl move-leader "$(drystone ctl member list | grep ', m3,' | cut -d, -f1)"
)
