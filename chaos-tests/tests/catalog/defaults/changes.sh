# shellcheck shell=bash disable=SC2016  # SQL quotes names in backticks.
# Configuration changes that nobody wanted.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

# agent TYPE ID FLAG...: starts an agent for a new file.
agent() {
    printf '%s\n' 'level = "info"' 'motd = "hello"' >"$1-$2.toml"
    unum agent --node-type "$1" --id "$2" --config-file "$1-$2.toml" --state-dir "$1-$2" "${@:3}" &
    eventually prints 2 rows "SELECT COUNT(*) FROM cluster_config WHERE node_type = '$1' AND node_id = '$2'"
}
changes() { rows "SELECT COUNT(*) FROM config_change_nodes WHERE node_type = '$1'"; }

case_update_is_refused_where_it_could_not_be_rolled_back() {
    agent tx a
    local update='UPDATE cluster_config SET value = "debug" WHERE node_type = "tx" AND `key` = "level"'
    for start in BEGIN 'START TRANSACTION READ ONLY' 'SET autocommit = 0'; do
        refuses transaction mysql -e "$start; $update; ROLLBACK"
        refuses transaction sql "$start; $update; ROLLBACK"
    done
    refuses 'READ ONLY' mysql -e 'START TRANSACTION READ ONLY; SET CONFIG tx level = debug'
    refuses transaction http /v1/query -d BEGIN
    prints 0 changes tx
    prints READ-COMMITTED mysql -e 'SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE; SELECT @@transaction_isolation'
    mysql -e "BEGIN; SET CONFIG tx motd = 'commits'; $update"
    prints 2 changes tx
}

case_update_changes_no_more_than_it_says() {
    agent wide a
    local update='UPDATE cluster_config SET value = "debug" WHERE node_type = "wide"'
    refuses 'level and motd' sql "$update"
    refuses CANARY sql "$update"' AND `key` = "level" LIMIT 0'
    refuses JOIN sql 'UPDATE cluster_config JOIN nodes n ON FALSE SET value = "debug" WHERE `key` = "level"'
    prints 0 changes wide
}

case_failed_wait_is_an_error_and_stops_a_script() {
    agent picky a --on-config 'exit 2'
    agent picky b
    printf '%s\n' "SET CONFIG 'picky/a' level = 'debug' WAIT 30s;" "SET CONFIG picky level = 'debug';" >script.sql
    refuses 'change ' unum sql -f script.sql
    prints 1 changes picky
    refuses 'change ' mysql -e "SET CONFIG 'picky/a' level = 'warn' WAIT 30s"
    refuses change_failed http /v1/query -d "SET CONFIG 'picky/a' level = 'error' WAIT 30s"
}

case_expired_wait_is_an_error() {
    agent slow a --on-config 'sleep 20' --config-timeout 25s
    refuses continues sql "SET CONFIG slow level = 'debug' WAIT 100ms"
    refuses change_pending http /v1/query -d "SET CONFIG slow motd = 'bye' WAIT 100ms"
}

case_syntax_is_not_written_as_a_value() {
    agent words a
    refuses "'default' in quotes" sql 'SET CONFIG words level = DEFAULT'
    refuses variable sql 'SET CONFIG words level = @v'
    refuses typographic sql $'SET CONFIG words level = \xe2\x80\x98warn\xe2\x80\x99'
    refuses 'missing before WAIT' sql 'SET CONFIG words level = WAIT'
    refuses 'hidden value' sql "SET CONFIG words level = '******'"
    prints 0 changes words
}

case_name_of_several_nodes_is_refused() {
    agent web twin
    agent cache twin
    refuses "'cache/twin', 'web/twin'" sql "SET CONFIG 'twin' motd = 'one'"
}

case_redis_keeps_its_keys_and_its_settings() {
    start_redis() {
        redis-server --port $SPARE --bind 127.0.0.1 --save '' --maxmemory-policy allkeys-lru &
        eventually redis-cli -p $SPARE ping
    }
    start_redis
    printf '%s\n' 'state_dir = "state"' '[[node]]' 'type = "redis"' 'id = "r"' 'interval = "1s"' '[[node.source]]' \
        'kind = "redis"' "url = 'redis://127.0.0.1:$SPARE'" >agent.toml
    unum agent --config agent.toml --config-keys 'maxmemory,timeout' &
    eventually prints 1 rows 'SELECT COUNT(*) FROM cluster_status WHERE name = "used_memory"'
    eventually sql 'SET CONFIG redis timeout = 300 DRY RUN'

    refuses 'would evict keys' sql 'SET CONFIG redis maxmemory = 2048 WAIT 30s'
    refuses --config-keys sql 'SET CONFIG redis hz = 20 WAIT 30s'
    sql "SET CONFIG redis timeout = 300, maxmemory = '1gb' WAIT 30s"
    # A restart within two seconds of a start cannot be told from the rounding of the uptime.
    eventually sh -c "redis-cli -p $SPARE info server | grep -qE 'uptime_in_seconds:([4-9]|[0-9]{2})'"
    redis-cli -p $SPARE shutdown nosave
    start_redis
    eventually prints $'timeout\n300' redis-cli -p $SPARE config get timeout
}

serve "$PORT" data --single
run_cases
