//! The `service` scenario: a deploy, a crash, a drain and a helpful setting, all under traffic.

mod backend;
mod proxy;

use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep};
use unum_sdk::{Client, QueryResult};

use self::backend::Process;
pub(crate) use self::backend::run as run_backend;
use self::proxy::{Proxy, REQUESTS_PER_S};
use super::print_status;

const BACKENDS: [&str; 6] = ["shop_1", "shop_2", "shop_3", "shop_4", "shop_5", "shop_6"];

const OLD_VERSION: &str = "1.0";
const NEW_VERSION: &str = "2.0";

const PUSH_INTERVAL: Duration = Duration::from_secs(1);

const SAMPLE_INTERVAL_S: u64 = 2;

/// How long each stage of the rollout is observed. Its baseline is equally long.
const BAKE: Duration = Duration::from_secs(5 * SAMPLE_INTERVAL_S);

/// How long the traffic is counted while nothing changes.
const STEADY: Duration = Duration::from_secs(3);

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(180);

/// The backends and their proxy. The traffic continues after the scenario.
pub(super) struct Service {
    client: Client,
    endpoints: Vec<String>,
    proxy: Proxy,
    processes: Vec<Process>,
}

impl Service {
    pub(super) async fn start(client: &Client, endpoints: &[String]) -> anyhow::Result<Self> {
        print_status(&format!(
            "Scenario: a proxy follows {} backend processes, and sends them {REQUESTS_PER_S} requests a second without \
             retries. It takes about a minute.",
            BACKENDS.len()
        ));
        let client = client.clone().with_timeout(STATEMENT_TIMEOUT).with_user("deploy");
        // This returns once the new cluster has its initial feature level, which the following statements need.
        client.upgrade_status().await.context("cannot read the feature level")?;
        client.query("CREATE TABLE drained (backend VARCHAR(64) PRIMARY KEY)").await?;
        client.query(&format!("ALTER HISTORY INTERVAL {SAMPLE_INTERVAL_S} SECOND RETENTION 1 HOUR")).await?;

        let processes =
            BACKENDS.iter().map(|id| Process::start(endpoints, id, OLD_VERSION)).collect::<Result<_, _>>()?;
        let mut proxy = Proxy::start(endpoints)?;
        for id in BACKENDS {
            proxy.wait_for_route(id, true).await?;
        }
        proxy.start_traffic();
        Ok(Self { client, endpoints: endpoints.to_vec(), proxy, processes })
    }

    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        self.proxy.stop().await?;
        futures::future::try_join_all(self.processes.iter_mut().map(Process::stop)).await?;
        Ok(())
    }

    /// Plays the steps, and prints what each has measured.
    pub(super) async fn play(&mut self) -> anyhow::Result<()> {
        sleep(STEADY).await;
        self.deploy().await?;
        self.crash().await?;
        self.drain().await?;
        self.roll_out().await
    }

    async fn deploy(&mut self) -> anyhow::Result<()> {
        print_status(&format!("\nEach backend in turn is drained, and restarts with version {NEW_VERSION}."));
        for (index, id) in BACKENDS.into_iter().enumerate() {
            self.take_out(id).await?;
            self.processes[index].stop().await?;
            // A stopped node has no rows, so the route returns only with the new process.
            self.put_back(id).await?;
            self.restart(index).await?;
        }
        self.report("Deploy", "");
        Ok(())
    }

    async fn crash(&mut self) -> anyhow::Result<()> {
        let id = BACKENDS[0];
        print_status(&format!("\n{id} is killed."));
        sleep(STEADY).await;
        let killed_at = Instant::now();
        self.processes[0].kill().await?;
        self.proxy.wait_for_route(id, false).await?;
        let took = killed_at.elapsed().as_secs_f64();

        sleep(STEADY).await;
        self.restart(0).await?;
        self.report("Crash", &format!(" The proxy had dropped {id} after {took:.2} s."));
        Ok(())
    }

    async fn drain(&mut self) -> anyhow::Result<()> {
        let id = BACKENDS[1];
        print_status(&format!("\n{}", drain_statement(id)));
        let began = Instant::now();
        self.take_out(id).await?;
        let took = began.elapsed().as_secs_f64();

        let before = self.proxy.served_by(id);
        sleep(STEADY).await;
        let late = self.proxy.served_by(id) - before;
        self.put_back(id).await?;
        self.proxy.wait_for_route(id, true).await?;
        self.report("Drain", &format!(" {id} was unused after {took:.2} s, and then got {late} requests."));
        Ok(())
    }

    async fn roll_out(&mut self) -> anyhow::Result<()> {
        let statement = format!("SET CONFIG shop cache.enabled = true ROLLOUT 50%, 100% BAKE {}s WAIT", BAKE.as_secs());
        print_status(&format!("\n{statement}"));
        sleep(BAKE).await;
        self.execute(&statement).await?;
        self.report("Setting", "");

        let verdicts = self
            .execute(
                "SELECT r.verdict, v.summary FROM inspection.rollouts r JOIN inspection.rollout_verdicts v \
                 ON v.change_id = r.change_id WHERE v.is_decisive AND v.measure = 'time'",
            )
            .await?;
        let row = verdicts.rows().next().context("the rollout has no verdict")?;
        let (verdict, summary): (String, String) = (row.get("verdict")?, row.get("summary")?);
        print_status(&format!("Verdict: {verdict}: {summary}\n"));
        Ok(())
    }

    /// Drains a backend, and waits until its last request has ended.
    async fn take_out(&self, id: &str) -> anyhow::Result<()> {
        let revision = self.execute(&drain_statement(id)).await?.revision;
        self.proxy.wait_until_unused(id, revision).await
    }

    async fn put_back(&self, id: &str) -> anyhow::Result<()> {
        self.execute(&format!("DELETE FROM drained WHERE backend = '{id}'")).await.map(drop)
    }

    async fn restart(&mut self, index: usize) -> anyhow::Result<()> {
        self.processes[index] = Process::start(&self.endpoints, BACKENDS[index], NEW_VERSION)?;
        self.proxy.wait_for_route(BACKENDS[index], true).await
    }

    fn report(&self, step: &str, remark: &str) {
        let tally = self.proxy.take_tally();
        let total = tally.failed + tally.served_by.values().sum::<u64>();
        print_status(&format!("{step}: {} of {total} requests failed.{remark}", tally.failed));
    }

    async fn execute(&self, sql: &str) -> anyhow::Result<QueryResult> {
        self.client.query(sql).await.with_context(|| format!("{sql} failed"))
    }
}

fn drain_statement(id: &str) -> String {
    format!("INSERT INTO drained VALUES ('{id}')")
}
