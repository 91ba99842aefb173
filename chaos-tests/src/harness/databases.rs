//! Temporary database servers. Each runs as an unprivileged user in a temporary directory on a free port, and is
//! queried with its native client.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};

use crate::harness::cluster::{Process, WAIT_TIMEOUT, ports, until};
use crate::harness::host;

/// The UID under which databases run if the test runs as root. Most databases refuse to run as root.
const UNPRIVILEGED: &str = "65534";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// MariaDB, with its performance schema and a table of slow queries.
    Mariadb,
    /// MySQL, set up like MariaDB.
    Mysql,
    /// PostgreSQL, with `pg_stat_statements`.
    Postgres,
    /// Redis, with a writable configuration file.
    Redis,
}

/// A running database. Dropping it kills the server and removes its directory.
#[derive(Debug)]
pub struct Database {
    kind: Kind,
    /// The directory of the database's programs with a trailing slash, or empty to use `PATH`.
    bin: String,
    /// The server's port on 127.0.0.1.
    pub port: u16,
    process: Option<Process>,
    dir: tempfile::TempDir,
}

/// The directory of Debian's PostgreSQL binaries.
const POSTGRES: &str = "/usr/lib/postgresql/15/bin";

/// Names the missing prerequisite, if any.
pub fn unavailable() -> Option<String> {
    let postgres = format!("{POSTGRES}/postgres");
    let programs =
        ["mariadbd", "mariadb-install-db", "mariadb", &postgres, "psql", "redis-server", "redis-cli", "setpriv"];
    host::missing(false, &programs)
}

/// The `setpriv` arguments that run `command` without root privileges.
fn unprivileged(command: &[&str]) -> Vec<String> {
    let ids = [format!("--reuid={UNPRIVILEGED}"), format!("--regid={UNPRIVILEGED}"), "--clear-groups".to_owned()];
    let before = if host::is_root() { ids.to_vec() } else { Vec::new() };
    before.into_iter().chain(command.iter().map(|word| (*word).to_owned())).collect()
}

impl Database {
    fn new(kind: Kind, bin: String) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("unum-db-").tempdir()?;
        if host::is_root() {
            host::sh("chown", &[UNPRIVILEGED, &dir.path().to_string_lossy()])?;
        }
        Ok(Self { kind, bin, port: ports::free()?, process: None, dir })
    }

    /// Starts a replica of this database. A MariaDB primary needs `--log-bin` and `--server-id`.
    pub async fn replica(&self) -> anyhow::Result<Self> {
        let port = self.port;
        match self.kind {
            Kind::Mariadb => {
                let replica = Self::start(self.kind, &["--server-id=2"]).await?;
                let source =
                    format!("MASTER_HOST='127.0.0.1', MASTER_PORT={port}, MASTER_USER='root', MASTER_CONNECT_RETRY=1");
                replica.query(&format!("CHANGE MASTER TO {source}, MASTER_USE_GTID=slave_pos; START SLAVE"))?;
                Ok(replica)
            }
            Kind::Mysql => {
                let more = ["--server-id=2", "--gtid-mode=ON", "--enforce-gtid-consistency"];
                let replica = Self::start_in(self.kind, self.bin.clone(), &more).await?;
                let start = format!(
                    "CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_PORT={port}, SOURCE_USER='root', \
                     SOURCE_AUTO_POSITION=1; START REPLICA"
                );
                let legacy = start.replace("REPLICATION ", "").replace("SOURCE", "MASTER").replace("REPLICA", "SLAVE");
                replica.query(if replica.query("SELECT VERSION()")?.starts_with("8.0.") { &legacy } else { &start })?;
                Ok(replica)
            }
            Kind::Postgres => {
                let mut replica = Self::new(self.kind, self.bin.clone())?;
                let (backup, from) =
                    (format!("{}pg_basebackup", self.bin), format!("host=127.0.0.1 port={port} user=postgres"));
                let data = replica.path("data");
                run(&unprivileged(&[&backup, "-D", &data, "-R", "--checkpoint=fast", "--no-sync", "-d", &from]))?;
                replica.serve(&[]).await?;
                Ok(replica)
            }
            Kind::Redis => {
                let replica = Self::start_in(self.kind, self.bin.clone(), &[]).await?;
                replica.query(&format!("REPLICAOF 127.0.0.1 {port}"))?;
                Ok(replica)
            }
        }
    }

    /// Initializes and starts a database with the extra arguments `more`.
    pub async fn start(kind: Kind, more: &[&str]) -> anyhow::Result<Self> {
        Self::start_in(kind, if kind == Kind::Postgres { format!("{POSTGRES}/") } else { String::new() }, more).await
    }

    /// Starts the version that `.ci/databases` installs, or the one in `UNUM_MYSQL`, `UNUM_POSTGRES` or `UNUM_REDIS`.
    /// Reports a skip and returns `None` if it is missing.
    pub async fn start_current(kind: Kind, more: &[&str]) -> anyhow::Result<Option<Self>> {
        let chosen = |variable, default: &str| {
            format!("/opt/unum-databases/{}/bin/", std::env::var(variable).unwrap_or(default.into()))
        };
        let bin = match kind {
            Kind::Mariadb => String::new(),
            Kind::Mysql => chosen("UNUM_MYSQL", "mysql-server-8.4"),
            Kind::Postgres => chosen("UNUM_POSTGRES", "postgresql-18"),
            Kind::Redis => chosen("UNUM_REDIS", "valkey-server-9"),
        };
        let is_missing = !bin.is_empty() && !PathBuf::from(&bin).exists();
        if let Some(why) = unavailable().or(is_missing.then(|| format!("{bin} is missing; run .ci/databases"))) {
            host::skip(&why);
            return Ok(None);
        }
        Self::start_in(kind, bin, more).await.map(Some)
    }

    async fn start_in(kind: Kind, bin: String, more: &[&str]) -> anyhow::Result<Self> {
        let mut database = Self::new(kind, bin)?;
        let data = database.path("data");
        match kind {
            Kind::Mysql => run(&unprivileged(&[
                &format!("{}mysqld", database.bin),
                "--no-defaults",
                "--initialize-insecure",
                &format!("--datadir={data}"),
                &format!("--tmpdir={}", database.dir.path().display()),
            ]))?,
            Kind::Mariadb => {
                let install = [
                    "mariadb-install-db",
                    "--no-defaults",
                    "--skip-test-db",
                    "--auth-root-authentication-method=normal",
                ];
                // Use a private `--tmpdir`, because a starting server deletes all temporary tables in that directory.
                let tmpdir = format!("--tmpdir={}", database.dir.path().display());
                run(&unprivileged(&[&install[..], &[&format!("--datadir={data}"), &tmpdir]].concat()))?;
            }
            Kind::Postgres => {
                let initdb = format!("{}initdb", database.bin);
                run(&unprivileged(&[
                    &initdb,
                    "-D",
                    &data,
                    "-A",
                    "trust",
                    "-U",
                    "postgres",
                    "--no-sync",
                    "-E",
                    "UTF8",
                ]))?;
            }
            Kind::Redis => {
                std::fs::write(database.dir.path().join("redis.conf"), "save \"\"\n")?;
                if host::is_root() {
                    host::sh("chown", &[UNPRIVILEGED, &database.path("redis.conf")])?;
                }
            }
        }
        database.serve(more).await?;
        Ok(database)
    }

    /// The path of `name` in the database's directory.
    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_string_lossy().into_owned()
    }

    /// Starts the server on its existing data.
    pub async fn serve(&mut self, more: &[&str]) -> anyhow::Result<()> {
        self.serve_with(&["-c", "shared_preload_libraries=pg_stat_statements"], more).await
    }

    /// Starts PostgreSQL with the libraries that its files name.
    pub async fn serve_without_libraries(&mut self) -> anyhow::Result<()> {
        self.serve_with(&[], &[]).await
    }

    async fn serve_with(&mut self, libraries: &[&str], more: &[&str]) -> anyhow::Result<()> {
        let (port, data, socket) = (self.port.to_string(), self.path("data"), self.path("socket"));
        let own: Vec<String> = match self.kind {
            Kind::Mariadb | Kind::Mysql => {
                let file = self.path("my.cnf");
                let first = if PathBuf::from(&file).exists() {
                    format!("--defaults-file={file}")
                } else {
                    "--no-defaults".into()
                };
                let set = [
                    format!("--datadir={data}"),
                    format!("--socket={socket}"),
                    format!("--tmpdir={}", self.dir.path().display()),
                    format!("--port={port}"),
                    format!("--pid-file={}", self.path("pid")),
                    "--bind-address=127.0.0.1".into(),
                    "--performance-schema=ON".into(),
                    "--slow-query-log=ON".into(),
                    "--long-query-time=0.5".into(),
                    "--log-output=TABLE".into(),
                    "--loose-mysqlx=OFF".into(),
                ];
                [format!("{}{}", self.bin, if self.kind == Kind::Mysql { "mysqld" } else { "mariadbd" }), first]
                    .into_iter()
                    .chain(set)
                    .collect()
            }
            Kind::Postgres => {
                let listens =
                    ["-D", &data, "-p", &port, "-k", &self.dir.path().to_string_lossy(), "-F"].map(str::to_owned);
                let loads = libraries.iter().map(|word| (*word).to_owned());
                [format!("{}postgres", self.bin)].into_iter().chain(listens).chain(loads).collect()
            }
            Kind::Redis => {
                let set = ["--port", &port, "--dir", &self.dir.path().to_string_lossy(), "--bind", "127.0.0.1"]
                    .map(str::to_owned);
                [format!("{}redis-server", self.bin), self.path("redis.conf")].into_iter().chain(set).collect()
            }
        };
        let words: Vec<&str> = own.iter().map(String::as_str).chain(more.iter().copied()).collect();
        let command = unprivileged(&words);
        let program = if host::is_root() { "setpriv".to_owned() } else { command[0].clone() };
        let args = if host::is_root() { &command[..] } else { &command[1..] };
        self.process = Some(Process::spawn(&PathBuf::from(program), args, &self.dir.path().join("log"))?);
        let alive = if self.kind == Kind::Redis { "PING" } else { "SELECT 1" };
        let answers = until("the database answers", async || match self.query(alive) {
            Ok(_) => Some(Ok(())),
            Err(_) => (!self.is_running()).then(|| Err(anyhow::anyhow!("the database has exited"))),
        });
        answers.await.flatten().with_context(|| {
            self.process.as_ref().map_or_else(String::new, |process| format!("database log: {}", process.log()))
        })
    }

    /// Whether the server's process exists, even if it does not answer.
    pub fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| matches!(process.ended(), Ok(None)))
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.process.take().context("the database is not running")?.kill()
    }

    /// Shuts the server down cleanly, without waiting for its clients.
    pub fn stop(&mut self) -> anyhow::Result<()> {
        let process = self.process.take().context("the database is not running")?;
        if self.kind == Kind::Postgres {
            // SIGTERM alone starts a smart shutdown.
            process.signal("INT")?;
        }
        process.terminate(WAIT_TIMEOUT).map(drop)
    }

    /// Runs a statement with the database's own CLI and returns tab-separated rows.
    pub fn query(&self, statement: &str) -> anyhow::Result<String> {
        let output = self.client(statement).output()?;
        let (stdout, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success() && !stdout.starts_with("ERR"), "{statement}: {stdout}{error}");
        Ok(stdout.trim_end().to_owned())
    }

    /// Starts a statement in the background. Dropping the result kills its client.
    pub fn begin(&self, statement: &str) -> anyhow::Result<Running> {
        let null = std::process::Stdio::null;
        Ok(Running(self.client(statement).stdout(null()).stderr(null()).spawn()?))
    }

    /// Like [`Self::begin`], in another PostgreSQL database.
    pub fn begin_in(&self, database: &str, statement: &str) -> anyhow::Result<Running> {
        let (mut client, null) = (self.client(statement), std::process::Stdio::null);
        Ok(Running(
            client.args(["-d", database]).env("PGCLIENTENCODING", "UTF8").stdout(null()).stderr(null()).spawn()?,
        ))
    }

    /// Like [`Self::query`], in another PostgreSQL database.
    pub fn query_in(&self, database: &str, statement: &str) -> anyhow::Result<String> {
        let output = self.client(statement).args(["-d", database]).output()?;
        ensure!(output.status.success(), "{statement}: {output:?}");
        Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
    }

    /// The ID of the database's main process, if it is running.
    pub fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// A command that runs the database's native client, reading statements from standard input.
    pub fn interactive_client(&self) -> Command {
        let port = self.port.to_string();
        // Tests start thousands of clients. Debian's Perl wrapper for psql, or setting up TLS, would cost more than the query.
        let psql = format!("{POSTGRES}/psql");
        let (program, args) = match self.kind {
            Kind::Mariadb | Kind::Mysql => {
                ("mariadb", vec!["--no-defaults", "--skip-ssl", "-h127.0.0.1", "-uroot", "-P", &port, "-NB"])
            }
            Kind::Postgres => (psql.as_str(), vec!["-XqAt", "-h127.0.0.1", "-p", &port, "-Upostgres", "-F", "\t"]),
            Kind::Redis => ("redis-cli", vec!["-p", &port]),
        };
        let mut command = Command::new(program);
        command.args(args);
        command
    }

    fn client(&self, statement: &str) -> Command {
        let mut command = self.interactive_client();
        match self.kind {
            Kind::Mariadb | Kind::Mysql => command.args(["--connect-timeout=30", "-e", statement]),
            Kind::Postgres => command.args(["-c", statement]),
            Kind::Redis => match statement.strip_suffix('"').and_then(|rest| rest.split_once(" \"")) {
                Some((words, quoted)) => command.args(words.split(' ')).arg(quoted),
                None => command.args(statement.split(' ')),
            },
        };
        command
    }
}

/// A statement running in the background. Dropping it kills its client.
#[derive(Debug)]
pub struct Running(std::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn run(command: &[String]) -> anyhow::Result<()> {
    let words: Vec<&str> = command.iter().map(String::as_str).collect();
    match host::is_root() {
        true => host::sh("setpriv", &words),
        false => host::sh(words[0], &words[1..]),
    }
}
