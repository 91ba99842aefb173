//! A cluster, an agent, and the servers `db/p1`, `db/p2`, … and `db/s1`, `db/s2`, … with their pooled clients.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use tokio::task::JoinSet;
use unum_client::Client;

use crate::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary};
use crate::harness::databases::{self, Database, Kind};
use crate::harness::rollouts::{sample_quickly, until_rows, until_sampled};
use crate::trials::session::Session;
use crate::trials::trial::cannot_run;

const BAKE_S: u64 = 4;

/// The pause between two requests of a client. The guard needs 25 requests in half a bake to see them stop.
const REQUEST_PAUSE: Duration = Duration::from_millis(24);

/// The data of a Redis primary, which is 30 MB.
const KEYS: usize = 1_000;
const KEY_BYTES: usize = 30_000;

const POSTGRES_SETUP: &str = "CREATE EXTENSION pg_stat_statements; CREATE SCHEMA app;
    CREATE USER app IN ROLE pg_read_all_data, pg_write_all_data; CREATE TABLE app.t (id INT PRIMARY KEY, v INT);
    INSERT INTO app.t SELECT n, 0 FROM generate_series(1, 500) n; ANALYZE app.t";

const MYSQL_SETUP: &str = "CREATE SCHEMA app; USE app; CREATE USER app; GRANT SELECT, UPDATE ON app.* TO app;
    CREATE TABLE t (id INT PRIMARY KEY, v INT);
    INSERT INTO t WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 500) SELECT n, 0 FROM s;
    ANALYZE TABLE t";

/// Parts of the lines of Debian's files that concern the host's own servers, or that MySQL does not know.
const NOT_PORTABLE: [&str; 9] =
    [" /", "'/", "bind", "daemonize", "expire_logs_days", "include_dir", "port 6379", "port = 5432", "ssl = on"];

/// The application's requests. Only the first one writes.
pub(super) fn requests(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Redis => &["INCR visits", "GET visits", "STRLEN k1"],
        _ => {
            &["UPDATE app.t SET v = v + 1 WHERE id = 7", "SELECT v FROM app.t WHERE id = 8", "SELECT SUM(v) FROM app.t"]
        }
    }
}

/// An integer setting for which the values from 200 to 999 are harmless.
pub(super) fn harmless_key(kind: Kind) -> &'static str {
    match kind {
        Kind::Mariadb | Kind::Mysql => "net_read_timeout",
        Kind::Postgres => "default_statistics_target",
        Kind::Redis => "slowlog-max-len",
    }
}

/// Appends the clause that all guarded changes of these trials have.
pub(super) fn guarded(assignments: &str) -> String {
    format!("{assignments} ROLLOUT 1, 25%, 100% BAKE {BAKE_S}s")
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    pub kind: Kind,
    pub primaries: usize,
    /// Each replicates the primary with its number.
    pub standbys: usize,
    pub replicas: u64,
    /// Whether one client writes to all primaries in turn, and waits for their disks. Otherwise each has its own.
    pub is_sharded: bool,
    /// Whether the servers are Debian's, with its configuration files. MySQL gets MariaDB's file.
    pub is_packaged: bool,
}

impl Layout {
    pub(super) fn of(kind: Kind, primaries: usize, standbys: usize) -> Self {
        Self { kind, primaries, standbys, replicas: 1, is_sharded: false, is_packaged: false }
    }

    pub(super) fn packaged(kind: Kind) -> Self {
        Self { is_packaged: true, ..Self::of(kind, 1, 0) }
    }

    fn options(self) -> &'static [&'static str] {
        match self.kind {
            Kind::Postgres if self.is_sharded => &["-c", "fsync=on"],
            // A slow sync would fill much of such a short bake.
            Kind::Mariadb | Kind::Mysql => &["--skip-log-bin", "--innodb-flush-log-at-trx-commit=2"],
            Kind::Postgres | Kind::Redis => &[],
        }
    }
}

pub(super) struct Fleet {
    pub layout: Layout,
    pub client: Client,
    /// The agent's database account, unless it is the administrator's.
    pub user: Option<&'static str>,
    pools: JoinSet<()>,
    agent: Option<Process>,
    /// The primaries, and then the standbys.
    pub servers: Vec<Database>,
    pub cluster: Cluster,
}

impl Fleet {
    pub(super) async fn start(layout: Layout) -> anyhow::Result<Self> {
        cannot_run(databases::unavailable())?;
        let mut servers = Vec::new();
        for _ in 0..layout.primaries {
            servers.push(primary(layout).await?);
        }
        for index in 0..layout.standbys {
            let standby = servers[index].replica().await?;
            servers.push(standby);
        }
        let cluster = Cluster::start(layout.replicas).await?;
        let client = cluster.client_of_all()?.with_timeout(WAIT_TIMEOUT);
        let mut fleet = Self { layout, client, user: None, pools: JoinSet::new(), agent: None, servers, cluster };
        fleet.reconnect_pools();
        fleet.restart_agent(None)?;
        sample_quickly(&fleet.client, &["rollout_stopped"]).await?;
        fleet.until_published().await?;
        Ok(fleet)
    }

    /// Clones the first primary, and lets the running agent find the new node in its file.
    pub(super) async fn add_standby(&mut self) -> anyhow::Result<()> {
        let standby = self.servers[0].replica().await?;
        self.servers.push(standby);
        self.layout.standbys += 1;
        self.write_agent_file()?;
        self.until_published().await
    }

    async fn until_published(&self) -> anyhow::Result<()> {
        let key = harmless_key(self.layout.kind);
        let settings = format!("SELECT 1 FROM cluster_config WHERE `key` = '{key}' AND `transactional`");
        let log = || self.agent.as_ref().map(Process::log).unwrap_or_default();
        until_rows(&self.client, &settings, self.servers.len()).await.with_context(log)?;
        if self.layout.standbys > 0 {
            let standbys = "SELECT DISTINCT node_id FROM cluster_replication WHERE role = 'replica'";
            until_rows(&self.client, standbys, self.layout.standbys).await?;
        }
        Ok(())
    }

    /// Waits until the history has a baseline for a rollout.
    pub(super) async fn until_baseline(&self) -> anyhow::Result<()> {
        until_sampled(&self.client, BAKE_S + 2).await
    }

    /// Makes the application replace its connections. Otherwise it keeps each one until it breaks.
    pub(super) fn reconnect_pools(&mut self) {
        let Layout { kind, primaries, is_sharded, .. } = self.layout;
        let ports: Vec<u16> = self.servers.iter().map(|server| server.port).collect();
        self.pools = JoinSet::new();
        if is_sharded {
            self.pools.spawn(run_client(kind, ports, &requests(kind)[..1]));
            return;
        }
        for (index, port) in ports.into_iter().enumerate() {
            self.pools.spawn(run_client(kind, vec![port], &requests(kind)[usize::from(index >= primaries)..]));
        }
    }

    fn write_agent_file(&self) -> anyhow::Result<String> {
        let (Layout { kind, primaries, .. }, dir) = (self.layout, self.cluster.dir());
        let mut text = format!("endpoints = {:?}\nstate_dir = {:?}\n", self.cluster.endpoints(), dir.join("agent"));
        for (index, server) in self.servers.iter().enumerate() {
            let id = if index < primaries { format!("p{}", index + 1) } else { format!("s{}", index + 1 - primaries) };
            let (source, user, path) = match kind {
                Kind::Mariadb | Kind::Mysql => ("mysql", "root@", ""),
                Kind::Postgres => ("postgres", "postgres@", "/postgres"),
                Kind::Redis => ("redis", "", ""),
            };
            let user = self.user.map_or(user.to_owned(), |user| format!("{user}@"));
            // With this TTL, a node reverts an unconfirmed value after the shortest possible time.
            text += &format!(
                "[[node]]\ntype = 'db'\nid = '{id}'\ninterval = '2s'\nttl = '15s'\n\
                 [[node.source]]\nkind = '{source}'\ninterval = '1s'\nurl = '{source}://{user}127.0.0.1:{}{path}'\n\
                 tables = ['config', 'status', 'statements_summary', 'session_samples', 'replication']\n",
                server.port
            );
            if kind == Kind::Mariadb || (self.layout.is_packaged && kind != Kind::Postgres) {
                text += &format!("config_file = '{}'\n", server.path(packaged_file(kind).1));
            }
        }
        let file = dir.join("agent.toml");
        std::fs::write(&file, text)?;
        Ok(file.display().to_string())
    }

    /// Kills the agent if it runs, and starts one that stops itself at the step `planted_stop`.
    pub(super) fn restart_agent(&mut self, planted_stop: Option<&str>) -> anyhow::Result<()> {
        self.kill_agent();
        let variable = format!("UNUM_PLANTED_STOP={}", planted_stop.unwrap_or_default());
        let program = binary("unum")?.display().to_string();
        let args = [variable, program, "agent".to_owned(), "--config".to_owned(), self.write_agent_file()?];
        self.agent = Some(Process::spawn(Path::new("env"), &args, &self.cluster.dir().join("agent.log"))?);
        Ok(())
    }

    pub(super) fn kill_agent(&mut self) {
        self.agent = None;
    }

    pub(super) fn agent(&self) -> anyhow::Result<&Process> {
        self.agent.as_ref().context("the agent is not running")
    }

    pub(super) async fn start_server(&mut self, index: usize) -> anyhow::Result<()> {
        self.servers[index].serve(self.layout.options()).await
    }

    pub(super) async fn restart_server(&mut self, index: usize) -> anyhow::Result<()> {
        self.servers[index].stop()?;
        self.start_server(index).await
    }

    pub(super) async fn start_replica(&mut self, id: u64) -> anyhow::Result<()> {
        self.cluster.spawn(id)?;
        self.cluster.wait_until_answers(id).await
    }
}

async fn primary(layout: Layout) -> anyhow::Result<Database> {
    let (kind, options) = (layout.kind, layout.options());
    let mut server = match kind {
        Kind::Redis => Database::start(kind, options).await?,
        Kind::Postgres if layout.is_packaged => Database::start(kind, options).await?,
        _ => Database::start_current(kind, options).await?.context("the server is missing; run .ci/databases")?,
    };
    match kind {
        Kind::Postgres => drop(server.query(POSTGRES_SETUP)?),
        Kind::Mariadb | Kind::Mysql => {
            server.query(MYSQL_SETUP)?;
            // Without this file the server runs with `--no-defaults`, and ignores what is persisted.
            std::fs::write(server.path("my.cnf"), "[mysqld]\n")?;
            server.stop()?;
            server.serve(options).await?;
        }
        Kind::Redis => {
            let mut session = Session::of_admin(kind, server.port).await?;
            for key in 0..KEYS {
                session.rows(&format!("SETRANGE k{key} {KEY_BYTES} x")).await?;
            }
            session.rows("CONFIG SET repl-diskless-sync-delay 0").await?;
            session.rows("CONFIG REWRITE").await?;
        }
    }
    if layout.is_packaged {
        let (from, to) = packaged_file(kind);
        let text = std::fs::read_to_string(from).with_context(|| format!("cannot read {from}"))?;
        let is_portable = |line: &&str| !NOT_PORTABLE.iter().any(|part| line.contains(part)) || line.starts_with('#');
        server.stop()?;
        std::fs::write(
            server.path(to),
            text.lines().filter(is_portable).flat_map(|line| [line, "\n"]).collect::<String>(),
        )?;
        server.serve(options).await?;
    }
    Ok(server)
}

/// Debian's configuration file, and its place in a server's directory.
fn packaged_file(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Mariadb | Kind::Mysql => ("/etc/mysql/mariadb.conf.d/50-server.cnf", "my.cnf"),
        Kind::Postgres => ("/etc/postgresql/15/main/postgresql.conf", "data/postgresql.conf"),
        Kind::Redis => ("/etc/redis/redis.conf", "redis.conf"),
    }
}

/// Sends each request to all `ports` in turn, and waits for every reply.
async fn run_client(kind: Kind, ports: Vec<u16>, requests: &'static [&'static str]) {
    let pause = REQUEST_PAUSE / ports.len() as u32;
    let mut pool: Vec<(u16, Option<Session>)> = ports.into_iter().map(|port| (port, None)).collect();
    loop {
        for request in requests {
            for (port, slot) in &mut pool {
                if slot.is_none() {
                    *slot = Session::of_application(kind, *port).await.ok();
                }
                let Some(session) = slot.as_mut() else { continue };
                let has_failed = session.rows(request).await.is_err();
                if has_failed && !session.is_alive().await {
                    *slot = None;
                }
            }
            tokio::time::sleep(pause).await;
        }
    }
}
