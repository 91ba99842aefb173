#!/usr/bin/env bash
# Installs the packages from package.sh in a clean Debian made with debootstrap, and runs debian/smoke-test.sh there.
# Requires root and about 1 GB in TMPDIR. DEBIAN_MIRROR overrides debootstrap's default mirror.
set -euo pipefail

if [ $# != 1 ] || [ "$(id -u)" != 0 ]; then
    echo "usage, as root: $0 PACKAGE_DIR" >&2
    exit 2
fi
(cd "$1" && sha256sum --check SHA256SUMS)
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

# All mounts and processes are in private namespaces, so none of them outlives its command.
isolated=(unshare --mount --pid --fork --kill-child)
"${isolated[@]}" --mount-proc debootstrap --variant=minbase --include=adduser,ca-certificates,procps,systemd \
    bookworm "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} | tail -n 1
install -Dm644 -t "$root/packages" "$1"/*.deb
install "$(dirname "$0")/debian/smoke-test.sh" "$root/"
# shellcheck disable=SC2016  # The inner shell expands $1.
"${isolated[@]}" --net --uts sh -ec '
    ip link set lo up
    hostname test-host
    mount -t proc proc "$1/proc"
    mount -t sysfs -o ro sysfs "$1/sys"
    exec chroot "$1" env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin /smoke-test.sh' sh "$root"
