#!/usr/bin/env bash
# Commands and data for cases.txt. mod.rs starts the servers and sets the variables.

sql() { unum sql -e "$1"; }
push() { unum push --node-type app --id app_1 "$@"; }
http() { curl --silent --show-error --fail-with-body "http://$HTTP$1" "${@:2}"; }
serve() {
    timeout 30 unumd serve --single --data-dir new --listen "127.0.0.1:$SPARE_PORT" --http-listen 127.0.0.1:0 "$@"
}
# Runs a replica until it has logged the text $1, prints its log, and fails.
serve_until() {
    : >serve.log
    timeout 30 unumd serve --listen "127.0.0.1:$SPARE_PORT" --http-listen 127.0.0.1:0 "${@:2}" 2>serve.log &
    while kill -0 $! && ! grep -q "$1" serve.log; do sleep 0.1; done
    kill $!
    wait $!
    cat serve.log
    false
}
node_with_source() { printf '%s\n' '[[node]]' 'type = "postgres"' 'id = "pg_1"' '[[node.source]]' "$@"; }
check() { node_with_source "$@" >check.toml && unum agent --config check.toml --check; }

printf 'a,b\n1,2\n' >t.csv
push --table t --file t.csv
node_with_source 'kind = "postgres"' "url = 'postgres://postgres@127.0.0.1:$PG_PORT/postgres'" >agent.toml
unum agent --config agent.toml >agent.log 2>&1 &
until sql 'DESCRIBE cluster_status' && sql 'SET CONFIG postgres work_mem = 8MB DRY RUN'; do sleep 0.2; done
sql 'CREATE SAMPLE'
sql 'CREATE SAMPLE'
