#!/bin/sh
# Runs in the root of an image, whose Debian packages are only unpacked. It does what their
# installation would have done.
set -eu
umask 022
# This fails in any other directory.
rm base.sh var/lib/dpkg/status

cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
ln -s mawk usr/bin/awk
rmdir var/run
ln -s /run var/run
awk 1 usr/share/ca-certificates/mozilla/*.crt > etc/ssl/certs/ca-certificates.crt
# Scanners for vulnerabilities read this list.
for package in var/cache/apt/archives/*.deb; do
    dpkg-deb --field "$package"
    printf 'Status: install ok installed\n\n'
done > var/lib/dpkg/status

install -d -m 0700 -o 65532 -g 65532 var/lib/drystone
install -d var/lib/etcd

# The first two are those of the machine that builds.
rm -rf etc/hostname etc/resolv.conf usr/share/info usr/share/locale usr/share/man usr/lib/*/gconv
find usr/share/doc -type f ! -name copyright -delete
