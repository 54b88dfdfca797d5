# shellcheck shell=bash
# Functions for member.sh and hook.sh. `drystone.env` in _helpers.tpl sets the variables.
set -euo pipefail
# Process 1 has no default action for this signal.
trap 'exit 143' TERM

fail() {
    echo "$*" >&2
    exit 1
}

# Runs a command until it succeeds, for at most $1 seconds. `set -e` does not apply in it.
retry() {
    local deadline=$((SECONDS + $1))
    until "${@:2}"; do
        ((SECONDS < deadline)) || fail "$2 did not succeed within $1 seconds"
        sleep 2
    done
}

host() { echo "$CLUSTER-$1.$CLUSTER-peers.$DOMAIN"; }
peer_url() { echo "$SCHEME://$(host "$1"):2380"; }
ctl() { ETCDCTL_ENDPOINTS=$SCHEME://$CLUSTER.$DOMAIN:2379 drystone ctl "$@"; }

# Sets `ids`, `statuses` and `is_learner`, by pod ordinal. Fails without a quorum.
# shellcheck disable=SC2034
list_members() {
    local list id status url learner n
    ids=() statuses=() is_learner=()
    list=$(ctl member list --command-timeout=2s) || return
    while IFS=', ' read -r id status _ url _ learner; do
        for n in {0..6}; do
            if [[ $url == "$(peer_url "$n")" ]]; then
                ids[n]=$id statuses[n]=$status is_learner[n]=$learner
            fi
        done
    done <<<"$list"
}
