//! Warnings about a program's own tables.

use anyhow::Result;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::http::Http;
use unum_client::{DataType, Table, TableRefusal};

#[tokio::test(flavor = "multi_thread")]
async fn every_push_path_accepts_a_namesake_of_a_built_in_table_with_a_warning() -> Result<()> {
    const WARNING: &str = "transactions is a built-in table";
    const CSV: &str = "id,amount\nt1,12\n";
    let cluster = Cluster::start(1).await?;
    let own = Table::new("transactions", &[("id", DataType::Text, ""), ("amount", DataType::Int64, "")])?;
    let mut shop = publisher(&cluster.client(1)?, "shop");
    for (amount, is_warned) in [(1_i64, true), (2, false)] {
        let ack = shop.push_whole(vec![own.clone().row(["t1".into(), amount.into()]).snapshot()]).await?;
        assert_eq!(ack.notes.concat().contains(WARNING), is_warned, "{ack:?}");
    }

    let http = Http::new(&cluster.member(1).http_addr);
    let pushed = http.send("POST /v1/push?node_type=test&id=http&table=transactions", CSV)?;
    assert!(pushed.status == 200 && pushed.json()?["warnings"].to_string().contains(WARNING), "{pushed}");

    let (file, dir) = (cluster.dir().join("own.csv"), cluster.dir().join("state"));
    std::fs::write(&file, CSV)?;
    let (file, dir) = (format!("--file={}", file.display()), format!("--state-dir={}", dir.display()));
    let pushed = cluster.unum(&["push", "--node-type=test", "--id=cli", "--table=transactions", &file, &dir])?;
    assert!(pushed.code == Some(0) && pushed.stderr.contains(WARNING), "{pushed:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn warning_about_a_stale_table_of_a_program_points_to_cluster_agents() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut program = publisher(&client, "a");
    program.push(counter(1)).await?;
    program.leave_out(vec![TableRefusal::stale("counter", "timed out")]);
    program.push(Vec::new()).await?;
    let warnings = client.query("SELECT value FROM cluster_counter").await?.warnings;
    assert!(
        warnings.concat().contains("does not report cluster_counter; cluster_agents has the cause"),
        "{warnings:?}"
    );
    Ok(())
}
