#!/bin/bash
# What node.sh runs inside a node. The logs are in the node's /var/log.
set -euo pipefail
[[ $0 == /kit/inside.sh && $HOSTNAME == "n${N-}" ]] || { echo "this runs only inside a node" >&2; exit 2; }

# Makes the machine's settings read-only. The kubelet finds the values that it wants in private files.
isolate() {
    local setting file
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$(mktemp -p /run)
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done
    ln -s null /dev/kmsg
    mount --make-rshared /
    echo 1 >/proc/sys/net/ipv4/ip_forward
    [[ -z $DUAL_STACK ]] || echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
}

configure() {
    mkdir -p /etc/cni/net.d /etc/docker /etc/kubernetes/manifests
    printf '127.0.0.1 localhost\n10.0.0.%s n%s\n' "$N" "$N" >/etc/hosts
    echo "nameserver 10.0.0.1" >/etc/resolv.conf
    printf '%032d\n' "$N" >/etc/machine-id
    cat >/etc/containerd/config.toml <<END
version = 2
disabled_plugins = ["io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:3.10"
disable_apparmor = true
# No pod is safer from the OOM killer than the machine's other processes.
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d"}
END
    jq -n '(if env.DUAL_STACK == "" then 1 else 2 end) as $families | {
        cniVersion: "0.4.0", name: "pods", plugins: [{type: "ptp", ipam: {type: "host-local",
            ranges: [[{subnet: "10.78.\(env.N).0/24"}], [{subnet: "fd78:\(env.N)::/64"}]][:$families],
            routes: [{dst: "0.0.0.0/0"}, {dst: "::/0"}][:$families]}}]}' >/etc/cni/net.d/pods.conflist
    # The cache keeps a replaced pod's old address, which the rolling restarts must survive.
    [[ -e /etc/Corefile ]] || cat >/etc/Corefile <<END
cluster.local in-addr.arpa ip6.arpa {
    bind 10.0.0.1
    reload 2s
    kubernetes {
        kubeconfig /root/.kube/config kubernetes-admin@kubernetes
        ttl 30
    }
    cache 30
    loadbalance
}
. {
    bind 10.0.0.1
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
}

# In place of systemd: keeps a command running while the file $1 exists.
keep() {
    while sleep 1; do
        [[ ! -e $1 ]] || "${@:2}" &>>"/var/log/$2.log" || true
    done &
}

kubelet() {
    # shellcheck source=/dev/null
    source /var/lib/kubelet/kubeadm-flags.env
    # shellcheck disable=SC2086
    command kubelet $KUBELET_KUBEADM_ARGS --config=/var/lib/kubelet/config.yaml --oom-score-adj=0 \
        "--node-ip=10.0.0.$N${DUAL_STACK:+,fd77::$N}" \
        --kubeconfig=/etc/kubernetes/kubelet.conf --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf
}

boot() {
    isolate
    configure
    keep / containerd
    keep /etc/docker/enabled dockerd --containerd=/run/containerd/containerd.sock --bridge=none --iptables=false
    keep /var/lib/kubelet/config.yaml kubelet
    keep ~/.kube/config kube-proxy --kubeconfig ~/.kube/config --oom-score-adj=0 \
        "--cluster-cidr=10.78.0.0/16${DUAL_STACK:+,fd78::/16}" \
        --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
    ((N != 1)) || keep ~/.kube/config coredns -conf /etc/Corefile
    wait
}

init() {
    local patient='{extraArgs: [{name: leader-elect-lease-duration, value: 60s}, {name: leader-elect-renew-deadline, value: 50s}]}'
    cat >kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.0.0.1}
nodeRegistration: {taints: [], imagePullPolicy: Never}
skipPhases: [preflight, addon, show-join-command]
patches: {directory: "${2-}"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short)
controlPlaneEndpoint: 10.0.0.1:6443
networking: {serviceSubnet: "10.96.0.0/16${DUAL_STACK:+,fd96::/112}"}
imageRepository: localhost
etcd: {local: {imageRepository: localhost, imageTag: "$1"}}
controllerManager: $patient
scheduler: $patient
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
clusterDNS: [10.0.0.1]
failSwapOn: false
protectKernelDefaults: true
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 0%, nodefs.available: 0%, nodefs.inodesFree: 0%, imagefs.available: 0%}
END
    kubeadm init --config kubeadm.yaml
}

# Local volumes, to which the kubelet applies fsGroup. Each is used once, and has a lost+found like a new disk.
volumes() {
    seq -f "/volumes/n$N-%g/lost+found" "$1" | xargs install -d -m 700
    seq -f "n$N-%g" "$1" | jq -Rn '{
        apiVersion: "storage.k8s.io/v1", kind: "StorageClass",
        metadata: {name: "local", annotations: {"storageclass.kubernetes.io/is-default-class": "true"}},
        provisioner: "kubernetes.io/no-provisioner", volumeBindingMode: "WaitForFirstConsumer"
    }, (inputs | {apiVersion: "v1", kind: "PersistentVolume", metadata: {name: .}, spec: {
        storageClassName: "local", capacity: {storage: "10Gi"}, accessModes: ["ReadWriteOnce"],
        local: {path: "/volumes/\(.)"}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [
            {key: "kubernetes.io/hostname", operator: "In", values: ["n\(env.N)"]}]}]}}}
    })' | kubectl apply --server-side -f - >/dev/null
}

"$@"
