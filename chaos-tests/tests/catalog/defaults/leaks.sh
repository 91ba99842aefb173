# shellcheck shell=bash disable=SC2016  # SQL quotes names in backticks.
# Secrets and access.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

case_config_is_masked_on_arrival() {
    unum push --node-type app --id a --table config --file - <<'CSV'
key,value
db.password,hunter2-one
db.pass,hunter2-two
jwt.signing_key,hunter2-three
billing,sk_live_hunter2hunter2hunter2hunter2
notify,https://hooks.slack.com/services/T0000/B0000/hunter2hunter2hunter2hun
http.server.proxy_pass,http://backend
CSV
    prints 'http.server.proxy_pass,http://backend' rows 'SELECT `key`, value FROM cluster_config
        WHERE node_type = "app" AND value <> "******"'
    lacks hunter2 ../data
}

case_agent_masks_the_value_beside_a_secrets_name() {
    printf '%s\n' 'env:' '  - name: DB_PASSWORD' '    value: hunter3' '  - name: PORT' '    value: "80"' >pod.yaml
    unum agent --node-type pod --id a --config-file pod.yaml --state-dir state &
    eventually prints '****** 80' rows 'SELECT value FROM cluster_config WHERE `key` LIKE "env%value" ORDER BY `key`'
}

case_replica_publishes_no_literals() {
    sql "SELECT 'ann@example.com' AS probe"
    local samples="SELECT query_sample_text FROM cluster_statements_summary WHERE digest_text LIKE '% as probe'"
    eventually prints 'select ? as probe' rows "$samples"
}

case_browser_trusts_the_ca_only_for_the_clusters_hosts() {
    unum cert init --authority ca
    unum cert browser --authority ca --host app,10.0.0.1 >names.pem
    unum cert browser --authority ca --host 10.0.0.1 >address.pem
    unum cert browser --authority ca --host app >name.pem
    # verify CA HOST
    verify() {
        unum cert issue replica/1 --authority ca --out "$2" --host "$2" >/dev/null
        openssl verify -purpose sslserver -CAfile "$1" "$2/certificate.pem" >&2
    }
    for host in app 10.0.0.1; do verify names.pem $host; done
    verify address.pem 10.0.0.1
    verify name.pem app
    for ca in names.pem address.pem name.pem; do
        for host in bank.example bank.app 10.0.0.2 ::1; do refuses subtree verify $ca $host; done
    done
    refuses "the CA's keys" unum cert issue user/bob --authority ca --out ca
}

case_loopback_port_accepts_only_known_names() {
    for name in evil.local evil.lan evil; do
        refuses --http-hosts http /v1/query -H "Host: $name" -d 'SELECT 1'
    done
    for name in localhost "$(uname -n)" 127.0.0.1; do http /v1/query -H "Host: $name:1" -d 'SELECT 1'; done
    serve $SPARE proxied --single --http-hosts unum.example.com
    HTTP=127.0.0.1:$((SPARE + 1)) http /v1/query -H 'Host: unum.example.com' -d 'SELECT 1'
}

case_all_on_the_schema_makes_no_administrator() {
    sql "CREATE USER dash IDENTIFIED BY 'correct horse battery'"
    refuses 'SELECT ON *' sql 'GRANT ALL ON unum.* TO dash'
}

case_misspelled_variable_does_not_turn_encryption_off() {
    UNUMD_KEYFILE=key refuses UNUMD_KEYFILE timeout 20 unumd serve --single --data-dir plain \
        --listen 127.0.0.1:$SPARE --http-listen 127.0.0.1:0
    test ! -e plain
}

serve "$PORT" data --single
run_cases
