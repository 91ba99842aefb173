# shellcheck shell=bash
# Which local users a replica without certificates serves. It needs root, and a mount namespace of its own, in which it
# replaces the user database.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

# The capability lets the user reach the binaries, and does not affect the owner of a socket.
as() { setpriv --reuid "$1" --regid "$1" --clear-groups --{inh,ambient}-caps=+dac_read_search env HOME=/ "${@:2}"; }
by_grpc() { as "$1" unum sql --endpoints "127.0.0.1:$2" -e 'SELECT 1'; }
by_http() { as "$1" curl --silent --fail-with-body "http://127.0.0.1:$(($2 + 1))/v1/query" -d 'SELECT 1'; }
by_mysql() { as "$1" mariadb --no-defaults --host 127.0.0.1 --port $(($2 + 6)) -e 'SELECT 1'; }

case_other_user_is_refused_until_it_joins_the_group() {
    for client in by_grpc by_http by_mysql; do
        refuses 'sudo adduser ann unum-users' $client 61001 "$PORT"
        refuses --all-local-users $client 61009 "$PORT"
        $client 61002 "$PORT"
    done
    refuses 'sudo adduser ann unum-users' by_grpc 61001 $((PORT + 2))
    refuses 'sudo adduser ann unum-users' as 61001 curl --silent --fail-with-body "http://$HTTP/"
    for path in healthz readyz metrics; do as 61001 curl --silent --fail "http://$HTTP/$path" >/dev/null; done

    echo 'unum-users:x:61100:ann' >>/etc/group
    for client in by_grpc by_http by_mysql; do $client 61001 "$PORT"; done
}

case_flag_admits_all_users() {
    serve $SPARE open --single --all-local-users
    for client in by_grpc by_http by_mysql; do $client 61009 $SPARE; done
}

printf '%s\n' root:x:0:0::/: ann:x:61001:61001::/: unum-agent:x:61002:61002::/: >passwd
echo root:x:0: >group
mount --bind passwd /etc/passwd
mount --bind group /etc/group
serve "$PORT" data --single
run_cases
