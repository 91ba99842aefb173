# shellcheck shell=bash
# The settings of a service whose processes come and go. $POD is a command that behaves like unum-test-pod.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

read -ra POD <<<"$POD"

# pod TYPE ID [CERTS]: starts a process, and waits until it has published its settings.
pod() {
    "${POD[@]}" "$UNUM_ENDPOINTS" "$@" >"$2.out" &
    eventually prints 2 rows "SELECT COUNT(*) FROM cluster_config WHERE node_type = '$1' AND node_id = '$2'"
}

# first_values TYPE ID [CERTS]: prints the values with which a new process would serve its first request.
first_values() { ONCE=1 "${POD[@]}" "$UNUM_ENDPOINTS" "$1" "$2-$RANDOM" "${@:3}"; }

case_new_process_starts_with_the_kill_switch() {
    export UNUM_STATE_DIR=$PWD/state UNUM_ENDPOINTS=127.0.0.1:$SPARE
    mkdir state
    serve $SPARE data --single
    pod shop old
    sql 'SET CONFIG shop pay = false WAIT 30s'
    UNUM_STATE_DIR='' eventually prints 'cluster false ' first_values shop new
    eventually grep -rq false state
    stop
    eventually prints 'file false ' first_values shop outage
}

case_default_resets_a_value_and_restore_lists_the_others() {
    pod flags a
    sql "SET CONFIG flags pay = false, api_key = 'sesame-open' WAIT 30s"
    unum backup save flags.backup
    unumd restore flags.backup --id 1 --data-dir restored --initial-cluster 1=127.0.0.1:$SPARE >restore.out 2>&1
    grep 'flags pay: "false"' restore.out
    grep 'flags api_key: the secret of change' restore.out
    lacks sesame restore.out

    sql 'SET CONFIG flags pay = DEFAULT'
    eventually prints 'cluster true sesame-open' tail -n 1 a.out
}

case_secret_is_rotated_while_no_process_runs() {
    unum cert init --authority ca
    unum cert issue replica/1 --authority ca --out replica --host 127.0.0.1
    for user in root pods; do unum cert issue user/$user --authority ca --out $user; done
    cp -r pods other_key
    export UNUM_ENDPOINTS=127.0.0.1:$SPARE UNUM_CERTS=root
    serve $SPARE data --single --certs replica
    sql 'CREATE USER pods; GRANT PUSH AS TYPE api TO pods'
    scale_to_zero() {
        kill $!
        wait $! || true
        sql "DROP NODE 'api/$1'"
    }

    pod api first pods
    eventually sql "SET CONFIG api api_key = 'sesame-one' WAIT 30s"
    local first
    first=$(rows 'SELECT MAX(id) FROM config_changes')
    sql "ROLLBACK CHANGE $first WAIT 30s"
    eventually prints 'cluster true ' tail -n 1 first.out
    sql "SET CONFIG api api_key = 'sesame-two' WAIT 30s"
    scale_to_zero first

    sql "SET CONFIG api api_key = 'sesame-three'"
    pod api second pods
    eventually prints 'cluster true sesame-three' tail -n 1 second.out
    scale_to_zero second
    eventually prints 'cluster true sesame-three' first_values api third pods
    eventually prints 'incomplete true ' first_values api stranger other_key

    unum backup save api.backup
    lacks sesame data data.log api.backup

    unum cert revoke user/pods
    refuses key sql "SET CONFIG api api_key = 'sesame-four'"
}

serve "$PORT" data --single
run_cases
