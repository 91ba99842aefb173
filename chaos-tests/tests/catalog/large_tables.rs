//! Tests of tables that exceed one push, and of append-only tables.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, Process, binary, run, until};
use unum_client::{Client, DataType, Error, Kept, NodeDescription, NodeKey, Table};

/// Generates CSV rows that are tagged with `generation` and padded by 50 bytes.
fn csv(rows: usize, generation: &str) -> String {
    let mut text = "number,generation,filling\n".to_owned();
    for number in 0..rows {
        writeln!(text, "{number},{generation},{number:050}").expect("writing to a String cannot fail");
    }
    text
}

fn push(cluster: &Cluster, table: &str, file: &Path, more: &[&str]) -> anyhow::Result<Finished> {
    let (endpoints, state) = (cluster.endpoints().join(","), cluster.dir().join("state"));
    let (file, state) = (file.display().to_string(), state.display().to_string());
    let args =
        ["push", "--endpoints", &endpoints, "--node-type", "db", "--id", "one", "--table", table, "--file", &file];
    run(&binary("unum")?, &[&args[..], &["--state-dir", &state, "--timeout", "60s"], more].concat(), "")
}

async fn rows(client: &Client, sql: &str) -> anyhow::Result<Vec<(String, i64)>> {
    let result = client.query(sql).await?;
    result.rows().map(|row| Ok((row.get("generation")?, row.get("n")?))).collect()
}

/// The push has thirty parts. Concurrent readers must see the rows of exactly one push, at one revision.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn multipart_push_is_atomic() -> anyhow::Result<()> {
    const ROWS: usize = 60_000;
    const GENERATIONS: &str =
        "SELECT generation, COUNT(*) AS n, COUNT(DISTINCT revision) AS revisions FROM cluster_big GROUP BY generation";
    let mut cluster = Cluster::start(3).await?;
    let file = cluster.dir().join("big.csv");
    std::fs::write(&file, csv(ROWS, "first"))?;
    let pushed = push(&cluster, "big", &file, &[])?;
    assert_eq!(pushed.code, Some(0), "{pushed:?}");

    let is_over = Arc::new(AtomicBool::new(false));
    let (client, over) = (cluster.client_of_all()?, Arc::clone(&is_over));
    let reader = tokio::spawn(async move {
        let mut seen = Vec::new();
        while !over.load(Ordering::Relaxed) {
            let result = client.query(GENERATIONS).await?;
            let found: Vec<(String, i64, i64)> = result
                .rows()
                .map(|row| Ok((row.get("generation")?, row.get("n")?, row.get("revisions")?)))
                .collect::<Result<_, Error>>()?;
            let [(generation, ROWS, 1)] =
                &found.iter().map(|(g, n, r)| (g.clone(), *n as usize, *r)).collect::<Vec<_>>()[..]
            else {
                anyhow::bail!("the rows are not from one complete push: {found:?}");
            };
            if seen.last() != Some(generation) {
                seen.push(generation.clone());
            }
        }
        Ok(seen)
    });
    std::fs::write(&file, csv(ROWS, "second"))?;
    let pushed = push(&cluster, "big", &file, &[])?;
    assert_eq!(pushed.code, Some(0), "{pushed:?}");
    let client = cluster.client_of_all()?;
    assert_eq!(rows(&client, GENERATIONS).await?, [("second".into(), ROWS as i64)]);
    is_over.store(true, Ordering::Relaxed);
    assert_eq!(reader.await??, ["first", "second"]);

    // The table survives a restart, and a smaller push replaces it completely.
    for id in 1..=3 {
        cluster.kill(id)?;
    }
    for id in 1..=3 {
        cluster.spawn(id)?;
    }
    for id in 1..=3 {
        cluster.wait_until_answers(id).await?;
    }
    assert_eq!(rows(&cluster.client(2)?, GENERATIONS).await?, [("second".into(), ROWS as i64)]);
    std::fs::write(&file, csv(1, "third"))?;
    assert_eq!(push(&cluster, "big", &file, &[])?.code, Some(0));
    assert_eq!(rows(&client, GENERATIONS).await?, [("third".into(), 1)]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn push_over_the_row_limit_names_the_setting_and_has_no_effect() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[limits]\ntable_rows_max = 15000\n").await?;
    let file = cluster.dir().join("big.csv");
    std::fs::write(&file, csv(10, "small"))?;
    assert_eq!(push(&cluster, "big", &file, &[])?.code, Some(0));
    std::fs::write(&file, csv(20_000, "large"))?;
    let refused = push(&cluster, "big", &file, &[])?;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(
        refused.stderr.contains("the limit is 15000") && refused.stderr.contains("limits.table_rows_max"),
        "{refused:?}"
    );
    let client = cluster.client(1)?;
    let sql = "SELECT generation, COUNT(*) AS n FROM cluster_big GROUP BY generation";
    assert_eq!(rows(&client, sql).await?, [("small".into(), 10)]);
    client.query("SET CONFIG unum limits.table_rows_max = 20000").await?;
    until("the setting takes effect", async || {
        push(&cluster, "big", &file, &[]).ok().filter(|ended| ended.code == Some(0))
    })
    .await?;
    assert_eq!(rows(&client, sql).await?, [("large".into(), 20_000)]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn append_only_table_evicts_its_oldest_rows() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let file = cluster.dir().join("events.csv");
    let values = async |client: &Client| -> anyhow::Result<Vec<i64>> {
        let result = client.query("SELECT n FROM cluster_events ORDER BY revision, n").await?;
        result.rows().map(|row| Ok(row.get("n")?)).collect()
    };
    for (text, more, expected) in [
        ("n\n1\n2\n", &["--append", "--keep", "quota"][..], &[1, 2][..]),
        ("n\n3\n", &["--append"], &[1, 2, 3]),
        ("n\n4\n5\n", &["--append", "--keep", "4 rows"], &[2, 3, 4, 5]),
        ("n\n6\n", &["--append", "--keep", "1h", "--keep", "2 rows"], &[5, 6]),
        ("n\n7\n", &["--replace"], &[7]),
    ] {
        std::fs::write(&file, text)?;
        let pushed = push(&cluster, "events", &file, more)?;
        assert_eq!(pushed.code, Some(0), "{pushed:?}");
        assert_eq!(values(&client).await?, expected, "{text:?} {more:?}");
    }
    let nonsense = push(&cluster, "events", &file, &["--append", "--keep", "much"])?;
    assert!(nonsense.code == Some(2) && nonsense.stderr.contains("'10000 rows'"), "{nonsense:?}");

    // Append to a watched file.
    std::fs::write(&file, "n\n1\n")?;
    let (endpoints, file_name) = (cluster.endpoints().join(","), file.display().to_string());
    let state = cluster.dir().join("state").display().to_string();
    let args = ["push", "--endpoints", &endpoints, "--node-type", "db", "--id", "two", "--table", "lines"];
    let args =
        [&args[..], &["--file", &file_name, "--state-dir", &state, "--append", "--keep=quota", "--watch"]].concat();
    let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
    let watching = Process::spawn(&binary("unum")?, &args, &cluster.dir().join("watch.log"))?;
    let lines = async || {
        let result = client.query("SELECT n FROM cluster_lines ORDER BY n").await.ok()?;
        result.rows().map(|row| row.get::<i64>("n").ok()).collect::<Option<Vec<_>>>()
    };
    until("the first line is published", async || lines().await.filter(|lines| *lines == [1])).await?;
    std::fs::write(&file, "n\n1\n2\n3\n")?;
    until("the new lines are published once", async || lines().await.filter(|lines| *lines == [1, 2, 3])).await?;
    std::fs::write(&file, "n\n4\n")?;
    until("a rotated file is read from its start", async || lines().await.filter(|lines| *lines == [1, 2, 3, 4]))
        .await?;
    drop(watching);
    Ok(())
}

/// When another publisher takes the lease, incomplete parts are discarded and the rows stay unchanged.
#[tokio::test(flavor = "multi_thread")]
async fn incomplete_multipart_push_is_discarded_when_the_publisher_is_replaced() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let node = || -> anyhow::Result<NodeDescription> { Ok(NodeDescription::new(NodeKey::parse("db", "one")?)) };
    let table = |value: i64| -> anyhow::Result<_> {
        Ok(Table::new("t", &[("n", DataType::Int64, "")])?.row([value.into()]).snapshot())
    };
    client.publisher(node()?).push(vec![table(1)?]).await?;
    let mut gone = client.publisher(node()?);
    let mut part = table(2)?;
    part.placement.part = Some(unum_client::Part { number: 1, is_last: false });
    gone.push(vec![part.clone()]).await?;
    drop(gone);
    let mut next = client.publisher(node()?);
    part.placement.part = Some(unum_client::Part { number: 2, is_last: true });
    let ack = next.push(vec![part]).await?;
    assert!(ack.refused[0].why.contains("push it again from part 1"), "{ack:?}");
    next.push(vec![table(3)?.added(Kept::ALL)]).await?;
    let result = client.query("SELECT n FROM cluster_t ORDER BY n").await?;
    assert_eq!(result.rows().map(|row| row.get::<i64>("n")).collect::<Result<Vec<_>, _>>()?, [1, 3]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn appended_rows_appear_once_after_another_node_is_dropped() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let event = Table::new("events", &[("n", DataType::Int64, "")])?.row([1.into()]).snapshot().added(Kept::ALL);
    let mut nodes = ["a", "b"].map(|id| publisher(&client, id));
    for node in &mut nodes {
        node.push(vec![event.clone()]).await?;
    }
    client.query("DROP NODE 'test/a'").await?;
    nodes[1].push(vec![event]).await?;
    assert_eq!(client.query("SELECT n FROM cluster_events").await?.row_count(), 2);
    Ok(())
}

/// The push has three of the more than 100 columns of `statements_summary`, so filling in the missing columns makes it
/// many times larger.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn follower_accepts_a_large_push_with_few_of_the_columns_of_a_builtin_table() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    let follower = cluster.client(cluster.leader(1).await? % 3 + 1)?;
    let columns =
        [("digest", DataType::Text, ""), ("digest_text", DataType::Text, ""), ("exec_count", DataType::UInt64, "")];
    let mut publisher = publisher(&follower, "a");
    // With the missing columns filled in, 3,000 rows exceed the size limit of a relayed push, and 10,000 also exceed
    // that of a batch.
    for rows in [3_000_u64, 10_000] {
        let row = |table: Table, n: u64| table.row([format!("{rows}.{n}").into(), "SELECT ?".into(), n.into()]);
        publisher.push_whole(vec![(0..rows).fold(Table::new("statements_summary", &columns)?, row).snapshot()]).await?;
        let sql = "SELECT COUNT(exec_count) AS n FROM cluster_statements_summary WHERE node_id = 'a'";
        assert_eq!(follower.query(sql).await?.rows().next().unwrap().get::<u64>("n")?, rows);
    }
    Ok(())
}
