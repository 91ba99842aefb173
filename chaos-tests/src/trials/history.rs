//! History trial: samples survive power loss, and Spark reads the exports of two clusters from S3.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, ensure};

use super::trial::{Trial, cannot_run, case};
use crate::faults::disk::cut_power;
use crate::harness::cluster::{Cluster, Process, Setup, binary, free_address, run, until};
use crate::harness::host::{missing, print_line};
use crate::harness::source_path;
use crate::sample_model::{Model, samples_where};
use crate::violation::Violation;

pub(super) const TRIAL: Trial = Trial {
    name: "history",
    about: "samples survive power loss (root); Spark reads exports from S3 (spark-submit, rclone)",
    cases: &[case!(Area 240 power_loss), case!(Manual 1800 spark_reads_two_clusters_from_s3)],
};

/// A configuration with frequent Raft snapshots, so that a restarted replica cannot rebuild earlier samples by
/// replaying their log entries.
const CONFIG: &str =
    "[raft]\nraft_snapshot_entries = 100\nraft_log_entries_kept = 0\n[storage]\ndisk_reserve_bytes = 0\n";

/// The `hadoop-aws` package that matches Spark 4.3's Hadoop client.
const HADOOP_AWS: &str = "org.apache.hadoop:hadoop-aws:3.5.0";

async fn power_loss(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(true, &["mkfs.ext4", "losetup", "cp"]))?;
    let mut cluster = Cluster::prepare_with(Setup { disk_mib: Some(96), ..Setup::plain(3, CONFIG) })?;
    cluster.start_all().await?;
    let mut model = Model::new(&cluster).await?;
    // Cut the power immediately after a sample is acknowledged. The second power cut races with the sealing of the
    // first block.
    for samples in [25, 35, 5] {
        model.sample(samples).await?;
        cut_power(&mut cluster, &[1, 2, 3])?;
        cluster.start_all().await?;
        for replica in 1..=3 {
            model.verify(&cluster, replica, model.samples.keys().copied()).await?;
        }
    }
    let lost = samples_where(&model.client, "is_lost").await?;
    Violation::Lost.ensure(lost.is_empty(), || format!("acknowledged samples {lost:?} were declared lost"))
}

async fn spark_reads_two_clusters_from_s3(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &["spark-submit", "rclone"]))?;
    let (root, address) = (tempfile::tempdir()?, free_address()?);
    std::fs::create_dir_all(root.path().join("s3/archive"))?;
    let args =
        ["serve", "s3", "--addr", &address, "--auth-key", "key,secret", &format!("{}/s3", root.path().display())];
    let _server = Process::spawn(Path::new("rclone"), &args.map(str::to_owned), &root.path().join("s3.log"))?;
    until("the S3 server listens", async || tokio::net::TcpStream::connect(&address).await.ok()).await?;

    // The count and sum of the rows of `items` in each sample of each cluster.
    let mut expected = BTreeMap::new();
    for samples in [65, 20] {
        let cluster = Cluster::start(1).await?;
        let mut model = Model::new(&cluster).await?;
        model.sample(samples).await?;
        let (endpoint, unum) = (format!("AWS_ENDPOINT=http://{address}"), binary("unum")?.display().to_string());
        let environment = ["AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret", "AWS_ALLOW_HTTP=true", &endpoint];
        let command = [&unum, "history", "export", "s3://archive/unum", "--endpoints", &cluster.member(1).addr];
        for skipped in [0, samples / 60] {
            let output = run(Path::new("env"), &[&environment[..], &command].concat(), "")?;
            ensure!(output.stdout.ends_with(&format!("already exported: {skipped}\n")), "{output:?}");
        }
        let id = model.client.status().await?.cluster_id.context("no cluster ID")?;
        for (sample, rows) in model.samples.iter().filter(|(_, rows)| !rows.is_empty()) {
            let sum: i64 = rows.iter().map(|(_, value)| value).sum();
            expected.insert(format!("id-{id}/{sample}"), (rows.len(), sum));
        }
    }

    let script = &source_path("chaos-tests/tests/history/export/spark.py");
    let args = ["--master", "local-cluster[2,1,1024]", "--packages", HADOOP_AWS, script, &address];
    let output = run(Path::new("spark-submit"), &args, "")?;
    let result = output.stdout.lines().find_map(|line| line.strip_prefix("result: "));
    let Some(result) = result else { anyhow::bail!("{}{}", output.stdout, output.stderr) };
    let found: BTreeMap<String, (usize, i64)> = serde_json::from_str(result)?;
    ensure!(found == expected, "Spark found {found:?} instead of {expected:?}");
    print_line(&format!("Spark's totals of {} samples from two clusters equal the model's", found.len()));
    Ok(())
}
