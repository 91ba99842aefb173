#!/usr/bin/env bash
# Prints the path of a Debian 12 tree with systemd and Debian's databases, and builds it unless it is cached.
# Requires root and mmdebstrap. DEBIAN_MIRROR overrides the default mirror.
set -euo pipefail

cache=${XDG_CACHE_HOME:-$HOME/.cache}/unum/debian
tree=$cache/$(sha256sum <"$0" | cut -c -12)
mkdir -p "$cache"
exec 3>"$cache.lock"
flock 3
if [ ! -d "$tree" ]; then
    rm -rf --one-file-system "${cache:?}"/*
    # shellcheck disable=SC2016  # mmdebstrap's shell expands $1.
    unshare --mount --pid --fork --kill-child --mount-proc mmdebstrap --quiet --variant=apt \
        --dpkgopt=force-unsafe-io \
        --include=systemd,systemd-sysv,dbus,procps,sudo,adduser,ca-certificates,curl \
        --include=postgresql,mariadb-server,redis-server \
        --customize-hook='chroot "$1" useradd --create-home --shell /bin/bash dba' \
        --customize-hook='echo "dba ALL=(ALL) NOPASSWD: ALL" >"$1/etc/sudoers.d/dba"' \
        bookworm "$tree.new" "${DEBIAN_MIRROR:-http://deb.debian.org/debian}" >&2
    mv "$tree.new" "$tree"
fi
echo "$tree"
