//! Nested values and declared column types, from a struct through SQL and back.

use std::collections::BTreeMap;

use anyhow::Result;
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::json;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::query::texts;
use unum_client::{DataType, TableOptions, to_value};

use super::{builder, push_all};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Outcome {
    Pending,
    Failed { code: u16 },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Target {
    Queue { name: String },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Job {
    id: u128,
    note: Option<String>,
    started_at: DateTime<FixedOffset>,
    seen_at: DateTime<Utc>,
    checked_at: NaiveDateTime,
    due_on: Option<NaiveDate>,
    tags: Vec<String>,
    retries: Option<BTreeMap<String, u32>>,
    outcome: Outcome,
    target: Target,
    extra: serde_json::Value,
}

fn jobs() -> Vec<Job> {
    let started_at = DateTime::parse_from_rfc3339("2026-03-02T05:00:00.25+02:00").unwrap();
    let job = |id, note: &str, outcome| Job {
        id,
        note: Some(note.into()),
        started_at,
        seen_at: started_at.to_utc(),
        checked_at: started_at.naive_utc(),
        due_on: Some(started_at.date_naive()),
        tags: vec![format!("tag {id}"), "'\"é".into()],
        retries: Some(BTreeMap::from([("smtp".into(), id as u32)])),
        outcome,
        target: Target::Queue { name: "mail".into() },
        extra: json!({"id": id}),
    };
    let empty = Job { due_on: None, tags: Vec::new(), retries: None, ..job(3, "null", Outcome::Pending) };
    vec![job(1, "[1]", Outcome::Pending), job(2, "5", Outcome::Failed { code: 550 }), empty]
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_values_are_filtered_in_sql_and_decode_again() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let times = ["started_at", "seen_at", "checked_at", "due_on"];
    let typed = times.into_iter().fold(TableOptions::new(), |options, name| options.column(name, DataType::Timestamp));
    let node = builder(&cluster, "a")
        .table("jobs", jobs)
        .table_with("typed", jobs, typed.column("id", DataType::Text))
        .table_with("inferred", jobs, TableOptions::from_rows())
        .start()?;
    push_all(&node).await?;

    let second = jobs().remove(1);
    for table in ["cluster_jobs", "cluster_typed", "cluster_inferred"] {
        let result = client.query(&format!("SELECT * FROM {table} ORDER BY id")).await?;
        assert_eq!(result.decode::<Job>()?, jobs(), "{table}");
        let followed = node.query::<Job>(&format!("SELECT * FROM {table} ORDER BY id")).await?;
        assert_eq!(*followed.rows, jobs(), "{table}");

        for condition in ["'tag 2' MEMBER OF (tags)", "retries->'$.smtp' > 1", "outcome->'$.Failed.code' = 550"] {
            assert_eq!(
                texts(&client, &format!("SELECT id FROM {table} WHERE {condition}")).await?,
                ["2"],
                "{condition}"
            );
        }
        let sql = format!("SELECT id FROM {table} WHERE tags = ? AND outcome = ? AND started_at = ?");
        let parameters = [to_value(&second.tags)?, to_value(&second.outcome)?, to_value(&second.started_at)?];
        assert_eq!(client.query_with(&sql, parameters).await?.row_count(), 1, "{table}");
    }
    // According to `date -d`.
    let seconds = texts(&client, "SELECT DISTINCT FLOOR(UNIX_TIMESTAMP(started_at)) FROM cluster_typed").await?;
    assert_eq!(seconds, ["1772420400"]);

    #[derive(Debug, Deserialize)]
    struct Numbers {
        #[serde(rename = "tags")]
        _tags: Vec<u32>,
    }
    let result = client.query("SELECT tags FROM cluster_jobs ORDER BY id").await?;
    assert_fails(result.decode::<Numbers>(), "column \"tags\": invalid type: string \"tag 1\", expected u32");

    // Text that only starts like JSON does not change how later rows are decoded.
    #[derive(Deserialize)]
    struct Any {
        value: serde_json::Value,
    }
    let mixed = client.query("SELECT '[INFO] a' AS value, 1 AS n UNION ALL SELECT '[1]', 2 ORDER BY n").await?;
    let values: Vec<_> = mixed.decode::<Any>()?.into_iter().map(|any| any.value).collect();
    assert_eq!(values, [json!("[INFO] a"), json!([1])]);
    Ok(())
}
