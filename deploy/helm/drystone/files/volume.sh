# shellcheck shell=bash
# The volume of a member's pod, for member.sh.
# shellcheck disable=SC2034

own=${POD##*-}
volume=/var/lib/drystone
data=$volume/data
identity=$data/member/identity.json
# The data of a member that was removed.
removed=$volume/removed
# A restore that has not replaced `data` yet.
restoring=$volume/restoring
# With a suffix for the time: the data that an offline recovery by charts up to 0.5.0 replaced. No script deletes it.
before_recovery=$volume/before-recovery
# Exists once this pod has seen that authentication is on.
auth_enabled=$volume/auth-enabled

own_flags=("--name=$POD" "--initial-advertise-peer-urls=$(peer_url "$own")")
# The random token gives each cluster its own id, so that volumes of another one are recognized.
founder_flags=("--initial-cluster=$POD=$(peer_url "$own")" "--initial-cluster-token=$SRANDOM$SRANDOM")

# Whether the volume has a sign of an earlier cluster beside `data`.
has_earlier_data() { [[ -e $removed ]] || compgen -G "$before_recovery-*" >/dev/null; }

# Prints the id of the `cluster` or `member` ($1) that owns the data directory $2.
owner() {
    local text
    text=$(cat "$2/member/identity.json") || return
    [[ $text =~ \"$1\":\ ?\"([0-9a-f]+)\" ]] && echo "${BASH_REMATCH[1]}"
}

# Makes `restoring` the only member of a new cluster. Takes the arguments of `drystone utl`.
restore() {
    # It has never served, and its source still exists.
    rm -rf "$restoring"
    drystone utl "$@" "--data-dir=$restoring" "${own_flags[@]}" "${founder_flags[@]}"
}

use_restored() {
    rm -f "$auth_enabled"
    mv --no-target-directory "$restoring" "$data"
    sync "$volume"
}
