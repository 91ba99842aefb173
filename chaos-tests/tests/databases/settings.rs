//! `SET CONFIG` on each database. The expected values are those that the server has after its own client set them.

use unum_chaos_tests::harness::cluster::{Process, WAIT_TIMEOUT, binary, until};
use unum_chaos_tests::harness::databases::{self, Database, Kind};
use unum_chaos_tests::harness::host::skip;
use unum_client::Program;
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigRequest, ConfigType, ConfigUpdate};
use unum_client::sources::{self, Persistence, SourceSpec, TableSelection};

use super::{Monitor, node};

/// A key, a value for `SET CONFIG`, and the same value for the server's own client.
type Case = (&'static str, &'static str, &'static str);

/// The warnings that depend on the account and on the server's files, and not on the value.
const CAVEATS: &str = "the value will be lost|the value is already in effect";

/// The warnings for settings that concern files, addresses or TLS. Only a change of all settings may have them.
const OUTWARD: &str = "connections use the earlier value|the next start is untested, because a test of";

/// The condition that a result has no warning, or one that starts with a match of `warnings`.
fn has_at_most(warnings: &str) -> String {
    format!("(error IS NULL OR error REGEXP '^({warnings})')")
}

const MYSQL: &[Case] = &[
    ("long_query_time", "2", "2"),
    ("sql_mode", "no_zero_date,STRICT_TRANS_TABLES", "'NO_ZERO_DATE,STRICT_TRANS_TABLES'"),
    ("optimizer_switch", "index_merge=off", "'index_merge=off'"),
    ("Max-Allowed-Packet", "32M", "32 * 1024 * 1024"),
    ("tmp_table_size", "48MiB", "48 * 1024 * 1024"),
    ("log_slow_admin_statements", "true", "ON"),
    ("local_infile", "no", "OFF"),
    ("concurrent_insert", "2", "2"),
    ("delay_key_write", "false", "OFF"),
    ("binlog_row_image", "minimal", "'minimal'"),
    ("time_zone", "+1:00", "'+1:00'"),
    ("character_set_server", "UTF8", "'UTF8'"),
];

const POSTGRES: &[Case] = &[
    ("log_min_duration_statement", "1000", "1000"),
    ("log_autovacuum_min_duration", "120000ms", "'120000ms'"),
    ("work_mem", "8192", "8192"),
    ("temp_buffers", "2048", "2048"),
    ("maintenance_work_mem", "0.5GiB", "'0.5GB'"),
    ("max_slot_wal_keep_size", "1024MB", "'1024MB'"),
    ("wal_compression", "on", "on"),
    ("lock_timeout", "90000", "90000"),
    ("deadlock_timeout", "1m30s", "'90s'"),
    ("checkpoint_timeout", "15min", "'15min'"),
    ("vacuum_cost_delay", "1.5", "1.5"),
    ("random_page_cost", "1.10", "1.10"),
    ("synchronous_commit", "false", "false"),
    ("log_lock_waits", "t", "t"),
    ("log_disconnections", "yes", "yes"),
    ("client_min_messages", "info", "info"),
    ("log_file_mode", "0640", "'0640'"),
    ("timezone", "jst-9", "'jst-9'"),
    ("datestyle", "dmy,iso", "'dmy,iso'"),
    ("search_path", "public,pg_catalog", "public,pg_catalog"),
];

const REDIS: &[Case] = &[
    ("notify-keyspace-events", "KEA", "KEA"),
    ("maxmemory-policy", "ALLKEYS-LRU", "ALLKEYS-LRU"),
    ("client-output-buffer-limit", "pubsub 64mb 16mb 60", "pubsub 64mb 16mb 60"),
    ("maxmemory-clients", "5%", "5%"),
    ("proto-max-bulk-len", "256mb", "256mb"),
    ("maxmemory", "1g", "1g"),
    ("Repl_Backlog_Size", "4MiB", "4mb"),
    ("lazyfree-lazy-user-flush", "off", "no"),
    ("activerehashing", "false", "no"),
    ("oom-score-adj-values", "0 100 +300", "0 100 +300"),
    ("sanitize-dump-payload", "CLIENTS", "CLIENTS"),
    ("latency-tracking-info-percentiles", "50.0 99.90", "50.0 99.90"),
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mariadb_10_settings_are_validated_and_applied() -> anyhow::Result<()> {
    let Some(mut subject) = Subject::start(Kind::Mariadb, true, MYSQL).await? else { return Ok(()) };
    subject.spellings().await?;
    subject.mysql_values().await?;
    subject.rejects("innodb_ft_min_token_size = 99", "use an integer from 1 to 16").await?;
    subject.rejects("wsrep_debug = 'SERVER'", "has no effect").await?;
    subject.sets("ft_stopword_file = ''", "needs restart", "not validated").await?;
    // The server would not start with these in its option file.
    let unpersisted = "time_zone = '+02:00', foreign_key_checks = 0";
    subject.sets(unpersisted, "applied", "").await?;
    subject.monitor.expect("SELECT message LIKE '%time_zone will be lost%' AS warns FROM cluster_sources", "1").await;
    subject.monitor.client.query("RESET CONFIG 'n' time_zone").await?;
    subject.monitor.client.query("RESET CONFIG 'n' foreign_key_checks").await?;
    subject.restarts("innodb_flush_method = 'FSYNC', innodb_sort_buffer_size = '2M'").await?;
    subject.server.query("SET GLOBAL gtid_slave_pos = '7-7-7'")?;
    subject.positions_have_no_history("gtid_slave_pos", "7-7-7").await?;
    subject.server.query("REVOKE SUPER, CONNECTION ADMIN ON *.* FROM unum")?;
    subject.suggests_a_grant("max_connections = 99").await?;
    subject.every_setting().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_8_settings_are_validated_and_applied() -> anyhow::Result<()> {
    let Some(mut subject) = Subject::start(Kind::Mysql, true, MYSQL).await? else { return Ok(()) };
    subject.sets("thread_handling = 'no-threads'", "needs restart", "").await?;
    subject.rollback().await?;
    subject.spellings().await?;
    subject.mysql_values().await?;
    // The rollback also restores a side effect, and a persisted value that differs from the running one.
    subject.server.query("SET PERSIST sync_binlog = 1; SET GLOBAL sync_binlog = 0")?;
    let before = subject.overrides()?;
    subject.sets("super_read_only = 'ON', sync_binlog = 100", "applied", "").await?;
    subject.rollback().await?;
    assert_eq!(subject.server.query("SELECT @@read_only, @@sync_binlog")?, "0\t0");
    assert_eq!(subject.overrides()?, before);
    // The temporary value would show as drift after the restart below.
    subject.monitor.client.query("RESET CONFIG 'n' sync_binlog").await?;
    subject.rejects("innodb_read_io_threads = 1000", "adjusted to 64").await?;
    subject.sets("ft_stopword_file = 'none'", "needs restart", "not validated").await?;
    subject.rollback().await?;
    subject.restarts("innodb_flush_method = 'o_dsync', innodb_sort_buffer_size = '2M'").await?;
    subject.server.query("SET GLOBAL gtid_purged = '+11111111-1111-1111-1111-111111111111:7'")?;
    subject.positions_have_no_history("gtid_executed", "11111111-1111-1111-1111-111111111111:7").await?;
    subject.suggests_a_grant("default_table_encryption = 0").await?;
    subject.sets("optimizer_switch = 'batched_key_access=on' ENFORCE", "applied", "").await?;
    subject.sets(&format!("init_replica = 'DO {}'", "1".repeat(1100)), "applied", "").await?;
    subject.monitor.expect("SELECT LENGTH(value) FROM cluster_config WHERE `key` = 'init_replica'", "1103").await;
    subject.every_setting().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn postgres_15_settings_are_validated_and_applied() -> anyhow::Result<()> {
    postgres(false).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn postgres_current_version_settings_are_validated_and_applied() -> anyhow::Result<()> {
    postgres(true).await
}

async fn postgres(is_current: bool) -> anyhow::Result<()> {
    let Some(mut subject) = Subject::start(Kind::Postgres, is_current, POSTGRES).await? else { return Ok(()) };
    subject.spellings().await?;
    subject.server.query("ALTER ROLE unum SUPERUSER")?;
    subject.sets("statement_timeout = 0", "applied", "").await?;
    subject.rejects("work_mem = '100000B'", "round the value to 98kB").await?;
    subject.rejects("autovacuum_work_mem = '32kB'", "adjusted the value to").await?;
    subject.rejects("ssl = 'on'", "could not load server certificate").await?;
    subject.rejects("work_mem = 64, temp_file_limit = 10", "temporary file size").await?;
    subject.rejects("session_preload_libraries = 'no_such_library'", "previous value was restored").await?;
    subject
        .rejects("shared_preload_libraries = 'auto_explain,pg_stat_statments'", "no library pg_stat_statments;")
        .await?;
    subject.sets("session_preload_libraries = 'auto_explain'", "applied", "").await?;
    subject.sets("session_preload_libraries = '$libdir/auto_explain'", "applied", "").await?;
    subject.sets("session_preload_libraries = ''", "applied", "auto_explain will no longer be loaded").await?;
    subject.rejects("effective_cache_size = 4294967296", "units of 8kB, so 4294967296 is 32TB").await?;
    subject.sets("effective_cache_size = 134217728", "applied", "134217728 is 1TB").await?;
    assert_eq!(subject.server.query("SHOW effective_cache_size")?, "1TB");
    subject.rollback().await?;
    subject.sets("bonjour_name = 'x'", "needs restart", "not validated").await?;
    subject.rollback().await?;
    assert_eq!(subject.server.query("SELECT name FROM pg_settings WHERE pending_restart")?, "");
    subject
        .restarts("shared_buffers = 2048, huge_pages = false, wal_level = 'LOGICAL', track_commit_timestamp = 'y'")
        .await?;

    subject.monitor.client.query("RESET CONFIG 'n' statement_timeout").await?;
    subject.server.query("ALTER ROLE unum SET statement_timeout = '70s'")?;
    subject.restart_agent()?;
    let hidden =
        "SELECT value, description LIKE '%user override%' AS why FROM cluster_config WHERE `key` = 'statement_timeout'";
    subject.monitor.expect(hidden, "NULL 1").await;
    subject.rejects("statement_timeout = 5", "remove the override").await?;
    subject.every_setting().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn redis_7_settings_are_validated_and_applied() -> anyhow::Result<()> {
    redis(false).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn redis_current_version_settings_are_validated_and_applied() -> anyhow::Result<()> {
    redis(true).await
}

async fn redis(is_current: bool) -> anyhow::Result<()> {
    let Some(mut subject) = Subject::start(Kind::Redis, is_current, REDIS).await? else { return Ok(()) };
    subject.spellings().await?;
    subject.sets("maxmemory = '1gb'", "applied", "").await?;
    subject.sets("maxmemory = '1g'", "applied", "").await?;
    assert_eq!(subject.show("maxmemory")?, "1000000000");
    subject.rejects("hz = 1000", "adjusted the value to 500").await?;
    subject.rejects("maxclients = 1", "a new connection failed").await?;
    // A change is persisted without somebody's temporary value.
    set_natively(Kind::Redis, &subject.server, "save", "900 1").await?;
    subject.sets("hz = 20", "applied", "").await?;
    let file = std::fs::read_to_string(subject.server.path("redis.conf"))?;
    assert!(file.contains("\nhz 20\n") && !file.contains("900 1"), "{file}");
    set_natively(Kind::Redis, &subject.server, "save", "").await?;
    subject.rejects("timeout = '5m'", "integer").await?;
    subject.rejects("databases = 'many'", "use a number").await?;
    subject.sets("tcp-backlog = 99", "needs restart", "").await?;
    subject.rollback().await?;
    subject.restarts("databases = 32, always-show-logo = true").await?;
    subject.every_setting().await
}

/// A server that is monitored as node `n` with the documented grants and a `config_file`.
struct Subject {
    kind: Kind,
    server: Database,
    monitor: Monitor,
    cases: &'static [Case],
    /// The value of each case after the server's own client set it.
    expected: Vec<String>,
    last_change: String,
    /// A counter that gives each call of [`Subject::publish`] a new value to set.
    pushes: u32,
}

fn published_name(kind: Kind, key: &str) -> String {
    if kind == Kind::Redis { key.to_lowercase().replace('_', "-") } else { key.to_lowercase().replace('-', "_") }
}

fn show(kind: Kind, server: &Database, key: &str) -> anyhow::Result<String> {
    let key = published_name(kind, key);
    match kind {
        Kind::Postgres => server.query(&format!("SHOW {key}")),
        Kind::Redis => Ok(server.query(&format!("CONFIG GET {key}"))?.lines().nth(1).unwrap_or_default().to_owned()),
        _ => server.query(&format!("SELECT @@GLOBAL.{key}")),
    }
}

/// Sets a value with the server's own client. A PostgreSQL value of `DEFAULT` removes the override.
async fn set_natively(kind: Kind, server: &Database, key: &str, value: &str) -> anyhow::Result<()> {
    let key = published_name(kind, key);
    match kind {
        Kind::Postgres => {
            let loaded = || server.query("SELECT extract(epoch FROM pg_conf_load_time())").ok();
            let before = loaded();
            server.query(&format!("ALTER SYSTEM SET {key} = {value}"))?;
            server.query("SELECT pg_reload_conf()")?;
            until("the server reloads", async || (loaded() != before).then_some(())).await
        }
        Kind::Redis => {
            let port = server.port.to_string();
            let reply =
                std::process::Command::new("redis-cli").args(["-p", &port, "CONFIG", "SET", &key, value]).output()?;
            anyhow::ensure!(reply.stdout.starts_with(b"OK"), "{key}: {reply:?}");
            Ok(())
        }
        _ => server.query(&format!("SET GLOBAL {key} = {value}")).map(drop),
    }
}

fn literal(value: &str) -> String {
    format!("'{}'", value.replace('\\', "\\\\").replace('\'', "''"))
}

impl Subject {
    /// Starts a monitored server of the given kind. `is_current` selects the newest version instead of Debian's.
    async fn start(kind: Kind, is_current: bool, cases: &'static [Case]) -> anyhow::Result<Option<Self>> {
        let server = match (is_current, databases::unavailable()) {
            (true, _) => Database::start_current(kind, &[]).await?,
            (false, None) => Some(Database::start(kind, &[]).await?),
            (false, Some(why)) => {
                skip(&why);
                None
            }
        };
        let Some(server) = server else { return Ok(None) };
        let postgres_version: Option<u32> =
            if kind == Kind::Postgres { Some(server.query("SHOW server_version_num")?.parse()?) } else { None };
        let is_before = |version: u32| postgres_version.is_some_and(|own| own < version);
        let exists = |case: &&Case| case.0 != "max_slot_wal_keep_size" || !is_before(130_000);
        let cases: &'static [Case] = cases.iter().filter(exists).copied().collect::<Vec<_>>().leak();
        let mut expected = Vec::new();
        for (key, _, native) in cases {
            let before = show(kind, &server, key)?;
            set_natively(kind, &server, key, native).await?;
            expected.push(show(kind, &server, key)?);
            let before = match kind {
                Kind::Postgres => "DEFAULT".to_owned(),
                Kind::Redis => before,
                _ if before.parse::<f64>().is_ok() => before,
                _ => literal(&before),
            };
            set_natively(kind, &server, key, &before).await?;
        }
        let (scheme, file) = match kind {
            Kind::Postgres if is_before(150_000) => {
                server.query("CREATE ROLE unum LOGIN SUPERUSER")?;
                ("postgres", None)
            }
            Kind::Postgres => {
                let keys: Vec<_> = cases.iter().map(|(key, ..)| *key).chain(["geqo_threshold"]).collect();
                server.query(&format!(
                    "CREATE ROLE unum LOGIN; GRANT pg_monitor TO unum; GRANT EXECUTE ON FUNCTION pg_reload_conf TO unum; \
                     GRANT ALTER SYSTEM ON PARAMETER {} TO unum",
                    keys.join(", ")
                ))?;
                ("postgres", None)
            }
            Kind::Redis => {
                server.query("ACL SETUSER unum on >hush +info +config|get +config|set +config|rewrite")?;
                server.query("CONFIG REWRITE")?;
                ("redis", Some(server.path("redis.conf")))
            }
            _ => {
                let privilege = if kind == Kind::Mysql { "SYSTEM_VARIABLES_ADMIN" } else { "SUPER" };
                server.query(&format!(
                    "CREATE USER unum IDENTIFIED BY 'hush'; GRANT {privilege} ON *.* TO unum; \
                     GRANT SELECT ON performance_schema.* TO unum"
                ))?;
                std::fs::write(server.path("my.cnf"), "[mysqld]\n")?;
                ("mysql", Some(server.path("my.cnf")))
            }
        };
        let url =
            format!("{scheme}://unum:hush@127.0.0.1:{}{}", server.port, if file.is_none() { "/postgres" } else { "" });
        let file = file.map(|path| format!("config_file = '{path}'")).unwrap_or_default();
        let mut monitor = Monitor::start(&node("n", &url, &format!("tables = ['config']\n{file}"))).await?;
        monitor.expect("SELECT COUNT(*) > 100 AS many FROM cluster_config WHERE node_id = 'n'", "1").await;
        Ok(Some(Self { kind, server, monitor, cases, expected, last_change: String::new(), pushes: 0 }))
    }

    fn show(&self, key: &str) -> anyhow::Result<String> {
        show(self.kind, &self.server, key)
    }

    fn show_cases(&self) -> anyhow::Result<Vec<String>> {
        self.cases.iter().map(|(key, ..)| self.show(key)).collect()
    }

    /// The setting overrides that the server has persisted, excluding the setting that [`Subject::publish`] changes.
    /// Redis has no overrides for dynamic settings.
    fn overrides(&self) -> anyhow::Result<Vec<String>> {
        let file = |name| std::fs::read_to_string(self.server.path(name));
        let text = match self.kind {
            Kind::Postgres => file("data/postgresql.auto.conf")?,
            Kind::Redis => file("redis.conf")?.lines().filter(|line| line.starts_with("tcp-backlog")).collect(),
            Kind::Mariadb => file("my.cnf")?,
            Kind::Mysql => {
                file("my.cnf")? + &self.server.query("SELECT * FROM performance_schema.persisted_variables")?
            }
        };
        let mut lines: Vec<_> = text.lines().filter(|line| !line.contains(self.counter())).map(str::to_owned).collect();
        lines.sort();
        Ok(lines)
    }

    /// A harmless integer setting.
    fn counter(&self) -> &'static str {
        match self.kind {
            Kind::Postgres => "geqo_threshold",
            Kind::Redis => "acllog-max-len",
            _ => "max_connect_errors",
        }
    }

    /// Restarts the agent, which forgets all changes.
    fn restart_agent(&mut self) -> anyhow::Result<()> {
        self.monitor.agent.take().unwrap().terminate(WAIT_TIMEOUT)?;
        let dir = self.monitor.cluster.dir();
        let (agent, file) = (binary("unum")?.display().to_string(), dir.join("agent.toml").display().to_string());
        let args = ["PATH=/usr/bin:/bin".into(), agent, "agent".into(), "--config".into(), file];
        self.monitor.agent = Some(Process::spawn("env".as_ref(), &args, &dir.join("agent.log"))?);
        Ok(())
    }

    /// Runs a statement and waits until all of its settings have this state and this text in their error.
    async fn changes(&mut self, statement: &str, state: &str, error: &str) -> anyhow::Result<()> {
        let has_error = match error {
            "" => has_at_most(CAVEATS),
            _ => format!("IFNULL(error, '') LIKE '%{error}%'"),
        };
        self.ends_with(statement, &format!("state = '{state}' AND {has_error}")).await
    }

    /// Runs a statement and waits for its result. Each of its rows in `config_change_nodes` must meet `condition`.
    async fn ends_with(&mut self, statement: &str, condition: &str) -> anyhow::Result<()> {
        self.monitor.client.query(statement).await?;
        self.last_change = self.monitor.text("SELECT MAX(change_id) FROM config_change_nodes").await;
        let others = format!(
            "SELECT `key`, desired, state, error FROM config_change_nodes WHERE change_id = {} AND NOT ({condition})",
            self.last_change,
        );
        let pending = format!(
            "SELECT `key` FROM config_change_nodes WHERE change_id = {} AND state = 'pending'",
            self.last_change
        );
        self.monitor.expect(&pending, "").await;
        let others = self.monitor.text(&others).await;
        self.monitor
            .failures
            .extend((!others.is_empty()).then(|| format!("expected {condition}, but found: {others}")));
        Ok(())
    }

    async fn sets(&mut self, assignments: &str, state: &str, error: &str) -> anyhow::Result<()> {
        self.changes(&format!("SET CONFIG 'n' {assignments}"), state, error).await
    }

    /// Checks that a value is rejected and leaves no trace.
    async fn rejects(&mut self, assignment: &str, error: &str) -> anyhow::Result<()> {
        let key = assignment.split(' ').next().unwrap();
        let before = (self.show(key)?, self.overrides()?);
        self.sets(assignment, "rejected", error).await?;
        assert_eq!((self.show(key)?, self.overrides()?), before, "{assignment}");
        Ok(())
    }

    /// Rolls back the last change, and checks that its settings have no overrides.
    async fn rollback(&mut self) -> anyhow::Result<()> {
        let key = self
            .monitor
            .text(&format!("SELECT MIN(`key`) FROM config_change_nodes WHERE change_id = {}", self.last_change))
            .await;
        assert!(self.overrides()?.concat().contains(&key), "{key}: {:?}", self.monitor.failures);
        self.changes(&format!("ROLLBACK CHANGE {}", self.last_change), "applied", "").await?;
        assert!(!self.overrides()?.concat().contains(&key), "{key}: {:?}", self.monitor.failures);
        Ok(())
    }

    /// Makes the agent publish changed settings now. Drift and enforcement are evaluated then.
    async fn publish(&mut self) -> anyhow::Result<()> {
        self.pushes += 1;
        self.sets(&format!("{} = {}", self.counter(), 200 + self.pushes), "applied", "").await
    }

    async fn expect_no_drift(&mut self, change: &str) -> anyhow::Result<()> {
        self.publish().await?;
        self.monitor.expect("SELECT `key`, expected, actual FROM config_drift WHERE node_id = 'n'", "").await;
        let repeated = format!(
            "SELECT `key` FROM config_change_nodes WHERE change_id = {change} AND (attempts > 1 OR state <> 'applied')"
        );
        self.monitor.expect(&repeated, "").await;
        Ok(())
    }

    /// Sets and enforces all cases, and then rolls them back with another agent process.
    async fn spellings(&mut self) -> anyhow::Result<()> {
        let (first, ..) = self.cases[0];
        // Give the last case's setting an override before the change. The rollback must preserve that override.
        let (last, ..) = self.cases[self.cases.len() - 1];
        match self.kind {
            Kind::Postgres => set_natively(self.kind, &self.server, last, "public").await?,
            Kind::Mysql => drop(self.server.query(&format!("SET PERSIST {last} = 'latin1'"))?),
            Kind::Mariadb => {
                std::fs::write(self.server.path("my.cnf"), format!("[mysqld]\n{last} = {}\n", self.show(last)?))?
            }
            Kind::Redis => {}
        }
        self.publish().await?;
        let before = (self.show_cases()?, self.overrides()?);
        let assignments: Vec<_> =
            self.cases.iter().map(|(key, value, _)| format!("{key} = {}", literal(value))).collect();
        self.sets(&format!("{} ENFORCE", assignments.join(", ")), "applied", "").await?;
        let change = self.last_change.clone();
        assert_eq!(self.show_cases()?, self.expected, "{:?}", self.monitor.failures);
        self.expect_no_drift(&change).await?;
        let history =
            format!("SELECT change_id FROM config_history WHERE `key` = '{first}' AND until_revision IS NULL");
        self.monitor.expect(&history, &change).await;

        set_natively(self.kind, &self.server, first, if self.kind == Kind::Redis { "Kg" } else { "7" }).await?;
        self.publish().await?;
        let enforced =
            format!("SELECT `key`, state FROM config_change_nodes WHERE change_id = {change} AND attempts > 1");
        self.monitor.expect(&enforced, &format!("{first} applied")).await;
        assert_eq!(self.show(first)?, self.expected[0]);

        self.restart_agent()?;
        self.changes(&format!("ROLLBACK CHANGE {change}"), "applied", "").await?;
        assert_eq!((self.show_cases()?, self.overrides()?), before, "{:?}", self.monitor.failures);
        let (key, value, _) =
            self.cases.iter().find(|(key, ..)| key.contains(['M', 'R']) || *key == "timezone").unwrap();
        self.sets(&format!("{key} = '{value}'"), "applied", "").await?;
        self.monitor.client.query(&format!("RESET CONFIG 'n' {key}")).await?;
        Ok(())
    }

    async fn mysql_values(&mut self) -> anyhow::Result<()> {
        self.rejects("max_allowed_packet = 100000", "adjusted the value to 99328").await?;
        self.rejects("long_query_time = 0.1234567", "adjusted the value to 0.12345").await?;
        self.rejects("wait_timeout = '5m'", "Incorrect argument type").await?;
        self.rejects("time_zone = 'Nowhere'", "time zone").await?;
        self.rejects("innodb_flush_method = 'fsnyc'", "fsnyc").await.or_else(|error| {
            // MariaDB publishes the setting's allowed values, so `SET CONFIG` itself rejects an invalid one.
            if self.kind == Kind::Mariadb && error.to_string().contains("use one of") { Ok(()) } else { Err(error) }
        })?;
        let error = self.monitor.text("SET CONFIG 'n' max_connections = 'many'").await;
        assert!(error.contains("use an integer"), "{error}");
        Ok(())
    }

    /// Checks that restart-only settings are applied by a restart, and that a later change does not lose them.
    async fn restarts(&mut self, assignments: &str) -> anyhow::Result<()> {
        self.sets(assignments, "needs restart", "").await?;
        let change = self.last_change.clone();
        self.publish().await?;
        if self.kind == Kind::Postgres {
            self.server.query("CHECKPOINT")?;
        }
        self.server.kill()?;
        self.server.serve(&[]).await?;
        self.expect_no_drift(&change).await
    }

    async fn positions_have_no_history(&mut self, key: &str, value: &str) -> anyhow::Result<()> {
        self.publish().await?;
        // Match a substring, because MySQL 9 also has GTIDs of its own.
        let published =
            format!("SELECT INSTR(value, '{value}') > 0 AS has_it FROM cluster_config WHERE `key` = '{key}'");
        self.monitor.expect(&published, "1").await;
        self.monitor
            .expect("SELECT `key` FROM config_history WHERE `key` LIKE 'gtid%pos' OR `key` = 'gtid_executed'", "")
            .await;
        Ok(())
    }

    /// Checks that the grant in the error is sufficient, and is not `SUPER`.
    async fn suggests_a_grant(&mut self, assignment: &str) -> anyhow::Result<()> {
        self.sets(assignment, "rejected", "ADMIN ON *.*").await?;
        let error = self
            .monitor
            .text(&format!("SELECT error FROM config_change_nodes WHERE change_id = {}", self.last_change))
            .await;
        self.server.query(&error[error.find("GRANT").expect(&error)..])?;
        self.sets(assignment, "applied", "").await
    }

    /// Sets every setting to its current value, directly and through SQL.
    async fn every_setting(mut self) -> anyhow::Result<()> {
        let port = self.server.port;
        let (kind, url) = match self.kind {
            Kind::Postgres => (sources::Kind::Postgres, format!("postgres://postgres@127.0.0.1:{port}/postgres")),
            Kind::Redis => (sources::Kind::Redis, format!("redis://127.0.0.1:{port}")),
            _ => {
                self.server.query("GRANT ALL ON *.* TO unum")?;
                (sources::Kind::Mysql, format!("mysql://unum:hush@127.0.0.1:{port}"))
            }
        };
        let spec = SourceSpec { url: Some(url), ..SourceSpec::new(kind) };
        let source = sources::open(&spec, &Program::at(binary("unum")?)).unwrap();
        let entries =
            source.read(&TableSelection::of(kind, Some(&["config".into()])).unwrap()).await.unwrap().config.unwrap();
        let entries: Vec<_> = entries.into_iter().filter(|entry| entry.value.is_some() && !entry.is_secret()).collect();
        let value = |entry: &ConfigEntry| entry.value.clone().unwrap();

        // The catalog does not send a value that the node already runs with and has persisted, so this calls the
        // source.
        let tried: Vec<_> = entries.iter().filter(|entry| entry.dynamic || self.kind != Kind::Postgres).collect();
        let update = |entry: &&ConfigEntry| {
            ConfigUpdate::from(ConfigRequest {
                change: 1.into(),
                key: entry.key.clone(),
                value: value(entry),
                attempt: 1,
            })
        };
        let results = source.update(&tried.iter().map(update).collect::<Vec<_>>()).await;
        let mut applied = Vec::new();
        for (entry, result) in tried.into_iter().zip(results) {
            let is_right = match (&result.settled.outcome, entry.dynamic) {
                (ConfigOutcome::Applied, true) => {
                    applied.push(entry);
                    // PostgreSQL shows a list that was set to nothing as `""`.
                    result.details.canonical.as_ref().is_none_or(|canonical| {
                        *canonical == value(entry) || (canonical == "\"\"" && value(entry).is_empty())
                    })
                }
                (ConfigOutcome::Rejected(_), dynamic) if result.settled.lasting == Persistence::OnlyInFile => !dynamic,
                // The agent lists `ssl_fips_mode` as read-only, but early MySQL 8.0 releases can set it.
                (ConfigOutcome::Applied, false) => entry.key == "ssl_fips_mode",
                // The test starts PostgreSQL with `-F`.
                (ConfigOutcome::Rejected(why), _) if entry.key == "fsync" => why.contains("command line"),
                // A rejection is correct if the server's own client cannot set the value either.
                (ConfigOutcome::Rejected(_), _) => {
                    let own = match self.kind {
                        Kind::Redis => value(entry),
                        Kind::Postgres => literal(&value(entry)),
                        _ => format!("@@GLOBAL.{}", entry.key),
                    };
                    set_natively(self.kind, &self.server, &entry.key, &own).await.is_err()
                }
                _ => false,
            };
            self.monitor.failures.extend((!is_right).then(|| format!("{} = {:?}: {result:?}", entry.key, entry.value)));
        }
        assert!(applied.len() > 100, "{:?}", self.monitor.failures);

        // An unoptimized build takes long to edit hundreds of lines of the option file.
        let path = self.monitor.cluster.dir().join("agent.toml");
        std::fs::write(&path, std::fs::read_to_string(&path)?.replace("config_file", "# config_file"))?;
        self.restart_agent()?;
        self.publish().await?;
        // PostgreSQL's `statement_timeout` has a role override by now.
        let is_free = |entry: &&ConfigEntry| entry.key != self.counter() && entry.key != "statement_timeout";
        let assignment = |entry: &ConfigEntry, value: String| format!("`{}` = {}", entry.key, literal(&value));
        let all = entries.iter().filter(|entry| entry.dynamic).filter(is_free);
        let all: Vec<_> = all.map(|entry| assignment(entry, value(entry))).collect();
        // Spell each current value differently, so that the request counts as a change and the agent applies it.
        let respelled = applied.into_iter().filter(is_free).filter_map(|entry| {
            let value = value(entry);
            let other = match entry.data_type {
                ConfigType::Boolean | ConfigType::Enum(_) if value == value.to_lowercase() => value.to_uppercase(),
                ConfigType::Boolean | ConfigType::Enum(_) => value.to_lowercase(),
                ConfigType::Integer if self.kind != Kind::Redis && !value.starts_with(['0', '-']) => {
                    format!("+{value}")
                }
                _ => return None,
            };
            Some(assignment(entry, other))
        });
        let respelled: Vec<_> = respelled.collect();
        for assignments in [all, respelled] {
            let condition = format!("state = 'applied' AND {}", has_at_most(&format!("{CAVEATS}|{OUTWARD}")));
            self.ends_with(&format!("SET CONFIG 'n' {} ENFORCE", assignments.join(", ")), &condition).await?;
            self.expect_no_drift(&self.last_change.clone()).await?;
        }
        self.monitor.finish()
    }
}
