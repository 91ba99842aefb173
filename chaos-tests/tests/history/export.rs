//! `unum history export`, read by DuckDB.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::Result;
use serde_json::json;
use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::cluster::{Cluster, binary, run, until};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::third_party::{DUCKDB_PROBE, duckdb, export_history};
use unum_chaos_tests::sample_model::Model;
use unum_client::{DataType, Error, Table, Value};

/// Compares the rows of `items` in every exported sample with the model.
fn check(directory: &Path, model: &Model) -> Result<()> {
    let sql = "SELECT sample_id, node_id, value FROM 'samples/*/*/*.parquet' JOIN 'rows/items/*/*/*.parquet' \
        ON sampled_at BETWEEN first_sampled_at AND last_sampled_at ORDER BY ALL";
    let rows = model.samples.iter().flat_map(|(id, rows)| rows.iter().map(move |row| (id, row)));
    let expected = rows.map(|(id, (node, value))| json!({"sample_id": id, "node_id": node, "value": value}));
    assert_eq!(duckdb(directory, sql)?, expected.collect::<Vec<_>>());
    let sql = "SELECT sample_id, SUM(row_count)::INT AS n FROM 'readings/items/*/*/*.parquet' GROUP BY 1 ORDER BY 1";
    let expected = model.samples.iter().map(|(id, rows)| json!({"sample_id": id, "n": rows.len()}));
    assert_eq!(duckdb(directory, sql)?, expected.collect::<Vec<_>>());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn repeated_exports_have_every_sample_once() -> Result<()> {
    if skip_unless(&DUCKDB_PROBE) {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let (mut model, directory) = (Model::new(&cluster).await?, cluster.dir().join("export"));
    // An unfinished block is exported again, and a finished one is not.
    for (samples, exported, skipped) in [(10, 1, 0), (53, 2, 0), (2, 1, 1)] {
        model.sample(samples).await?;
        let summary = export_history(&cluster, &directory)?;
        assert!(summary.contains(&format!(": blocks {exported},")), "{summary}");
        assert!(summary.ends_with(&format!("already exported: {skipped}\n")), "{summary}");
        check(&directory, &model)?;
    }
    assert_eq!(directory.metadata()?.permissions().mode() & 0o777, 0o700);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn values_keep_their_types_across_schema_changes() -> Result<()> {
    if skip_unless(&DUCKDB_PROBE) {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let client = Model::new(&cluster).await?.client;
    let columns = [
        ("big", DataType::UInt64, ""),
        ("seen", DataType::Timestamp, ""),
        ("sample_date", DataType::Text, ""),
        ("sample_date_", DataType::Bool, ""),
        ("ratio", DataType::Float64, ""),
    ];
    let row = [u64::MAX.into(), Value::Timestamp(1_700_000_000_000_001), "'\"é\n".into(), true.into(), 0.1.into()];
    let mut node = publisher(&client, "a");
    for width in [4, 5] {
        node.push(vec![Table::new("typed", &columns[..width])?.row(row[..width].to_vec()).snapshot()]).await?;
        client.query("CREATE SAMPLE").await?;
    }
    let directory = cluster.dir().join("export");
    export_history(&cluster, &directory)?;
    let sql = "SELECT big, epoch_us(seen) AS us, typeof(seen) AS type, sample_date__ AS text, sample_date_ AS flag, \
        ratio, sample_date = timezone('UTC', first_sampled_at)::DATE AS is_dated \
        FROM read_parquet('rows/typed/*/*/*.parquet', union_by_name = true) ORDER BY first_sample_id";
    let expected = [None, Some(0.1)].map(|ratio| {
        json!({"big": u64::MAX, "us": 1_700_000_000_000_001_i64, "type": "TIMESTAMP WITH TIME ZONE", "text": "'\"é\n",
            "flag": true, "ratio": ratio, "is_dated": true})
    });
    assert_eq!(duckdb(&directory, sql)?, expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn exported_all_null_column_is_readable_together_with_later_integer_values() -> Result<()> {
    if skip_unless(&DUCKDB_PROBE) {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let client = Model::new(&cluster).await?.client;
    let mut node = publisher(&client, "a");
    for (data_type, value) in [(DataType::Text, Value::Null), (DataType::Int64, Value::Int64(5))] {
        node.push(vec![Table::new("late", &[("v", data_type, "")])?.row([value]).snapshot()]).await?;
        client.query("CREATE SAMPLE").await?;
    }
    let directory = cluster.dir().join("export");
    export_history(&cluster, &directory)?;
    let sql = "SELECT v FROM read_parquet('rows/late/*/*/*.parquet', union_by_name = true) ORDER BY first_sample_id";
    assert_eq!(duckdb(&directory, sql)?, [json!({"v": null}), json!({"v": 5})]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn all_null_column_is_exported_once_its_type_is_declared() -> Result<()> {
    if skip_unless(&DUCKDB_PROBE) {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let client = Model::new(&cluster).await?.client;
    let table = Table::new("sparse", &[("n", DataType::Int64, ""), ("v", DataType::Text, "")])?;
    publisher(&client, "a").push(vec![table.row([Value::Null, Value::Null]).snapshot()]).await?;
    client.query("ALTER TABLE cluster_sparse MODIFY v TEXT").await?;
    client.query("CREATE SAMPLE").await?;
    let directory = cluster.dir().join("export");
    export_history(&cluster, &directory)?;
    let sql = "SELECT typeof(n) AS n, typeof(v) AS v FROM 'rows/sparse/*/*/*.parquet'";
    assert_eq!(duckdb(&directory, sql)?, [json!({"n": "BIGINT", "v": "VARCHAR"})]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn export_requires_the_backup_privilege_and_is_audited() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let mut model = Model::new(&cluster).await?;
    model.sample(1).await?;
    let root = &model.client;
    root.query("CREATE USER ann").await?;
    root.query("GRANT SELECT ON * TO ann").await?;
    let ann = cluster.client_as(authority.certificates("user/ann")?)?;
    for denied in [ann.history_blocks().await.map(drop), ann.export_history(0).await.map(drop)] {
        assert!(matches!(&denied, Err(Error::NotPermitted(why)) if why.contains("BACKUP")), "{denied:?}");
    }
    root.query("GRANT BACKUP TO ann").await?;
    assert!(ann.export_history(0).await?.next().await?.is_some());
    assert!(matches!(ann.export_history(u64::MAX).await, Err(Error::Refused(_))));
    let entry = "SELECT 1 FROM cluster_audit_log \
        WHERE statement = 'history export of block 0' AND `user` = 'ann' AND outcome = 'done'";
    until("the export is audited", async || root.query(entry).await.ok()?.rows().next().map(drop)).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn invalid_destinations_are_refused() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    Model::new(&cluster).await?.sample(1).await?;
    let file = cluster.dir().join("file");
    std::fs::write(&file, "kept")?;
    for (destination, cause) in [
        ("gs://bucket", "must be a directory or s3://"),
        ("s3://", "the bucket is missing"),
        (file.to_str().unwrap(), "File exists"),
    ] {
        let args = ["history", "export", destination, "--endpoints", &cluster.member(1).addr];
        let output = run(&binary("unum")?, &args, "")?;
        assert!(output.code == Some(1) && output.stderr.contains(cause), "{output:?}");
    }
    Ok(())
}
