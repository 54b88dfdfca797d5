# curl. See the script `run`.
set -euo pipefail
export LC_ALL=C
url="http://$1" options=(--http2-prior-knowledge)
[ $# = 1 ] || url="https://$1" options=(--http2 --cacert "$2" --cert "$3" --key "$4")

# Sends standard input to a method.
call() {
    exec curl --silent --show-error --no-buffer "${options[@]}" --data-binary @- \
        --header content-type:application/grpc --header te:trailers "$url/etcdserverpb.$1"
}

rm -f events
call Watch/Watch < <(printf '\0\0\0\0\5\n\3\n\1k') >events &
trap 'kill $!' EXIT
until [ -s events ]; do sleep 0.1; done
printf '\0\0\0\0\14\n\1k\22\7by curl' | call KV/Put >/dev/null
printf '\0\0\0\0\3\n\1k' | call KV/Range | grep --quiet 'by curl'
until grep --quiet 'by curl' events; do sleep 0.1; done
renewals=$(printf '\0\0\0\0\2\10\7%.0s' 1 2 3 | call Lease/LeaseKeepAlive | grep --text -o $'\20\7\30\144')
[ "$(wc -l <<<"$renewals")" = 3 ]
