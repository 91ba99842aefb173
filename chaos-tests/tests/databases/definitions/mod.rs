//! `table_definitions`. These tests call the source directly, because the agent reads definitions once a minute.

mod acceptance;
mod drift;
mod unusual;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::cluster::{binary, run, until};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_client::sources::{self, Source, SourceSpec, TableSelection};
use unum_client::{Program, Value};
use unum_proto::schemas::definition::{differences, objects};

use super::{mysql, postgres};

/// MySQL's definitions use the scan of `table_sizes`.
const TABLES: [&str; 2] = ["table_sizes", "table_definitions"];

/// A statement for a table of [`Server::create_tables`], the object that it affects, and how.
fn changes(kind: Kind) -> Vec<[&'static str; 3]> {
    let mut changes = vec![
        ["ALTER TABLE @ ADD COLUMN n INT", "column n", "added"],
        ["ALTER TABLE @ DROP COLUMN b", "column b", "dropped"],
        ["ALTER TABLE @ ALTER COLUMN b SET DEFAULT 7", "column b", "changed"],
        ["CREATE INDEX @_n ON @ (b)", "index @_n", "added"],
        ["ALTER TABLE @ ADD CONSTRAINT @_n UNIQUE (b)", "index @_n", "added"],
        ["ALTER TABLE @ ADD CONSTRAINT @_n CHECK (b > 0)", "constraint @_n", "added"],
        ["ALTER TABLE @ DROP CONSTRAINT @_c", "constraint @_c", "dropped"],
        ["ALTER TABLE @ ADD CONSTRAINT @_n FOREIGN KEY (a) REFERENCES @ (id)", "constraint @_n", "added"],
    ];
    let trigger =
        "CREATE TRIGGER g BEFORE UPDATE ON @ FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()";
    let hide = if kind == Kind::Mysql {
        "ALTER TABLE @ ALTER INDEX @_i INVISIBLE"
    } else {
        "ALTER TABLE @ ALTER INDEX @_i IGNORED"
    };
    changes.extend(match kind {
        Kind::Postgres => [
            ["ALTER TABLE @ ALTER COLUMN b TYPE BIGINT", "column b", "changed"],
            ["ALTER TABLE @ ALTER COLUMN b SET NOT NULL", "column b", "changed"],
            [trigger, "trigger g", "added"],
            ["DROP INDEX @_i", "index @_i", "dropped"],
        ],
        _ => [
            ["ALTER TABLE @ MODIFY b BIGINT", "column b", "changed"],
            ["ALTER TABLE @ MODIFY b INT NOT NULL", "column b", "changed"],
            [hide, "index @_i", "changed"],
            ["DROP INDEX @_i ON @", "index @_i", "dropped"],
        ],
    });
    changes
}

/// Each change with a table of its own: the table, statement, object and verb.
fn cases(kind: Kind) -> Vec<[String; 4]> {
    let numbered = changes(kind).into_iter().enumerate();
    numbered
        .map(|(at, [sql, object, verb])| ["@", sql, object, verb].map(|text| text.replace('@', &format!("c{at:02}"))))
        .collect()
}

/// A server with the database `app`, whose rows the agent cannot read.
struct Server {
    kind: Kind,
    database: Database,
    url: String,
}

impl Server {
    async fn start(kind: Kind, more: &[&str]) -> Result<Option<Self>> {
        let (started, setup) = match kind {
            Kind::Postgres => (postgres::start(more).await?, "CREATE DATABASE app"),
            _ => {
                (mysql::start(kind, more).await?, "REVOKE SELECT ON app.* FROM unum; GRANT REFERENCES ON app.* TO unum")
            }
        };
        let Some((database, url)) = started else { return Ok(None) };
        database.query(setup)?;
        Ok(Some(Self { kind, database, url }))
    }

    /// Runs a script in `app`.
    fn run(&self, script: &str) -> Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, script)?;
        let option = if self.kind == Kind::Postgres { "-vON_ERROR_STOP=1" } else { "--default-character-set=utf8mb4" };
        let output = self.database.interactive_client().args([option, "app"]).stdin(file.reopen()?).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    async fn create_tables(&self) -> Result<()> {
        const CREATE: &str = "CREATE TABLE @ (id INT PRIMARY KEY, a INT, b INT, s VARCHAR(9), \
            password VARCHAR(9) DEFAULT 'hush', CONSTRAINT @_c CHECK (s IN ('x', 'y'))); CREATE INDEX @_i ON @ (a, s DESC);";
        self.run(&cases(self.kind).iter().map(|[table, ..]| CREATE.replace('@', table)).collect::<String>())?;
        if self.kind != Kind::Postgres {
            // `CREATE_TIME` has whole seconds.
            let created = self.database.query("SELECT NOW(3)")?;
            self.wait_for(&format!("SELECT NOW(3) > '{created}' + INTERVAL 1 SECOND")).await?;
        }
        Ok(())
    }

    fn change_tables(&self) -> Result<()> {
        self.run(&cases(self.kind).into_iter().map(|[_, sql, ..]| sql + ";").collect::<String>())
    }

    async fn wait_for(&self, sql: &str) -> Result<()> {
        until(sql, async || self.database.query(sql).is_ok_and(|found| found == "1").then_some(())).await
    }

    /// The dump tool's script that recreates one table, or all.
    fn dump(&self, table: Option<&str>) -> Result<String> {
        let port = format!("--port={}", self.database.port);
        let (program, options) = match self.kind {
            Kind::Postgres => ("/opt/unum-databases/postgresql-18/bin/pg_dump", "-Upostgres --schema-only --clean"),
            _ => ("mariadb-dump", "--no-defaults --skip-ssl -uroot --no-data --skip-comments"),
        };
        let mut args: Vec<&str> = options.split(' ').chain(["-h127.0.0.1", port.as_str(), "app"]).collect();
        args.extend((self.kind == Kind::Postgres && table.is_some()).then_some("-t"));
        args.extend(table);
        let output = run(Path::new(program), &args, "")?;
        ensure!(output.code == Some(0), "{}", output.stderr);
        // psql's `\restrict` has a random key.
        Ok(output.stdout.lines().filter(|line| !line.contains("restrict ")).collect::<Vec<_>>().join("\n"))
    }

    fn reader(&self) -> Result<Reader> {
        let kind = if self.kind == Kind::Postgres { sources::Kind::Postgres } else { sources::Kind::Mysql };
        let (url, timeout) = (Some(self.url.clone()), Duration::from_secs(600));
        let spec = SourceSpec { url, timeout, rows_max: Some(10_000), ..SourceSpec::new(kind) };
        Ok(Reader { kind, source: sources::open(&spec, &Program::at(binary("unum")?)).unwrap() })
    }
}

struct Reader {
    kind: sources::Kind,
    source: Box<dyn Source>,
}

impl Reader {
    async fn poll(&self, tables: &[&str]) -> sources::Reading {
        let tables: Vec<String> = tables.iter().map(|table| (*table).to_owned()).collect();
        self.source.read(&TableSelection::of(self.kind, Some(tables.as_slice())).unwrap()).await.unwrap()
    }

    /// The known definitions, by table.
    async fn read(&self) -> Result<BTreeMap<String, String>> {
        let reading = self.poll(&TABLES).await;
        ensure!(reading.missing.iter().all(|gap| gap.table != TABLES[1]), "{:?}", reading.missing);
        let table = reading.tables.iter().find(|table| table.schema.name.as_str() == TABLES[1]).context("no table")?;
        let known = table.rows.iter().filter_map(|row| match (&row[1], &row[3]) {
            (Value::Text(name), Value::Text(definition)) => Some((name.clone(), definition.clone())),
            _ => None,
        });
        Ok(known.collect())
    }
}

async fn follow_changes(kind: Kind) -> Result<()> {
    let Some(server) = Server::start(kind, &[]).await? else { return Ok(()) };
    if kind != Kind::Postgres {
        server.run("SET GLOBAL sql_quote_show_create = 0")?;
    }
    server.create_tables().await?;
    let (reader, dumped) = (server.reader()?, server.dump(Some("c11"))?);
    let before = reader.read().await?;
    assert!(before.len() >= 12 && before.values().all(|text| !text.contains("hush")), "{before:#?}");

    server.change_tables()?;
    let after = reader.read().await?;
    for [table, sql, object, verb] in cases(kind) {
        let found: Vec<_> =
            differences(&before[&table], &after[&table]).iter().map(|one| one.describe("s", "t")).collect();
        assert_eq!(found, [format!("The {object} of table s.t was {verb}")], "{sql}");
    }

    server.run(objects(&before["c11"])["index c11_i"])?;
    assert_eq!(server.dump(Some("c11"))?, dumped);
    assert_eq!(reader.read().await?["c11"], before["c11"]);

    unusual::check(&server).await?;
    let restored = reader.read().await?;
    server.run(&server.dump(None)?)?;
    assert_eq!(server.reader()?.read().await?, restored);
    if kind == Kind::Postgres {
        let _holder =
            server.database.begin_in("app", "BEGIN; SELECT FROM c00; SELECT pg_advisory_lock(1), pg_sleep(600)")?;
        server.wait_for("SELECT 1 FROM pg_locks WHERE locktype = 'advisory'").await?;
        let _waiter = server.database.begin_in("app", "DROP TABLE c00")?;
        server.wait_for("SELECT 1 FROM pg_locks WHERE NOT granted").await?;
        assert_eq!(reader.read().await?, restored);
        let tables = reader.poll(&TABLES[1..]).await.tables;
        let unverified = tables[0]
            .rows
            .iter()
            .filter(|row| row[tables[0].schema.position("is_unverified").unwrap()] == Value::Bool(true));
        assert_eq!(Vec::from_iter(unverified.map(|row| &row[1])), [&Value::from("c00")]);
        assert_eq!(server.reader()?.read().await?.len(), restored.len() - 1);
    } else {
        server.run("REVOKE REFERENCES ON app.* FROM unum; GRANT SELECT (a) ON app.c00 TO unum")?;
        assert_eq!(reader.read().await?, BTreeMap::new());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn definitions_follow_ddl_on_postgres_and_mariadb() -> Result<()> {
    follow_changes(Kind::Postgres).await?;
    follow_changes(Kind::Mariadb).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn definitions_follow_ddl_on_mysql() -> Result<()> {
    follow_changes(Kind::Mysql).await
}
