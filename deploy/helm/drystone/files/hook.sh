#!/bin/bash
# The Jobs that run before (`pre`) and after (`post`) Helm changes the StatefulSet.
#
# `pre` removes a voter only while every member that stays serves, and refuses a rolling restart that
# would end a quorum. Helm may skip `post`, so it only waits, reports, and removes surplus learners.
# A failed hook leaves a rollback pending, so a rollback fails only where it would do harm.
# shellcheck source-path=SCRIPTDIR
source "${0%/*}/common.sh"

# The Secret is optional for `pre`, and ctl would ask for the password.
if [[ ! -v ETCDCTL_PASSWORD ]]; then
    unset ETCDCTL_USER
fi

# Either port may be closed to this Job: by a network policy, or for lack of a certificate.
is_up() { is_ready "$1" || has_quorum "$(client_url "$1")"; }

reads() { ctl_at "$(client_url "$1")" get health >/dev/null; }

# Takes a check and an ordinal.
await_pod() {
    "$1" "$2" && return
    echo "waiting for $CLUSTER-$2"
    return 1
}

await_pods() {
    local n
    for ((n = 0; n < REPLICAS; n++)); do
        retry 3600 await_pod "$1" "$n"
    done
}

await_quorum() {
    local n
    has_quorum "$service" && return
    for ((n = 0; n < REPLICAS; n++)); do
        if is_ready "$n"; then
            echo "$CLUSTER-$n is ready, but $service does not respond: ${answer##*$'\n'}"
            return 1
        fi
    done
    echo "waiting for a quorum. If no pod was ready before this upgrade, delete all pods so that they restart with the new values:"
    echo "  kubectl delete pod -n $namespace $(seq -s ' ' -f "$CLUSTER-%g" 0 $((REPLICAS - 1)))"
    return 1
}

# Whether pod $1 serves as the member that `list_members` found at its URL.
serves_as_member() {
    has_quorum "$(client_url "$1")" && [[ $member_id == "${ids[$1]}" ]] && reads "$1"
}

# Sets `access`, unless the cluster neither accepts nor refuses this Job.
knows_access() {
    if ctl user list &>/dev/null; then
        access=granted
    elif is_refused; then
        access=refused
    else
        return 1
    fi
}

none_has_data() {
    local n
    for ((n = 0; n < REPLICAS; n++)); do
        reports_no_data "$n" || return
    done
}

# Removes at most one member, and succeeds if there was none to remove.
remove_surplus() {
    local n surplus=()
    if ! has_quorum "$service"; then
        # An install that could not schedule all pods has founded nothing.
        [[ -z ${FOUNDED-} ]] && none_has_data && return
        echo "cannot scale down without a quorum: ${answer##*$'\n'}"
        return 1
    fi
    ! is_refused || exit 1
    list_members || return
    for n in "${!ids[@]}"; do
        if ((n >= REPLICAS)); then
            surplus+=("${ids[n]}")
        else
            await_pod serves_as_member "$n" || return
        fi
    done
    ((${#surplus[@]} < ${#ids[@]})) || fail "cannot scale down: none of the $REPLICAS pods that would remain is a cluster member"
    # The server refuses a removal that would cost the quorum; another one may be possible.
    for n in "${surplus[@]}"; do
        ctl member remove "$n" && break
    done
    ((${#surplus[@]} == 0))
}

# Readiness shows neither an idle disk that hangs nor a link that drops large packets. Only a refusal
# counts: `member can-stop` needs a login, and this upgrade may be what corrects the password.
each_can_stop() {
    local n error
    for ((n = 0; n < REPLICAS; n++)); do
        if ! error=$(ctl member can-stop "$CLUSTER-$n" 2>&1) && [[ $error == *"cannot stop"* ]]; then
            echo "this change requires a rolling restart. ${error##*$'\n'}"
            return 1
        fi
    done
}

# The StatefulSet replaces pods from the last to the first, and waits only for those it has replaced.
# So a pod that is down stays down while every later one restarts.
restart_keeps_quorum() {
    local n serving=0 voters=$REPLICAS down=()
    for ((n = REPLICAS - 1; n >= 0; n--)); do
        if is_up "$n"; then
            serving=$((serving + 1))
        elif ((serving > 0)); then
            down+=("$CLUSTER-$n")
        fi
    done
    if ((serving == 0)); then
        # Without a quorum the upgrade may be the repair.
        ((${READY_PODS-0} > 0)) || return 0
        echo "Kubernetes reported $READY_PODS ready pods, but this Job cannot reach any of them: ${answer##*$'\n'}"
    else
        # Voters without a pod never return.
        if list_members 2>/dev/null; then
            for n in "${!ids[@]}"; do
                if ((n >= REPLICAS)) && [[ ${is_learner[n]} == false ]]; then
                    voters=$((voters + 1))
                    down+=("$CLUSTER-$n")
                fi
            done
        fi
        if ((${#down[@]} == 0 && serving == REPLICAS && REPLICAS >= 3)); then
            each_can_stop && return
        elif ((${#down[@]} == 0 || 2 * (voters - ${#down[@]} - 1) > voters)); then
            return 0
        else
            echo "this change requires a rolling restart, during which the cluster would lose quorum. Not serving: ${down[*]}"
        fi
    fi
    if [[ -v NEXT_REVISION ]]; then
        echo "  to accept an outage, add --set allowOutageUntilRevision=$NEXT_REVISION"
    fi
    return 1
}

pre() {
    # Argo CD runs this hook before the first install too.
    [[ -v APPLIED_REPLICAS ]] || return 0
    if ((REPLICAS < APPLIED_REPLICAS)); then
        retry 120 remove_surplus
    elif ((REPLICAS > APPLIED_REPLICAS)) || [[ ! -v TEMPLATE ]]; then
        # New pods need root to join. So does `post` of a chart that sets no TEMPLATE.
        if has_quorum "$service" && is_refused; then
            exit 1
        fi
    fi
    if [[ ${TEMPLATE-new} != "${APPLIED_TEMPLATE-old}" && ${ALLOW_OUTAGE-} != true ]]; then
        retry 20 restart_keeps_quorum
    fi
}

post() {
    local n
    [[ -n ${ETCDCTL_PASSWORD-unused} ]] || fail "the password in auth.rootSecret is empty"
    retry 3600 await_quorum
    # The pods do this when they start, but an upgrade need not restart them.
    if has_root_secret; then
        retry 3600 enable_auth "$service"
    fi
    retry 3600 knows_access
    if [[ $access == refused ]]; then
        # A rollback has no NEXT_REVISION. It cannot take back a change of authentication.
        [[ ! -v NEXT_REVISION ]] || exit 1
        await_pods is_up
        return
    fi
    await_pods reads
    # A pod may have added itself as a learner during a scale-down.
    retry 120 list_members
    for n in "${!ids[@]}"; do
        if ((n >= REPLICAS)) && [[ ${is_learner[n]} == true ]]; then
            ctl member remove "${ids[n]}"
        fi
    done
}

"$@"
