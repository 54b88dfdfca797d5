# shellcheck shell=bash
# How the scripts ask the pods and the cluster. `drystone.env` in _helpers.tpl sets the variables.
# During an upgrade, pods of the previous chart run these scripts too: new variables are optional.
# They, and releases that pin image.tag, may have only the commands and flags of the previous Drystone release.
# shellcheck disable=SC2034
set -euo pipefail
# Process 1 has no default action for this signal.
trap 'exit 143' TERM

# Reaches the pods that are ready.
service=$SCHEME://$CLUSTER.$DOMAIN:2379
namespace=${DOMAIN%%.*}
metrics_port=2381
# Only a pod with an empty volume listens here.
no_data_port=2382

fail() {
    echo "$*" >&2
    exit 1
}

# Runs a command until it succeeds, for at most $1 seconds. `set -e` does not apply in it.
retry() {
    local deadline=$((SECONDS + $1))
    until "${@:2}"; do
        ((SECONDS < deadline)) || fail "timed out after $1 seconds in step $2"
        sleep 2
    done
}

host() { echo "$CLUSTER-$1.$CLUSTER-peers.$DOMAIN"; }
peer_url() { echo "$SCHEME://$(host "$1"):2380"; }
client_url() { echo "$SCHEME://$(host "$1"):2379"; }

# Takes an ordinal, a port and a path. A connection alone proves nothing: a sidecar accepts all.
answers_ok() {
    local status
    # shellcheck disable=SC2016
    status=$(timeout 3 bash -c 'exec 3<>"/dev/tcp/$1/$2" &&
        printf "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n" "$3" "$1:$2" >&3 &&
        head -n 1 <&3' bash "$(host "$1")" "$2" "$3" 2>/dev/null) || return
    [[ $status == "HTTP/1.1 200 "* ]]
}

is_running() { answers_ok "$1" $metrics_port /livez; }
is_ready() { answers_ok "$1" $metrics_port /readyz; }
reports_no_data() { answers_ok "$1" $no_data_port /livez; }

# Takes an endpoint and the arguments of `drystone ctl`. The timeout includes the login.
# An HTTPS_PROXY in `extraEnv` is meant for backups.
ctl_reading() { NO_PROXY='*' ETCDCTL_ENDPOINTS=$1 ETCDCTL_COMMAND_TIMEOUT=15s drystone ctl "${@:2}"; }
ctl_at() { ctl_reading "$@" </dev/null; }
ctl() { ctl_at "$service" "$@"; }

# Succeeds if the endpoint has a quorum. The call is linearizable and needs no user, so a wrong
# password does not look like a lost quorum. Sets `answer`, also to an error, and the ids in it.
has_quorum() {
    answer=$(ETCDCTL_ENDPOINTS=$1 ETCDCTL_COMMAND_TIMEOUT=3s ETCDCTL_USER='' ETCDCTL_PASSWORD='' \
        NO_PROXY='*' drystone ctl auth status --write-out=json 2>&1) || return
    [[ $answer =~ \"cluster_id\":([0-9]+),\"member_id\":([0-9]+) ]] || return
    printf -v cluster_id %x "${BASH_REMATCH[1]}"
    printf -v member_id %x "${BASH_REMATCH[2]}"
}

has_root_secret() { [[ ${ETCDCTL_USER-} == root && -v ETCDCTL_PASSWORD ]]; }

# Succeeds if the cluster does not accept this pod as root, and then says why. Other errors are
# not a refusal.
is_refused() {
    local error refusal='authentication failed|user name is empty|user name not found|permission denied'
    if error=$(ctl user list 2>&1) || [[ ! $error =~ etcdserver:\ ($refusal) ]]; then
        return 1
    fi
    if has_root_secret; then
        echo "authentication is enabled, but the root password in auth.rootSecret is wrong." \
            "Correct the Secret, then restart the pods one at a time"
    else
        echo "authentication is enabled, but no root password is configured." \
            "Set auth.rootSecret to a Secret that contains the password"
    fi
}

# Succeeds when authentication is on at the endpoint. Several pods may run it at the same time.
enable_auth() {
    has_quorum "$1" || return
    [[ $answer != *'"enabled":true'* ]] || return 0
    [[ -n $ETCDCTL_PASSWORD ]] || fail "the password in auth.rootSecret is empty"
    # ctl trims the line that it reads, but not the variable with which it logs in.
    [[ ! $ETCDCTL_PASSWORD =~ ^[[:space:]]|[[:space:]]$|$'\n' ]] ||
        fail "the password in auth.rootSecret has a line break, or begins or ends with whitespace." \
            "Remove it from the Secret, then restart the pods"
    # Restored data may have a root with another password, or none. The server refuses to delete
    # root once authentication is on.
    ctl_at "$1" user delete root &>/dev/null
    # Every user of the node can read a process's arguments.
    printf '%s\n' "$ETCDCTL_PASSWORD" | ctl_reading "$1" user add root --interactive=false &&
        ctl_at "$1" user grant-role root root && ctl_at "$1" auth enable
}

# Sets `members` to the linearizable list, and `ids`, `statuses` and `is_learner` by pod ordinal.
list_members() {
    local id status url learner n
    ids=() statuses=() is_learner=()
    members=$(ctl member list) || return
    while IFS=', ' read -r id status _ url _ learner; do
        for n in {0..6}; do
            if [[ $url == "$(peer_url "$n")" ]]; then
                ids[n]=$id statuses[n]=$status is_learner[n]=$learner
            fi
        done
    done <<<"$members"
}
