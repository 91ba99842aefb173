//! The actions and checks from which `faults` and `starts` build their cases.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::fleet::{Fleet, Layout, guarded, requests};
use super::settings::{Settings, trace_of_writes};
use super::verdicts::{Outcome, until_alerted, until_rolled_back};
use crate::harness::cluster::{Process, WAIT_TIMEOUT, until_in};
use crate::harness::host::print_line;
use crate::harness::query::{first, reaches};
use crate::harness::rollouts::{until_rows, until_state};
use crate::trials::session::Session;

/// A number identifies a server. The primaries come first, and the first one is the canary among them.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// An administrator runs a statement on each primary.
    Admin(&'static str),
    /// An administrator appends a line to a file of each primary. `{dir}` stands for the server's directory.
    Append(&'static str, &'static str),
    Stop(usize),
    Start(usize),
    Restart(usize),
    AddStandby,
    ReconnectPools,
    /// Restarts the agent with this database account.
    RunAgentAs(&'static str),
    /// Lets an outage last for some seconds, or gives a wrong action the time to happen.
    Wait(u64),

    /// Reads the servers' settings, and starts `SET CONFIG db …`. Later steps refer to this change.
    Set(&'static str),
    /// Like `Set`, with the usual `ROLLOUT` clause.
    RollOut(&'static str),
    /// Runs a statement such as `PAUSE CHANGE`, with the change's ID appended.
    Control(&'static str),
    /// Rolls the change back, and checks that the servers have their earlier settings.
    RollBack,
    /// From now on, the replica is frozen for three quarters of the time.
    OverloadUnum,
    KillUnum,
    StartUnum,
    BackUp,
    /// Replaces the cluster with the backup. Later steps refer to the change that is then held.
    Restore,

    /// The change ends in this state.
    Ends(&'static str),
    /// The change is applied without a warning.
    EndsQuietly,
    /// The last state has no warning.
    IsQuiet,
    /// A file of the first primary has this text.
    Holds(&'static str, &'static str),
    /// The rollout reaches a state with this prefix.
    Reaches(&'static str),
    /// The rollout raises an alert.
    Alerts,
    /// The guard stops the rollout with an alert, and so many primaries were written to. After the rollback, all
    /// servers have their earlier settings, and the application can log in and write.
    StopsAfter(usize),
    /// The last state has this in its reason.
    Says(&'static str),
    /// A server comes to answer a statement with this value.
    Answers(usize, &'static str, &'static str),
    /// `cluster_config` comes to show this key and value for the first primary.
    Publishes(&'static str, &'static str),
}

struct Run {
    /// The script that keeps freezing the replica.
    overload: Option<Process>,
    /// The replica of a restored cluster.
    restored: Option<Process>,
    fleet: Fleet,
    change: u64,
    /// The change's first key.
    key: String,
    /// Each server's settings and its trace of writes, from before the change.
    before: Vec<(Settings, String)>,
    state: String,
}

pub(super) async fn run(layout: Layout, steps: &[Step]) -> anyhow::Result<()> {
    let fleet = Fleet::start(layout).await?;
    let mut run = Run {
        overload: None,
        restored: None,
        fleet,
        change: 0,
        key: String::new(),
        before: Vec::new(),
        state: String::new(),
    };
    for step in steps {
        run.take(*step).await.with_context(|| format!("at {step:?}"))?;
    }
    Ok(())
}

impl Run {
    async fn take(&mut self, step: Step) -> anyhow::Result<()> {
        let (Layout { kind, primaries, .. }, id) = (self.fleet.layout, self.change);
        match step {
            Step::Admin(statement) => {
                for server in &self.fleet.servers[..primaries] {
                    server.query(statement)?;
                }
            }
            Step::Append(file, line) => {
                for server in &self.fleet.servers[..primaries] {
                    let mut file = std::fs::File::options().create(true).append(true).open(server.path(file))?;
                    writeln!(file, "{}", line.replace("{dir}/", &server.path("")))?;
                }
            }
            Step::Stop(index) => self.fleet.servers[index].stop()?,
            Step::Start(index) => self.fleet.start_server(index).await?,
            Step::Restart(index) => self.fleet.restart_server(index).await?,
            Step::AddStandby => self.fleet.add_standby().await?,
            Step::ReconnectPools => self.fleet.reconnect_pools(),
            Step::RunAgentAs(user) => {
                self.fleet.user = Some(user);
                self.fleet.restart_agent(None)?;
            }
            Step::Wait(seconds) => tokio::time::sleep(Duration::from_secs(seconds)).await,
            Step::Set(assignments) => self.set(assignments).await?,
            Step::RollOut(assignments) => self.set(&guarded(assignments)).await?,
            Step::Control(statement) => drop(self.fleet.client.query(&format!("{statement} {id}")).await?),
            Step::RollBack => {
                let outcome = Outcome::of_statement(&self.fleet.client, &format!("ROLLBACK CHANGE {id}")).await?;
                self.note(outcome.to_string());
                ensure!(outcome.state == "applied" || outcome.state == "needs restart", "the rollback is {outcome}");
                self.verify_restored().await?;
            }
            Step::OverloadUnum => {
                let (replica, log) =
                    (self.fleet.cluster.process(1)?.id(), self.fleet.cluster.dir().join("overload.log"));
                let script = format!("while kill -STOP {replica}; do sleep 0.3; kill -CONT {replica}; sleep 0.1; done");
                self.overload = Some(Process::spawn("sh".as_ref(), &["-c".to_owned(), script], &log)?);
            }
            Step::KillUnum => self.fleet.cluster.kill(1)?,
            Step::StartUnum => self.fleet.start_replica(1).await?,
            Step::BackUp => {
                let saved = self.fleet.cluster.unum(&["backup", "save", &self.backup_file()])?;
                ensure!(saved.code == Some(0), "{saved:?}");
            }
            Step::Restore => self.restore().await?,
            Step::Ends(state) => {
                let outcome = Outcome::of_change(&self.fleet.client, id).await?;
                self.note(outcome.to_string());
                ensure!(outcome.state == state, "the change is {outcome}");
            }
            Step::EndsQuietly => {
                let outcome = Outcome::of_change(&self.fleet.client, id).await?;
                self.note(outcome.to_string());
                ensure!(self.state == "applied", "the change is {outcome}");
            }
            Step::IsQuiet => ensure!(!self.state.contains('('), "the state is {}", self.state),
            Step::Holds(file, text) => {
                let contents = std::fs::read_to_string(self.fleet.servers[0].path(file))?;
                ensure!(contents.contains(text), "{file} has:\n{contents}");
            }
            Step::Reaches(prefix) => {
                let state = until_state(&self.fleet.client, id, &[prefix]).await?;
                self.note(state);
                ensure!(self.state.starts_with(prefix), "the rollout is {}", self.state);
            }
            Step::Alerts => until_alerted(&self.fleet.client, id).await?,
            Step::StopsAfter(count) => self.stops_after(count).await?,
            Step::Says(text) => ensure!(self.state.contains(text), "the state is {}", self.state),
            Step::Answers(index, statement, expected) => {
                let port = self.fleet.servers[index].port;
                let answers = until_in(2 * WAIT_TIMEOUT, "the server has the value", async || {
                    let mut session = Session::of_admin(kind, port).await.ok()?;
                    (session.value(statement).await.ok()? == expected).then_some(())
                });
                answers.await?;
            }
            Step::Publishes(key, value) => {
                let sql = format!("SELECT value FROM cluster_config WHERE node_id = 'p1' AND `key` = '{key}'");
                reaches(&self.fleet.client, &sql, &[value]).await?;
            }
        }
        Ok(())
    }

    fn note(&mut self, state: String) {
        print_line(&format!("{}: {state}", self.key));
        self.state = state;
    }

    async fn set(&mut self, assignments: &str) -> anyhow::Result<()> {
        let kind = self.fleet.layout.kind;
        self.key = assignments.split(' ').next().unwrap_or_default().replace('`', "");
        self.before.clear();
        // A server that is stopped has no earlier settings, and nothing can then be verified.
        if self.fleet.servers.iter().all(|server| server.process_id().is_some()) {
            for server in &self.fleet.servers {
                self.before
                    .push((Settings::read(kind, server).await?, trace_of_writes(kind, server, &self.key).await?));
            }
        }
        if assignments.contains(" ROLLOUT ") {
            self.fleet.until_baseline().await?;
        }
        self.change = first(&self.fleet.client, &format!("SET CONFIG db {assignments}"), "change_id").await?;
        Ok(())
    }

    async fn verify_restored(&self) -> anyhow::Result<()> {
        ensure!(!self.before.is_empty(), "the earlier settings were not read");
        for (server, (settings, _)) in self.fleet.servers.iter().zip(&self.before) {
            settings.verify(self.fleet.layout.kind, server, &self.state).await?;
        }
        Ok(())
    }

    async fn stops_after(&mut self, count: usize) -> anyhow::Result<()> {
        let verdict = until_rolled_back(&self.fleet.client, self.change).await?;
        self.note(verdict);
        self.verify_restored().await?;
        let (Layout { kind, primaries, .. }, mut reached) = (self.fleet.layout, 0);
        for (server, (_, trace)) in self.fleet.servers[..primaries].iter().zip(&self.before) {
            reached += usize::from(trace_of_writes(kind, server, &self.key).await? != *trace);
            let mut session = Session::of_application(kind, server.port).await?;
            session.rows(requests(kind)[0]).await.context("the application cannot write")?;
        }
        ensure!(reached == count, "the change reached {reached} primaries, and is {}", self.state);
        Ok(())
    }

    fn backup_file(&self) -> String {
        self.fleet.cluster.dir().join("backup").display().to_string()
    }

    async fn restore(&mut self) -> anyhow::Result<()> {
        let file = self.backup_file();
        self.fleet.kill_agent();
        self.fleet.cluster.kill(1)?;
        let cluster = &self.fleet.cluster;
        let data_dir = cluster.member(1).data_dir.display().to_string();
        let members = format!("--initial-cluster={}", cluster.initial_cluster());
        std::fs::remove_dir_all(&data_dir)?;
        let restored = cluster.run_offline(&["restore", &file, "--id", "1", "--data-dir", &data_dir, &members])?;
        ensure!(restored.stdout.contains("RESUME CHANGE"), "the command does not warn: {restored:?}");
        let mut args = cluster.serve_args(1);
        args.retain(|arg| arg != "--single");
        args.push(members);
        self.restored = Some(Process::spawn(&cluster.program()?, &args, &cluster.dir().join("restored.log"))?);
        // A client refuses a cluster with another ID.
        self.fleet.client = cluster.client_of_all()?;
        let held = "SELECT id FROM config_changes WHERE state = 'held'";
        let log = || self.restored.as_ref().map(Process::log).unwrap_or_default();
        until_rows(&self.fleet.client, held, 1).await.with_context(log)?;
        self.change = first(&self.fleet.client, held, "id").await?;
        self.fleet.restart_agent(None)
    }
}
