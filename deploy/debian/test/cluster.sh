# shellcheck shell=bash disable=SC2016  # The host's shell expands the quoted scripts.
# Three hosts with mutual TLS. Host 1 is also the workstation, and host 3 has the monitored database.
# shellcheck source=deploy/debian/test/hosts.sh
. "$REPOSITORY/deploy/debian/test/hosts.sh"

expect_cluster() {
    expect 3 "SELECT COUNT(*) FROM replicas WHERE role IN ('leader', 'follower')"
    expect 42 'SELECT answer FROM cluster_kept'
    expect_nodes 'host postgres'
}

# The steps that follow `unumd restore` and `unumd recover`.
rejoin() {
    follow 1 docs/operate/BACKUP.md "Restore a backup" 3
    for host in 2 3; do follow $host docs/operate/BACKUP.md "Restore a backup" 4; done
    follow 1 docs/operate/BACKUP.md "Restore a backup" 5
    expect_cluster
}

step "install"
for host in 1 2 3; do create $host; done
boot 1 2 3
for host in 1 2 3; do follow $host docs/operate/INSTALL.md "Build packages" 2 's/apt install/& --yes/' >/dev/null; done

step "init fails if a host has run the single replica"
on 1 'sudo systemctl start unumd && sudo systemctl stop unumd'
follow 1 docs/operate/INSTALL.md "Set up a secure cluster" 1
for host in 1 2 3; do
    cp -a "$WORK/1/root/home/dba/cluster/replica-$host" "$WORK/$host/root/home/dba/"
    follow $host docs/operate/INSTALL.md "Run replicas with systemd" 1 "s/replica-N/replica-$host/"
done
attempt 1 1 'UNUM_PASSWORD=hush unum init --admin dba'
printed 'already belongs to cluster'
on 1 'sudo systemctl stop unumd && sudo mv /var/lib/unum /var/lib/unum.single'
for host in 1 2 3; do on $host 'sudo systemctl restart unumd'; done

step "bootstrap and enroll"
follow 1 docs/operate/INSTALL.md "Set up a secure cluster" 3 's/unum init/UNUM_PASSWORD=hush &/'
token=$(grep '^unum_enroll_' "$WORK/output")
follow 3 docs/operate/INSTALL.md "Run an agent with systemd" 2 "s/TOKEN/$token/"
printed 'unum-agent.service is stopped'
on 3 "$(grep -o 'sudo systemctl restart .*' "$WORK/output")"
expect ok "SELECT state FROM cluster_sources WHERE capabilities LIKE '%logs%'"
on 1 'printf "answer\n42\n" | unum push --node-type test --id test_1 --table kept --file -'
expect_cluster
on 1 'unum doctor'

step "back up and restore"
follow 1 docs/operate/BACKUP.md "Create a backup" 1
for host in 1 2 3; do follow $host docs/operate/BACKUP.md "Restore a backup" 1; done
follow 1 docs/operate/BACKUP.md "Restore a backup" 2
rejoin

step "recover from one directory"
for host in 1 2 3; do
    on $host 'sudo rm -r /var/lib/unum.old'
    follow $host docs/operate/BACKUP.md "Restore a backup" 1
done
follow 1 docs/operate/BACKUP.md "Disaster recovery after quorum loss" 1
rejoin

step "upgrade"
follow 1 docs/operate/UPGRADES.md "Rolling upgrade" 1
for host in 3 2 1; do upgrade $host "s/10\.0\.0\.1/10.0.0.$host/" >/dev/null; done
follow 1 docs/operate/UPGRADES.md "Rolling upgrade" 3

step "reboot"
reboot_hosts 1 2 3
expect_cluster

step "replace a replica with an encrypted one"
create 4
boot 4
follow 4 docs/operate/INSTALL.md "Build packages" 2 's/apt install/& --yes/' >/dev/null
follow 4 docs/operate/SECURITY.md "Encryption at rest" 1
follow 1 docs/operate/CLUSTERING.md "Replace a failed replica" 1
cp -a "$WORK/1/root/home/dba/certs-4" "$WORK/4/root/home/dba/"
follow 4 docs/operate/CLUSTERING.md "Replace a failed replica" 2 '/^id = /a key_file = "/etc/unum/disk.key"'
follow 1 docs/operate/CLUSTERING.md "Replace a failed replica" 3
expect '1 2 4' 'SELECT id FROM replicas ORDER BY id'
expect_cluster
