//! Fuzz target for SQL statements, run on the `everything` catalog. None may panic or cause an internal error.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;
use unum_catalog::State;
use unum_catalog::access::Rights;
use unum_common::tunable::Tunable;
use unum_proto::model::{NodeKey, Row, SqlSession, Value};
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

static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| Fixture {
    runtime: Runtime::new().expect("a runtime"),
    state: Arc::new(everything::state()),
    engine: Engine::new(Tunable::new(LIMITS)),
});

pub fn run(input: &[u8]) {
    let Ok(sql) = std::str::from_utf8(input) else { return };
    let fixture = &*FIXTURE;
    let ended = CancellationToken::new();
    let over = ended.clone();
    let timer = fixture.runtime.spawn(async move {
        tokio::time::sleep(TIME).await;
        over.cancel();
    });
    let answered = fixture.runtime.block_on(scope(Running::new(ended.clone()), fixture.answer(sql, ended.clone())));
    timer.abort();
    if let Err(error @ Error::Internal(_)) = answered {
        assert!(ended.is_cancelled(), "{sql}: {error}");
    }
}

impl Fixture {
    async fn answer(&self, sql: &str, ended: CancellationToken) -> Result<(), Error> {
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
                return self.engine.check_view_change(&change, Arc::new(view), &memory).await.map(drop);
            }
            Action::Command(Command::Rule(change)) => {
                return self.engine.check_rule_change(change, view, &memory).await.map(drop);
            }
            Action::Command(_) => return Ok(()),
        };
        let Rows::Stream(mut rows) = self.engine.execute(&read, Arc::new(view), &memory).await?.rows else {
            return Ok(());
        };
        while let Some(next) = ended.run_until_cancelled(rows.next()).await {
            if next?.is_none() {
                break;
            }
        }
        Ok(())
    }
}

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
    statements.iter().map(|sql| sql.as_bytes().to_vec()).collect()
}
