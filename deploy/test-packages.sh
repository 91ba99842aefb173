#!/usr/bin/env bash
# Installs the packages from package.sh beside Debian's databases under systemd, and runs the manual's code blocks.
# Requires root, mmdebstrap, systemd-container and iproute2.
#
# usage: deploy/test-packages.sh PACKAGE_DIR [single]   one host, as in CI
#        deploy/test-packages.sh PACKAGE_DIR cluster    three hosts with mutual TLS
set -euo pipefail

repository=$(realpath "$(dirname "$0")/..")
tests=$repository/deploy/debian/test
scenario=$tests/${2:-single}.sh
if [ ! -d "${1-}" ] || [ ! -f "$scenario" ] || [ "$(id -u)" != 0 ]; then
    echo "usage, as root: $0 PACKAGE_DIR [single|cluster]" >&2
    exit 2
fi
packages=$(realpath "$1")
(cd "$packages" && sha256sum --check --quiet SHA256SUMS)
tree=$("$tests/make-tree.sh")

# systemd needs a cgroup to manage. A host with cgroup v1 has two hierarchies for that.
cgroups=()
for hierarchy in /sys/fs/cgroup/{systemd,unified}; do
    [ ! -e "$hierarchy/cgroup.procs" ] || cgroups+=("$hierarchy/unum-test-$$")
done
[ ${#cgroups[@]} -gt 0 ] || cgroups=("/sys/fs/cgroup/unum-test-$$")
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"; find "${cgroups[@]}" -depth -type d -exec rmdir {} +' EXIT
mkdir "${cgroups[@]}"

# The hosts' processes, mounts and network are in private namespaces, so none of them outlives this command.
REPOSITORY=$repository PACKAGES=$packages TREE=$tree WORK=$work CGROUPS=${cgroups[*]} \
    unshare --mount --net --pid --fork --kill-child --mount-proc bash "$scenario"
echo "== passed in $SECONDS s"
