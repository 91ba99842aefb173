//! Changes each setting and rolls it back, first at once and then after a restart. The change's state must name whatever
//! is not restored, and must warn unless the server starts with the value.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use rand::prelude::*;
use tokio::runtime::Handle;

use super::fleet::{Fleet, Layout};
use super::second_values;
use super::settings::{Settings, changed_file};
use super::verdicts::Outcome;
use crate::harness::databases::Kind;
use crate::harness::host::print_line;
use crate::trials::trial::{Trial, case};
use crate::violation::Violation;

pub(in crate::trials) const TRIAL: Trial = Trial {
    name: "config-sweep",
    about: "changes and rolls back every setting of real servers, with and without a restart",
    cases: &[
        case!(Area 200 ten_postgres_settings),
        case!(Manual 3600 sample_of_mysql),
        case!(Manual 3600 sample_of_mariadb),
        case!(Manual 3600 postgres),
        case!(Manual 14400 mysql),
        case!(Manual 7200 mariadb),
        case!(Manual 3600 redis),
    ],
};

/// The number of changes from which the share of warnings is judged.
const SAMPLE: usize = 150;

/// A sweep mostly waits for its servers to stop and start.
const SERVERS_MAX: usize = 5;

/// The fewest changes for which another server pays off.
const SHARE_MIN: usize = 30;

async fn ten_postgres_settings(seed: u64) -> anyhow::Result<()> {
    run(Kind::Postgres, seed, 10).await
}

async fn sample_of_mysql(seed: u64) -> anyhow::Result<()> {
    run(Kind::Mysql, seed, SAMPLE).await
}

async fn sample_of_mariadb(seed: u64) -> anyhow::Result<()> {
    run(Kind::Mariadb, seed, SAMPLE).await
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

struct Sweep {
    fleet: Fleet,
    /// The server's settings before the next change.
    settings: Settings,
    /// The contents of the files that a change may write, before the next one.
    files: Vec<(String, Option<Vec<u8>>)>,
    results: Results,
}

#[derive(Default)]
struct Results {
    /// The changes that were restored without a restart.
    restored: usize,
    /// The changes with which the server started, and how many of them had called that untested.
    harmless: usize,
    untested: usize,
    /// The settings whose change left a difference, or was reported as failed.
    exceptions: BTreeSet<String>,
    /// Each report that the server has contradicted.
    untruths: Vec<String>,
    /// The error of each share that ended early.
    failures: Vec<String>,
}

impl Results {
    fn merged(mut self, other: Self) -> Self {
        self.restored += other.restored;
        self.harmless += other.harmless;
        self.untested += other.untested;
        self.exceptions.extend(other.exceptions);
        self.untruths.extend(other.untruths);
        self.failures.extend(other.failures);
        self
    }
}

/// Takes up to `count` changes, in an order that the seed decides. Several servers share them.
async fn run(kind: Kind, seed: u64, count: usize) -> anyhow::Result<()> {
    let first = Fleet::start(Layout::packaged(kind)).await?;
    let mut changes = Vec::from_iter(second_values::derive(kind, &first.servers[0]).await?);
    changes.shuffle(&mut StdRng::seed_from_u64(seed));
    changes.truncate(count);
    let (tried, mut first) = (changes.len(), Some(first));
    let start = |share: &[(String, String)]| {
        let (share, fleet) = (share.to_vec(), first.take());
        // The harness blocks while a server stops.
        tokio::task::spawn_blocking(move || Handle::current().block_on(sweep(kind, fleet, &share)))
    };
    let shares = changes.chunks(tried.div_ceil(SERVERS_MAX).max(SHARE_MIN));
    let results: Vec<Results> = try_join_all(shares.map(start)).await?.into_iter().collect::<anyhow::Result<_>>()?;

    let Results { restored, harmless, untested, exceptions, untruths, failures } =
        results.into_iter().fold(Results::default(), Results::merged);
    print_line(&format!(
        "{tried} changes: {restored} restored, {harmless} harmless after a restart, {untested} of those called \
         untested; exceptions: {exceptions:?}"
    ));
    Violation::Lost.ensure(untruths.is_empty(), || untruths.join("\n"))?;
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    ensure!(3 * restored > tried, "too few of the derived values were applied");
    ensure!(tried < SAMPLE || 10 * untested <= harmless, "too many harmless changes have a warning");
    Ok(())
}

/// Takes one share of the changes. It starts a fleet unless it is given one.
async fn sweep(kind: Kind, fleet: Option<Fleet>, changes: &[(String, String)]) -> anyhow::Result<Results> {
    let fleet = match fleet {
        Some(fleet) => fleet,
        None => Fleet::start(Layout::packaged(kind)).await?,
    };
    fleet.client.query("ALTER HISTORY OFF").await?;
    let settings = Settings::read(kind, &fleet.servers[0]).await?;
    let mut sweep = Sweep { fleet, settings, files: Vec::new(), results: Results::default() };
    for (key, value) in changes {
        if let Err(error) = sweep.change(key, value).await {
            let failure = format!("a share of the sweep has ended: {key} = {value}: {error:#}");
            print_line(&failure);
            sweep.results.failures.push(failure);
            break;
        }
    }
    Ok(sweep.results)
}

impl Sweep {
    async fn change(&mut self, key: &str, value: &str) -> anyhow::Result<()> {
        self.save_files()?;
        let (name, statement) = (format!("{key} = '{value}'"), format!("SET CONFIG db `{key}` = '{value}'"));
        let change = Outcome::of_statement(&self.fleet.client, &statement).await?;
        if change.state == "rejected" || change.state == "refused" {
            print_line(&format!("{name}: the change is {change}"));
            return self.check_restored(key, &format!("{name}: the change"), change).await.map(drop);
        }
        self.check_applied(key, value, &change).await;
        let rollback = self.roll_back(&change).await?;
        if !self.check_restored(key, &format!("{name}: the rollback"), rollback).await? {
            return Ok(());
        }
        self.results.restored += 1;

        let change = Outcome::of_statement(&self.fleet.client, &statement).await?;
        if !self.check_restart(key, &name, &change).await? {
            return self.repair().await;
        }
        let rollback = self.roll_back(&change).await?;
        // A start derives some values from others.
        if !self.differences(key).await.is_empty() {
            self.fleet.restart_server(0).await.with_context(|| format!("the rollback is {rollback}"))?;
        }
        self.check_restored(key, &format!("{name}: the rollback after a restart"), rollback).await.map(drop)
    }

    fn contradict(&mut self, report: String) {
        print_line(&format!("untrue: {report}"));
        self.results.untruths.push(report);
    }

    async fn roll_back(&self, change: &Outcome) -> anyhow::Result<Outcome> {
        Outcome::of_statement(&self.fleet.client, &format!("ROLLBACK CHANGE {}", change.id)).await
    }

    async fn read(&self) -> anyhow::Result<Settings> {
        Settings::read(self.fleet.layout.kind, &self.fleet.servers[0]).await
    }

    async fn differences(&self, key: &str) -> BTreeMap<String, String> {
        match self.read().await {
            Ok(now) => self.settings.differences(&now),
            Err(error) => BTreeMap::from([(key.to_owned(), format!("the server cannot be read: {error:#}"))]),
        }
    }

    /// An applied value must be in effect, and be persisted unless there is a warning.
    async fn check_applied(&mut self, key: &str, value: &str, change: &Outcome) {
        // A value that keeps this client out is in effect too.
        let Ok(now) = self.read().await else { return };
        let is_running = now.running.get(key) != self.settings.running.get(key);
        let is_persisted = now.persisted != self.settings.persisted || !change.error.is_empty();
        // A text may be another spelling of the earlier value.
        let is_distinct = value.parse::<u64>().is_ok_and(|number| number > 0) || ["on", "off"].contains(&value);
        if change.state == "applied" && if is_running { !is_persisted } else { is_distinct } {
            self.contradict(format!("{key} is {change}, but running: {is_running}, persisted: {is_persisted}"));
        }
    }

    /// Restarts the server, which must then have the value unless there is a warning. Returns whether it answers.
    async fn check_restart(&mut self, key: &str, name: &str, change: &Outcome) -> anyhow::Result<bool> {
        let changed = self.read().await;
        self.fleet.servers[0].stop()?;
        let has_started = self.fleet.start_server(0).await.is_ok() || self.fleet.servers[0].is_running();
        let harm = match (has_started, changed, self.read().await) {
            (false, ..) => Some("the server does not start".to_owned()),
            (true, Ok(changed), Ok(now)) if change.state == "applied" => {
                let mut lost = changed.differences(&now);
                lost.retain(|key, _| changed.running.get(key) != self.settings.running.get(key));
                (!lost.is_empty()).then(|| format!("{lost:?}"))
            }
            (true, _, Ok(now)) => {
                (now.running.get(key) == self.settings.running.get(key)).then(|| "it has its earlier value".to_owned())
            }
            (true, _, Err(_)) => {
                print_line(&format!("exception: {name} keeps this client out"));
                return Ok(false);
            }
        };
        let is_untested = change.error.contains("the next start is untested");
        match &harm {
            None => {
                self.results.harmless += 1;
                self.results.untested += usize::from(is_untested);
            }
            Some(harm) if change.error.is_empty() => self.contradict(format!("{name} is {change}, but {harm}")),
            Some(_) => {}
        }
        if harm.is_some() || !change.error.is_empty() {
            print_line(&format!("{name} is {change}; after a restart: {}", harm.as_deref().unwrap_or("harmless")));
        }
        Ok(has_started)
    }

    /// Returns whether the server has its earlier settings. Otherwise `outcome` must name the differences.
    async fn check_restored(&mut self, key: &str, what: &str, outcome: Outcome) -> anyhow::Result<bool> {
        let differences = self.differences(key).await;
        if differences.is_empty() && outcome.state != "failed" && outcome.state != "pending" {
            return Ok(true);
        }
        print_line(&format!("exception: {what} is {outcome}; the server says {differences:?}"));
        self.results.exceptions.insert(key.to_owned());
        let error = outcome.error.to_lowercase();
        let is_named = outcome.state != "rejected" && differences.keys().all(|key| error.contains(key.as_str()));
        if !is_named && outcome.state != "pending" {
            self.contradict(format!("{what} is {outcome}, but {differences:?}"));
        }
        self.repair().await?;
        if outcome.state == "pending" {
            Outcome::of_change(&self.fleet.client, outcome.id).await?;
            self.repair().await?;
        }
        Ok(false)
    }

    fn save_files(&mut self) -> anyhow::Result<()> {
        self.files.clear();
        for file in [changed_file(self.fleet.layout.kind), "my.cnf"] {
            let path = self.fleet.servers[0].path(file);
            let bytes = if std::fs::exists(&path)? { Some(std::fs::read(&path)?) } else { None };
            self.files.push((path, bytes));
        }
        Ok(())
    }

    /// Restarts the server with its earlier files, so that an exception cannot affect the next settings.
    async fn repair(&mut self) -> anyhow::Result<()> {
        // Some values keep a server from shutting down. It is then killed.
        if self.fleet.servers[0].is_running()
            && let Err(error) = self.fleet.servers[0].stop()
        {
            print_line(&format!("the server did not shut down: {error}"));
        }
        for (path, bytes) in &self.files {
            match bytes {
                Some(bytes) => std::fs::write(path, bytes)?,
                None if std::fs::exists(path)? => std::fs::remove_file(path)?,
                None => {}
            }
        }
        self.fleet.start_server(0).await?;
        self.settings = self.read().await?;
        Ok(())
    }
}
