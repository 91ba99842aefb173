//! Kills the agent, the database or the leader at each step of a change. The reported state must end as the server's.

use std::time::Duration;

use anyhow::{Context, ensure};
use rand::prelude::*;

use super::fleet::{Fleet, Layout, harmless_key};
use super::settings::Settings;
use super::verdicts::{Outcome, until_rolled_back};
use crate::harness::cluster::{WAIT_TIMEOUT, until, until_in};
use crate::harness::databases::Kind;
use crate::harness::host::print_line;
use crate::harness::query::{first, reaches};
use crate::harness::rollouts::until_state;
use crate::trials::trial::{Trial, cannot_run, case};

pub(in crate::trials) const TRIAL: Trial = Trial {
    name: "config-crashes",
    about: "kills the agent, the database or the leader at each step of a configuration change",
    cases: &[
        case!(Area 300 one_kill_of_each_process),
        case!(Manual 2400 postgres),
        case!(Manual 2400 mysql),
        case!(Manual 2400 mariadb),
        case!(Manual 2400 redis),
        case!(Manual 1800 revert_without_unum),
    ],
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Agent,
    Database,
    Leader,
}

/// What the agent is doing when it stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Change,
    /// A change that is rolled back before the agent can report it.
    OvertakenChange,
    FailedCheck,
    Rollback,
}

const CHANGE_STEPS: &[&str] = &["read", "recorded", "set", "checked", "persisted", "unreported"];
const UNDO_STEPS: &[&str] = &["undo-recorded", "undo-written", "undone", "unreported"];
const REVERT_STEPS: &[&str] = &["expired", "undo-recorded", "undo-written", "undone"];

const STEPS: [(Work, &[&str]); 4] = [
    (Work::Change, CHANGE_STEPS),
    (Work::OvertakenChange, CHANGE_STEPS),
    (Work::FailedCheck, UNDO_STEPS),
    (Work::Rollback, UNDO_STEPS),
];

/// How long a killed process stays down. PostgreSQL cannot start until its old processes have exited.
const DOWN_MS_MIN: u64 = 500;
const DOWN_MS_MAX: u64 = 2_500;

async fn one_kill_of_each_process(seed: u64) -> anyhow::Result<()> {
    run(Kind::Redis, seed, 1).await
}

async fn postgres(seed: u64) -> anyhow::Result<()> {
    run(Kind::Postgres, seed, usize::MAX).await
}

async fn mysql(seed: u64) -> anyhow::Result<()> {
    run(Kind::Mysql, seed, usize::MAX).await
}

async fn mariadb(seed: u64) -> anyhow::Result<()> {
    run(Kind::Mariadb, seed, usize::MAX).await
}

async fn redis(seed: u64) -> anyhow::Result<()> {
    run(Kind::Redis, seed, usize::MAX).await
}

/// Kills each victim at up to `count` steps. The seed decides which ones, their order and the length of each outage.
async fn run(kind: Kind, seed: u64, count: usize) -> anyhow::Result<()> {
    let mut crashes = Crashes::start(Layout { replicas: 3, ..Layout::of(kind, 1, 0) }, seed).await?;
    crashes.fleet.client.query("ALTER HISTORY OFF").await?;
    let mut steps = Vec::new();
    for (work, names) in STEPS {
        steps.extend(names.iter().map(|name| (work, *name)));
    }
    let mut plan = Vec::new();
    for victim in [Victim::Agent, Victim::Database, Victim::Leader] {
        steps.shuffle(&mut crashes.random);
        plan.extend(steps.iter().take(count).map(|(work, step)| (victim, *work, *step)));
    }
    plan.shuffle(&mut crashes.random);
    for ((victim, work, step), value) in plan.into_iter().zip(200..) {
        let name = format!("{victim:?} killed at {step} of {work:?}");
        let outcome = crashes.interrupt(victim, work, step, value).await.context(name.clone())?;
        print_line(&format!("{name}: {outcome}"));
    }
    Ok(())
}

/// Each round waits a minute for the agent to give up on Unum.
async fn revert_without_unum(seed: u64) -> anyhow::Result<()> {
    let mut crashes = Crashes::start(Layout::of(Kind::Redis, 1, 0), seed).await?;
    for step in REVERT_STEPS {
        for victim in [Victim::Agent, Victim::Database] {
            let name = format!("{victim:?} killed at {step} of a revert");
            let verdict = crashes.interrupt_revert(victim, step).await.context(name.clone())?;
            print_line(&format!("{name}: {verdict}"));
        }
    }
    Ok(())
}

/// An assignment that the server adjusts, so that the agent must undo it.
fn adjusted(kind: Kind) -> &'static str {
    match kind {
        Kind::Mariadb | Kind::Mysql => "max_allowed_packet = 100000",
        Kind::Postgres => "autovacuum_work_mem = '32kB'",
        Kind::Redis => "hz = 1000",
    }
}

struct Crashes {
    fleet: Fleet,
    random: StdRng,
    /// The server's settings, to which every round returns.
    initial: Settings,
}

impl Crashes {
    async fn start(layout: Layout, seed: u64) -> anyhow::Result<Self> {
        cannot_run((!cfg!(debug_assertions)).then(|| "planted stops need a debug build".to_owned()))?;
        let fleet = Fleet::start(layout).await?;
        let initial = Settings::read(layout.kind, &fleet.servers[0]).await?;
        Ok(Self { fleet, random: StdRng::seed_from_u64(seed), initial })
    }

    async fn submit(&self, statement: &str) -> anyhow::Result<u64> {
        first(&self.fleet.client, statement, "change_id").await
    }

    async fn interrupt(&mut self, victim: Victim, work: Work, step: &str, value: u32) -> anyhow::Result<Outcome> {
        let kind = self.fleet.layout.kind;
        let key = harmless_key(kind);
        let mut statement = format!("SET CONFIG db `{key}` = {value}");
        match work {
            Work::Change | Work::OvertakenChange => {}
            Work::FailedCheck => statement = format!("SET CONFIG db {}", adjusted(kind)),
            Work::Rollback => {
                let change = Outcome::of_statement(&self.fleet.client, &statement).await?;
                ensure!(change.state == "applied", "the change is {change}");
                statement = format!("ROLLBACK CHANGE {}", change.id);
            }
        }
        self.fleet.restart_agent(Some(step))?;
        let mut id = self.submit(&statement).await?;
        self.until_agent_stops().await?;
        if work == Work::OvertakenChange {
            id = self.submit(&format!("ROLLBACK CHANGE {id}")).await?;
        }
        self.kill(victim).await?;

        let outcome = Outcome::of_change(&self.fleet.client, id).await?;
        let state = if work == Work::FailedCheck { "rejected" } else { "applied" };
        ensure!(outcome.state == state, "the change is {outcome}");
        if work == Work::Change {
            let mut changed = self.initial.clone();
            changed.running.insert(key.to_owned(), value.to_string());
            changed.persisted.insert(key.to_owned(), value.to_string());
            self.verify(&changed, &outcome.to_string()).await?;
            // The record must have survived too.
            let rollback = Outcome::of_statement(&self.fleet.client, &format!("ROLLBACK CHANGE {id}")).await?;
            ensure!(rollback.state == "applied", "the later rollback is {rollback}");
        }
        self.verify(&self.initial, &outcome.to_string()).await?;
        Ok(outcome)
    }

    async fn interrupt_revert(&mut self, victim: Victim, step: &str) -> anyhow::Result<String> {
        let kind = self.fleet.layout.kind;
        let key = harmless_key(kind);
        self.fleet.restart_agent(Some(step))?;
        self.fleet.until_baseline().await?;
        let id = self.submit(&format!("SET CONFIG db `{key}` = 200 ROLLOUT 100% BAKE 1h")).await?;
        let state = until_state(&self.fleet.client, id, &["baking"]).await?;
        ensure!(state.starts_with("baking"), "the rollout is {state}");
        self.fleet.cluster.kill(1)?;
        self.until_agent_stops().await?;
        self.kill(victim).await?;
        let is_reverted = async || {
            let now = Settings::read(kind, &self.fleet.servers[0]).await.ok()?;
            (now == self.initial).then_some(())
        };
        until("the value is reverted without Unum", is_reverted).await?;
        self.fleet.start_replica(1).await?;
        let verdict = until_rolled_back(&self.fleet.client, id).await?;
        self.verify(&self.initial, &verdict).await?;
        Ok(verdict)
    }

    async fn until_agent_stops(&self) -> anyhow::Result<()> {
        let agent = self.fleet.agent()?;
        let status = format!("/proc/{}/status", agent.id());
        let has_stopped = async || std::fs::read_to_string(&status).ok()?.contains("State:\tT").then_some(());
        until_in(2 * WAIT_TIMEOUT, "the agent stops at the step", has_stopped).await.with_context(|| agent.log())
    }

    /// Kills a process while the agent is stopped, and starts it again after the agent has continued without it.
    async fn kill(&mut self, victim: Victim) -> anyhow::Result<()> {
        let down = Duration::from_millis(self.random.random_range(DOWN_MS_MIN..DOWN_MS_MAX));
        match victim {
            Victim::Agent => self.fleet.restart_agent(None),
            Victim::Database => {
                self.fleet.servers[0].kill()?;
                self.fleet.agent()?.signal("CONT")?;
                tokio::time::sleep(down).await;
                self.fleet.start_server(0).await
            }
            Victim::Leader => {
                let leader = self.fleet.cluster.leader(1).await?;
                self.fleet.cluster.kill(leader)?;
                self.fleet.agent()?.signal("CONT")?;
                tokio::time::sleep(down).await;
                self.fleet.start_replica(leader).await
            }
        }
    }

    /// Checks that the server has the `expected` settings, and that Unum comes to show the same value.
    async fn verify(&self, expected: &Settings, report: &str) -> anyhow::Result<()> {
        let kind = self.fleet.layout.kind;
        expected.verify(kind, &self.fleet.servers[0], report).await?;
        let key = harmless_key(kind);
        let value = expected.running.get(key).context("the server lacks the setting")?;
        let published = format!("SELECT value FROM cluster_config WHERE `key` = '{key}'");
        reaches(&self.fleet.client, &published, &[value.as_str()]).await
    }
}
