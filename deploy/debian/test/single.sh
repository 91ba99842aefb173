# shellcheck shell=bash disable=SC2016  # The host's shell expands the quoted scripts.
# One host with the packaged configuration. CI runs this, so the steps share their waits and restarts.
# shellcheck source=deploy/debian/test/hosts.sh
. "$REPOSITORY/deploy/debian/test/hosts.sh"

LOOPBACK='s/10\.0\.0\.1/127.0.0.1/'
NODES='host mariadb postgres redis'

expect_monitoring() {
    expect_nodes "$NODES"
    expect 'ok ok ok' "SELECT state FROM cluster_sources WHERE capabilities LIKE '%logs%'
        AND collected_at >= FROM_UNIXTIME($1)"
    expect 'mariadb postgres redis' "SELECT DISTINCT node_type FROM cluster_node_info
        WHERE node_type NOT IN ('host', 'unum') AND process_memory > 0 ORDER BY 1"
    # The agent counts only the errors after its first poll.
    attempt 1 1 'sudo mariadb -e "SELECT * FROM mysql.absent"'
    attempt 1 1 'cd / && sudo -u postgres psql -c "SELECT 1/0"'
    attempt 1 0 'redis-cli ABSENT'
    for table in statements_summary database_log database_errors; do
        expect 'mariadb postgres redis' "SELECT DISTINCT node_type FROM cluster_$table
            WHERE node_type <> 'unum' AND collected_at >= FROM_UNIXTIME($1) ORDER BY 1"
    done
}

step "install"
create 1
boot 1
follow 1 docs/operate/INSTALL.md "Build packages" 2 's/apt install/& --yes/' >/dev/null
for unit in unumd unum-agent; do
    attempt 1 1 "systemctl is-enabled $unit"
    on 1 "systemd-analyze security --threshold=30 $unit | tail -n 1"
done
on 1 'ls /usr/share/man/man1/{unum,unum-agent,unumd,unumd-serve}.1.gz /usr/share/unum/fleet.json >/dev/null
    ls /usr/share/doc/{unum,unum-server}/{README.md,docs/design/raft.md,examples/agent.toml} >/dev/null
    test "$(stat -c "%U %a" /etc/unum-agent.env)" = "root 600"
    . /usr/share/bash-completion/completions/unum'

step "add three databases"
on 1 'sudo systemctl start unumd'
eventually on 1 'sudo unum status'
attempt 1 4 'unum sql -e "SELECT 1"'
printed 'sudo adduser dba unum-users'
follow 1 README.md "Monitor a database" 1
did_not_print warning
restarts=$(grep -o 'sudo systemctl restart .*' "$WORK/output")
[ "$(cut -d' ' -f4 <<<"$restarts" | xargs)" = "postgresql@15-main.service mariadb.service" ] || fail "restarts: $restarts"
# Until its restart, PostgreSQL has the extension but not its library, and would log every query of it.
for _ in 1 2; do expect 1 "SELECT COUNT(*) FROM cluster_sources WHERE kind = 'postgres' AND collected_at > FROM_UNIXTIME($EPOCHSECONDS + 1)"; done
attempt 1 1 'sudo grep ERROR /var/log/postgresql/postgresql-15-main.log'
on 1 "$restarts"
follow 1 README.md "Monitor a database" 1
did_not_print 'warning|Created|Changed|restart'
on 1 'curl -fsS http://127.0.0.1:7401/ | grep -i "<title>"'

step "a login by system user needs the URL's port and no password"
attempt 1 1 'sudo unum database add mysql://other@localhost:3307 --admin root'
did_not_print Created
attempt 1 1 'sudo UNUM_ADMIN_PASSWORD=wrong unum database add postgres://localhost:5432 --admin postgres'
printed 'cannot log in as postgres'

step "checks agree with the service"
on 1 'sudo groupadd cache
    sudo install -d -g cache -m 750 /run/cache
    for socket in /tmp/private.sock /run/cache/group.sock; do
        sudo systemd-run --quiet --gid cache redis-server --port 0 --unixsocket $socket --unixsocketperm 770 --requirepass hush
    done
    echo hush | sudo install -m 600 /dev/stdin /etc/cache.password
    printf "[Service]\nSupplementaryGroups=cache\nLoadCredential=cache:/etc/cache.password\n" |
        sudo install -Dm644 /dev/stdin /run/systemd/system/unum-agent.service.d/cache.conf
    sudo systemctl daemon-reload
    sudo systemctl restart unum-agent'
eventually on 1 'sudo test -S /tmp/private.sock -a -S /run/cache/group.sock'
attempt 1 1 'sudo UNUM_DB_PASSWORD=hush unum database add redis+unix:///tmp/private.sock'
printed 'No such file'
printed 'has its own /tmp'
attempt 1 0 'sudo UNUM_DB_PASSWORD=hush unum database add redis+unix:///run/cache/group.sock'
on 1 'sudo sed -i "/group.sock.password/c password = { credential = \"cache\" }" /var/lib/unum-agent/agent.toml'
follow 1 docs/operate/INSTALL.md "Check the agent's access" 1 >/dev/null
printed '^redis/db1__group .*: 7\.'
did_not_print 'Permission denied|permissions'
on 1 'sudo unum database remove db1__group'
attempt 1 0 'sudo install -d -o unum-agent /srv/other && sudo unum agent --check --state-dir /srv/other'
printed 'outside unum-agent.service: it cannot write to /srv/other'

step "a rejected file shows in SQL and in the journal"
on 1 'echo "misspelled = 1" | sudo tee -a /var/lib/unum-agent/agent.toml'
problems="SELECT COUNT(*) FROM cluster_agents WHERE node_id = 'db1' AND message LIKE '%agent.toml%'"
expect 1 "$problems AND message LIKE '%misspelled%'"
attempt 1 0 'sudo journalctl --priority err --unit unum-agent'
printed 'invalid configuration file'
did_not_print ' INFO '
on 1 'sudo sed -i -e "1i config_keys = []" -e /^misspelled/d /var/lib/unum-agent/agent.toml'
expect 1 "$problems AND message LIKE '%require a restart%'"
on 1 'sudo chmod u-r /var/lib/unum-agent/agent.toml'
expect 1 "$problems AND message LIKE '%cannot be read%'"
on 1 'sudo chmod u+r /var/lib/unum-agent/agent.toml && sudo sed -i 1d /var/lib/unum-agent/agent.toml'
expect 0 "$problems"
on 1 'sudo unum database add "postgres:///?host=/run/postgresql&user=unum-agent" --admin postgres --id db1__peer
    sudo unum database remove db1__peer'

step "back up and restore"
on 1 'printf "answer\n42\n" | unum push --node-type test --id test_1 --table kept --file -'
follow 1 docs/operate/BACKUP.md "Create a backup" 1
for number in 1 2; do follow 1 docs/operate/BACKUP.md "Restore a backup" $number "$LOOPBACK"; done
on 1 'sudo unumd check --data-dir /var/lib/unum.old >/dev/null'
attempt 1 0 'sudo find /var/lib/unum /var/lib/unum.old /var/lib/unum-agent -user root'
did_not_print .
on 1 'sudo touch /root/kept && sudo -u unum ln -sf /root/kept /var/lib/unum.old/LOCK'
on 1 '! sudo unumd check --data-dir /var/lib/unum.old 2>&1' >"$WORK/output"
printed 'LOCK does not lead to'
on 1 'sudo test ! -s /root/kept'
follow 1 docs/operate/BACKUP.md "Restore a backup" 3
expect 42 'SELECT answer FROM cluster_kept'
expect_nodes "$NODES"
attempt 1 35 'curl --silent https://127.0.0.1:7401/'
eventually on 1 'sudo journalctl --priority warning --unit unumd | grep " WARN "'

step "upgrade"
follow 1 docs/operate/UPGRADES.md "Rolling upgrade" 1
upgrade 1 "$LOOPBACK" >/dev/null
follow 1 docs/operate/UPGRADES.md "Rolling upgrade" 3

step "reboot"
reboot_hosts 1
expect_monitoring $EPOCHSECONDS
expect 42 'SELECT answer FROM cluster_kept'

step "remove"
follow 1 docs/operate/INSTALL.md "Remove the packages" 1 's/apt purge/& --yes/' >/dev/null
attempt 1 1 'pgrep --list-full ^unum'
attempt 1 0 'sudo find /etc /usr/bin -name "unum*"'
did_not_print .
on 1 'sudo test -f /var/lib/unum/high-water -a -f /var/lib/unum-agent/agent.toml'
