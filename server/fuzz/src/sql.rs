//! Fuzz target for SQL statements, run on the `everything` catalog. None may panic or cause an internal error.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;
use unum_catalog::access::Rights;
use unum_catalog::{Outcome, State};
use unum_common::tunable::Tunable;
use unum_proto::model::{FeatureLevel, NodeKey, Row, SqlSession, Value};
use unum_proto::stored::change::Kind;
use unum_sql::running::{Running, scope};
use unum_sql::{
    Action, AlarmRow, Command, Engine, Error, Limits, Live, QueryMemory, ReadContext, Reader, ReplicaRow, Request, Rows,
};

use crate::everything;

const LIMITS: Limits = Limits { memory_bytes: 64 << 20, rows: 10_000, bytes: 16 << 20 };

/// The statement timeout. A statement must stop soon after it expires.
const TIME: Duration = Duration::from_secs(1);

const OWN: &str = "tikv/a";

#[derive(Debug)]
struct Alone;

impl Live for Alone {
    fn replicas(&self) -> Vec<ReplicaRow> {
        Vec::new()
    }

    fn alarms(&self) -> Vec<AlarmRow> {
        Vec::new()
    }

    fn queries(&self) -> Vec<Row> {
        vec![vec![Value::Null; 17]]
    }

    fn status(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }
}

struct Fixture {
    runtime: Runtime,
    state: Arc<State>,
    engine: Engine,
}

/// The statements that add an operator table to the catalog.
const SETUP: [&str; 2] = [
    "CREATE TABLE t (id INT, zone VARCHAR(4), n BIGINT UNSIGNED NOT NULL DEFAULT 0, at DATETIME(3), PRIMARY KEY (id, zone))",
    "INSERT INTO t VALUES (1, 'a', 1, NULL), (2, 'a', DEFAULT, '2024-02-29')",
];

static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let mut state = everything::state();
    state.raise_level_offline(FeatureLevel::V6, everything::AT_US);
    let runtime = Runtime::new().expect("a runtime");
    let mut fixture = Fixture { runtime, state: Arc::new(state), engine: Engine::new(Tunable::new(LIMITS)) };
    for sql in SETUP {
        let state = fixture.runtime.block_on(fixture.answer(sql, CancellationToken::new())).expect("a legal statement");
        fixture.state = Arc::new(state.expect("a change"));
    }
    fixture
});

pub fn run(input: &[u8]) {
    if let Ok(sql) = std::str::from_utf8(input) {
        is_applied(sql);
    }
}

/// Runs a statement. Returns whether it is a valid change of an operator table.
pub fn is_applied(sql: &str) -> bool {
    let fixture = &*FIXTURE;
    let ended = CancellationToken::new();
    let over = ended.clone();
    let timer = fixture.runtime.spawn(async move {
        tokio::time::sleep(TIME).await;
        over.cancel();
    });
    let answered = fixture.runtime.block_on(scope(Running::new(ended.clone()), fixture.answer(sql, ended.clone())));
    timer.abort();
    if let Err(error @ Error::Internal(_)) = &answered {
        assert!(ended.is_cancelled(), "{sql}: {error}");
    }
    matches!(answered, Ok(Some(_)))
}

impl Fixture {
    /// Runs a statement. Returns the state after it, if it changes an operator table.
    async fn answer(&self, sql: &str, ended: CancellationToken) -> Result<Option<State>, Error> {
        let session = SqlSession::default();
        let request = Request { sql, parameters: &[], session: &session, own: OWN, user: "", query_id: 7.into() };
        let action = self.engine.prepare(&request)?.action;
        let view = ReadContext {
            application: &unum_databases::Databases,
            state: Arc::clone(&self.state),
            own: NodeKey::parse("tikv", "a").expect("a legal name"),
            live: Arc::new(Alone),
            session: session.clone(),
            user: String::new(),
            query_id: 7.into(),
            limits: LIMITS,
            reader: Reader::new(Rights::EVERYTHING),
        };
        let memory = QueryMemory::new(LIMITS.memory_bytes, ended.clone());
        let read = match action {
            Action::Read(read) => read,
            Action::Command(Command::View(change)) => {
                return self.engine.check_view_change(&change, Arc::new(view), &memory).await.map(|_| None);
            }
            Action::Command(Command::Rule(change)) => {
                return self.engine.check_rule_change(change, view, &memory).await.map(|_| None);
            }
            Action::Command(Command::DefineTable(definition)) => {
                let change = unum_sql::check_definition(&definition, &view)?;
                return Ok(change.map(|change| self.after(sql, Kind::DefineTable(change))));
            }
            Action::Command(Command::Write(write)) => {
                let (change, _) = self.engine.evaluate_write(&write, view, &memory).await?;
                return Ok(Some(self.after(sql, Kind::WriteRows(change))));
            }
            Action::Command(_) => return Ok(None),
        };
        let Rows::Stream(mut rows) = self.engine.execute(&read, Arc::new(view), &memory).await?.rows else {
            return Ok(None);
        };
        while let Some(next) = ended.run_until_cancelled(rows.next()).await {
            if next?.is_none() {
                break;
            }
        }
        Ok(None)
    }

    /// The state after a change. The catalog may refuse a definition, but not the rows that a write has checked.
    fn after(&self, sql: &str, change: Kind) -> State {
        let (mut state, is_write) = (State::clone(&self.state), matches!(change, Kind::WriteRows(_)));
        let change_key = state.revision.to_string();
        let command = unum_catalog::Command::StoredChange { at_us: everything::AT_US, change_key, change };
        let outcome = state.apply(state.revision + 1, command).outcome;
        assert!(!is_write || matches!(outcome, Outcome::Changed(Ok(_))), "{sql}: {outcome:?}");
        state
    }
}

/// Statements for operator tables, with a space between all tokens.
pub const WRITES: [&str; 11] = [
    "CREATE TABLE IF NOT EXISTS u ( a TINYINT ( 1 ) NOT NULL DEFAULT TRUE COMMENT 'c' , b VARBINARY ( 3 ) DEFAULT x'00' , PRIMARY KEY ( a ) ) ENGINE = InnoDB",
    "ALTER TABLE t ADD COLUMN IF NOT EXISTS w DOUBLE NOT NULL DEFAULT - 1.5",
    "ALTER TABLE t DROP COLUMN n",
    "DROP TABLE IF EXISTS unum . t",
    "INSERT INTO t ( id , zone ) VALUES ( 1 , 'a' ) , ( 1 + 2 , 'b' ) AS r ON DUPLICATE KEY UPDATE n = r . id + VALUES ( n )",
    "INSERT IGNORE t SET id = 1 , zone = 'a' , at = NOW ( ) CHANGE KEY 'k'",
    "INSERT OVERWRITE t ( id , zone ) SELECT n , node_id FROM cluster_log WHERE ( SELECT COUNT( * ) FROM t ) > 1 GROUP BY 1 , 2",
    "REPLACE t VALUES ( 2 , 'a' , 18446744073709551615 , DEFAULT )",
    "UPDATE t AS s SET s . id = id + 1 , at = NULL WHERE zone IN ( SELECT node_id FROM cluster_log ) ORDER BY id DESC LIMIT 1",
    "UPDATE t SET n = n + 1 WHERE id = 1 AND zone = 'a'",
    "DELETE FROM t WHERE at IS NULL ORDER BY n , id LIMIT 5",
];

pub fn seeds() -> Vec<Vec<u8>> {
    let statements = [
        "SELECT * FROM cluster_load WHERE number > -8 AND text LIKE 'x%' ORDER BY at DESC LIMIT 3",
        "SELECT node_id, COUNT(*), SUM(share), MAX(large) FROM cluster_load GROUP BY node_id HAVING COUNT(*) > 1",
        "SELECT a.n, ROW_NUMBER() OVER (PARTITION BY a.node_id ORDER BY a.n) FROM cluster_log a LEFT JOIN nodes n ON a.node_id = n.id",
        "WITH RECURSIVE t AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM t WHERE i < 9) SELECT GROUP_CONCAT(i SEPARATOR '-') FROM t",
        "SELECT CAST('12.5' AS DECIMAL(4, 1)) * 2, DATE_ADD('2024-02-29', INTERVAL 1 YEAR), JSON_EXTRACT('{\"a\":[1]}', '$.a[0]')",
        "SELECT CASE WHEN flag THEN HEX(bytes) ELSE IFNULL(text, 'y') END FROM cluster_load WHERE EXISTS (SELECT 1 FROM config)",
        "SHOW CONFIG LIKE 'l%'",
        "SET CONFIG tikv `limit` = 3 DRY RUN",
        "SET CONFIG tikv `limit` = 3 ROLLOUT 1, 25%, 100% BAKE 10m GUARD a, `b` WAIT 1.5s ENFORCE",
        "UPDATE cluster_config SET value = 3 WHERE `key` = 'limit' ROLLOUT 2, 100% BAKE '1h' WAIT",
        "PAUSE CHANGE 7",
        "RESUME CHANGE 7 FORCE WAIT",
        "EXPLAIN SELECT DISTINCT text FROM cluster_load UNION SELECT 'z'",
        "SELECT * FROM information_schema.columns WHERE table_name = 'cluster_load'",
        "CREATE OR REPLACE ALGORITHM = MERGE VIEW v (a, `B`) AS SELECT text, 'it''s' FROM cluster_load ORDER BY 1",
        "CREATE OR REPLACE RULE r SEVERITY WARNING FOR '5m' HINT 'it''s' AS SELECT node_type, node_id, text AS item, number AS value, 1 AS reference FROM cluster_load",
        "CREATE OR REPLACE COLLECTOR c ON NODE 'tikv/a' DATABASE d PRIMARY ONLY EVERY 10s TIMEOUT '1s' AS 'SELECT ''a'' AS a' WAIT '5s'",
        "ALTER RULE `r` DISABLE",
        "DROP VIEW IF EXISTS v, unum.w",
        "KILL TIDB QUERY 75 ON NODE 'tikv/a' CHANGE KEY 'k'",
    ];
    statements.iter().chain(&WRITES).map(|sql| sql.as_bytes().to_vec()).collect()
}
