//! The default guard on real servers under load. The servers' own clients confirm the values after each rollout.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;
use unum_client::Client;

use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::{Cluster, Process, binary};
use crate::harness::databases::{self, Database, Kind, Running};
use crate::harness::host::print_line;
use crate::harness::query::first;
use crate::harness::rollouts::{sample_quickly, until_rows, until_sampled, until_state};

pub(super) const TRIAL: Trial = Trial {
    name: "rollouts",
    about: "harmful and harmless rollouts on real servers",
    cases: &[case!(Area 400 three_postgres_nodes), case!(Manual 3600 postgres), case!(Manual 3600 mariadb)],
};

const BAKE_S: u64 = 4;
const ROUNDS: usize = 10;
const STATEMENTS_PER_S: u64 = 40;
const SURGE: u64 = 3;

/// Clients reconnect this often, because MariaDB gives new values only to new sessions.
const SESSION_LIFETIME: Duration = Duration::from_secs(1);

const LOOKUP: &str = "SELECT v FROM (SELECT * FROM app.t) d WHERE id = 7;\n";

struct Engine {
    kind: Kind,
    options: &'static [&'static str],
    setup: &'static str,
    /// A statement that takes 5 ms without using the CPU.
    slow_statement: &'static str,
    client_args: &'static [&'static str],
    /// The `(key, value)` pairs that harm the workload: a planner setting, a timeout and a connection limit.
    harmful: [(&'static str, &'static str); 3],
    /// The name of an integer setting that can change without harming the workload.
    harmless: &'static str,
}

const POSTGRES: Engine = Engine {
    kind: Kind::Postgres,
    options: &[],
    setup: "CREATE EXTENSION pg_stat_statements; CREATE SCHEMA app; CREATE USER app IN ROLE pg_read_all_data;
        CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT);
        INSERT INTO app.t SELECT n, repeat('x', 200) FROM generate_series(1, 5000) n; ANALYZE app.t",
    slow_statement: "SELECT pg_sleep(0.005);\n",
    client_args: &["-Uapp", "-dpostgres"],
    harmful: [("random_page_cost", "4000"), ("statement_timeout", "1ms"), ("max_connections", "4")],
    harmless: "default_statistics_target",
};

const MARIADB: Engine = Engine {
    kind: Kind::Mariadb,
    options: &["--innodb-log-file-size=8M", "--skip-name-resolve"],
    setup: "CREATE SCHEMA app; CREATE USER app; GRANT SELECT ON app.* TO app;
        CREATE TABLE app.t (id INT PRIMARY KEY, v INT); INSERT INTO app.t SELECT seq, seq FROM app.seq_1_to_2000",
    slow_statement: "SELECT v FROM app.t WHERE id < 3 AND SLEEP(0.0025) = 0;\n",
    client_args: &["-uapp", "--force"],
    harmful: [
        ("optimizer_switch", "derived_merge=off,condition_pushdown_for_derived=off"),
        ("max_statement_time", "0.001"),
        ("max_connections", "10"),
    ],
    harmless: "net_read_timeout",
};

async fn three_postgres_nodes(_: u64) -> anyhow::Result<()> {
    let mut fleet = Fleet::start(&POSTGRES, 3).await?;
    ensure!(fleet.rolls_back(POSTGRES.harmful[0]).await? && fleet.completes(200, SURGE).await?, "wrong verdict");
    fleet.check_idle_canary().await
}

async fn postgres(_: u64) -> anyhow::Result<()> {
    all_rounds(&POSTGRES).await
}

async fn mariadb(_: u64) -> anyhow::Result<()> {
    all_rounds(&MARIADB).await
}

async fn all_rounds(engine: &'static Engine) -> anyhow::Result<()> {
    let (mut fleet, mut correct) = (Fleet::start(engine, 6).await?, [0; 5]);
    for round in 1..=ROUNDS {
        for (count, change) in correct.iter_mut().zip(engine.harmful) {
            *count += usize::from(fleet.rolls_back(change).await?);
        }
        correct[3] += usize::from(fleet.completes(200 + round, 1).await?);
        correct[4] += usize::from(fleet.completes(300 + round, SURGE).await?);
        print_line(&format!(
            "correct of {round} (planner, timeout, connections, harmless, harmless in a surge): {correct:?}"
        ));
    }
    ensure!(correct == [ROUNDS; 5], "some verdicts were wrong");
    fleet.check_idle_canary().await
}

struct Fleet {
    engine: &'static Engine,
    client: Client,
    statements_per_s: Arc<AtomicU64>,
    loads: JoinSet<anyhow::Result<()>>,
    /// Connections held open like an application's pool, so that even MariaDB's lowest allowed `max_connections` is
    /// harmful.
    _pools: Vec<Running>,
    _agent: Process,
    servers: Vec<Database>,
    _cluster: Cluster,
}

impl Fleet {
    async fn start(engine: &'static Engine, nodes: usize) -> anyhow::Result<Self> {
        cannot_run(databases::unavailable())?;
        let (cluster, statements_per_s) = (Cluster::start(1).await?, Arc::new(AtomicU64::new(STATEMENTS_PER_S)));
        let (mut servers, mut pools, mut loads) = (Vec::new(), Vec::new(), JoinSet::new());
        let mut config =
            format!("endpoints = {:?}\nstate_dir = {:?}\n", cluster.endpoints(), cluster.dir().join("agent"));
        for node in 1..=nodes {
            let server = Database::start(engine.kind, engine.options).await?;
            server.query(engine.setup)?;
            let (kind, user, path) = if engine.kind == Kind::Postgres {
                ("postgres", "postgres", "/postgres")
            } else {
                ("mysql", "root", "")
            };
            config += &format!(
                "[[node]]\ntype = 'db'\nid = 'n{node}'\n[[node.source]]\nkind = '{kind}'\ninterval = '1s'\n\
                 url = '{kind}://{user}@127.0.0.1:{}{path}'\n\
                 tables = ['config', 'status', 'statements_summary', 'session_samples']\n",
                server.port
            );
            for _ in 0..if engine.kind == Kind::Mariadb { 10 } else { 0 } {
                pools.push(server.begin("DO SLEEP(3600)")?);
            }
            loads.spawn(load(engine, server.interactive_client(), Arc::clone(&statements_per_s)));
            servers.push(server);
        }
        let (file, client) = (cluster.dir().join("agent.toml"), cluster.client(1)?);
        std::fs::write(&file, config)?;
        let args = ["agent".into(), "--config".into(), file.display().to_string()];
        let agent = Process::spawn(&binary("unum")?, &args, &file.with_extension("log"))?;
        sample_quickly(&client, &["rollout_stopped"]).await?;
        let published = "SELECT 1 FROM cluster_config WHERE node_type = 'db' AND `key` = 'max_connections'";
        until_rows(&client, published, nodes).await.with_context(|| agent.log())?;
        Ok(Self { engine, client, statements_per_s, loads, _pools: pools, _agent: agent, servers, _cluster: cluster })
    }

    fn values(&self, key: &str) -> anyhow::Result<Vec<String>> {
        let show = if self.engine.kind == Kind::Postgres { "SHOW " } else { "SELECT @@GLOBAL." };
        self.servers.iter().map(|server| server.query(&format!("{show}{key}"))).collect()
    }

    /// Starts a rollout and returns its change ID. First waits for enough samples that the new rollout's reference
    /// period excludes the previous rollout.
    async fn begin(&mut self, key: &str, value: &str) -> anyhow::Result<u64> {
        self.loads.try_join_next().transpose()?.transpose()?;
        until_rows(&self.client, "SELECT 1 FROM cluster_sources WHERE state = 'failing'", 0).await?;
        until_sampled(&self.client, 2 * BAKE_S).await?;
        first(
            &self.client,
            &format!("SET CONFIG db {key} = '{value}' ROLLOUT 1, 25%, 100% BAKE {BAKE_S}s"),
            "change_id",
        )
        .await
    }

    async fn rolls_back(&mut self, (key, value): (&str, &str)) -> anyhow::Result<bool> {
        let before = self.values(key)?;
        let (id, started) = (self.begin(key, value).await?, Instant::now());
        let mut verdict = until_state(&self.client, id, &["untested"]).await?;
        if verdict.contains("only after a restart") {
            self.restart_canary().await?;
            verdict = until_state(&self.client, id, &[]).await?;
            self.restart_canary().await?;
            let applied = "SELECT 1 FROM config_change_nodes WHERE state = 'needs restart'";
            until_rows(&self.client, applied, 0).await?;
        }
        print_line(&format!("{key} = {value}, after {} s: {verdict}", started.elapsed().as_secs()));
        if !verdict.starts_with("roll") {
            self.client.query(&format!("ROLLBACK CHANGE {id} WAIT 1m")).await?;
        }
        ensure!(self.values(key)? == before, "{key} was not restored");
        self.run_evidence(id).await?;

        // The harm must have been seen: by the guard, or by the agent's login after the change. A value that the
        // server itself rejects would test neither.
        let locked_out = format!(
            "SELECT 1 FROM config_change_nodes WHERE change_id = {id} AND error LIKE 'a new connection failed%'"
        );
        let was_seen = verdict.contains(" went from ") || self.client.query(&locked_out).await?.row_count() > 0;
        Ok(verdict.starts_with("rolled back at stage 1") && was_seen)
    }

    async fn completes(&mut self, value: usize, surge: u64) -> anyhow::Result<bool> {
        let (key, value) = (self.engine.harmless, value.to_string());
        let (id, started) = (self.begin(key, &value).await?, Instant::now());
        self.statements_per_s.store(surge * STATEMENTS_PER_S, Ordering::Relaxed);
        let verdict = until_state(&self.client, id, &[]).await?;
        self.statements_per_s.store(STATEMENTS_PER_S, Ordering::Relaxed);
        print_line(&format!("{key} = {value} at {surge}x load, after {} s: {verdict}", started.elapsed().as_secs()));
        Ok(verdict.starts_with("completed") && self.values(key)?.iter().all(|own| *own == value))
    }

    /// Checks that a rollout is reported as `untested` if its canary node has no load. The agent's own statements must
    /// not count as load.
    async fn check_idle_canary(mut self) -> anyhow::Result<()> {
        self.loads.shutdown().await;
        let id = self.begin(self.engine.harmless, "99").await?;
        let verdict = until_state(&self.client, id, &["untested"]).await?;
        ensure!(verdict.starts_with("untested at stage 1"), "without load: {verdict}");
        Ok(())
    }

    async fn run_evidence(&self, id: u64) -> anyhow::Result<()> {
        let evidence =
            format!("SELECT query FROM inspection.rollout_evidence WHERE change_id = {id} AND verdict = 'worse'");
        for row in self.client.query(&evidence).await?.rows() {
            let query: String = row.get("query")?;
            ensure!(self.client.query(&query).await.context(query.clone())?.row_count() > 0, "no rows: {query}");
        }
        Ok(())
    }

    async fn restart_canary(&mut self) -> anyhow::Result<()> {
        self.servers[0].stop()?;
        self.servers[0].serve(self.engine.options).await
    }
}

/// Sends statements at a fixed rate. Like an application, it reconnects after errors.
async fn load(engine: &'static Engine, client: Command, statements_per_s: Arc<AtomicU64>) -> anyhow::Result<()> {
    let mut client = tokio::process::Command::from(client);
    client
        .args(engine.client_args)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true);
    let batch = [LOOKUP, LOOKUP, LOOKUP, engine.slow_statement];
    loop {
        let (mut session, started) = (client.spawn()?, Instant::now());
        let mut input = session.stdin.take().context("no pipe")?;
        let period_ms = 1000 * batch.len() as u64 / statements_per_s.load(Ordering::Relaxed);
        while started.elapsed() < SESSION_LIFETIME && input.write_all(batch.concat().as_bytes()).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(period_ms)).await;
        }
        drop(input);
        session.wait().await?;
    }
}
