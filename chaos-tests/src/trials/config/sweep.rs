//! Changes each dynamic setting and rolls it back. Whatever is not restored must be named by the change's state.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use rand::prelude::*;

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
    about: "changes and rolls back every dynamic setting of real servers",
    cases: &[
        case!(Area 200 ten_postgres_settings),
        case!(Manual 3600 postgres),
        case!(Manual 3600 mysql),
        case!(Manual 3600 mariadb),
        case!(Manual 3600 redis),
    ],
};

async fn ten_postgres_settings(seed: u64) -> anyhow::Result<()> {
    run(Kind::Postgres, seed, 10).await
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
    restored: usize,
    /// The settings whose change left a difference, or was reported as failed.
    exceptions: BTreeSet<String>,
    /// Each report that the server has contradicted.
    untruths: Vec<String>,
}

/// Takes up to `count` settings, in an order that the seed decides.
async fn run(kind: Kind, seed: u64, count: usize) -> anyhow::Result<()> {
    let fleet = Fleet::start(Layout::of(kind, 1, 0)).await?;
    fleet.client.query("ALTER HISTORY OFF").await?;
    let mut changes = Vec::from_iter(second_values::derive(kind, &fleet.servers[0]).await?);
    changes.shuffle(&mut StdRng::seed_from_u64(seed));
    changes.truncate(count);
    let initial = Settings::read(kind, &fleet.servers[0]).await?;
    let settings = initial.clone();
    let mut sweep = Sweep { fleet, settings, restored: 0, exceptions: BTreeSet::new(), untruths: Vec::new() };
    for (key, value) in &changes {
        sweep.change(key, value).await.map_err(|error| error.context(format!("{key} = {value}")))?;
    }

    let Sweep { mut fleet, restored, exceptions, mut untruths, .. } = sweep;
    fleet.restart_server(0).await?;
    let mut differences = initial.differences(&Settings::read(kind, &fleet.servers[0]).await?);
    differences.retain(|key, _| !exceptions.contains(key));
    untruths.extend((!differences.is_empty()).then(|| format!("after the final restart: {differences:?}")));
    let (tried, rejected) = (changes.len(), changes.len() - restored - exceptions.len());
    print_line(&format!("{tried} settings: {restored} restored, {rejected} rejected, exceptions: {exceptions:?}"));
    Violation::Lost.ensure(untruths.is_empty(), || untruths.join("\n"))?;
    ensure!(2 * restored > tried, "too few of the derived values were applied");
    Ok(())
}

impl Sweep {
    async fn change(&mut self, key: &str, value: &str) -> anyhow::Result<()> {
        let kind = self.fleet.layout.kind;
        let path = self.fleet.servers[0].path(changed_file(kind));
        let file = if std::fs::exists(&path)? { Some(std::fs::read(&path)?) } else { None };
        let change = Outcome::of_statement(&self.fleet.client, &format!("SET CONFIG db `{key}` = '{value}'")).await?;
        let is_rejected = change.state == "rejected" || change.state == "refused";
        let outcome = if is_rejected {
            change
        } else {
            self.check_applied(key, &change).await;
            Outcome::of_statement(&self.fleet.client, &format!("ROLLBACK CHANGE {}", change.id)).await?
        };
        let report = format!("{key} = {value}: the {} is {outcome}", if is_rejected { "change" } else { "rollback" });
        let differences = match Settings::read(kind, &self.fleet.servers[0]).await {
            Ok(now) => self.settings.differences(&now),
            Err(error) => BTreeMap::from([(key.to_owned(), format!("the server cannot be read: {error:#}"))]),
        };
        if differences.is_empty() && is_rejected {
            print_line(&report);
            return Ok(());
        }
        if differences.is_empty() && outcome.state == "applied" {
            self.restored += 1;
            return Ok(());
        }
        print_line(&format!("exception: {report}; the server says {differences:?}"));
        self.exceptions.insert(key.to_owned());
        let error = outcome.error.to_lowercase();
        let is_named = !is_rejected && differences.keys().all(|key| error.contains(key.as_str()));
        if !is_named && outcome.state != "pending" {
            self.untruths.push(format!("{report}, but {differences:?}"));
        }
        self.repair(&path, file).await?;
        if outcome.state == "pending" {
            Outcome::of_change(&self.fleet.client, outcome.id).await?;
        }
        self.settings = Settings::read(kind, &self.fleet.servers[0]).await?;
        Ok(())
    }

    /// An applied value must be in effect, and be persisted unless there is a warning.
    async fn check_applied(&mut self, key: &str, change: &Outcome) {
        // A value that keeps this client out is in effect too.
        let Ok(now) = Settings::read(self.fleet.layout.kind, &self.fleet.servers[0]).await else { return };
        let is_running = now.running.get(key) != self.settings.running.get(key);
        let is_persisted = now.persisted != self.settings.persisted;
        if change.state == "applied" && !(is_running && (is_persisted || !change.error.is_empty())) {
            self.untruths.push(format!("{key} is {change}, but running: {is_running}, persisted: {is_persisted}"));
        }
    }

    /// Restarts the server with its earlier file, so that an exception cannot affect the next settings.
    async fn repair(&mut self, path: &str, file: Option<Vec<u8>>) -> anyhow::Result<()> {
        self.fleet.servers[0].stop()?;
        match file {
            Some(bytes) => std::fs::write(path, bytes)?,
            None if std::fs::exists(path)? => std::fs::remove_file(path)?,
            None => {}
        }
        self.fleet.start_server(0).await
    }
}
