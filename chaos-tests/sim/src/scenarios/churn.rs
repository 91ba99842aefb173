//! A fleet whose processes are deployed, crash, pause and lose their network, while its setting changes.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::time::sleep;
use unum_catalog::{NodeStatus, State};
use unum_chaos_tests::harness::cluster::until_in;
use unum_client::Client;
use unum_sim_kernel::{Host, Link};

use crate::cluster::Cluster;
use crate::faults::{random_time, rest_before};
use crate::fleet::{App, NEVER, NODE_TYPE, Run, SETTING};
use crate::observer::Observer;
use crate::presence::Presence;
use crate::trace;

/// The default push interval, and a short one.
const INTERVALS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(2)];

/// The time after the last fault in which every status must become right. It covers three TTLs at a raised pace.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Copy)]
enum Event {
    Stop,
    Kill,
    /// The process is killed, and another starts at once.
    Restart,
    PowerCut,
    /// A second process starts before the first stops.
    Standby,
    Pause,
    Unplug,
    ResetConnections,
}

const EVENTS: [Event; 8] = [
    Event::Stop,
    Event::Kill,
    Event::Restart,
    Event::PowerCut,
    Event::Standby,
    Event::Pause,
    Event::Unplug,
    Event::ResetConnections,
];

#[derive(Debug)]
pub(super) struct Churn {
    apps: Vec<App>,
    endpoints: Vec<String>,
    replicas: Vec<Host>,
    client: Client,
    observer: Observer,
    presence: Presence,
    random: StdRng,
    /// The setting's last requested value, and the last that the cluster has confirmed.
    requested: u64,
    confirmed: u64,
}

impl Churn {
    pub(super) fn start(cluster: &Cluster, size: u8, mut random: StdRng) -> anyhow::Result<Self> {
        let new_app = |number| {
            let interval = INTERVALS[usize::from(random.random_ratio(1, 4))];
            App { is_ephemeral: random.random_ratio(1, 4), ..App::new(number, interval) }
        };
        let (mut apps, endpoints) = (Vec::from_iter((1..=size).map(new_app)), cluster.endpoints());
        apps.iter_mut().for_each(|app| app.start(&endpoints));

        let replicas = cluster.hosts();
        let (client, observer, presence) = (cluster.client()?, cluster.observer.clone(), Presence::default());
        Ok(Self { apps, endpoints, replicas, client, observer, presence, random, requested: 0, confirmed: 0 })
    }

    pub(super) fn hosts(&self) -> Vec<Host> {
        self.apps.iter().map(|app| app.host).collect()
    }

    pub(super) async fn run_until(&mut self, end: Duration) -> anyhow::Result<()> {
        while rest_before(end, &mut self.random).await {
            if self.random.random_ratio(1, 4) {
                self.change_setting().await;
            } else {
                self.disturb().await?;
            }
            self.check_changes()?;
        }
        Ok(())
    }

    async fn change_setting(&mut self) {
        self.requested += 1;
        let sql = format!("SET CONFIG {NODE_TYPE} {SETTING} = {}", self.requested);
        match self.client.query(&sql).await {
            Ok(_) => self.confirmed = self.requested,
            Err(error) => tracing::info!("{sql}: {error}"),
        }
    }

    async fn disturb(&mut self) -> anyhow::Result<()> {
        let index = self.random.random_range(0..self.apps.len());
        let event = *EVENTS.choose(&mut self.random).context("no events")?;
        let (app, duration) = (&mut self.apps[index], random_time(&mut self.random, 0.01, 30.0));
        if app.running().next().is_none() {
            app.start(&self.endpoints);
            return Ok(());
        }

        tracing::info!("event: {event:?} of {} for {duration:.2?}", app.key);
        match event {
            Event::Stop => app.running().for_each(Run::stop),
            Event::Kill => app.running().for_each(Run::kill),
            Event::Restart => app.restart(&self.endpoints),
            Event::PowerCut => {
                app.host.power_off();
                app.running().for_each(Run::kill);
            }
            Event::Standby => {
                app.start(&self.endpoints);
                sleep(duration).await;
                app.running().take(1).for_each(Run::stop);
            }
            Event::Pause | Event::Unplug => {
                app.outages.push(trace::now()..trace::now() + duration);
                set_outage(app, event, &self.replicas, true);
                sleep(duration).await;
                set_outage(app, event, &self.replicas, false);
            }
            Event::ResetConnections => app.host.reset_connections(),
        }

        if app.running().next().is_none() && self.random.random_ratio(3, 4) {
            sleep(duration).await;
            app.start(&self.endpoints);
        }
        Ok(())
    }

    fn check_changes(&mut self) -> anyhow::Result<()> {
        self.presence.check(&self.apps, self.observer.take_changes())
    }

    /// Checks that all statuses and settings become right in a healthy cluster.
    pub(super) async fn settle(mut self) -> anyhow::Result<()> {
        tracing::info!("settling");
        let mut last = Ok(());
        let settled = until_in(SETTLE_TIME_MAX, "the fleet has settled", async || {
            let state = self.observer.state();
            last = self.apps.iter().try_for_each(|app| self.check_settled(app, &state));
            last.is_ok().then_some(())
        });
        settled.await.or(last)?;
        self.check_changes()?;

        for run in self.apps.iter().flat_map(|app| &app.runs) {
            let values = run.values.lock();
            let name = run.process.name();
            ensure!(values.is_sorted_by_key(|(_, value)| value), "{name} went back to an older value: {values:?}");
        }
        Ok(())
    }

    fn check_settled(&self, app: &App, state: &State) -> anyhow::Result<()> {
        let (key, status) = (&app.key, state.nodes.get(&app.key).map(|node| node.status));
        let Some(run) = app.runs.iter().find(|run| run.lifetime.end == NEVER) else {
            let expected = if app.is_ephemeral { NodeStatus::Removed } else { NodeStatus::Down };
            ensure!(status.is_none_or(|status| status == expected), "{key} has ended, but stays {status:?}");
            return Ok(());
        };
        ensure!(app.is_listed_in(state), "{key} runs, but stays {status:?} or has an old publisher");
        ensure!(run.value() >= self.confirmed, "{key} keeps the value {}, not {}", run.value(), self.confirmed);
        Ok(())
    }
}

fn set_outage(app: &mut App, event: Event, replicas: &[Host], is_active: bool) {
    if matches!(event, Event::Pause) {
        app.running().for_each(|run| if is_active { run.process.pause() } else { run.process.resume() });
        return;
    }
    let link = if is_active { Link::Down } else { Link::Healthy };
    for replica in replicas {
        app.host.set_link(*replica, link);
        replica.set_link(app.host, link);
    }
}
