#!/bin/bash
# `prepare [RESTORE ARGUMENTS]` is the init container, and `run [FLAGS]` the server's container.
# Pod 0 founds or restores the cluster alone. Every other pod joins it as a learner.
# shellcheck source-path=SCRIPTDIR
source "${0%/*}/common.sh"

own=${POD##*-}
volume=/var/lib/drystone
data=$volume/data
identity=$data/member/identity.json
own_flags=("--name=$POD" "--initial-advertise-peer-urls=$(peer_url "$own")")
# The random token gives each cluster its own id, so that volumes of another one are recognized.
founder_flags=("--initial-cluster=$POD=$(peer_url 0)" "--initial-cluster-token=$SRANDOM$SRANDOM")

may_found() {
    local n
    [[ $own == 0 && -z ${FOUNDED-} ]] || return
    # An installation that timed out may have a cluster without FOUNDED.
    for n in {1..6}; do
        if timeout 2 bash -c ": </dev/tcp/$(host "$n")/2380" 2>/dev/null; then
            return 1
        fi
    done
}

check_cluster_id() {
    local cluster
    [[ -e $identity ]] || return 0
    cluster=$(ctl member list --write-out=fields | sed -n 's/^"ClusterID" : //p') || return
    grep -q "\"$(printf %x "$cluster")\"" "$identity" ||
        fail "the volume data-$POD has data of another cluster; to join, delete it and the pod"
}

add_as_learner() {
    ((own < REPLICAS)) || fail "$POD does not join: the release has replicas=$REPLICAS"
    if [[ -e $identity ]]; then
        echo "this member was removed; moving its data to $volume/removed"
        rm -rf "$volume/removed" && mv "$data" "$volume/removed" || exit
    fi
    was_added=true
    ctl member add "$POD" --learner "--peer-urls=$(peer_url "$own")"
}

# Succeeds when the server can start, and sets `state`.
find_cluster() {
    state=existing
    if list_members; then
        check_cluster_id || return
        [[ -v ids[own] ]] || add_as_learner
    elif may_found; then
        state=new
    elif [[ ! -e $identity ]]; then
        echo "$POD has no data, and waits for a quorum of the other members"
        return 1
    fi
}

promote() {
    # An unstarted voter that lost its data would return under its old id, without its votes.
    list_members && [[ ${statuses[own]-} == started ]] || return
    # After a lost volume, the entry is that of the old member until --auto-join has replaced it.
    grep -qs "\"${ids[own]}\"" "$identity" || return
    [[ ${is_learner[own]} == false ]] || ctl member promote "${ids[own]}"
}

prepare() {
    retry 300 find_cluster
    if [[ $state == new && $# -gt 0 && ! -e $data ]]; then
        rm -rf "$volume/restoring"
        drystone utl "$@" "--data-dir=$volume/restoring" "${own_flags[@]}" "${founder_flags[@]}"
        mv "$volume/restoring" "$data"
        sync "$volume"
    fi
}

run() {
    local n peers='' flags=("${founder_flags[@]}")
    retry 300 find_cluster
    # Only a container that started after its learner was added may promote it. Then a concurrent
    # scale-down either finds the learner and removes it, or has already lowered REPLICAS.
    [[ ! -v was_added ]] || fail "added as a learner; restarting"
    if [[ $state == existing ]]; then
        for n in {0..6}; do
            peers+=,$CLUSTER-$n=$(peer_url "$n")
        done
        flags=("--initial-cluster=${peers#,}" --initial-cluster-state=existing --auto-join)
        if ((own < REPLICAS)); then
            retry 86400 promote &
        fi
    fi
    exec drystone "--data-dir=$data" "${own_flags[@]}" "${flags[@]}" \
        "--advertise-client-urls=$SCHEME://$(host "$own"):2379" "$@"
}

"$@"
