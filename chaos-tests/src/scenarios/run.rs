//! The scenario runner: starts a cluster and a workload, injects faults and checks the history.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};

use super::scenario::{Requirement, Scenario, Step};
use crate::checker;
use crate::checker::Verdict;
use crate::faults::{Active, Fault, Group, Installed, RECOVERY};
use crate::harness::cluster::{Cluster, Setup, WAIT_TIMEOUT, until};
use crate::harness::host::ToolFailed;
use crate::op_log::{Action, Operation, Outcome};
use crate::run_report::{Coverage, Report};
use crate::workload::{Traffic, User};

/// Writes must resume within this time after the last fault ends (invariant I10).
const HEALED_WITHIN: Duration = Duration::from_secs(10);

/// Maximum pause between episodes. Recovery and quiet periods are part of the test.
const QUIET_MAX: Duration = Duration::from_millis(1500);

/// Maximum pause between the faults of an episode.
const GAP_MAX: Duration = Duration::from_millis(700);

/// How long traffic continues after the final recovery, so that the final state is checked too.
const FINAL_TRAFFIC: Duration = Duration::from_millis(500);

/// Options for one run of a scenario.
#[derive(Debug, Clone)]
pub struct Options {
    /// The length of the run.
    pub time: Duration,
    /// The random seed for faults and traffic.
    pub seed: u64,
    /// The server: `unumd`, or a build of it with planted bugs.
    pub unumd: String,
    /// Environment of the server.
    pub env: Vec<(String, String)>,
    /// Enables authentication, with passwords for clients, and encryption at rest.
    pub secured: bool,
    /// Where to save the replicas' logs if the run fails.
    pub logs: Option<PathBuf>,
}

impl Options {
    /// Default options, with the regular `unumd`.
    pub fn new(time: Duration, seed: u64) -> Self {
        Self { time, seed, unumd: "unumd".to_owned(), env: Vec::new(), secured: false, logs: None }
    }
}

impl Scenario {
    /// Runs the scenario on a new cluster and checks its history. A failure to recover is reported as a finding.
    ///
    /// # Errors
    /// Fails if the cluster cannot be set up.
    pub async fn run(&self, options: &Options) -> anyhow::Result<(Report, Vec<Operation>)> {
        let mut run = self.start(options).await?;
        // A server with a planted bug may answer before it knows any replica.
        let term_before = until("a term is known", async || run.cluster.term().await.ok()).await?;
        let started = Instant::now();
        if let Err(error) = run.inject_and_recover(options.time).await {
            run.found.record_abort(&error);
        }
        // Skip the final checks if the run has already failed.
        let whole = run.found.wrong.is_empty() && !run.found.tool_failed;
        let lead_changes = if whole { run.count_new_terms(term_before).await } else { 0 };
        let seconds = started.elapsed().as_secs();
        let Run { cluster, traffic, mut found, .. } = run;
        let history = traffic.stop().await?;
        let mut covered = Coverage::of(&history);
        covered.snapshots_installed = snapshots_installed(&cluster);
        covered.lead_changes = lead_changes;
        if whole {
            found.wrong.extend(cluster.verify_equal_states().await.err().map(|error| format!("{error:#}")));
        }
        let verdict = self.judge(&history, &covered, &mut found);
        if let Some(dir) = options.logs.as_ref().filter(|_| verdict != Verdict::Valid) {
            cluster.keep_logs(dir)?;
        }
        let report = Report {
            scenario: self.name.to_owned(),
            seed: options.seed,
            seconds,
            covered,
            faults: found.faults,
            kinds: found.kinds,
            skipped: found.skipped,
            healed_ms: found.healed_ms,
            valid: verdict == Verdict::Valid,
            verdict: verdict.to_string(),
        };
        Ok((report, history))
    }

    /// Starts the cluster and its workload.
    async fn start(&self, options: &Options) -> anyhow::Result<Run<'_>> {
        let rig = &self.rig;
        let mut cluster = Cluster::prepare_with(Setup {
            size: rig.voters,
            config: rig.config.to_owned(),
            hosts: rig.hosts,
            disk_mib: rig.disks.then_some(DISK_MIB),
            certificates: options.secured,
            encrypted: options.secured,
            clocks: rig.clocks,
            unumd: options.unumd.clone(),
            env: options.env.clone(),
        })?;
        cluster.start_all().await?;
        for _ in 0..rig.learners {
            let id = cluster.next_id();
            cluster.join(id)?;
            cluster.wait_until_answers(id).await?;
        }
        let replicas: Vec<(u64, String)> = cluster.members.iter().map(|m| (m.id, m.addr.clone())).collect();
        let user = user(&cluster).await?;
        let traffic = Traffic::start(&replicas, user.as_ref(), rig.workload, options.seed)?;
        let random = SmallRng::seed_from_u64(options.seed);
        Ok(Run { scenario: self, cluster, traffic, random, found: Observations::default() })
    }

    /// Combines the history's verdict, the run's other findings and the coverage requirements.
    fn judge(&self, history: &[Operation], covered: &Coverage, found: &mut Observations) -> Verdict {
        let mut verdict = checker::check(history);
        if !found.wrong.is_empty() {
            verdict = verdict.and(Verdict::Invalid(std::mem::take(&mut found.wrong)));
        }
        let mut missing = std::mem::take(&mut found.indeterminate);
        let mut want = |there: bool, without: &str| missing.extend((!there).then(|| without.to_owned()));
        want(covered.writes > 0, "no write was acknowledged");
        want(covered.reads > 0, "no read was answered");
        want(covered.watch_batches > 0, "no watch reported a change");
        want(self.steps.is_empty() || !found.faults.is_empty(), "no fault happened");
        missing.extend(self.must.iter().filter_map(|must| must.missing(covered, &found.kinds)));
        if missing.is_empty() { verdict } else { verdict.and(Verdict::Unknown(missing.join(", "))) }
    }
}

/// Creates an admin user if the cluster requires authentication.
pub(crate) async fn user(cluster: &Cluster) -> anyhow::Result<Option<User>> {
    let Some(authority) = &cluster.authority else { return Ok(None) };
    let (name, password) = ("chaos".to_owned(), "horse battery staple".to_owned());
    let client = cluster.client_of_all()?;
    client.query(&format!("CREATE USER {name} IDENTIFIED BY '{password}'")).await?;
    client.query(&format!("GRANT admin TO {name}")).await?;
    Ok(Some(User { name, password, trusted_ca: authority.trust_only()?, client_certificates: authority.operator()? }))
}

/// The disk size, which fits the store, its compaction and the reserve under this workload.
const DISK_MIB: u64 = 160;

struct Run<'a> {
    scenario: &'a Scenario,
    cluster: Cluster,
    traffic: Traffic,
    random: SmallRng,
    found: Observations,
}

/// Observations that are not part of the history.
#[derive(Debug, Default)]
struct Observations {
    faults: BTreeMap<String, u64>,
    kinds: BTreeMap<String, u64>,
    skipped: BTreeMap<String, u64>,
    /// The time from the end of each fault episode to the next acknowledged write.
    healed_ms: Vec<u64>,
    wrong: Vec<String>,
    /// Reasons why the run is inconclusive.
    indeterminate: Vec<String>,
    /// Whether an external tool failed. If so, a fault may still be active, and the cluster is not required to have
    /// recovered.
    tool_failed: bool,
}

impl Observations {
    /// Records an aborted run. A tool failure makes it inconclusive rather than invalid.
    fn record_abort(&mut self, error: &anyhow::Error) {
        self.tool_failed = error.chain().any(|cause| cause.is::<ToolFailed>());
        let findings = if self.tool_failed { &mut self.indeterminate } else { &mut self.wrong };
        findings.push(format!("{error:#}"));
    }
}

impl Run<'_> {
    /// Runs fault episodes for `time`, then waits for full recovery.
    async fn inject_and_recover(&mut self, time: Duration) -> anyhow::Result<()> {
        self.episodes(time).await?;
        self.wait_for_recovery().await
    }

    /// Returns the number of new terms, and records a violation if the term decreased.
    async fn count_new_terms(&mut self, term_before: u64) -> u64 {
        match self.cluster.term().await {
            Ok(term) if term >= term_before => return term - term_before,
            // A recovered cluster starts its own term count.
            Ok(_) if self.found.kinds.contains_key(RECOVERY) => {}
            Ok(term) => self.found.wrong.push(format!("the term went back from {term_before} to {term}")),
            Err(error) => self.found.wrong.push(format!("no replica reports the term: {error:#}")),
        }
        0
    }

    /// Whether a fault that the scenario requires has not been injected yet.
    fn lacks_required_fault(&self) -> bool {
        self.scenario
            .must
            .iter()
            .any(|must| matches!(must, Requirement::InjectFault(kind) if !self.found.kinds.contains_key(*kind)))
    }

    /// Runs fault episodes for `time`, or up to three times as long while a required fault is missing. Every step is
    /// used once before any is repeated.
    async fn episodes(&mut self, time: Duration) -> anyhow::Result<()> {
        let started = Instant::now();
        let mut turns: Vec<Step> = Vec::new();
        while started.elapsed() < if self.lacks_required_fault() { 3 * time } else { time } {
            tokio::time::sleep(QUIET_MAX.mul_f64(self.random.random())).await;
            if self.scenario.steps.is_empty() {
                continue;
            }
            let many = self.random.random_range(1..=self.scenario.at_once);
            let mut steps: Vec<Step> = Vec::new();
            for _ in 0..many {
                if turns.is_empty() {
                    turns = self.scenario.steps.to_vec();
                    turns.shuffle(&mut self.random);
                }
                let fits = |step: &Step| steps.iter().all(|other| other.fault.group() != step.fault.group());
                if let Some(place) = turns.iter().position(fits) {
                    steps.push(turns.swap_remove(place));
                }
            }
            // Start membership changes last, so that they run under the other faults.
            steps.sort_by_key(|step| step.fault.group());
            self.episode(&steps).await?;
        }
        Ok(())
    }

    /// Injects the faults in order, ends them and waits until writes succeed.
    async fn episode(&mut self, steps: &[Step]) -> anyhow::Result<()> {
        let mut active: Vec<(Step, u64, Active)> = Vec::new();
        for step in steps {
            if !active.is_empty() {
                tokio::time::sleep(GAP_MAX.mul_f64(self.random.random())).await;
            }
            let asked_us = self.traffic.recorder().now_us();
            let cut_off: Vec<u64> = active.iter().flat_map(|(.., fault)| fault.cut_off()).copied().collect();
            let begun = step.fault.begin(&mut self.cluster, &cut_off, &mut self.random).await;
            match begun.with_context(|| step.fault.to_string())? {
                Installed::Skipped(why) => {
                    if active.is_empty() && step.fault != Fault::TransferLeadership {
                        self.found.wrong.push(format!("{}: {why}; no violation was found", step.fault));
                    }
                    *self.found.skipped.entry(format!("{}: {why}", step.fault)).or_default() += 1;
                }
                Installed::Yes(fault) => {
                    *self.found.faults.entry(step.fault.to_string()).or_default() += 1;
                    *self.found.kinds.entry(step.fault.kind().to_owned()).or_default() += 1;
                    // If replicas must not answer during the fault, record it as active only from when it was fully
                    // installed. Record other faults from when their injection began.
                    let silent = step.no_majority || !fault.cut_off().is_empty();
                    let since_us = if silent { self.traffic.recorder().now_us() } else { asked_us };
                    active.push((*step, since_us, fault));
                    if step.fault.kind() == RECOVERY {
                        self.traffic.follow();
                    }
                }
            }
        }
        if active.is_empty() {
            return Ok(());
        }
        let hold = active.iter().map(|(step, ..)| step.hold).max().unwrap_or_default();
        tokio::time::sleep(hold.mul_f64(self.random.random_range(0.5..1.0))).await;
        let names: Vec<String> = active.iter().map(|(step, ..)| step.fault.to_string()).collect();
        // During a membership change, no replica counts as isolated, because the partition does not cut the links to
        // new members.
        let members_change = active.iter().any(|(step, ..)| step.fault.group() == Group::Members);
        let mut end_us = 0;
        for (step, begin_us, fault) in active {
            let cut_off = if members_change { &[] } else { fault.cut_off() };
            let cut_off = cut_off.iter().map(|id| self.cluster.member(*id).place).collect();
            let action = Action::Fault { name: step.fault.to_string(), no_majority: step.no_majority, cut_off };
            end_us = self.traffic.recorder().now_us();
            let outcome = Outcome::Done { end_us, revision: 0 };
            self.traffic.recorder().add(Operation { client: 0, begin_us, action, outcome });
            fault.end(&mut self.cluster).await.with_context(|| step.fault.to_string())?;
        }
        self.heal(&names.join(" with "), end_us).await
    }

    /// Waits until writes succeed and all replicas answer. Recovery time is measured from `end_us`.
    async fn heal(&mut self, after: &str, end_us: u64) -> anyhow::Result<()> {
        let written = until_written(&self.traffic, end_us).await;
        let healed_ms = written.map_err(|error| self.with_exit_logs(error).context(after.to_owned()))?;
        if u128::from(healed_ms) > HEALED_WITHIN.as_millis() {
            self.found.wrong.push(format!("{after}: the first write after {healed_ms} ms"));
        }
        self.found.healed_ms.push(healed_ms);
        for id in self.cluster.members.iter().map(|member| member.id).collect::<Vec<_>>() {
            let answers = self.cluster.wait_until_answers(id).await;
            answers.map_err(|error| self.with_exit_logs(error).context(after.to_owned()))?;
        }
        Ok(())
    }

    /// Adds the exit codes and logs of exited replicas to `error`.
    fn with_exit_logs(&mut self, error: anyhow::Error) -> anyhow::Error {
        let ids: Vec<u64> = self.cluster.members.iter().map(|member| member.id).collect();
        ids.into_iter().fold(error, |error, id| match self.cluster.ended(id) {
            Ok(Some((code, log))) => error.context(format!("replica {id} has ended with {code:?}:\n{log}")),
            _ => error,
        })
    }

    /// Waits until every replica answers, then lets the workload run briefly.
    async fn wait_for_recovery(&mut self) -> anyhow::Result<()> {
        for id in self.cluster.members.iter().map(|member| member.id).collect::<Vec<_>>() {
            self.cluster.wait_until_answers(id).await?;
        }
        tokio::time::sleep(FINAL_TRAFFIC).await;
        Ok(())
    }
}

/// Waits for an acknowledged write that began after `after_us`. Returns the delay in milliseconds.
pub(crate) async fn until_written(traffic: &Traffic, after_us: u64) -> anyhow::Result<u64> {
    let written = |operation: &Operation| match (&operation.action, operation.done()) {
        (Action::Write { .. }, Some((end_us, _))) if operation.begin_us >= after_us => Some(end_us),
        _ => None,
    };
    let look = async || traffic.recorder().least(written);
    let end_us = until("a write is acknowledged", look).await.context(format!("{} s", WAIT_TIMEOUT.as_secs()))?;
    Ok((end_us - after_us) / 1000)
}

/// The total number of Raft snapshots that the running replicas have installed since they started.
fn snapshots_installed(cluster: &Cluster) -> u64 {
    let of_one = |id: u64| cluster.metric(id, "unum_raft_snapshots_installed_total");
    // The metric is absent on replicas that never received a snapshot.
    cluster.members.iter().filter_map(|member| of_one(member.id)).sum::<f64>() as u64
}
