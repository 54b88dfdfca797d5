#!/bin/bash
# Tests the archives and images of a release, in an empty directory and in namespaces of its own.
# Usage: check.sh FOLDER [ARCH RUNNER]...    The runner is qemu, or `env` for this machine's architecture.
set -euo pipefail
dist=$1
shift
trap 'echo "line $LINENO of $0 failed; the logs are in $PWD" >&2' ERR
set -E

until_true() {
    for _ in {1..60}; do
        if "$@" > /dev/null 2>&1; then return; fi
        sleep 1
    done
    "$@"
}

# Kills servers, so that the next start has to read their logs.
crash() {
    disown "$@"
    kill -KILL "$@"
    for pid; do until_true test ! -e "/proc/$pid"; done
}

# The root has only the binary and the resolver's files: no library, /proc, /dev or /tmp. All
# architectures use the same root, so each opens the data that the previous one wrote.
check_archive() {
    local drystone=(chroot empty /drystone) members=() n
    tar -xf "$dist"/drystone-*-linux-"$arch".tar.gz -C empty --strip-components=1 --wildcards '*/drystone'
    if [ "$runner" != env ]; then
        cp "$(command -v "$runner")" empty/qemu
        drystone=(chroot empty /qemu /drystone)
    fi
    for n in 1 2 3; do
        "${drystone[@]}" --name "m$n" --data-dir "/m$n" \
            --listen-client-urls "http://127.0.0.$n:2379" --advertise-client-urls "http://m$n.test:2379" \
            --listen-peer-urls "http://127.0.0.$n:2380" --initial-advertise-peer-urls "http://m$n.test:2380" \
            --initial-cluster m1=http://m1.test:2380,m2=http://m2.test:2380,m3=http://m3.test:2380 \
            2> "$arch-m$n.log" &
        members+=($!)
    done
    local ctl=("${drystone[@]}" ctl --endpoints m2.test:2379 --command-timeout 60s)
    until_true "${ctl[@]}" endpoint health --cluster
    [ "$("${ctl[@]}" get '' --prefix | sha256sum)" = "$written" ]
    for n in {1..20}; do
        seq "$n" 100000 | "${ctl[@]}" put "$arch/$n" > /dev/null
        # This flushes the store, so that the data is both in its files and in the log.
        if [ "$n" = 10 ]; then "${ctl[@]}" defrag --cluster; fi
    done
    [ "$("${ctl[@]}" get "$arch/7" --print-value-only)" = "$(seq 7 100000)" ]
    written=$("${ctl[@]}" get '' --prefix | sha256sum)
    "${ctl[@]}" snapshot save "/$arch.db"
    "${drystone[@]}" utl snapshot restore "/$arch.db" --data-dir "/$arch-restored"
    crash "${members[@]}"
}

# Installers extract single programs, and monitoring looks for a process named etcd.
check_etcd_archive() {
    local file name bin=etcd-layout-$arch
    file=$(echo "$dist"/etcd-v*-linux-"$arch".tar.gz)
    mkdir "$bin"
    for name in etcdutl etcdctl etcd; do
        tar -xf "$file" -C "$bin" --strip-components=1 "$(basename "$file" .tar.gz)/$name"
        cmp empty/drystone "$bin/$name"
    done
    if [ "$runner" != env ]; then return; fi

    "$bin/etcd" --data-dir "$bin/data" 2> "$bin.log" &
    until_true "$bin/etcdctl" put hello world
    [ "$(cat "/proc/$!/comm")" = etcd ]
    "$bin/etcdctl" snapshot save "$bin/saved.db"
    "$bin/etcdutl" snapshot status "$bin/saved.db"
    crash $!
}

# umoci checks the digests, and turns the image's settings into those of a container.
check_image() {
    local image=$1-$arch
    mkdir "$image"
    tar -xf "$dist"/drystone-*-image-"$image".tar -C "$image"
    umoci unpack --image "$image:$(umoci list --layout "$image")" "$image/bundle"
    local root=$image/bundle/rootfs
    cmp empty/drystone "$root/usr/bin/drystone"
    [ "$(stat --format %h "$root/usr/local/bin/etcdctl")" = 4 ]
    [ -s "$root/usr/share/zoneinfo/America/New_York" ]
    grep -q 'BEGIN CERTIFICATE' "$root/etc/ssl/certs/ca-certificates.crt"
    if [ "$runner" != env ]; then return; fi

    local user directory path entrypoint
    read -r user directory path entrypoint < <(
        jq -r '.process | "\(.user.uid) \(.cwd) \(.env[] | select(test("^PATH="))) \(.args[0])"' "$image/bundle/config.json"
    )
    # A container runtime provides these.
    mkdir -p "$root/dev"
    mount --bind /dev "$root/dev"
    echo '127.0.0.1 localhost' > "$root/etc/hosts"
    local run=(chroot --userspec="$user:$user" "$root" /usr/bin/env -i -C "$directory" "$path" "$entrypoint")
    "${run[@]}" etcd 2> "$image.log" &
    until_true "${run[@]}" ctl put hello world
    [ "$("${run[@]}" bash -c 'etcdctl get hello | tail -n 1')" = world ]
    [ "$(stat --format %u "$root$directory/default.etcd")" = "$user" ]
    crash $!
}

# The source archive has every file of the source packages that the binary and the images were built from.
check_sources() {
    local name version description
    {
        readelf --notes empty/drystone | grep -o '{.*}' | jq -r '"glibc \(.glibc)", "gcc-\(.gcc | split(".")[0]) \(.gcc)"'
        dpkg-query --admindir="drystone-$arch/bundle/rootfs/var/lib/dpkg" --show \
            --showformat='${source:Package} ${source:Version}\n'
    } > "sources-$arch"
    [ "$(grep -c '^glibc ' "sources-$arch")" -ge 2 ]
    while read -r name version; do
        # File names leave out the epoch.
        description=source/debian/${name}_${version#*:}.dsc
        awk '/^[^ ]/ { listed = /^Checksums-Sha256:/; next } listed && NF == 3 { print $1 "  source/debian/" $3 }' \
            "$description" | sha256sum --check --quiet
    done < "sources-$arch"
    tar -xOf source/drystone.tar.gz --wildcards '*/Cargo.lock' > source/Cargo.lock
    grep -q '^name = "drystone"$' source/Cargo.lock
    grep -qF "$(basename "$dist"/drystone-*-source.tar)" "drystone-$arch/bundle/rootfs/usr/share/doc/drystone/THIRD-PARTY-LICENSES"
}

(cd "$dist" && sha256sum --check --quiet SHA256SUMS)
mkdir source
tar -xf "$dist"/drystone-*-source.tar -C source --strip-components=1
ip link set lo up
mkdir -p empty/etc
echo '127.0.0.1 m1.test' > empty/etc/hosts
echo 'nameserver 127.0.0.1' > empty/etc/resolv.conf
# A static binary must not try to load the machine's modules.
echo 'hosts: resolve' > empty/etc/nsswitch.conf
dnsmasq --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --local=/test/ \
    --host-record=m2.test,127.0.0.2 --host-record=m3.test,127.0.0.3
written=$(sha256sum < /dev/null)

while [ $# -gt 0 ]; do
    arch=$1
    runner=$2
    shift 2
    check_archive
    check_etcd_archive
    check_image drystone
    check_image etcd
    check_sources
    echo "release: the archives and the images for $arch have passed"
done
