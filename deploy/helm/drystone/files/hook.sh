#!/bin/bash
# The Jobs that run before (`pre`) and after (`post`) Helm changes the StatefulSet.
# shellcheck source-path=SCRIPTDIR
source "${0%/*}/common.sh"

serves() {
    ETCDCTL_ENDPOINTS=$SCHEME://$(host "$1"):2379 drystone ctl get health >/dev/null && return
    echo "waiting for $CLUSTER-$1"
    return 1
}

has_quorum() {
    list_members && return
    echo "waiting for a quorum. If no pod was ready before this upgrade, replace them all:"
    echo "  kubectl delete pod -n ${DOMAIN%%.*} $(seq -s ' ' -f "$CLUSTER-%g" 0 $((REPLICAS - 1)))"
    return 1
}

# Removes at most one member, and succeeds if there was none to remove.
remove_surplus() {
    local n surplus=()
    list_members || return
    for n in "${!ids[@]}"; do
        if ((n < REPLICAS)); then
            serves "$n" || return
        else
            surplus+=("${ids[n]}")
        fi
    done
    ((${#surplus[@]} < ${#ids[@]})) || fail "none of the first $REPLICAS pods is a member"
    # The server refuses a removal that would cost the quorum; another one may be possible.
    for n in "${surplus[@]}"; do
        ctl member remove "$n" && break
    done
    ((${#surplus[@]} == 0))
}

enable_auth() {
    local status
    status=$(ctl auth status) || return
    [[ $status != *"Status: true"* ]] || return 0
    # Restored data may have a root with another password.
    ctl user delete root &>/dev/null
    ctl user add root "--new-user-password=$ETCDCTL_PASSWORD" &&
        ctl user grant-role root root && ctl auth enable
}

pre() {
    # Other upgrades must work without a quorum: they may be the repair.
    if ((REPLICAS < APPLIED_REPLICAS)); then
        retry 120 remove_surplus
    fi
}

post() {
    local n
    [[ -n ${ETCDCTL_PASSWORD-unused} ]] || fail "the password in auth.rootSecret is empty"
    retry 3600 has_quorum
    if [[ -v ETCDCTL_USER ]]; then
        retry 3600 enable_auth
    fi
    for ((n = 0; n < REPLICAS; n++)); do
        retry 3600 serves "$n"
    done
    # A pod may have added itself as a learner during a scale-down.
    retry 120 list_members
    for n in "${!ids[@]}"; do
        if ((n >= REPLICAS)) && [[ ${is_learner[n]} == true ]]; then
            ctl member remove "${ids[n]}"
        fi
    done
}

"$@"
