#!/bin/bash
# `prepare [RESTORE ARGUMENTS]` is the init container, and `run [FLAGS]` the server's container.
# Pod 0 founds or restores the cluster alone. Every other pod joins it as a learner.
#
# Helm skips its post hooks after any failure, so nothing here depends on them to be safe. Pod 0
# founds a cluster only when every other pod reports an empty volume; a silent pod may have data.
# Data is moved only when a quorum of its own cluster says that its member was removed. With
# auth.rootSecret, the server opens its ports for clients only when authentication is on.
# shellcheck source-path=SCRIPTDIR
source "${0%/*}/common.sh"
source "${0%/*}/volume.sh"

loopback=http://127.0.0.1:2379
# The process id of a server that runs in the background.
helper=''

stop_helper() {
    if [[ -n $helper ]]; then
        kill "$helper" 2>/dev/null || true
        wait "$helper" || true
        helper=''
    fi
}
trap stop_helper EXIT

# Answers `reports_no_data` of other pods. The image has no other HTTP server, so this is a
# Drystone in a temporary directory, of which only the health checks can be reached.
report_no_data() {
    if [[ -e $data ]] || has_earlier_data || kill -0 "$helper" 2>/dev/null; then
        return
    fi
    env -i "PATH=$PATH" drystone "--data-dir=$(mktemp -d)/data" --log-level=error \
        --listen-client-urls=http://127.0.0.1:2383 --advertise-client-urls=http://127.0.0.1:2383 \
        --listen-peer-urls=http://127.0.0.1:2384 "--listen-metrics-urls=http://0.0.0.0:$no_data_port" &
    helper=$!
}

may_found() {
    local n
    if [[ $own != 0 || -n ${FOUNDED-} ]] || has_earlier_data; then
        echo "$POD has no data and is waiting for the other members to form a quorum: ${answer##*$'\n'}"
        return 1
    fi
    for n in {1..6}; do
        if is_running "$n"; then
            echo "$POD has no data and is waiting for the other members to form a quorum, because $CLUSTER-$n has existing data"
            return 1
        elif ((n < REPLICAS || n < ${VOLUMES-0})) && ! reports_no_data "$n"; then
            echo "$POD will not bootstrap a cluster until $CLUSTER-$n is running and reports an empty volume"
            return 1
        fi
    done
}

check_cluster_id() {
    local own_cluster
    own_cluster=$(owner cluster "$data") || fail "cannot read $identity"
    [[ $own_cluster == "$cluster_id" ]] ||
        fail "the volume data-$POD has data of another cluster: its cluster ID is $own_cluster," \
            "but the ready pods belong to cluster $cluster_id." \
            "Do not delete anything yet, because either cluster may hold the only copy of your data." \
            "See \"Two clusters\" in the chart's README"
}

move_removed_data() {
    local own_member
    own_member=$(owner member "$data") || fail "cannot read $identity"
    if grep -q "^$own_member," <<<"$members"; then
        fail "$POD is member $own_member, but that member's peer URL is not $(peer_url "$own")." \
            "Check whether the TLS settings or clusterDomain were changed"
    fi
    if [[ -e $removed && $(owner cluster "$removed") != "$cluster_id" ]]; then
        fail "cannot move this member's old data to $removed: that directory contains data" \
            "that does not belong to this cluster. Back up the directory, then delete it"
    fi
    echo "this member was removed from the cluster; moving its data to $removed"
    rm -rf "$removed" && mv "$data" "$removed" || exit
}

# Not --join: it adds and promotes in one process, which could outrun a scale-down and leave a voter
# without a pod. It also needs root's password to replace a lost volume.
add_as_learner() {
    ((own < REPLICAS)) || fail "$POD will not join the cluster, because the release has replicas=$REPLICAS. Scale with helm upgrade"
    if [[ -e $identity ]]; then
        move_removed_data
    fi
    was_added=true
    ctl member add "$POD" --learner "--peer-urls=$(peer_url "$own")"
}

# Succeeds when the server can start, and sets `state`.
find_cluster() {
    state=existing
    if has_quorum "$service"; then
        stop_helper
        if [[ -e $identity ]]; then
            check_cluster_id
        fi
        if list_members && { [[ -v ids[own] ]] || add_as_learner; }; then
            return 0
        fi
        # A member needs no password to start, or to replace itself with --auto-join.
        is_refused
    elif [[ ! -e $identity ]]; then
        if may_found; then
            state=new
        else
            report_no_data
            return 1
        fi
    fi
}

promote() {
    # An unstarted voter that lost its data would return under its old id, without its votes.
    list_members && [[ ${statuses[own]-} == started ]] || return
    # After a lost volume, the entry is that of the old member until --auto-join has replaced it.
    grep -qs "\"${ids[own]}\"" "$identity" || return
    [[ ${is_learner[own]} == false ]] || ctl member promote "${ids[own]}"
}

enable_auth_through_helper() {
    kill -0 "$helper" 2>/dev/null || fail "the server exited before authentication was enabled"
    # A learner cannot answer for itself.
    ETCDCTL_CACERT='' ETCDCTL_CERT='' ETCDCTL_KEY='' enable_auth $loopback || enable_auth "$service"
}

# Returns when authentication is on. Takes the server's flags: the quorum may need this member.
require_auth() {
    local flag private=()
    if ! enable_auth "$service"; then
        echo "$POD will not serve clients until the cluster has a quorum and authentication is enabled"
        for flag in "$@"; do
            if [[ ! $flag =~ ^--listen-(client|metrics)-urls= ]]; then
                private+=("$flag")
            fi
        done
        drystone "${private[@]}" "--listen-client-urls=$loopback" &
        helper=$!
        retry 86400 enable_auth_through_helper
        stop_helper
    fi
    touch "$auth_enabled"
}

# checks.yaml cannot see the variables of extraEnvFrom, or what is in a volume.
check_setup() {
    [[ ${ETCD_FORCE_NEW_CLUSTER:-false} =~ ^(0|f|F|false|False|FALSE)$ ]] ||
        fail "ETCD_FORCE_NEW_CLUSTER would turn every pod into a separate cluster. Remove the variable"
    [[ -z ${ETCD_CONFIG_FILE-} ]] ||
        fail "ETCD_CONFIG_FILE would override every flag that the chart sets. Remove the variable"
    # An interrupted first start may have left only Drystone's placeholder for etcd's database.
    [[ -e $identity || ! -e $data/member/snap/db ]] ||
        grep -q '^This file is a placeholder' <(head -c 64 "$data/member/snap/db") ||
        fail "the volume data-$POD contains etcd data, which the chart cannot convert." \
            "Install under a different name and restore an etcd snapshot"
}

# Takes the server's flags.
has_allowed_peer_names() {
    [[ -n ${ETCD_PEER_CERT_ALLOWED_CN-}${ETCD_PEER_CERT_ALLOWED_HOSTNAME-} || $* =~ -peer-cert-allowed-(cn|hostname)[=\ ][^\ ] ]]
}

prepare() {
    # An init container has no probes that would end it.
    if [[ ,${STOPPED-}, == *,$POD,* ]]; then
        echo "$POD stays stopped because it is listed in the ConfigMap $CLUSTER-stopped"
        sleep infinity &
        wait
    fi
    check_setup
    retry 300 find_cluster
    stop_helper
    if [[ $state == new && $# -gt 0 && ! -e $data ]]; then
        restore "$@"
        use_restored
    fi
}

run() {
    local n peers='' flags=("${founder_flags[@]}")
    check_setup
    retry 300 find_cluster
    stop_helper
    # Only a container that started after its learner was added may promote it. Then a concurrent
    # scale-down either finds the learner and removes it, or has already lowered REPLICAS.
    [[ ! -v was_added ]] || fail "$POD was added as a learner; the container will now restart to finish joining"
    if [[ $state == existing ]]; then
        for n in {0..6}; do
            peers+=,$CLUSTER-$n=$(peer_url "$n")
        done
        flags=("--initial-cluster=${peers#,}" --initial-cluster-state=existing --auto-join)
    fi
    if [[ -n ${PREFERRED_ZONE-} && -z ${ZONE-} ]]; then
        echo "preferredZone has no effect: this pod does not have the topology.kubernetes.io/zone label" >&2
    elif [[ -n ${PREFERRED_ZONE-} && $ZONE == "$PREFERRED_ZONE" ]]; then
        flags+=(--leader-priority=100)
    fi
    # The peers' CA may also sign for clients. All pods share one peer certificate, which has the name of pod 0.
    if [[ $SCHEME == https ]] && ! has_allowed_peer_names "$@"; then
        flags+=("--peer-cert-allowed-hostname=$(host 0)")
    fi
    flags+=("--data-dir=$data" "${own_flags[@]}" "--advertise-client-urls=$(client_url "$own")" "$@")
    if [[ $state == new ]] || ! has_root_secret; then
        rm -f "$auth_enabled"
    fi
    if has_root_secret && [[ ! -e $auth_enabled ]]; then
        require_auth "${flags[@]}"
    fi
    if [[ $state == existing ]] && ((own < REPLICAS)); then
        retry 86400 promote &
    fi
    exec drystone "${flags[@]}"
}

"$@"
