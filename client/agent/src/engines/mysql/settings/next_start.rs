//! Starts `mariadbd` or `mysqld` on empty data without networking.

use std::collections::BTreeMap;
use std::path::Path;

use unum_proto::model::config::parse_size;

use super::change::{literal_of, quoted_name};
use crate::config::file::mysql_quoted;
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::session::Server;
use crate::engines::rehearsal::{Installation, Plan, Sandbox, StartOption, inconclusive};
use crate::readers::context::Context;
use crate::readers::settings::spelled_like;
use crate::source::adapter::{Changed, NextStart};

const OUTWARD: [&str; 9] = [
    "_chroot_",
    "_daemonize_",
    "_defaults_",
    "_feedback",
    "_gdb_",
    "_group_replication",
    "_mysqlx",
    "_networking_",
    "_large_pages_",
];

/// Options that would hide the program's results, or keep it from finding its own files.
const REPLACED: [&str; 6] =
    ["secure_file_priv", "log_error", "log_error_services", "log_error_suppression_list", "basedir", "initialize"];

/// The largest sizes for a test, in bytes. The live server holds the memory and the disk.
const CAPS: [(&str, u128); 6] = [
    ("innodb_buffer_pool_size", 128 << 20),
    ("innodb_log_file_size", 16 << 20),
    ("innodb_redo_log_capacity", 16 << 20),
    ("key_buffer_size", 16 << 20),
    ("aria_pagecache_buffer_size", 16 << 20),
    ("query_cache_size", 16 << 20),
];

/// Precedes the arguments of each run. The option file arrives as the input.
const RUN: &str = r#"cat > my.cnf; : > log; mkdir -p data; exec "$PROGRAM" --defaults-file="$PWD/my.cnf" \
--datadir="$PWD/data" --tmpdir="$PWD" --socket="$PWD/socket" --skip-networking"#;

/// MariaDB starts all of its engines, runs no statement, and exits.
const MARIADB_START: &str = "--bootstrap < /dev/null";
const MARIADB_HELP: &str = "--help --verbose";
const MARIADB_SELECT: &str = "--secure-file-priv= --bootstrap < init.sql";

const MYSQL_VALIDATE: &str = "--log-error-verbosity=2 --validate-config";
const MYSQL_INITIALIZE: &str = "--log-error-verbosity=2 --initialize-insecure";
/// Stops the server once it is ready. An error would end `init.sql` before any `SHUTDOWN` in it.
const MYSQL_START: &str = r#"--log-error-verbosity=2 --loose-mysqlx=OFF --secure-file-priv= --init-file="$PWD/init.sql" \
> log 2>&1 & until grep -q 'ready for connections' log || ! kill -0 $! 2> /dev/null; do sleep 0.1; done
kill $! 2> /dev/null; wait; cat log; grep -q 'ready for connections' log"#;

/// What a start reads.
#[derive(Debug, Clone, Default)]
pub(super) struct Options {
    /// From the option files and the command line.
    pub given: Vec<StartOption>,
    /// From MySQL's `mysqld-auto.cnf`.
    pub persisted: Vec<StartOption>,
}

/// `running` has the server's variables.
pub(super) async fn test(
    context: &Context,
    server: &Server,
    running: &BTreeMap<String, String>,
    changes: &[Changed],
    [before, next]: [Options; 2],
) -> Result<NextStart, String> {
    let plan = Plan::new(changes, [before.given, next.given], &OUTWARD);
    if plan.changes.is_empty() {
        return Ok(plan.passed());
    }
    let persisted = Plan::new(changes, [before.persisted, next.persisted], &OUTWARD);
    if let Some(Changed { key, .. }) = changes.iter().find(|changed| REPLACED.contains(&changed.key.as_str())) {
        return Err(format!("a test needs its own {key}"));
    }
    let base = Path::new(running.get("basedir").map_or("", String::as_str));
    let is_mariadb = server.flavor == Flavor::Mariadb;
    let installation = Installation {
        names: if is_mariadb { &["mariadbd", "mysqld"] } else { &["mysqld"] },
        directories: vec![base.join("sbin"), base.join("bin"), base.join("libexec")],
        series: format!("Ver {}.{}.", server.number / 100, server.number % 100),
    };
    let test = Test { sandbox: Sandbox::new(context, installation).await?, plan, persisted, running };
    let verdict = if is_mariadb { test.mariadb().await? } else { test.mysql().await? };
    match changes.iter().find(|changed| changed.is_static && test.is_capped(&changed.key)) {
        Some(Changed { key, .. }) if verdict == test.plan.passed() => Err(format!("a test cannot afford such a {key}")),
        _ => Ok(verdict),
    }
}

struct Test<'a> {
    sandbox: Sandbox,
    plan: Plan,
    persisted: Plan,
    running: &'a BTreeMap<String, String>,
}

impl Test<'_> {
    async fn mariadb(&self) -> Result<NextStart, String> {
        self.run(&self.plan.before, MARIADB_START).await?.map_err(|why| inconclusive(&why))?;
        let log = match self.run(&self.plan.next, MARIADB_START).await? {
            Ok(log) => log,
            Err(why) => return Ok(self.plan.blame(&why)),
        };
        if let Some(verdict) = self.complaint(&log) {
            return Ok(verdict);
        }
        self.compare(&self.mariadb_values().await?)
    }

    /// Compares the changes with the values that a start has given.
    fn compare(&self, values: &BTreeMap<String, String>) -> Result<NextStart, String> {
        let differing = self.plan.changes.iter().find_map(|Changed { key, value, .. }| {
            let next = spelled_like(value, values.get(key).filter(|_| !self.is_capped(key))?);
            (next != *value).then_some((key.clone(), next))
        });
        match differing {
            None => Ok(self.plan.passed()),
            Some((key, _)) if key.starts_with("innodb_") && self.is_capped("innodb_buffer_pool_size") => {
                Err(format!("a test with a smaller buffer pool gives {key} another value"))
            }
            Some((key, value)) => Ok(NextStart::Differs { key, value }),
        }
    }

    /// Prepares `init.sql` to save the values of the selected changes.
    async fn select(&self, is_selected: impl Fn(&Changed) -> bool) -> Result<(), String> {
        let select = |Changed { key, .. }: &Changed| format!("SELECT CONCAT_WS(' ', '{key}', @@GLOBAL.{key})");
        let selects: Vec<String> = self.plan.changes.iter().filter(|one| is_selected(one)).map(select).collect();
        let query = format!("{} INTO OUTFILE 'values';\n", selects.join(" UNION "));
        let script = if selects.is_empty() { String::new() } else { query };
        self.sandbox.run("find data -name values -delete; cat > init.sql", &script).await.map(drop)
    }

    async fn selected(&self) -> Result<BTreeMap<String, String>, String> {
        Ok(listed_values(self.sandbox.run("find data -name values -exec cat {} +", "").await?.text.lines()))
    }

    /// The values after a start. InnoDB completes its own only when it runs, while other variables cannot be selected
    /// from a server without system tables.
    async fn mariadb_values(&self) -> Result<BTreeMap<String, String>, String> {
        let help = self.run(&self.plan.next, MARIADB_HELP).await?.map_err(|why| inconclusive(&why))?;
        let table = help.lines().skip_while(|line| !line.starts_with("--------")).skip(1);
        let mut values = listed_values(table.take_while(|row| !row.is_empty()));
        let is_of_innodb = |changed: &Changed| changed.key.starts_with("innodb_");
        if self.plan.changes.iter().any(is_of_innodb) {
            self.select(is_of_innodb).await?;
            self.run(&self.plan.next, MARIADB_SELECT).await?.map_err(|why| inconclusive(&why))?;
            values.extend(self.selected().await?);
        }
        Ok(values)
    }

    /// MySQL needs seconds to create its data, so a value that it runs with is only validated, unless that fails.
    async fn mysql(&self) -> Result<NextStart, String> {
        // InnoDB can replace an empty entry with its default, and only after the last moment at which a test can look.
        let is_emptied = |changed: &&Changed| changed.key.starts_with("innodb_") && changed.value.is_empty();
        if let Some(Changed { key, .. }) =
            self.plan.changes.iter().filter(|changed| !changed.is_static).find(is_emptied)
        {
            return Err(format!("a test cannot show whether InnoDB keeps an empty {key}"));
        }
        // MySQL reads some entries as options, and sets the others once it has started. It does not say which.
        let (mut changed, mut all) = (self.plan.next.clone(), self.plan.next.clone());
        changed.extend(self.persisted.next.iter().filter(|(name, _)| self.is_changed(name)).cloned());
        all.extend(self.persisted.next.iter().cloned());
        if !self.plan.needs_restart()
            && self.run(&changed, MYSQL_VALIDATE).await?.is_ok()
            && (all.len() == changed.len() || self.run(&all, MYSQL_VALIDATE).await?.is_ok())
        {
            return Ok(self.plan.passed());
        }
        self.run(&self.plan.before, MYSQL_INITIALIZE).await?.map_err(|why| inconclusive(&why))?;
        match self.start_mysql(&self.plan.next, &self.persisted.next).await? {
            Ok(log) => match self.complaint(&log) {
                Some(verdict) => Ok(verdict),
                None => self.compare(&self.selected().await?),
            },
            Err(why) => {
                self.start_mysql(&self.plan.before, &self.persisted.before).await?.map_err(|why| inconclusive(&why))?;
                Ok(self.plan.blame(&why))
            }
        }
    }

    /// Lets the server write its own `mysqld-auto.cnf`, and starts it with that.
    async fn start_mysql(
        &self,
        given: &[StartOption],
        persisted: &[StartOption],
    ) -> Result<Result<String, String>, String> {
        self.sandbox.run("rm -f data/mysqld-auto.cnf*", "").await?;
        if !persisted.is_empty() {
            let (changed, others): (Vec<_>, Vec<_>) = persisted.iter().partition(|(name, _)| self.is_changed(name));
            let statement = |(name, value): &StartOption| {
                format!(
                    "SET PERSIST_ONLY {} = {};\n",
                    quoted_name(name),
                    literal_of(value.as_deref().unwrap_or_default())
                )
            };
            let statements: String = others.into_iter().chain(changed).map(statement).collect();
            let script = format!("SET sql_mode = '';\n{statements}");
            self.sandbox.run("cat > init.sql", &script).await?;
            let log = self.run(&self.plan.before, MYSQL_START).await?.map_err(|why| inconclusive(&why))?;
            if let Some(line) = log.lines().find(|line| line.contains("[ERROR]")) {
                return Err(format!("a test cannot repeat the server's persisted variables ({})", message(line)));
            }
        }
        self.select(|changed| changed.is_static).await?;
        self.run(given, MYSQL_START).await
    }

    fn is_changed(&self, name: &str) -> bool {
        self.plan.changes.iter().any(|changed| changed.key == name)
    }

    /// The inner result is the output of a successful run, or the server's reason to refuse the options.
    async fn run(&self, options: &[StartOption], arguments: &str) -> Result<Result<String, String>, String> {
        let mut file = String::from("[mysqld]\n");
        for (name, value) in options.iter().filter(|(name, _)| !REPLACED.contains(&name.as_str())) {
            // The options of plugins that are not loaded must be no errors.
            file += &match value {
                Some(value) => format!("loose-{name}={}\n", mysql_quoted(value, '"')?),
                None => format!("loose-{name}\n"),
            };
        }
        for (name, cap) in CAPS.into_iter().filter(|(name, _)| self.is_capped(name)) {
            file += &format!("loose-{name}={cap}\n");
        }
        let output = self.sandbox.run(&format!("{RUN} {arguments}"), &file).await?;
        if output.is_success {
            return Ok(Ok(output.text));
        }
        let lines = || output.text.lines();
        Ok(Err(message(lines().find(|line| line.contains("[ERROR]")).or(lines().last()).unwrap_or_default()).into()))
    }

    /// Whether a test runs with less of this than the next start.
    fn is_capped(&self, key: &str) -> bool {
        let written = self.plan.next.iter().rfind(|(name, _)| name == key).and_then(|(_, value)| value.as_ref());
        let size = written.or(self.running.get(key)).and_then(|value| parse_size(value));
        CAPS.iter().any(|(name, cap)| *name == key && size.is_some_and(|size| size > *cap))
    }

    /// What a successful run has said about one of the changes.
    fn complaint(&self, log: &str) -> Option<NextStart> {
        let changes = &self.plan.changes;
        log.lines().map(message).find_map(|line| {
            let plain = line.replace('-', "_").replace("loose_", "");
            let mut words = plain.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let Changed { key, is_static, .. } = words.find_map(|word| changes.iter().find(|one| one.key == word))?;
            if line.contains("unknown variable") {
                return Some(NextStart::Untested(format!("the server's program alone has no option {key}")));
            }
            // Out-of-range numbers and invalid booleans only cause warnings.
            let is_invalid = *is_static && (line.contains("adjusted to") || line.contains("not recognized"));
            is_invalid.then(|| NextStart::Fails(format!("invalid value for {key}: {line}")))
        })
    }
}

/// A line of the log without its time, severity and code.
fn message(line: &str) -> &str {
    line.rsplit_once("] ").map_or(line, |(_, message)| message)
}

/// Parses rows with a name and a value.
fn listed_values<'a>(rows: impl Iterator<Item = &'a str>) -> BTreeMap<String, String> {
    let pairs = rows.map(|row| row.split_once(' ').unwrap_or((row, "")));
    let known = pairs.map(|(name, value)| (name.replace('-', "_"), value.trim().to_owned()));
    // The server supplies many defaults only later in its start.
    known.filter(|(_, value)| value != "(No default value)").collect()
}
