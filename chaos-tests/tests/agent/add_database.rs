//! `unum database` against real servers. Grant scripts are run by each server's own client.

mod other_users;

use std::os::unix::fs::MetadataExt;
use std::process::Command;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, Process, binary, until};
use unum_chaos_tests::harness::databases::{Database, Kind};

const PASSWORD: &str = "hush#/@:%?&";

const CLOSED_DATABASE: &str = r#""a='b"" \c""#;

/// Makes PostgreSQL require a password of every role but the administrator.
pub(crate) fn require_passwords(database: &Database) -> Result<()> {
    std::fs::write(database.path("data/pg_hba.conf"), "host all postgres all trust\nhost all all all scram-sha-256\n")?;
    database.query("SELECT pg_reload_conf()").map(drop)
}

struct Host {
    cluster: Cluster,
    state: TempDir,
}

impl Host {
    async fn start() -> Result<Self> {
        Ok(Self { cluster: Cluster::start_for_all_users().await?, state: tempfile::tempdir()? })
    }

    fn run(&self, arguments: &str, password: &str) -> Result<Finished> {
        let mut command = Command::new(binary("unum")?);
        command.args(arguments.split(' ')).env_clear().env("UNUM_DB_PASSWORD", password);
        command.env("UNUM_STATE_DIR", self.state.path()).env("UNUM_ENDPOINTS", &self.cluster.member(1).addr);
        command.env("UNUM_ADMIN_PASSWORD", if arguments.ends_with("--admin bare") { PASSWORD } else { "" });
        let output = command.output()?;
        let (stdout, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        ensure!(!stdout.contains("hush") && !stderr.contains("hush"), "{stdout}{stderr}");
        Ok(Finished { code: output.status.code(), stdout, stderr })
    }

    fn succeeds(&self, arguments: &str, password: &str) -> Result<String> {
        let finished = self.run(arguments, password)?;
        ensure!(finished.code == Some(0), "{arguments}: {finished:?}");
        Ok(finished.stdout)
    }

    fn rejects(&self, arguments: &str, password: &str, remedy: &str) -> Result<()> {
        let finished = self.run(&format!("database add {arguments}"), password)?;
        ensure!(finished.code == Some(1) && finished.stderr.contains(remedy), "{arguments}: {finished:?}");
        Ok(())
    }

    async fn awaits(&self, sql: &str) -> Result<()> {
        let client = self.cluster.client(1)?;
        let found = until(sql, async || client.query(sql).await.ok()?.rows().next().map(drop)).await;
        ensure!(found.is_ok(), "{sql}: {:?}", self.run("agent --check", "")?);
        Ok(())
    }

    /// Turns on the capabilities of the node `admin`, whose agent is running.
    async fn allows(&self, node_type: &str, admin: &str) -> Result<()> {
        let file = || std::fs::read_to_string(self.state.path().join("agent.toml"));
        let before = file()?;
        let script = self.succeeds("database allow admin config", "")?;
        assert!(!script.is_empty() && self.succeeds("database allow admin config", "")? == script, "{script}");
        let rejected = self.run("database allow admin kill --admin absent", "")?;
        ensure!(rejected.code == Some(1) && file()? == before, "{rejected:?}");

        let plans = if node_type == "redis" { "" } else { " plans" };
        let allow = format!("database allow {node_type}/admin kill config{plans} --admin {admin}");
        assert_eq!(self.succeeds(&allow, "")?, "", "no privilege is missing");
        let after = file()?;
        assert_eq!(after.replace("plans = true\n", "").replace("allow_kill = true\n", ""), before);
        let repeated = self.run(&allow, "")?;
        ensure!(repeated.stderr.starts_with("Nothing was changed") && file()? == after, "{repeated:?}");
        let expected = format!("kill config{plans}").replace(' ', ", ");
        self.awaits(&format!(
            "SELECT 1 FROM cluster_sources WHERE node_id = 'admin' AND capabilities LIKE '{expected}%'"
        ))
        .await
    }

    async fn allows_collectors(&self, database: &Database, node_type: &str, admin: &str) -> Result<()> {
        let rejected = self.run("database allow admin collectors", "")?;
        let remedy = if node_type == "redis" { "cannot run collectors" } else { "pass --admin USER" };
        ensure!(rejected.code == Some(1) && rejected.stderr.contains(remedy), "{rejected:?}");
        if node_type == "redis" {
            return Ok(());
        }
        let allow = format!("database allow admin collectors --admin {admin}");
        self.succeeds(&allow, "")?;
        if node_type == "postgres" {
            database.query("DROP ROLE unum_collector")?;
            let check = self.run("agent --check", "")?;
            ensure!(check.code == Some(1) && check.stdout.contains("as unum_collector: FAILS"), "{check:?}");
            database.query("CREATE FUNCTION peek() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 1'")?;
            let notes = self.run(&allow, "")?.stderr;
            ensure!(notes.contains("privileges: public.peek().") && !notes.contains("temp_file_limit"), "{notes}");
            let settings = database.query("SELECT rolconfig FROM pg_roles WHERE rolname = 'unum_collector'")?;
            assert_eq!(settings, "{temp_file_limit=100MB}");
            database.query("ALTER ROLE unum_collector RESET ALL")?;
            ensure!(self.run(&allow, "")?.stderr.contains("SET temp_file_limit"), "an older role has no limit");
        }
        let create = format!("CREATE COLLECTOR who ON TYPE {node_type} EVERY '1m' AS 'SELECT CURRENT_USER AS name'");
        self.cluster.client(1)?.query(&create).await?;
        self.awaits("SELECT 1 FROM cluster_who WHERE name LIKE 'unum_collector%'").await
    }

    /// Adds the database twice: first with the unprivileged account `bare` and the script that `unum database add`
    /// prints, then with the account `admin`. Each query in `proofs` returns a row only if the granted privileges are
    /// sufficient.
    async fn adds(&self, database: &Database, node_type: &str, admin: &str, proofs: &[&str]) -> Result<()> {
        let address = format!("127.0.0.1:{}", database.port);
        self.rejects(&format!("bare@{address}"), "wrong", "pass --admin USER")?;
        let remedy = "pass an administrator's account";
        self.rejects(&format!("{node_type}://unused@{address} --admin bare"), PASSWORD, remedy)?;
        let link = self.state.path().join("link");
        std::fs::hard_link(self.state.path().join("agent.toml"), &link)?;
        self.rejects(&format!("{node_type}://{address} --admin {admin}"), "", "use symbolic links")?;
        std::fs::remove_file(link)?;
        for entry in self.state.path().read_dir()? {
            assert_eq!(entry?.file_name(), "agent.toml", "failures leave no password file");
        }
        assert_eq!(self.succeeds("database list", "")?, "");
        let add = format!("database add bare@{address} --id script --allow-kill");
        let script = self.succeeds(&add, PASSWORD)?;
        assert!(!script.is_empty() && self.succeeds(&add, "")? == script, "the database is unchanged");
        let path = self.cluster.dir().join("script");
        std::fs::write(&path, &script)?;
        let ran = database.interactive_client().stdin(std::fs::File::open(path)?).output()?;
        ensure!(ran.status.success() && ran.stderr.is_empty(), "{script}{ran:?}");
        assert_eq!(self.succeeds(&add, "")?, "", "after {script}");
        self.rejects(&format!("{node_type}://other@{address}"), "", "already monitors this server")?;
        self.rejects(&format!("{node_type}://bare@{address}/2 --id second"), "", "one entry covers all its databases")?;

        let state = self.state.path().to_str().unwrap();
        let arguments = ["agent", "--state-dir", state, "--endpoints", &self.cluster.member(1).addr].map(str::to_owned);
        let agent = Process::spawn(&binary("unum")?, &arguments, &self.cluster.dir().join("agent.log"))?;
        let is_complete = async |id: &str| {
            for proof in ["cluster_sources WHERE state = 'ok'"].iter().chain(proofs) {
                self.awaits(&format!("SELECT 1 FROM {proof} AND node_type = '{node_type}' AND node_id = '{id}'"))
                    .await?;
            }
            anyhow::Ok(())
        };
        is_complete("script").await?;
        self.succeeds("database remove script", "")?;
        self.awaits("SELECT 1 FROM nodes WHERE id = 'script' AND labels LIKE '%unum.retired%'").await?;
        self.awaits("SELECT 1 FROM publishers WHERE node_id = 'script' AND status = 'released'").await?;
        self.succeeds(&format!("node remove {node_type}/script"), "")?;

        if node_type == "postgres" {
            // `--admin` does not open a closed database.
            database.query(&format!("GRANT CONNECT ON DATABASE {CLOSED_DATABASE} TO PUBLIC"))?;
        }
        let add = format!("database add {node_type}://{address} --id admin --admin {admin}");
        assert_eq!(self.succeeds(&add, "hush'\\\"new")?, "");
        is_complete("admin").await?;
        self.rejects(&format!("{node_type}://unum@{address} --allow-kill"), "", "set allow_kill = true")?;
        self.allows(node_type, admin).await?;
        self.allows_collectors(database, node_type, admin).await?;
        let mut entries = Vec::from_iter(std::fs::read_dir(state)?);
        while let Some(entry) = entries.pop() {
            let path = entry?.path();
            if path.is_dir() {
                entries.extend(path.read_dir()?);
                continue;
            }
            let is_private = path.metadata()?.mode() & 0o077 == 0 && path.extension().unwrap() == "password";
            assert!(is_private || !std::fs::read_to_string(&path)?.contains("hush"), "{path:?}");
        }
        assert!(!agent.log().contains("hush") && !std::fs::read_to_string(database.path("log"))?.contains("hush"));
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn adding_postgres_requires_only_one_setup_script() -> Result<()> {
    let Some(database) = Database::start_current(Kind::Postgres, &[]).await? else { return Ok(()) };
    database.query(&format!("CREATE ROLE bare LOGIN PASSWORD '{PASSWORD}'"))?;
    database
        .query("CREATE SCHEMA ext; CREATE EXTENSION pg_stat_statements SCHEMA ext; CREATE TABLE open (id serial)")?;
    database.query("CREATE DATABASE closed")?;
    database.query_in("closed", r#"CREATE SCHEMA "A b"; CREATE TABLE "A b".closed (id serial)"#)?;
    database.query(&format!(
        "REVOKE CONNECT ON DATABASE closed FROM PUBLIC; ALTER DATABASE closed RENAME TO {CLOSED_DATABASE}"
    ))?;
    database.query("ALTER SYSTEM SET log_statement = 'ddl'")?;
    require_passwords(&database)?;
    let (host, port) = (Host::start().await?, database.port);
    host.rejects(&format!("postgres://bare@127.0.0.1:{port}/none"), PASSWORD, "such as /postgres")?;
    host.rejects(&format!("postgres://bare@127.0.0.1:{port}"), "wrong", "in single quotes")?;
    database.query("CREATE ROLE fresh SUPERUSER LOGIN")?;
    for password in ["", PASSWORD] {
        host.rejects(&format!("postgres://127.0.0.1:{port} --admin fresh"), password, "often has no password")?;
    }
    let proofs = [
        "cluster_sequence_usage WHERE table_name = 'open' AND remaining > 0",
        "cluster_sequence_usage WHERE table_name = 'closed' AND remaining > 0",
    ];
    host.adds(&database, "postgres", "postgres", &proofs).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn admin_leaves_closed_databases_and_schemas_to_the_user() -> Result<()> {
    let Some(database) = Database::start_current(Kind::Postgres, &[]).await? else { return Ok(()) };
    database.query("CREATE DATABASE closed")?;
    database.query_in("closed", "CREATE SEQUENCE s")?;
    database.query(
        "REVOKE CONNECT ON DATABASE closed FROM PUBLIC; CREATE SCHEMA ext; CREATE EXTENSION pg_stat_statements SCHEMA ext; \
         CREATE FUNCTION ext.f() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1'",
    )?;
    let host = Host::start().await?;
    let add = format!("database add postgres://127.0.0.1:{} --allow-collectors --admin postgres", database.port);
    let privileges = "SELECT pg_has_role('unum', 'pg_monitor', 'USAGE'), \
        has_database_privilege('unum', 'closed', 'CONNECT'), has_schema_privilege('unum', 'ext', 'USAGE')";
    let script = host.succeeds(&add, "")?;
    assert_eq!(database.query(privileges)?, "t\tf\tf");
    assert_eq!(database.query(&privileges.replace("'unum'", "'unum_collector'"))?, "f\tf\tf");
    assert!(script.contains("GRANT CONNECT") && script.contains("GRANT USAGE"), "{script}");
    let report = host.succeeds("agent --check", "")?;
    assert!(report.contains("unavailable table_sizes") && !report.contains("missing table_sizes"), "{report}");

    let path = host.cluster.dir().join("script");
    std::fs::write(&path, &script)?;
    let ran = database.interactive_client().stdin(std::fs::File::open(path)?).output()?;
    ensure!(ran.status.success() && ran.stderr.is_empty(), "{script}{ran:?}");
    assert_eq!(database.query(privileges)?, "t\tt\tt");
    assert_eq!(host.succeeds(&add, "")?, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn disabled_statement_tracking_gets_a_warning() -> Result<()> {
    let options = ["-c", "pg_stat_statements.track=none"];
    let Some(database) = Database::start_current(Kind::Postgres, &options).await? else { return Ok(()) };
    let host = Host::start().await?;
    for command in [&format!("database add postgres://127.0.0.1:{} --admin postgres", database.port), "agent --check"] {
        let finished = host.run(command, "")?;
        ensure!(finished.code == Some(0) && finished.stderr.contains("track is none"), "{finished:?}");
    }
    Ok(())
}

async fn mysql_family(kind: Kind, node_type: &str, more: &str) -> Result<()> {
    let Some(database) = Database::start_current(kind, &["--log-bin=bin"]).await? else { return Ok(()) };
    let log = database.path("general");
    database.query(&format!(
        "CREATE USER bare IDENTIFIED BY '{PASSWORD}'; CREATE DATABASE app; {more} \
         CREATE TABLE app.t (id INT AUTO_INCREMENT PRIMARY KEY, a INT, KEY by_a (a)); INSERT INTO app.t (a) VALUES (1); \
         SET GLOBAL general_log_file = '{log}', GLOBAL log_output = 'TABLE,FILE', GLOBAL general_log = ON"
    ))?;
    let host = Host::start().await?;
    host.rejects(&format!("postgres://127.0.0.1:{}", database.port), "", "is a mysql server")?;
    host.rejects(&format!("mysql://bare@127.0.0.1:{}", database.port), "wrong", "CREATE USER 'bare'@'")?;
    let proofs = [
        "cluster_table_sizes WHERE table_name = 't'",
        "cluster_index_usage WHERE index_name = 'by_a'",
        "cluster_sequence_usage WHERE table_name = 't' AND remaining > 0",
    ];
    host.adds(&database, node_type, "root", &proofs).await?;
    let log = std::fs::read_to_string(log)?;
    assert!(log.contains("GRANT PROCESS") && !log.contains("hush"));
    assert!(!database.query("SELECT Select_priv FROM mysql.user WHERE User = 'unum'")?.contains('Y'));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn adding_mysql_requires_only_one_setup_script() -> Result<()> {
    mysql_family(Kind::Mysql, "mysql", "").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn adding_mariadb_requires_only_one_setup_script() -> Result<()> {
    mysql_family(Kind::Mariadb, "mariadb", "CREATE SEQUENCE app.s;").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mariadb_account_may_authenticate_with_ed25519() -> Result<()> {
    let Some(database) = Database::start_current(Kind::Mariadb, &[]).await? else { return Ok(()) };
    database.query(&format!(
        "INSTALL SONAME 'auth_ed25519'; CREATE USER ed IDENTIFIED VIA ed25519 USING PASSWORD('{PASSWORD}')"
    ))?;
    let (host, url) = (Host::start().await?, format!("mysql://ed@127.0.0.1:{}", database.port));
    for password in ["", "wrong"] {
        host.rejects(&url, password, "UNUM_DB_PASSWORD")?;
    }
    // The driver drops the last byte of the random challenge if it is zero, so 1 login in 256 is rejected.
    let add = || host.succeeds(&format!("database add {url}"), PASSWORD);
    let added = add().or_else(|error| if error.to_string().contains("(1045)") { add() } else { Err(error) })?;
    assert!(added.contains("GRANT"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn adding_valkey_requires_only_one_setup_script() -> Result<()> {
    let Some(database) = Database::start_current(Kind::Redis, &["--latency-monitor-threshold", "100"]).await? else {
        return Ok(());
    };
    database.query(&format!("ACL SETUSER bare on >{PASSWORD}"))?;
    let host = Host::start().await?;
    host.rejects(&format!("redis://127.0.0.1:{}", database.port), PASSWORD, "redis://unum@")?;
    for password in ["", "hush"] {
        host.rejects(&format!("redis://hush@127.0.0.1:{}", database.port), password, "if it is the password")?;
    }
    host.adds(&database, "redis", "default", &["cluster_config WHERE `key` = 'maxmemory'"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn admin_prints_the_line_that_keeps_a_redis_account_if_it_cannot_save_it() -> Result<()> {
    for name in ["redis.conf", "users.acl"] {
        let Some(mut database) = Database::start_current(Kind::Redis, &[]).await? else { return Ok(()) };
        let path = database.path(name);
        let options = if name == "users.acl" { vec!["--aclfile", path.as_str()] } else { Vec::new() };
        let before = "user app on nopass +ping\n";
        std::fs::write(&path, before)?;
        database.kill()?;
        database.serve(&options).await?;
        std::fs::remove_file(&path)?;

        let host = Host::start().await?;
        let added = host.run(&format!("database add redis://127.0.0.1:{} --admin default", database.port), "hush")?;
        ensure!(added.code == Some(0) && added.stderr.contains("cannot save the account"), "{added:?}");
        assert!(added.stderr.contains(&path), "{added:?}");
        let line = added.stderr.lines().map(str::trim).find(|line| line.starts_with("user unum ")).unwrap();

        std::fs::write(&path, format!("{before}{line}\n"))?;
        database.kill()?;
        database.serve(&options).await?;
        assert!(!host.succeeds("agent --check", "")?.contains("missing"));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn admin_saves_only_the_redis_account() -> Result<()> {
    for (name, flag) in [("redis.conf", ""), ("users.acl", " --configure")] {
        let Some(mut database) = Database::start_current(Kind::Redis, &[]).await? else { return Ok(()) };
        let path = database.path(name);
        let options = if name == "users.acl" { vec!["--aclfile", path.as_str()] } else { Vec::new() };
        let before = "user app on nopass +ping\n";
        std::fs::write(&path, before)?;
        let owner = std::fs::metadata(database.path("redis.conf"))?;
        std::os::unix::fs::chown(&path, Some(owner.uid()), Some(owner.gid()))?;
        database.kill()?;
        database.serve(&options).await?;
        database.query("ACL SETUSER temporary on nopass")?;

        let host = Host::start().await?;
        let add = format!("database add redis://127.0.0.1:{} --admin default{flag}", database.port);
        let added = host.run(&add, "hush")?;
        ensure!(added.code == Some(0) && added.stderr.contains(&format!("{name}: saved the user unum")), "{added:?}");
        let after = std::fs::read_to_string(&path)?;
        let new = after.strip_prefix(before).unwrap();
        assert!(new.starts_with("user unum on ") && new.lines().count() == 1, "{after}");

        database.kill()?;
        database.serve(&options).await?;
        let repeated = host.run(&add, "")?;
        ensure!(repeated.code == Some(0) && !repeated.stderr.contains("Created"), "{repeated:?}");
        assert_eq!(std::fs::read_to_string(&path)?, after);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn configure_fails_if_the_command_line_overrides_the_libraries() -> Result<()> {
    let options = ["-c", "shared_preload_libraries="];
    let Some(database) = Database::start_current(Kind::Postgres, &options).await? else { return Ok(()) };
    let host = Host::start().await?;
    let arguments = format!("postgres://127.0.0.1:{} --admin postgres --configure", database.port);
    host.rejects(&arguments, "", "on the server's command line")?;
    assert_eq!(database.query("SELECT count(*) FROM pg_file_settings WHERE name = 'shared_preload_libraries'")?, "0");
    assert!(host.succeeds("database list", "")?.contains("postgres"), "the entry is saved");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn configure_keeps_the_libraries_that_a_syntax_error_hides() -> Result<()> {
    let Some(mut database) = Database::start_current(Kind::Postgres, &[]).await? else { return Ok(()) };
    database.query("ALTER SYSTEM SET shared_preload_libraries = auto_explain")?;
    database.stop()?;
    database.serve_without_libraries().await?;
    let (file, entries) = (database.path("data/postgresql.conf"), database.path("data/postgresql.auto.conf"));
    let before = std::fs::read_to_string(&entries)?;
    std::fs::write(&file, std::fs::read_to_string(&file)? + "work_mem = 4 MB MB\n")?;
    let arguments = format!("postgres://127.0.0.1:{} --admin postgres --configure", database.port);
    Host::start().await?.rejects(&arguments, "", "correct the errors in pg_file_settings")?;
    assert_eq!(std::fs::read_to_string(&entries)?, before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn slow_table_is_only_a_warning() -> Result<()> {
    let Some(database) = Database::start_current(Kind::Postgres, &["--allow_system_table_mods=on"]).await? else {
        return Ok(());
    };
    // The function outlasts the server's time limit too, as a saturated host does.
    database.query(
        "ALTER VIEW pg_prepared_xacts RENAME TO real_xacts; CREATE FUNCTION stall() RETURNS SETOF real_xacts \
         LANGUAGE plpgsql AS $$ BEGIN LOOP BEGIN PERFORM pg_sleep(1); EXCEPTION WHEN query_canceled THEN END; END LOOP; END $$; \
         CREATE VIEW pg_catalog.pg_prepared_xacts AS SELECT * FROM stall(); GRANT SELECT ON pg_prepared_xacts TO PUBLIC",
    )?;
    let host = Host::start().await?;
    let added = host.run(&format!("database add postgres://127.0.0.1:{} --admin postgres", database.port), "")?;
    ensure!(added.code == Some(0) && added.stderr.contains("no answer in time"), "{added:?}");
    Ok(())
}
