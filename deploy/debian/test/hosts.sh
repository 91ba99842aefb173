# shellcheck shell=bash
# The hosts of a scenario, and its assertions. Host N is a systemd container with the address 10.0.0.N.
set -Eeuo pipefail
shopt -s inherit_errexit
[ $$ = 1 ] || { echo "run deploy/test-packages.sh instead" >&2 && exit 2; }

WAIT_S=90
COMMAND_TIMEOUT_S=180
declare -A containers

mount -t tmpfs tmpfs /run
ip link add hs-bridge up type bridge

show_journals() {
    for host in "${!containers[@]}"; do
        echo "== the journal of host $host"
        on "$host" sudo journalctl --no-pager --lines 40 --unit 'unum*' || tail "$WORK/$host/console"
    done
}
trap '[ $? = 0 ] || show_journals >&2' EXIT
trap 'echo "failed at ${BASH_SOURCE[0]##*/}:$LINENO" >&2' ERR

step() { echo "== $SECONDS s: $*"; }

fail() {
    echo "failed: $*" >&2
    exit 1
}

# eventually COMMAND...
eventually() {
    local deadline=$((SECONDS + WAIT_S))
    until "$@" >"$WORK/attempt" 2>&1; do
        [ $SECONDS -lt $deadline ] || fail "$*: $(cat "$WORK/attempt")"
        sleep 0.5
    done
}

# on HOST SCRIPT...: runs the script as an ordinary user who may use sudo.
on() {
    local pid
    pid=$(pgrep --parent "${containers[$1]}" --exact systemd) || return
    timeout "$COMMAND_TIMEOUT_S" nsenter --all --target "$pid" setpriv --reuid dba --regid dba --init-groups --reset-env \
        bash -euo pipefail -c "cd; ${*:2}" </dev/null
}

# create HOST: a copy of the Debian tree, with the packages where INSTALL.md builds them.
create() {
    local root=$WORK/$1/root
    mkdir -p "$WORK/$1"/{changes,work,root}
    mount -t overlay overlay -o "lowerdir=$TREE,upperdir=$WORK/$1/changes,workdir=$WORK/$1/work" "$root"
    systemd-id128 new >"$root/etc/machine-id"
    echo "db$1" >"$root/etc/hostname"
    echo "127.0.0.1 localhost db$1" >"$root/etc/hosts"
    install -Dm644 -t "$root/home/dba/target/packages" "$PACKAGES"/*.deb
    ip netns add "hs-$1"
    ip link add "hs-$1" up master hs-bridge type veth peer name eth0 netns "hs-$1"
    ip -n "hs-$1" address add "10.0.0.$1/24" dev eth0
    ip -n "hs-$1" link set eth0 up
    ip -n "hs-$1" link set lo up
}

# boot HOST...
boot() {
    local host cgroup
    for host; do
        (
            for cgroup in $CGROUPS; do
                # The cgroup of an earlier boot has children, and so may not accept processes.
                echo $BASHPID >"$(mktemp -d -p "$cgroup")/cgroup.procs"
            done
            SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec unshare --mount systemd-nspawn --quiet --boot \
                --directory "$WORK/$host/root" --machine "db$host" --network-namespace-path "/run/netns/hs-$host" \
                --register=no --keep-unit --link-journal=no --console=passive --resolv-conf=off --timezone=off
        ) >"$WORK/$host/console" 2>&1 &
        containers[$host]=$!
    done
    for host; do
        eventually on "$host" 'systemctl is-system-running --wait || { systemctl --failed; false; }'
    done
}

reboot_hosts() {
    local host
    # systemd-nspawn answers SIGTERM with an orderly shutdown.
    for host; do kill "${containers[$host]}"; done
    for host; do wait "${containers[$host]}"; done
    boot "$@"
}

# block PAGE HEADING NUMBER: prints that `sh` block of the manual's section.
block() {
    awk -v heading="$2" -v wanted="$3" '
        /^ *```/ { is_code = !is_code; is_wanted = is_code && is_section && /```sh$/ && ++count == wanted; margin = index($0, "`"); next }
        !is_code && sub(/^#+ /, "") { is_section = $0 == heading }
        is_wanted { print substr($0, margin); found = 1 }
        END { exit !found }' "$REPOSITORY/$1" || fail "$1 has no block $3 under \"$2\""
}

# follow HOST PAGE HEADING NUMBER [SED_SCRIPT]: runs a block, after replacing its placeholders. `printed` searches its output.
follow() {
    local script
    script=$(block "${@:2:3}" | sed "${5-}")
    on "$1" "$script" 2>&1 | tee "$WORK/output"
}

# attempt HOST STATUS SCRIPT: the script must exit with that status. `printed` searches its output.
attempt() {
    local status=0
    on "$1" "$3" >"$WORK/output" 2>&1 || status=$?
    [ $status = "$2" ] || fail "$3: exit status $status instead of $2: $(cat "$WORK/output")"
}

printed() { grep -qE -- "$1" "$WORK/output" || fail "expected \"$1\" in: $(cat "$WORK/output")"; }
did_not_print() { ! grep -E -- "$1" "$WORK/output" || fail "unexpected \"$1\""; }

returns() {
    local actual
    actual=$(on 1 unum sql --format csv -e "${2@Q}" | tail -n +2 | paste -sd ' ') || return
    echo "got $actual"
    [ "$actual" = "$1" ]
}

# expect ROWS QUERY: waits until the query on host 1 returns these rows, separated by spaces.
expect() { eventually returns "$@"; }

# expect_nodes TYPES: waits until nodes of exactly these types have pushed again, apart from the replicas.
expect_nodes() {
    expect "$1" "SELECT node_type FROM cluster_node_info
        WHERE node_type <> 'unum' AND collected_at >= FROM_UNIXTIME($((EPOCHSECONDS + 1))) ORDER BY 1"
}

# upgrade HOST: follows the rolling upgrade, after telling dpkg that the installed packages are older.
upgrade() {
    local before after pids='systemctl show --property MainPID --value unumd'
    on "$1" "sudo sed -i '/^Package: unum/,/^\$/s/^Version: .*/&~old/' /var/lib/dpkg/status"
    before=$(on "$1" "$pids")
    follow "$1" docs/operate/UPGRADES.md "Rolling upgrade" 2 "s/apt install/& --yes/; $2"
    after=$(on "$1" "$pids")
    [ "$after" != "$before" ] || fail "the upgrade did not restart the replica"
}
