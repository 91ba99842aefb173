# shellcheck shell=bash
# Helpers for the scripts in this directory. They need unum and unumd in PATH, an empty working directory, and 14 free
# ports from $PORT on. The first seven are for the replica that all cases of a script share.

export UNUM_ENDPOINTS=127.0.0.1:$PORT
HTTP=127.0.0.1:$((PORT + 1))
export SPARE=$((PORT + 7))

fail() {
    echo "$*" >&2
    return 1
}
sql() { unum sql --format tsv -e "$1"; }
# Prints a result without its header, on one line.
rows() { sql "$1" | tail -n +2 | tr '\t\n' ', ' | sed 's/ $//'; }
http() { curl --silent --show-error --fail-with-body "http://$HTTP$1" "${@:2}"; }
mysql() { mariadb --no-defaults --host 127.0.0.1 --port $((PORT + 6)) --batch --skip-column-names "$@"; }

# prints TEXT COMMAND...: the command succeeds, and prints exactly that text.
prints() {
    local output
    output=$("${@:2}") || return
    [ "$output" = "$1" ] || fail "${*:2}: expected '$1', got '$output'"
}

# refuses TEXT COMMAND...: the command fails, and its message has that text.
refuses() {
    local output
    if output=$("${@:2}" 2>&1); then
        fail "${*:2} succeeded: $output"
    else
        [[ $output == *"$1"* ]] || fail "${*:2}: expected '$1' in: $output"
    fi
}

# lacks TEXT FILE...: no file has that text.
lacks() {
    local status=0
    grep --recursive --fixed-strings --files-with-matches -- "$@" || status=$?
    [ $status = 1 ] || fail "found '$1', or cannot search for it"
}

eventually() {
    local until=$((SECONDS + 40))
    while ((SECONDS < until)); do
        if "$@" 2>/dev/null; then return; fi
        sleep 0.1
    done
    "$@"
}

# serve PORT DIRECTORY FLAG...: starts a replica in the background, and waits until it answers.
serve() {
    unumd serve --data-dir "$2" --listen "127.0.0.1:$1" --http-listen "127.0.0.1:$(($1 + 1))" "${@:3}" 2>>"$2.log" &
    eventually curl --silent --fail --output /dev/null "http://127.0.0.1:$(($1 + 1))/readyz"
}

# Ends the background jobs of this shell.
stop() {
    local job
    for job in $(jobs -pr); do kill "$job" || true; done
    wait
}

# Runs each function whose name starts with case_ in a directory of its own, and prints the output of those that fail.
run_cases() {
    local name failed=0
    for name in $(compgen -A function "case_${ONLY:-}"); do
        mkdir "$name"
        (
            set -Eeuo pipefail
            trap 'echo "line $LINENO: $BASH_COMMAND" >&2' ERR
            trap stop EXIT
            cd "$name"
            "$name"
        ) >"$name.out" 2>&1 </dev/null &
        if ! wait $!; then
            failed=1
            echo "FAILED: $name"
            tail -n 12 "$name.out"
        fi
    done
    stop
    return $failed
}
