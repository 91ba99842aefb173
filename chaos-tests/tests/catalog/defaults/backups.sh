# shellcheck shell=bash
# Backups and output files.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

restore() { unumd restore --id 1 --data-dir restored --initial-cluster "1=127.0.0.1:$((SPARE + 2))" "$@"; }

case_backup_includes_the_history() {
    unum backup save all.backup
    restore all.backup
    serve $SPARE restored --id 1
    UNUM_ENDPOINTS=127.0.0.1:$SPARE prints '42 42' rows 'SELECT answer FROM history.cluster_kept'
}

case_backup_of_another_cluster_is_kept() {
    unum backup save good.backup
    cp good.backup copy
    serve $SPARE empty --single
    unum backup save --endpoints 127.0.0.1:$SPARE good.backup
    cmp copy 'good.backup.~1~'
    unum backup save --endpoints 127.0.0.1:$SPARE good.backup
    test ! -e 'good.backup.~2~'
}

case_backup_of_an_encrypted_replica_needs_a_key() {
    (umask 077 && head -c 32 /dev/urandom | base64 >key)
    serve $SPARE encrypted --single --key-file key
    unum backup save --endpoints 127.0.0.1:$SPARE secret.backup
    refuses --key-file restore secret.backup
    restore secret.backup --unencrypted
}

case_failed_query_keeps_the_output_file() {
    echo earlier >result
    refuses absent unum sql -o result -e 'SELECT 1; SELECT * FROM absent'
    prints earlier cat result
    unum sql -o result --format csv -e 'SELECT 1 AS a'
    prints $'a\n1' cat result
    prints result ls -A
}

case_reports_and_exports_are_private() {
    umask 022
    unum report -o report.html
    mkdir exported
    unum history export exported
    prints 600 sh -c 'find report.html exported -type f -printf "%m\n" | sort -u'
}

case_export_reports_blocks_that_expired_since_the_last_one() {
    export UNUM_ENDPOINTS=127.0.0.1:$SPARE
    serve $SPARE data --single
    sample() { sql "ALTER HISTORY OFF; $(printf 'CREATE SAMPLE;%.0s' $(seq "$1"))" >/dev/null; }
    sample 61
    unum history export exported
    sample 60
    sleep 2
    sql 'ALTER HISTORY RETENTION 1 SECOND'
    sample 1
    eventually prints 0 rows 'SELECT COUNT(*) FROM information_schema.history_samples WHERE sample_id <= 120'
    refuses 'expired since the last export: 1' unum history export exported
}

case_csv_runs_no_formula() {
    local query="SELECT '=1+1' AS a, '-cmd|x' AS b, '@SUM(A1)' AS c, '-v' AS d, '+49 30' AS e, -1 AS f"
    prints $'a,b,c,d,e,f\n'"'=1+1,'-cmd|x,'@SUM(A1),-v,+49 30,-1" unum sql --format csv -e "$query"
    prints $'a,b,c,d,e,f\n=1+1,-cmd|x,@SUM(A1),-v,+49 30,-1' unum sql --format csv-raw -e "$query"
}

case_exclusion_does_not_undo_an_earlier_one() {
    sql 'ALTER HISTORY EXCLUDE cluster_a'
    refuses 'cluster_a would be sampled again' sql 'ALTER HISTORY EXCLUDE cluster_b'
    sql 'ALTER HISTORY EXCLUDE cluster_a, cluster_b; ALTER HISTORY EXCLUDE cluster_b FORCE; ALTER HISTORY EXCLUDE NONE'
}

case_replica_does_not_serve_another_cluster_than_it_joins() {
    serve $SPARE other --single
    stop
    refuses 'error: the data directory belongs to another cluster' timeout 20 unumd serve --id 1 --data-dir other --listen 127.0.0.1:$SPARE \
        --http-listen 127.0.0.1:0 --join "$UNUM_ENDPOINTS"
}

serve "$PORT" data --single
sql 'ALTER HISTORY OFF'
printf 'answer\n42\n' | unum push --node-type app --id a --table kept --file -
sql 'CREATE SAMPLE; CREATE SAMPLE' >/dev/null
run_cases
