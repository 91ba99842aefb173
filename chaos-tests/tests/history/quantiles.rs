//! Quantiles of the histograms that the agent and a real Prometheus scrape from one endpoint.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, ports, until};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::rollouts::until_rows;

const HISTOGRAMS: usize = 60;

/// Each histogram has two series. Some have negative bounds, no values, empty buckets, or a count that is too low.
fn page(is_empty: bool) -> String {
    let (mut random, mut page) = (StdRng::seed_from_u64(147), "# TYPE t histogram\n".to_owned());
    for case in 0..HISTOGRAMS {
        let mut bound = if case % 5 == 0 { -2.0 } else { 0.0 };
        let mut next = |_| {
            bound += f64::from(random.random_range(1..40)) / 16.0;
            bound.to_string()
        };
        let bounds = Vec::from_iter((0..case % 9).map(&mut next).chain(["+Inf".to_owned()]));
        for shard in 0..2 {
            let mut count = 0_u32;
            for le in &bounds {
                count += if random.random() { random.random_range(0..50) } else { 0 };
                let count = if random.random_ratio(1, 20) { count / 2 } else { count };
                let count = if is_empty { 0 } else { count };
                writeln!(page, r#"t_bucket{{c="{case}",shard="{shard}",le="{le}"}} {count}"#).unwrap();
            }
        }
    }
    page
}

/// The results by histogram, or `None` before the first scrape.
fn ask_prometheus(address: &str, fraction: f64) -> Option<BTreeMap<String, f64>> {
    let query = format!("histogram_quantile({fraction},sum(t_bucket)by(c,le))");
    let reply = Http::new(address).send(&format!("GET /api/v1/query?query={query}"), "").ok()?.json().ok()?;
    let results = reply["data"]["result"].as_array().filter(|results| !results.is_empty())?;
    results
        .iter()
        .map(|one| Some((one["metric"]["c"].as_str()?.into(), one["value"][1].as_str()?.parse().ok()?)))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn quantiles_equal_those_of_prometheus() -> Result<()> {
    if let Some(why) = missing(false, &["prometheus", "python3"]) {
        skip(&why);
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let (client, dir) = (cluster.client(1)?, cluster.dir().display().to_string());
    let (site, prometheus) = (ports::free_address()?, ports::free_address()?);
    let start = |program: &Path, name: &str, arguments: String| {
        let arguments = Vec::from_iter(arguments.split(' ').map(str::to_owned));
        Process::spawn(program, &arguments, &cluster.dir().join(format!("{name}.log")))
    };
    let publish = |is_empty: bool| {
        std::fs::write(format!("{dir}/new"), page(is_empty))?;
        std::fs::rename(format!("{dir}/new"), format!("{dir}/metrics.txt"))
    };

    // Unum also sees the counters at zero, so that their totals equal their values.
    publish(true)?;
    let (host, port) = site.split_once(':').expect("an address");
    let _site = start(Path::new("python3"), "site", format!("-m http.server -b {host} -d {dir} {port}"))?;
    let source = format!("[[node.source]]\nkind = 'prometheus'\nurl = 'http://{site}/metrics.txt'\ninterval = '1s'");
    std::fs::write(
        format!("{dir}/agent.toml"),
        format!("state_dir = '{dir}/state'\n[[node]]\ntype = 'web'\nid = 'a'\n{source}"),
    )?;
    let _agent = start(
        &binary("unum")?,
        "agent",
        format!("agent --config {dir}/agent.toml --endpoints {}", cluster.member(1).addr),
    )?;
    until_rows(&client, "SELECT 1 FROM cluster_metrics WHERE name = 't_bucket' LIMIT 1", 1).await?;
    client.query("CREATE SAMPLE").await?;
    publish(false)?;
    until_rows(&client, "SELECT 1 FROM cluster_metrics WHERE name = 't_bucket' AND value > 0 LIMIT 1", 1).await?;
    client.query("CREATE SAMPLE").await?;

    let scrape = format!(
        "{{job_name: t, scrape_interval: 1s, metrics_path: /metrics.txt, static_configs: [{{targets: ['{site}']}}]}}"
    );
    std::fs::write(format!("{dir}/prometheus.yml"), format!("scrape_configs: [{scrape}]"))?;
    let arguments =
        format!("--config.file {dir}/prometheus.yml --storage.tsdb.path {dir}/tsdb --web.listen-address {prometheus}");
    let _prometheus = start(Path::new("prometheus"), "prometheus", arguments)?;

    let mut numbers = 0;
    for fraction in [0.0, 0.01, 0.25, 0.5, 0.9, 0.99, 1.0] {
        let expected = until("Prometheus has scraped", async || ask_prometheus(&prometheus, fraction)).await?;
        for source in ["cluster_metrics", "totals('metrics', 1, NOW(6))", "rates('metrics', 1, NOW(6), NULL)"] {
            let sql = format!(
                "SELECT labels->>'$.c' AS c, HISTOGRAM_QUANTILE({fraction}, labels->>'$.le', value) AS q FROM {source} \
                 WHERE name = 't_bucket' GROUP BY c"
            );
            let result = client.query(&sql).await?;
            assert_eq!((result.rows().count(), expected.len()), (HISTOGRAMS, HISTOGRAMS), "{sql}");
            for row in result.rows() {
                let (case, own): (String, Option<f64>) = (row.get("c")?, row.get("q")?);
                let is_equal = own.map_or(expected[&case].is_nan(), |own| (own - expected[&case]).abs() < 1e-9);
                assert!(is_equal, "{sql}: histogram {case} has {own:?} instead of {}", expected[&case]);
                numbers += usize::from(own.is_some());
            }
        }
    }
    assert!(numbers > 15 * HISTOGRAMS, "only {numbers} results are numbers");
    Ok(())
}
