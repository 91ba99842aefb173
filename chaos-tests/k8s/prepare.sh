#!/usr/bin/env bash
# Usage: prepare.sh CACHE BIN WORK
#
# Installs Kubernetes and the node's root file system in CACHE, once, and builds the project's images into WORK/images.
# No image registry is needed: debootstrap supplies the Debian base, and the programs in BIN replace the Rust stage.
set -euo pipefail
cache=$1 bin=$2 work=$3
cd "$(dirname "$0")/../.."
mkdir -p "$cache" "$work/images" "$work/context"

# Runs the command with a temporary directory as its last argument, so that an interrupted step leaves no result.
cached() {
    [ ! -d "$cache/$1" ] || return 0
    rm -rf "$cache/partial"
    "${@:2}" "$cache/partial"
    mv "$cache/partial" "$cache/$1"
}
node_tree() {
    cp -a "$cache/base" "$1"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$1/usr/sbin/policy-rc.d"
    DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork --mount-proc --root "$1" \
        apt-get install --yes --no-install-recommends conntrack containerd containernetworking-plugins curl etcd-server \
        iproute2 iptables postgresql procps python3 runc
}
cached kubernetes micromamba create --yes --quiet --channel conda-forge \
    kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 coredns --prefix
cached base debootstrap --variant=minbase bookworm
cached node node_tree

buildah() { command buildah --root "$work/storage" --runroot "$work/storage-run" --storage-driver vfs "$@"; }
# Usage: image NAME FILE [FLAG...]
image() {
    buildah bud --quiet --pull-never --isolation chroot --tag "$1" --file "${@:2}"
    buildah push --quiet "$1" "docker-archive:$work/images/${1%:*}.tar:$1"
}
base=$(buildah from scratch)
buildah add --quiet "$base" "$cache/base" /
buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$base"
buildah commit --quiet --rm "$base" docker.io/library/debian:bookworm-slim

cp "$bin/unum" "$bin/unumd" "$work/context"
{
    printf 'FROM scratch AS build\nCOPY unum unumd /src/target/release/\n'
    sed -n '/^FROM docker.io\/library\/debian/,$p' deploy/Containerfile
} >"$work/Containerfile"
image "$(sed -n 's/^ *image: //p' deploy/kubernetes/server.yaml)" "$work/Containerfile" "$work/context"
image unum-example:latest deploy/kubernetes/example.Containerfile .

echo '#include <unistd.h>
int main(void) { return pause(); }' | cc -static -x c -o "$work/context/pause" -
printf 'FROM scratch\nCOPY pause /\nENTRYPOINT ["/pause"]\n' >"$work/Containerfile"
image pause:latest "$work/Containerfile" "$work/context"
rm -rf "$work/context" "$work/storage" "$work/storage-run"
