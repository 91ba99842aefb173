//! Programs written against what release 6fbfcfe added to the SDK. If one stops compiling or fails, fix the SDK and leave
//! this file unchanged. `.ci/semver` checks the rest of the API, but not the types of parameters, results and fields.
#![allow(deprecated)]

use std::time::Duration;

use unum_chaos_tests::cluster::{Cluster, until};
use unum_client::config::{ConfigOutcome, ConfigUpdate, ReportDetails, Subscription};
use unum_client::export::{Block, Export, Piece};
use unum_client::kill::{KillOutcome, SessionKill};
use unum_client::{
    Build, Client, DataType, Error, ErrorCode, FeatureLevel, MemberVersion, NodeDescription, NodeKey, Publisher,
    QueryError, QueryResult, ReplicaId, Row, Table, UpgradeStatus, Value, Watch, WatchBatch, backup, repl,
};

fn node() -> NodeDescription {
    NodeDescription { ttl_ms: 600_000, ..NodeDescription::new(NodeKey::parse("app", "app_1").unwrap()) }
}

async fn push_depth(publisher: &mut Publisher, depth: i64) -> anyhow::Result<()> {
    let table = Table::new("queues", &[("depth", DataType::Int64, "")])?.row([depth.into()]);
    publisher.push_whole(vec![table.snapshot()]).await?;
    Ok(())
}

async fn next_changes(watch: &mut Watch) -> anyhow::Result<Vec<(i64, i64)>> {
    for _ in 0..100 {
        let batch: WatchBatch = watch.next().await?;
        let change = |(count, row): (i64, Row<'_>)| Ok((count, row.get("depth")?));
        let mut changes = batch.changes().map(change).collect::<Result<Vec<_>, Error>>()?;
        if !changes.is_empty() {
            changes.sort_unstable();
            return Ok(changes);
        }
    }
    anyhow::bail!("the watch reports no change")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_watches_reads_history_and_handles_error_codes() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = Client::builder(cluster.endpoints()).timeout(Duration::from_secs(30)).connect().await?;
    let is_finalized =
        async || Some(client.upgrade_status().await.ok()?).filter(|now| now.feature_level >= FeatureLevel::V2);
    let status: UpgradeStatus = until("the cluster has feature level 2", is_finalized).await?;
    assert!(status.blockers(FeatureLevel::V2).is_empty());

    let mut publisher = client.publisher(node());
    push_depth(&mut publisher, 3).await?;
    let sample: u64 = client.query("CREATE SAMPLE").await?.rows().next().unwrap().get("sample_id")?;
    let sql = "SELECT depth FROM cluster_queues WHERE depth > ?";
    let mut watch = client.watch_with(sql, [0_i64.into()], Duration::from_millis(100)).await?;
    assert_eq!(next_changes(&mut watch).await?, [(1, 3)]);
    push_depth(&mut publisher, 7).await?;
    assert_eq!(next_changes(&mut watch).await?, [(-1, 3), (1, 7)]);

    let earlier = client.execute(&format!("SELECT depth FROM cluster_queues AS OF SAMPLE {sample}"), []).await?;
    assert_eq!(earlier.rows().next().unwrap().get::<i64>("depth")?, 3);

    for (sql, code) in [
        ("SELEC 1", ErrorCode::Syntax),
        ("USE missing", ErrorCode::UnknownDatabase),
        ("SELECT * FROM missing", ErrorCode::UnknownTable),
        ("SELECT missing FROM nodes", ErrorCode::UnknownColumn),
        ("SELECT missing()", ErrorCode::UnknownFunction),
    ] {
        let failure: QueryError = client.execute(sql, []).await.unwrap_err();
        assert_eq!(failure.code, code, "{sql}");
        assert_eq!(Error::from(failure).exit_code(), 1, "{sql}");
    }

    let mut output = Vec::new();
    let script = repl::Script { format: repl::Format::Tsv, bail: true, output: None, file: None };
    repl::run_script(&client, "SELECT depth, '' AS s FROM cluster_queues", script, &mut output).await?;
    assert_eq!(output, b"depth\ts\n7\t\"\"\n");
    Ok(())
}

fn any<T>() -> T {
    unreachable!("only compiled")
}

#[allow(dead_code)]
async fn signatures(client: &Client, publisher: &Publisher) {
    let _: Result<QueryResult, QueryError> = client.execute("", any::<Vec<Value>>()).await;
    let _: Result<Vec<String>, Error> = client.discover_endpoints().await;
    let _: Result<FeatureLevel, Error> = client.finalize_upgrade().await;
    let _: Result<(backup::Header, Vec<u8>), Error> = client.backup_with_history(false, Vec::new()).await;
    let _: Result<Watch, QueryError> = client.watch("").await;
    let _: Result<Vec<Block>, Error> = client.history_blocks().await;
    let _: Result<Export, Error> = client.export_history(0_u64).await;
    let _: Result<Option<Piece>, Error> = any::<Export>().next().await;
    let _: (u64, String) = (any::<Block>().number, any::<Block>().marker);
    let _: (String, Vec<u8>) = (any::<Piece>().path, any::<Piece>().data);
    let _: (ErrorCode, Error) = (any::<QueryError>().code, any::<QueryError>().error);

    let _: Duration = Watch::DEFAULT_INTERVAL;
    let batch: WatchBatch = any();
    let _: (u64, Result<QueryResult, Error>) = (batch.result_row_count(), batch.result());
    let _: (u64, QueryResult, Vec<i64>) = (batch.revision, batch.rows, batch.counts);

    let _: u32 = FeatureLevel::new(1_u32).max(publisher.feature_level()).get();
    let _: Vec<MemberVersion> = any::<UpgradeStatus>().members;
    let member: MemberVersion = any();
    let _: (ReplicaId, String, Result<Build, String>) = (member.id, member.role, member.build);
    let _: (String, FeatureLevel) = (any::<Build>().version, any::<Build>().feature_level_max);

    let _: Subscription = publisher.on_config_updates(|updates: Vec<ConfigUpdate>| async move {
        updates.iter().map(|_| (ConfigOutcome::Applied, ReportDetails::default())).collect()
    });
    tokio::spawn(publisher.serve_kills(|kill: SessionKill, _deadline: tokio::time::Instant| async move {
        let _: (u64, bool, u64, i64) = (kill.id, kill.query_only, kill.session_id, kill.collected_at_us);
        let _ = [KillOutcome::NoSession(kill.user), KillOutcome::Failed(kill.host), KillOutcome::Unknown(any())];
        KillOutcome::Killed
    }));

    // These enums are exhaustive.
    use repl::Format::{Csv, CsvSafe, Json, Markdown, Ndjson, Table, Tsv, Vertical};
    let (Table | Vertical | Csv | CsvSafe | Tsv | Json | Ndjson | Markdown) = any::<repl::Format>();
    let (repl::Verdict::Done | repl::Verdict::Failed { exit_code: _ }) = any();
}
