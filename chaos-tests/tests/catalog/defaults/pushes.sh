# shellcheck shell=bash
# Pushes that would drop or change rows.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

# push NODE TABLE TEXT FLAG...
push() { printf '%b\n' "$3" | unum push --node-type app --id "$1" --table "$2" --file - "${@:4}"; }
# post TABLE TEXT PARAMETERS
post() { printf '%b\n' "$2" | http "/v1/push?node_type=app&id=web&table=$1&${3:-}" -H 'Content-Type: text/plain' --data-binary @-; }

case_appended_rows_are_not_replaced() {
    push a log 'n\n1' --append --keep 30d
    push a log 'n\n2' --append
    refuses --replace push a log 'n\n3'
    prints '1 2' rows 'SELECT n FROM cluster_log ORDER BY n'
    push a log 'n\n4' --replace
    push a log 'n\n5'
    prints 5 rows 'SELECT n FROM cluster_log'

    post web_log 'n\n1' 'append=true&keep=quota'
    refuses replace post web_log 'n\n2'
    post web_log 'n\n3' replace=true
    prints 3 rows 'SELECT n FROM cluster_web_log'
}

case_new_log_needs_a_retention() {
    refuses --keep push a new_log 'n\n1' --append
    refuses keep post new_log 'n\n1' append=true
    refuses rows push a new_log 'n\n1' --append --keep 7
    push a new_log 'n\n1' --append --keep quota
}

case_watch_keeps_its_position_and_waits_for_whole_lines() {
    watch() { exec unum push --node-type app --id w --table watched --file w.csv --append --keep 30d --watch; }
    local query='SELECT n FROM cluster_watched ORDER BY n'
    printf 'n\n1\n2\n3' >w.csv
    watch &
    eventually prints '1 2' rows "$query"
    stop
    printf '45\n400\n' >>w.csv
    watch &
    eventually prints '1 2 345 400' rows "$query"
}

case_error_message_does_not_replace_rows() {
    push a queues '[{"queue": "mail", "depth": 12}]'
    for error in '{"message": "Unauthorized"}' Unauthorized 'Bad Gateway\ntry again' 'level=error msg="boom"'; do
        refuses --replace push a queues "$error"
    done
    refuses status push a queues '{"status": "error", "message": "down", "data": []}'
    post queues '[{"queue": "web", "depth": 1}]'
    refuses replace post queues '{"message": "Unauthorized"}'
    prints 'mail,12 web,1' rows 'SELECT queue, depth FROM cluster_queues ORDER BY 1'
    push a queues '{"message": "meant"}' --replace
}

case_nothing_is_dropped_on_a_guess() {
    refuses --path push a guess '{"host": "a", "cpu": 93, "disks": [{"name": "sda"}, {"name": "sdb"}]}'
    local columns='NAME   SIZE\na      1\nb      2\n\nc      3\nd      4'
    refuses --empty-rows push a guess "$columns" --format columns
    push a guess "$columns" --format columns --empty-rows skip
    prints 'a b c d' rows 'SELECT name FROM cluster_guess ORDER BY 1'
}

case_second_push_keeps_the_description() {
    local query="SELECT version, ttl_ms, labels FROM nodes WHERE id = 'job'"
    push job one 'n\n1' --ttl 1h --version 2.1 --label zone=a --label rack=r1
    local first
    first=$(rows "$query")
    push job two 'n\n1'
    prints "$first" rows "$query"
    push job two 'n\n1' --label rack=
    prints '2.1,3600000,{"zone":"a"}' rows "$query"
}

case_declared_type_is_not_widened() {
    push a declared 'ms\n9\n100' --schema 'ms BIGINT'
    refuses 'declared BIGINT' push b declared 'ms\nN/A'
    push c declared '[{"ms": "50"}]' --schema 'ms TEXT'
    prints '100,159' rows 'SELECT MAX(ms), SUM(ms) FROM cluster_declared'

    push a modified 'ms\n9\n100'
    sql 'ALTER TABLE cluster_modified MODIFY ms BIGINT'
    refuses 'declared BIGINT' push b modified 'ms\nN/A'
    prints 100 rows 'SELECT MAX(ms) FROM cluster_modified'
}

case_widened_column_has_no_order() {
    push a widened 'ms\n9\n100'
    push b widened 'ms\nN/A'
    refuses app/b sql "SELECT MAX(ms) FROM cluster_widened WHERE node_id = 'a'"
    refuses app/b sql 'SELECT ms FROM cluster_widened ORDER BY ms'
    prints 3 rows 'SELECT COUNT(ms) FROM cluster_widened'
    sql 'ALTER TABLE cluster_widened MODIFY ms TEXT'
    prints N/A rows 'SELECT MAX(ms) FROM cluster_widened'
}

case_value_is_stored_or_refused() {
    push a landed 'at\n1969-07-20 20:17:00' --schema 'at TIMESTAMP'
    prints 1969,20 rows 'SELECT YEAR(at), HOUR(at) FROM cluster_landed'
    refuses 90071992547409.93 push a money 'amount\n90071992547409.93' --schema 'amount DECIMAL(20,2)'
    push a money 'amount\n19.90' --schema 'amount DECIMAL(20,2)'
    refuses --decimal push a ports 'name,listen\nmail,"25,465,587"\nweb,"80,443"'
}

case_reservation_deletes_rows_only_if_forced() {
    push a jobs 'n\n1'
    printf 'n\n2\n' | unum push --node-type batch --id b --table jobs --file -
    refuses 'the rows of app' sql 'ALTER TABLE cluster_jobs RESERVE FOR batch'
    sql 'ALTER TABLE cluster_jobs RESERVE FOR batch FORCE'
    prints 2 rows 'SELECT n FROM cluster_jobs'
}

serve "$PORT" data --single
run_cases
