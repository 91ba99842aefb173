//! Breaks the cluster at random, heals it, and checks that it accepts writes again.

use std::time::Duration;

use anyhow::Context as _;
use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use tokio::time::sleep;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::faults::membership::change_with;
use unum_chaos_tests::harness::cluster::until;
use unum_client::Change;
use unum_proto::model::FeatureLevel;
use unum_sim_kernel::{Host, Link};

use crate::cluster::Cluster;
use crate::disk::SYNC_TIME;
use crate::trace;

/// Writes must succeed this soon after the faults have healed.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(10);

const FAULTS_AT_ONCE_MAX: usize = 3;

/// The spare host on which a new member starts.
const SPARE_HOST: u8 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Kill,
    PowerCut,
    Stop,
    Pause,
    /// The replicas cannot reach the others, but still have their clients.
    Partition,
    /// The replicas receive from the others, but cannot send to them.
    OneWayPartition,
    /// One link between two replicas fails.
    BrokenLink,
    /// The replicas reach nobody.
    Unplug,
    SlowNetwork,
    SlowDisk,
    ResetConnections,
    ClockJump,
    TransferLeadership,
    FinalizeUpgrade,
}

const FAULTS: [Fault; 14] = [
    Fault::Kill,
    Fault::PowerCut,
    Fault::Stop,
    Fault::Pause,
    Fault::Partition,
    Fault::OneWayPartition,
    Fault::BrokenLink,
    Fault::Unplug,
    Fault::SlowNetwork,
    Fault::SlowDisk,
    Fault::ResetConnections,
    Fault::ClockJump,
    Fault::TransferLeadership,
    Fault::FinalizeUpgrade,
];

/// A time between the bounds. Each order of magnitude is equally likely.
pub(crate) fn random_time(random: &mut impl Rng, min_s: f64, max_s: f64) -> Duration {
    Duration::from_secs_f64(random.random_range(min_s.ln()..max_s.ln()).exp())
}

/// Waits for the time of the next fault, and returns whether that is before `end`. A long run has some long rests, in
/// which slow timers expire.
pub(crate) async fn rest_before(end: Duration, random: &mut impl Rng) -> bool {
    let rest = random_time(random, 0.1, (end / 6).as_secs_f64().max(1.0));
    sleep(rest.min(end.saturating_sub(trace::now()))).await;
    trace::now() < end
}

#[derive(Debug)]
pub(crate) struct Nemesis<'a> {
    cluster: &'a mut Cluster,
    /// The hosts of all clients.
    clients: Vec<Host>,
    random: StdRng,
    /// The links that are not healthy.
    changed_links: Vec<(Host, Host)>,
}

impl<'a> Nemesis<'a> {
    pub(crate) fn new(cluster: &'a mut Cluster, nodes: Vec<Host>, random: StdRng) -> Self {
        let clients = [nodes, vec![Host::FIRST]].concat();
        Self { cluster, clients, random, changed_links: Vec::new() }
    }

    /// Returns with a healthy cluster, some time after `end`.
    pub(crate) async fn run_until(mut self, end: Duration) -> anyhow::Result<()> {
        while rest_before(end, &mut self.random).await {
            if self.random.random_ratio(1, 12) {
                self.change_members().await?;
            } else {
                self.inject_several().await?;
                self.heal().await?;
            }
            self.cluster.observer.end_faults();
        }
        Ok(())
    }

    async fn inject_several(&mut self) -> anyhow::Result<()> {
        for _ in 0..self.random.random_range(1..=FAULTS_AT_ONCE_MAX) {
            let (fault, targets) = (*FAULTS.choose(&mut self.random).context("no faults")?, self.targets());
            tracing::info!("fault: {fault:?} of replicas {targets:?}");
            self.inject(fault, &targets).await?;
            sleep(random_time(&mut self.random, 0.05, 20.0)).await;
        }
        Ok(())
    }

    /// Usually one replica, and often the leader.
    fn targets(&mut self) -> Vec<u64> {
        let mut ids = self.cluster.ids();
        ids.shuffle(&mut self.random);
        if self.random.random() {
            ids.sort_by_key(|id| Some(*id) != self.cluster.observer.leader());
        }
        ids.truncate(if self.random.random_ratio(2, 3) { 1 } else { self.random.random_range(1..=ids.len()) });
        ids
    }

    async fn inject(&mut self, fault: Fault, targets: &[u64]) -> anyhow::Result<()> {
        let others = self.cluster.ids().into_iter().filter(|id| !targets.contains(id));
        let others: Vec<Host> = others.map(|id| self.cluster.replica(id).host).collect();

        for &id in targets {
            self.cluster.observer.begin_fault();
            let host = self.cluster.replica(id).host;
            match fault {
                Fault::Kill => self.cluster.kill(id, &mut self.random),
                Fault::PowerCut => {
                    host.power_off();
                    self.cluster.kill(id, &mut self.random);
                }
                Fault::Stop => {
                    self.cluster.process(id).into_iter().for_each(|process| process.resume());
                    self.cluster.stop(id).await?;
                }
                Fault::Pause => self.cluster.process(id).into_iter().for_each(|process| process.pause()),
                Fault::Partition => self.set_links(host, &others, Link::Down),
                Fault::OneWayPartition => others.iter().for_each(|other| self.set_link(host, *other, Link::Down)),
                Fault::BrokenLink => {
                    let other = Vec::from_iter(others.choose(&mut self.random).copied());
                    self.set_links(host, &other, Link::Down);
                }
                Fault::Unplug => {
                    let peers = self.cluster.hosts().into_iter().filter(|peer| *peer != host);
                    self.set_links(host, &Vec::from_iter(peers.chain(self.clients.clone())), Link::Down);
                }
                Fault::SlowNetwork => {
                    let delay = random_time(&mut self.random, 0.005, 0.5);
                    tracing::info!("replica {id}'s packets take up to {delay:.0?}");
                    self.set_links(host, &others, Link::Slow(delay));
                }
                Fault::SlowDisk => {
                    let time = random_time(&mut self.random, 0.01, 1.0);
                    tracing::info!("replica {id}'s syncs take {time:.0?}");
                    self.cluster.replica(id).disk.set_sync_time(time);
                }
                Fault::ResetConnections => host.reset_connections(),
                Fault::ClockJump => {
                    let error_ms = self.random.random_range(-600_000..600_000);
                    tracing::info!("replica {id}'s clock is off by {error_ms} ms");
                    host.set_clock_error_ms(error_ms);
                }
                Fault::TransferLeadership | Fault::FinalizeUpgrade => return self.administer(fault, id),
            }
        }
        Ok(())
    }

    /// Sends a request in the background, so that the next fault can interrupt it. It may well fail.
    fn administer(&self, fault: Fault, id: u64) -> anyhow::Result<()> {
        let client = self.cluster.client()?;
        tokio::spawn(async move {
            let outcome = match fault {
                Fault::FinalizeUpgrade => client.finalize_upgrade().await.map(|level: FeatureLevel| level.to_string()),
                _ => client.change(Change::TransferLeader { to: Some(id.into()) }).await,
            };
            tracing::info!("{fault:?}: {outcome:?}");
        });
        Ok(())
    }

    fn set_link(&mut self, from: Host, to: Host, link: Link) {
        // A delay must not repair a link. Unplugged replicas would have a quorum that no node can reach.
        if matches!(link, Link::Slow(_)) && self.changed_links.contains(&(from, to)) {
            return;
        }
        from.set_link(to, link);
        self.changed_links.push((from, to));
    }

    fn set_links(&mut self, host: Host, others: &[Host], link: Link) {
        for other in others {
            self.set_link(host, *other, link);
            self.set_link(*other, host, link);
        }
    }

    async fn heal(&mut self) -> anyhow::Result<()> {
        tracing::info!("healing all faults");
        for (from, to) in self.changed_links.drain(..) {
            from.set_link(to, Link::Healthy);
        }
        for id in self.cluster.ids() {
            self.cluster.replica(id).host.set_clock_error_ms(0);
            self.cluster.replica(id).disk.set_sync_time(SYNC_TIME);
            self.cluster.process(id).into_iter().for_each(|process| process.resume());
            self.cluster.launch(id);
        }

        let client = self.cluster.client()?.with_timeout(RECOVERY_TIME_MAX);
        let pushed = publisher(&client, "probe").without_backoff().push(counter(0)).await;
        pushed.map(drop).with_context(|| format!("no write succeeds within {RECOVERY_TIME_MAX:?} of healing"))
    }

    /// Adds a voter and removes another, perhaps the leader or the new one. Another replica may crash meanwhile.
    async fn change_members(&mut self) -> anyhow::Result<()> {
        let old = self.targets()[0];
        let host = self.cluster.replica(old).host;
        let guest = self.add_voter(Cluster::host(SPARE_HOST)).await?;
        if self.random.random() {
            self.remove(old).await?;
            // Clients know only the first hosts.
            self.add_voter(host).await?;
        }
        self.remove(guest).await
    }

    async fn add_voter(&mut self, host: Host) -> anyhow::Result<u64> {
        self.cluster.catch_up().await?;
        let member = self.targets()[0];
        let id = self.cluster.join(host, member);
        tracing::info!("fault: replica {id} joins");
        until("the new replica serves", async || (self.cluster.observer.revision_of(id) > 0).then_some(())).await?;
        self.change(Change::PromoteMember { id: id.into(), force: false }, id).await?;
        Ok(id)
    }

    async fn remove(&mut self, id: u64) -> anyhow::Result<()> {
        tracing::info!("fault: replica {id} is removed");
        self.cluster.expect_removal(id);
        self.change(Change::RemoveMember { id: id.into(), force: false }, id).await?;
        self.cluster.forget(id);
        Ok(())
    }

    async fn change(&mut self, change: Change, subject: u64) -> anyhow::Result<()> {
        self.cluster.observer.begin_fault();
        let changed = change_with(self.cluster.client()?, change);
        let victim = self.targets()[0];
        let crash = async {
            if victim != subject && self.random.random() {
                sleep(random_time(&mut self.random, 0.001, 0.1)).await;
                self.cluster.kill(victim, &mut self.random);
                self.cluster.launch(victim);
            }
        };
        tokio::join!(changed, crash).0
    }
}
