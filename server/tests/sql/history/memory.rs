//! Scans of history, system tables and wide rows reserve shared memory, return small batches and stop on cancellation.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use unum_catalog::tables::columnar;
use unum_proto::model::ValueRef;
use unum_sql::{Error, QueryMemory, SharedMemory};

use super::{Fixture, LIMITS, Replica};

const MIB: usize = 1024 * 1024;
const ROWS: usize = 1000;

/// Queries that each return [`ROWS`] rows of 4,000 bytes.
const QUERIES: [&str; 7] = [
    "SELECT value FROM cluster_load",
    "SELECT value FROM information_schema.cluster_load",
    "SELECT value FROM history.load WHERE sample_id = 2",
    "SELECT value FROM cluster_load AS OF SAMPLE 1",
    "SELECT value FROM information_schema.cluster_load AS OF SAMPLE 1",
    "SELECT value FROM diff('load', 1, 2, 'value')",
    "SELECT value FROM deltas('load', 1, 2, 'value', 'total')",
];

/// Two samples, between which the `total` of row N grows by N.
fn replica() -> Replica {
    let mut replica = Replica::new();
    for sample in 0..2 {
        let rows: String = (1..=ROWS).map(|row| format!("{row:0>4000},{row},{};", row * sample)).collect();
        replica.push("app/a", "load(value text, id int, total int)", &rows);
        replica.sample();
    }
    replica
}

async fn count_rows(replica: &Replica, sql: &str, memory: &Arc<QueryMemory>) -> Result<usize, Error> {
    let mut rows = replica.fixture.stream(sql, memory).await?;
    while let Some(batch) = rows.next().await? {
        assert!(batch.get_array_memory_size() < 2 * MIB, "{sql}: {} bytes", batch.get_array_memory_size());
    }
    Ok(rows.rows())
}

#[tokio::test]
async fn scans_reserve_shared_memory_and_return_it() {
    let (replica, shared) = (replica(), Arc::new(SharedMemory::new(0)));
    let memory = QueryMemory::sharing(LIMITS.memory_bytes, CancellationToken::new(), Arc::clone(&shared));
    for sql in QUERIES {
        shared.set_max(MIB);
        let error = count_rows(&replica, sql, &memory).await.expect_err(sql);
        assert!(matches!(&error, Error::TooLarge(why) if why.contains("sql.queries_memory_bytes_max")), "{error}");
        shared.set_max(32 * MIB);
        assert_eq!(count_rows(&replica, sql, &memory).await, Ok(ROWS), "{sql}");
        assert_eq!(shared.bytes(), 0, "{sql}");
    }
    // A system table does not have to fit into memory.
    shared.set_max(3 * MIB);
    assert_eq!(count_rows(&replica, QUERIES[1], &memory).await, Ok(ROWS));
}

#[tokio::test]
async fn cancelled_scans_return_no_further_batch() {
    let replica = replica();
    for sql in QUERIES {
        let cancel = CancellationToken::new();
        let memory = QueryMemory::new(LIMITS.memory_bytes, cancel.clone());
        let mut rows = replica.fixture.stream(sql, &memory).await.unwrap();
        rows.next().await.unwrap();
        cancel.cancel();
        let error = rows.next().await.map(drop).expect_err(sql);
        assert!(error.to_string().contains("cancelled"), "{sql}: {error}");
    }
}

#[tokio::test]
async fn each_row_gets_its_own_increase_when_the_result_spans_several_batches() {
    let sql = "SELECT COUNT(*), SUM(total = id), SUM(total) FROM deltas('load', 1, 2, 'value, id', 'total')";
    replica().check(sql, "1000,1000,500500").await;
}

#[tokio::test]
async fn system_table_scans_return_the_same_rows_as_the_table_row_builders() {
    let (fixture, memory) = (Fixture::new(LIMITS), QueryMemory::new(LIMITS.memory_bytes, CancellationToken::new()));
    for table in unum_sql::system_tables(&unum_databases::Databases) {
        let (sql, expected) =
            (format!("SELECT * FROM {}.`{}`", table.schema, table.name), (table.rows)(&fixture.view()));
        let mut rows = fixture.stream(&sql, &memory).await.unwrap();
        while let Some(batch) = rows.next().await.unwrap() {
            let expected = &expected[rows.rows() - batch.num_rows()..rows.rows()];
            for (at, (name, data_type, _)) in table.columns.iter().enumerate() {
                let column = columnar::build(*data_type, expected.iter().map(|row| ValueRef::from(&row[at])));
                assert_eq!(batch.column(at), &column, "{sql}: {name}");
            }
        }
        assert_eq!(rows.rows(), expected.len(), "{sql}");
    }
}
