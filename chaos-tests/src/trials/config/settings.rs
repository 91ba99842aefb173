//! A server's settings, read without the agent and without its code.

use std::collections::{BTreeMap, BTreeSet};

use crate::harness::databases::{Database, Kind};
use crate::trials::session::{Rows, Session};
use crate::violation::Violation;

/// MySQL adjusts this setting by itself while `innodb_thread_concurrency` is limited, so the trials ignore it.
pub(super) const SELF_TUNING: &str = "innodb_thread_sleep_delay";

/// By lowercase name.
pub(super) type Values = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Settings {
    /// What a new session gets.
    pub running: Values,
    /// What the server's files set at its next start.
    pub persisted: Values,
}

impl Settings {
    pub(super) async fn read(kind: Kind, server: &Database) -> anyhow::Result<Self> {
        let mut session = Session::of_admin(kind, server.port).await?;
        if matches!(kind, Kind::Mariadb | Kind::Mysql) {
            session.rows(&format!("SET SESSION sql_select_limit = {}", u64::MAX)).await?;
        }
        let persisted = match kind {
            Kind::Postgres => values(session.rows("SELECT name, setting FROM pg_file_settings ORDER BY seqno").await?),
            Kind::Mysql => {
                let mut persisted = options(&std::fs::read_to_string(server.path("my.cnf"))?);
                persisted.extend(values(session.rows("SELECT * FROM performance_schema.persisted_variables").await?));
                persisted
            }
            Kind::Mariadb => options(&std::fs::read_to_string(server.path(changed_file(kind)))?),
            Kind::Redis => values_after_start(server).await?,
        };
        Ok(Self { running: running(kind, &mut session).await?, persisted })
    }

    /// Describes each setting that differs in `now`, by name.
    pub(super) fn differences(&self, now: &Self) -> BTreeMap<String, String> {
        let mut found = BTreeMap::new();
        let places = [("persisted", &self.persisted, &now.persisted), ("running", &self.running, &now.running)];
        for (place, then, now) in places {
            for key in then.keys().chain(now.keys()).collect::<BTreeSet<_>>() {
                let [was, is] = [then, now].map(|values| values.get(key).map_or("unset", String::as_str));
                if was != is {
                    found.insert(key.clone(), format!("the {place} value is {is:?} instead of {was:?}"));
                }
            }
        }
        found
    }

    /// Checks that the server has these settings, as Unum's `report` claims.
    pub(super) async fn verify(&self, kind: Kind, server: &Database, report: &str) -> anyhow::Result<()> {
        let differences = self.differences(&Self::read(kind, server).await?);
        Violation::Lost.ensure(differences.is_empty(), || format!("Unum reports {report}, but {differences:?}"))
    }
}

/// The file in the server's directory to which changes are persisted.
pub(super) fn changed_file(kind: Kind) -> &'static str {
    match kind {
        Kind::Mariadb => "my.cnf",
        Kind::Mysql => "data/mysqld-auto.cnf",
        Kind::Postgres => "data/postgresql.auto.conf",
        Kind::Redis => "redis.conf",
    }
}

/// A value that changes whenever anybody sets `key`, however briefly. MariaDB keeps no such trace.
pub(super) async fn trace_of_writes(kind: Kind, server: &Database, key: &str) -> anyhow::Result<String> {
    let mut session = Session::of_admin(kind, server.port).await?;
    match kind {
        Kind::Postgres => session.value("SELECT pg_conf_load_time()").await,
        Kind::Mysql => {
            let sql = format!("SELECT SET_TIME FROM performance_schema.variables_info WHERE VARIABLE_NAME = '{key}'");
            session.value(&sql).await
        }
        Kind::Mariadb => Ok(String::new()),
        Kind::Redis => {
            let commands = session.value("INFO commandstats").await?;
            Ok(commands.lines().filter(|line| line.starts_with("cmdstat_config|set:")).collect())
        }
    }
}

pub(super) async fn running(kind: Kind, session: &mut Session) -> anyhow::Result<Values> {
    let statement = match kind {
        Kind::Mariadb | Kind::Mysql => "SHOW GLOBAL VARIABLES",
        Kind::Postgres => "SELECT name, setting FROM pg_settings",
        Kind::Redis => "CONFIG GET *",
    };
    let mut running = values(session.rows(statement).await?);
    running.remove(SELF_TUNING);
    // MariaDB shows these sets in an arbitrary order.
    for name in ["replicate_do_table", "replicate_ignore_table"] {
        running.entry(name.to_owned()).and_modify(|tables| {
            *tables = Vec::from_iter(tables.split(',').collect::<BTreeSet<_>>()).join(",");
        });
    }
    Ok(running)
}

/// The last row of a name wins.
fn values(rows: Rows) -> Values {
    rows.into_iter().map(|row| (row[0].to_lowercase(), row[1].clone())).collect()
}

/// The values of all lines of each option.
fn options(file: &str) -> Values {
    let assignments = file.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once('='));
    let mut values = Values::new();
    for (name, value) in assignments {
        let lines = values.entry(name.trim().replace('-', "_")).or_default();
        *lines = format!("{lines}[{}]", value.trim().trim_matches('"'));
    }
    values
}

/// Starts another Redis server with a copy of the file, because `CONFIG REWRITE` respells it.
async fn values_after_start(server: &Database) -> anyhow::Result<Values> {
    let (mut twin, file) = (Database::start(Kind::Redis, &[]).await?, changed_file(Kind::Redis));
    twin.kill()?;
    std::fs::write(twin.path(file), std::fs::read(server.path(file))?)?;
    twin.serve(&["--replicaof", "no", "one"]).await?;
    let mut values = running(Kind::Redis, &mut Session::of_admin(Kind::Redis, twin.port).await?).await?;
    values.retain(|key, _| key != "port" && key != "dir");
    Ok(values)
}
