# shellcheck shell=bash
# Rows that are old or incomplete say so.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

status() { rows "SELECT DISTINCT status FROM cluster_$1"; }
warnings() { { unum sql -e "$1" >/dev/null; } 2>&1; }
warns() { [[ $(warnings "$2") == *"$1"* ]]; }
job() { printf 'n\n1\n' | unum push --node-type cron --id a --ttl 2s --table "$1" --file - "${@:2}" >/dev/null; }
after_a_push() { job running && status "$1"; }
agent() { unum agent --node-type host --state-dir state --interval 200ms --ttl 2s --every 200ms --id "$@" & }

case_table_of_a_failing_or_removed_command_is_stale() {
    printf 'name,n\na,1\n' >rows.csv
    agent a --table 'failing=cat rows.csv' --table 'removed=printf "n\n1\n"'
    eventually prints up status failing
    eventually prints up status removed
    mv rows.csv away.csv
    eventually prints stale status failing
    warns 'does not report cluster_failing' 'SELECT * FROM cluster_failing'
    mv away.csv rows.csv
    eventually prints up status failing

    stop
    agent a --table 'failing=cat rows.csv'
    eventually prints stale status removed
    eventually prints up status failing
}

case_table_of_a_stopped_job_is_stale() {
    job log --append --keep 1d
    job stopped
    eventually prints stale after_a_push stopped
    eventually prints up after_a_push log
    eventually prints up after_a_push running
}

case_all_series_are_published_or_queries_say_that_they_are_not() {
    for route in $(seq 1636); do echo "requests_total{route=\"$route\"} 1"; done >metrics
    python3 -m http.server --bind 127.0.0.1 "$SPARE" 2>/dev/null &
    node() {
        printf '[[node]]\ntype = "app"\nid = "%s"\n[[node.source]]\nkind = "prometheus"\ninterval = "200ms"\n' "$1"
        printf 'url = "http://127.0.0.1:%s/metrics"\n%s\n' "$SPARE" "$2"
    }
    { node all '' && node some 'rows_max = 100'; } >agent.toml
    unum agent --config agent.toml --state-dir state &
    eventually prints 'all,1636 some,100' rows 'SELECT node_id, COUNT(*) FROM cluster_metrics GROUP BY 1 ORDER BY 1'
    eventually warns 'only some of the rows of node app/some' 'SELECT SUM(value) FROM cluster_metrics'
    [[ $(warnings 'SELECT SUM(value) FROM cluster_metrics') != *app/all* ]]
}

case_mistakes_in_the_agents_file_name_their_correction() {
    printf '[[node]]\ntype = "app"\nid = "a"\n[node.source]\nkind = "prometheus"\n' >agent.toml
    refuses '[[node.source]]' unum agent --config agent.toml
    printf '[[node]]\ntype = "app"\nid = "a"\n[[node.source]]\nkind = "prometheus"\ntimeout = 30\n' >agent.toml
    refuses '"30s"' unum agent --config agent.toml
}

serve "$PORT" data --single
run_cases
