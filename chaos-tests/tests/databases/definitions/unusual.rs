//! Objects whose text in the server's catalog is not a stable or complete statement.

use anyhow::Result;
use unum_chaos_tests::harness::databases::Kind;
use unum_proto::schemas::definition::objects;

use super::Server;

/// Each case creates a table with the index `@_i`, and drops that index.
fn indexes(kind: Kind) -> Vec<[&'static str; 2]> {
    let memory = ["CREATE TABLE @ (a INT, KEY @_i (a) USING BTREE) ENGINE = MEMORY", "DROP INDEX @_i ON @"];
    match kind {
        Kind::Postgres => vec![
            [
                r"CREATE TABLE @ (a int CHECK (a BETWEEN 1 AND 5 AND a <> 3), s text);
                  CREATE INDEX @_i ON @ (replace(s, E'\n\\', ' '), (CASE WHEN a > 1 THEN s END))",
                "DROP INDEX @_i",
            ],
            [
                "CREATE TYPE @_webhook_status AS ENUM ('pending');
                 CREATE TABLE @ (s @_webhook_status, c cidr CHECK (c IN ('10.0.0.0/8', '11.0.0.0/8')));
                 CREATE INDEX @_i ON @ (c) WHERE s = 'pending'",
                "DROP INDEX @_i",
            ],
            [
                "CREATE TABLE @ (a int, CONSTRAINT @_i UNIQUE (a) WITH (fillfactor = 70) DEFERRABLE)",
                "ALTER TABLE @ DROP CONSTRAINT @_i",
            ],
        ],
        Kind::Mysql => {
            vec![
                memory,
                ["CREATE TABLE @ (s VARCHAR(9), KEY @_i ((CONCAT(s, 'é''表€'))))", "DROP INDEX @_i ON @"],
                ["CREATE TABLE @ (s TEXT, FULLTEXT KEY @_i (s) WITH PARSER ngram)", "DROP INDEX @_i ON @"],
            ]
        }
        _ => vec![
            memory,
            [
                "CREATE TABLE @ (id INT, s DATE, e DATE, PERIOD FOR p (s, e), UNIQUE KEY @_i (id, p WITHOUT OVERLAPS))",
                "DROP INDEX @_i ON @",
            ],
            ["CREATE TABLE @ (id INT, s DATE, e DATE, UNIQUE KEY @_i (id, e, s))", "DROP INDEX @_i ON @"],
        ],
    }
}

/// Statements for the table `u`, and whether each changes its definition.
fn changes(kind: Kind) -> &'static [(&'static str, bool)] {
    match kind {
        Kind::Postgres => &[
            ("CREATE TABLE u (a int PRIMARY KEY REFERENCES u)", true),
            ("ALTER TABLE u DISABLE TRIGGER ALL", true),
            ("ALTER TABLE u ENABLE TRIGGER ALL", true),
            ("ALTER TABLE u REPLICA IDENTITY FULL", true),
            ("ALTER TABLE u ENABLE ROW LEVEL SECURITY", true),
        ],
        Kind::Mysql => &[
            ("CREATE TABLE u (s CHAR(9), g CHAR(20) AS (CONCAT(s, 'x')), CHECK (s <> 'a')) CHARSET latin1", true),
            ("OPTIMIZE TABLE u", false),
        ],
        _ => &[("CREATE TABLE u (a INT)", true), ("ALTER TABLE u ADD SYSTEM VERSIONING", true)],
    }
}

pub(super) async fn check(server: &Server) -> Result<()> {
    let definition = async |table: &str| anyhow::Ok(server.reader()?.read().await?.remove(table).unwrap());
    for (number, case) in indexes(server.kind).into_iter().enumerate() {
        let table = format!("u{number}");
        let [create, drop] = case.map(|sql| sql.replace('@', &table));
        server.run(&create)?;
        let (dumped, text) = (server.dump(Some(&table))?, definition(&table).await?);
        server.run(&format!("{drop}; {}", objects(&text)[format!("index {table}_i").as_str()]))?;
        assert_eq!(server.dump(Some(&table))?, dumped, "{text}");
    }
    let mut before = String::new();
    for (sql, is_change) in changes(server.kind) {
        server.run(sql)?;
        let after = definition("u").await?;
        assert_eq!(after != before, *is_change, "{sql}: {before}\n{after}");
        before = after;
    }
    Ok(())
}
