//! The node's thread: it holds the lease, pushes on schedule, and releases the lease when it is asked to stop.
//!
//! It runs none of the program's providers and callbacks, so it can always stop. Each call has a thread of its
//! own, which nothing waits for at the stop. Avoid Tokio's blocking threads: it panics if the OS refuses one.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use unum_sdk::config::{InitialSettings, Subscription};
use unum_sdk::schedule::{Offset, Schedule};
use unum_sdk::{
    Certificates, Client, ClientBuilder, Error, NodeDescription, NodeKey, OwnInstance, Publisher, TableRefusal,
};

use crate::NodeStatus;
use crate::settings::{Settings, SettingsFile};
use crate::shared::{Shared, Urgency};
use crate::tables::{self, Declarations, Table};

const THREAD_NAME: &str = "unum-node";

const LEASE_REMEDY: &str = "This `Node` keeps trying, and resumes when the lease ends";

/// The time between attempts while another publisher holds the lease. The publisher's backoff can extend it.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The same during the first `RETRY_PAUSE`, in which the cluster notices a predecessor's crash.
const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How long a starting node waits for the cluster before it uses its settings file.
const FILE_DELAY: Duration = Duration::from_secs(1);

/// The longest time between attempts that the cluster rejects.
const REJECTION_PAUSE: Duration = Duration::from_secs(5);

/// How long a stopping node waits for a cluster that has not been answering.
const LAST_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(250);

/// The share of the stop timeout in which the lease must be released. The rest is for logging a failure.
const RELEASE_SHARE: f64 = 0.9;

/// The share of that time for the last push of a node with counters. Half of it is for the providers.
const LAST_PUSH_SHARE: f64 = 0.7;

/// The average time between discoveries in push intervals, and its bounds. Each costs a replica a call.
const INTERVALS_PER_DISCOVERY: u32 = 6;
const DISCOVERY_INTERVAL_MIN: Duration = Duration::from_secs(10);
const DISCOVERY_INTERVAL_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Options {
    pub(crate) client: ClientBuilder,
    pub(crate) certificates: Option<Certificates>,
    pub(crate) node: NodeDescription,
    pub(crate) interval: Duration,
    pub(crate) stop_timeout: Duration,
    pub(crate) removes_node: bool,
    pub(crate) ignores_pace: bool,
    pub(crate) settings_file: Option<SettingsFile>,
}

/// Starts the thread, and waits until it has created its client.
pub(crate) fn spawn(options: Options, tables: Vec<Table>, settings: Settings) -> Result<Arc<Shared>, Error> {
    let cannot_start = |why: String| Error::Refused(format!("cannot start the node's thread: {why}"));
    let (started, outcome) = mpsc::sync_channel(1);
    // The runtime is created on its own thread, because dropping one in the caller's async context would panic.
    // Sending cannot fail, because the caller waits.
    let run = move || {
        let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => {
                let _ = started.send(Err(cannot_start(error.to_string())));
                return;
            }
        };
        runtime.block_on(async {
            match Runner::new(options, tables, settings) {
                Ok(mut runner) => {
                    let _ = started.send(Ok(Arc::clone(&runner.shared)));
                    runner.run().await;
                }
                Err(error) => {
                    let _ = started.send(Err(error));
                }
            }
        });
        runtime.shutdown_background();
    };
    std::thread::Builder::new().name(THREAD_NAME.into()).spawn(run).map_err(|error| cannot_start(error.to_string()))?;
    outcome.recv().map_err(|_| cannot_start("it panicked".into()))?
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lease {
    Missing,
    /// A registration is under way, and may have been committed.
    Requested,
    Held,
}

/// Everything that belongs to one cluster.
struct Connection {
    publisher: Publisher,
    lease: Lease,
    subscription: Option<Subscription>,
    /// The values that were last applied without a subscription.
    initial: Option<InitialSettings>,
    /// The task that holds the lease's presence stream, if there is a lease.
    presence: JoinSet<()>,
    _discovery: JoinSet<()>,
}

impl Connection {
    fn new(options: &Options, instance_id: &str, shared: &Shared) -> Result<Self, Error> {
        let client = options.client.clone().build()?;
        let publisher = client.publisher(options.node.clone()).with_instance(OwnInstance::of_id(instance_id)?);
        let publisher = publisher.with_lease_remedy(LEASE_REMEDY.to_owned()).with_backoff_limit(options.interval);
        let publisher = if options.ignores_pace { publisher.ignoring_pace() } else { publisher };
        shared.set_client(client.clone());
        let mut discovery = JoinSet::new();
        discovery.spawn(discover_endpoints(client, options.interval));
        Ok(Self {
            publisher,
            lease: Lease::Missing,
            subscription: None,
            initial: None,
            presence: JoinSet::new(),
            _discovery: discovery,
        })
    }
}

struct Runner {
    options: Options,
    /// Unlike the process-wide default, it keeps two nodes of one name in a program from displacing each other.
    instance_id: String,
    connection: Connection,
    tables: Vec<Table>,
    declarations: Declarations,
    settings: Settings,
    shared: Arc<Shared>,
}

/// Runs before the program's providers are dropped, which may block, and also after a panic.
impl Drop for Runner {
    fn drop(&mut self) {
        self.shared.end();
    }
}

impl Runner {
    fn new(options: Options, tables: Vec<Table>, settings: Settings) -> Result<Self, Error> {
        let instance_id = format!("{:032x}", rand::random::<u128>());
        let shared = Arc::<Shared>::default();
        let connection = Connection::new(&options, &instance_id, &shared)?;
        let declarations = Declarations::of(&tables);
        Ok(Self { options, instance_id, connection, tables, declarations, settings, shared })
    }

    async fn run(&mut self) {
        let (shared, node) = (Arc::clone(&self.shared), self.options.node.key.clone());
        let certificates = self.options.certificates.clone();
        let saving = self.settings.clone().keep_saving(self.options.settings_file.clone(), &shared);
        tokio::select! {
            biased;
            () = shared.until_stop_requested() => {}
            () = self.push_forever() => {}
            () = saving => {}
            () = reload_certificates(certificates, &shared, &node) => {}
        }
        self.connection.subscription = None;
        let mut limit = self.options.stop_timeout.mul_f64(RELEASE_SHARE);
        if shared.status().error.as_ref().is_some_and(Error::is_outage) {
            limit = limit.min(LAST_ATTEMPT_TIMEOUT);
        }
        let deadline = Instant::now() + limit;
        if self.declarations.has_counters() {
            let limit = limit.mul_f64(LAST_PUSH_SHARE);
            let provider_timeout = tables::provider_timeout(self.options.interval).min(limit / 2);
            if let Err(error) = within(limit, self.push_last(provider_timeout, Instant::now() + limit)).await {
                tracing::warn!(%node, %error, "the last push failed, so the counts since the previous one are lost");
            }
        }
        if let Err(error) = within(deadline.saturating_duration_since(Instant::now()), self.release()).await {
            tracing::warn!(%node, %error, "stopping without releasing the lease; it ends after the node's TTL");
        }
    }

    /// Pushes the final counters, also if the lease was lost or the cluster was replaced since the previous push.
    async fn push_last(&mut self, provider_timeout: Duration, deadline: Instant) -> Result<(), Error> {
        let mut pause = Duration::ZERO;
        loop {
            match self.try_last_push(provider_timeout).await {
                Err(error) if Instant::now() + pause >= deadline => return Err(error),
                Err(Error::NameHeld(_)) => {}
                Err(Error::OtherCluster(_)) => {
                    self.connection = Connection::new(&self.options, &self.instance_id, &self.shared)?;
                }
                outcome => return outcome,
            }
            sleep(pause).await;
            pause = FIRST_RETRY_PAUSE;
        }
    }

    /// Unlike a regular push, it neither loads nor applies settings.
    async fn try_last_push(&mut self, provider_timeout: Duration) -> Result<(), Error> {
        if self.connection.lease != Lease::Held {
            self.register().await?;
        }
        self.declarations.mark_last();
        let (_, errors) = self.push_tables(provider_timeout).await?;
        match errors.iter().find(|(table, _)| self.declarations.counts(table)) {
            Some((table, why)) => Err(Error::Refused(format!("table {table}: {why}"))),
            None => Ok(()),
        }
    }

    async fn push_forever(&mut self) {
        if let Some(file) = self.options.settings_file.clone() {
            // Ask the cluster first. The file may have a value that crashes the program, and was rolled back since.
            let joined = timeout(FILE_DELAY, self.join()).await;
            if !self.shared.status().settings_origin.is_cluster() {
                tracing::debug!(?joined, "reading the settings file");
                self.settings.load_file(&file, &self.shared).await;
            }
        }
        let interval = self.options.interval;
        let mut schedule = Schedule::new(interval, Offset::random(), Instant::now());
        let mut held_since = None;
        loop {
            let started = Instant::now();
            let (request, urgency) = self.shared.take_request();
            schedule.advance(started);
            self.connection.publisher.set_urgent(urgency == Urgency::Immediate);
            let pushed = self.push().await;
            schedule.set_pace(self.connection.publisher.pace());
            let result = pushed.as_ref().map(|(revision, _)| *revision).map_err(Error::clone);
            report(&self.shared, &self.options.node.key, |status| match pushed {
                Ok((revision, table_errors)) => {
                    (status.revision, status.error, status.table_errors) = (Some(revision), None, table_errors);
                }
                Err(error) => status.error = Some(error),
            });
            let after = |pause: Duration| started + pause.min(interval);
            held_since = matches!(result, Err(Error::NameHeld(_))).then(|| held_since.unwrap_or(started));
            let next_at = match &result {
                Ok(_) => schedule.due(),
                Err(_) if held_since.is_some_and(|since| started - since < RETRY_PAUSE) => after(FIRST_RETRY_PAUSE),
                Err(Error::NotPermitted(_) | Error::Refused(_) | Error::Protocol(_)) => after(REJECTION_PAUSE),
                Err(_) => after(RETRY_PAUSE).max(self.connection.publisher.retry_at().unwrap_or(started)),
            };
            if let Some(request) = request {
                // The caller need not wait for the result.
                let _ = request.send(result);
            }
            tokio::select! {
                () = sleep_until(next_at) => {}
                () = self.shared.until_push_requested() => {}
            }
        }
    }

    /// Returns the revision, and the causes of the tables that were left out.
    async fn push(&mut self) -> Result<(u64, BTreeMap<String, String>), Error> {
        let pushed = self.push_to_known_cluster().await;
        if matches!(pushed, Err(Error::OtherCluster(_))) {
            self.connection = Connection::new(&self.options, &self.instance_id, &self.shared)?;
            let why = "the endpoints now serve another cluster, as after a restore; the node registers there";
            return Err(Error::OtherCluster(why.into()));
        }
        pushed
    }

    /// A failed push is never resent, because the next one has newer rows.
    async fn push_to_known_cluster(&mut self) -> Result<(u64, BTreeMap<String, String>), Error> {
        if self.connection.lease != Lease::Held {
            self.join().await?;
        }
        let pushed = self.push_tables(tables::provider_timeout(self.options.interval)).await?;
        let Connection { publisher, subscription, initial, .. } = &mut self.connection;
        // Only a read tells which secrets are missing.
        if initial.is_none() && subscription.is_none() && !self.settings.is_empty() {
            self.settings.load(publisher, initial, &self.shared).await;
        }
        self.settings.resume(&self.shared);
        if self.shared.take_resubscription() || subscription.is_none() {
            *subscription = self.settings.subscribe(publisher, &self.shared);
        }
        Ok(pushed)
    }

    async fn push_tables(&mut self, provider_timeout: Duration) -> Result<(u64, BTreeMap<String, String>), Error> {
        let (mut snapshots, mut errors) = tables::read_all(&mut self.tables, provider_timeout).await;
        let names = Vec::from_iter(snapshots.iter().map(|snapshot| snapshot.schema.name.clone()));
        snapshots.extend(self.settings.table()?);
        snapshots.extend(self.declarations.table());
        let Connection { publisher, lease, subscription, presence, .. } = &mut self.connection;
        publisher.leave_out(errors.iter().map(|(table, why)| TableRefusal::stale(table, why)).collect());
        let pushed = publisher.push(snapshots).await;
        if publisher.has_lost_lease() {
            // Only the holder of the lease may apply settings and report on them.
            (*lease, *subscription, *presence) = (Lease::Missing, None, JoinSet::new());
            return Err(Error::NameHeld("the node was removed, or another publisher has taken its lease".into()));
        }
        let ack = pushed?;
        for TableRefusal { table, why } in ack.refused {
            errors.entry(table).or_insert(why);
        }
        names
            .iter()
            .filter(|name| !errors.contains_key(name.as_str()))
            .for_each(|name| self.declarations.acknowledge(name));
        Ok((ack.revision, errors))
    }

    /// Registers and, before the first push, loads the settings. In this order, a rollout's guard learns of the process
    /// even if a value crashes it at once.
    async fn join(&mut self) -> Result<(), Error> {
        let registered = self.register().await;
        let is_due = !self.settings.is_empty() && self.shared.status().revision.is_none();
        if is_due && matches!(registered, Ok(()) | Err(Error::NameHeld(_))) {
            self.settings.load(&self.connection.publisher, &mut self.connection.initial, &self.shared).await;
        }
        registered
    }

    async fn register(&mut self) -> Result<(), Error> {
        let Connection { publisher, lease, presence, .. } = &mut self.connection;
        *lease = Lease::Requested;
        let registered = publisher.register().await;
        *lease = if registered.is_ok() { Lease::Held } else { Lease::Missing };
        registered?;

        let shared = Arc::clone(&self.shared);
        presence.spawn(publisher.hold_presence(move || drop(shared.request_push(Urgency::Batched))));
        Ok(())
    }

    async fn release(&mut self) -> Result<(), Error> {
        let Connection { publisher, lease, .. } = &mut self.connection;
        let is_held = match *lease {
            Lease::Missing => false,
            // The same instance gets the lease again at once, and so learns the epoch to release.
            Lease::Requested => matches!(timeout(LAST_ATTEMPT_TIMEOUT, publisher.register()).await, Ok(Ok(_))),
            Lease::Held => true,
        };
        if !is_held {
            return Ok(());
        }
        if !self.options.removes_node {
            publisher.stop().await?;
        } else if !publisher.remove_node().await? {
            let node = &self.options.node.key;
            tracing::warn!(%node, "node not removed: it has another publisher, or the feature level is below 4");
        }
        Ok(())
    }
}

async fn within(limit: Duration, request: impl Future<Output = Result<(), Error>>) -> Result<(), String> {
    match timeout(limit, request).await {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no answer within {limit:.0?}")),
    }
}

fn report(shared: &Shared, node: &NodeKey, update: impl FnOnce(&mut NodeStatus)) {
    let (before, after) = shared.update_status(update);
    after.log_changes(&before, node);
}

/// Unlike [`unum_sdk::keep_up`], it reports a lasting failure only once. Never returns.
async fn reload_certificates(certificates: Option<Certificates>, shared: &Shared, node: &NodeKey) {
    let Some(certificates) = certificates else { return std::future::pending().await };
    loop {
        let error = certificates.changed().await.err().map(|error| error.to_string());
        report(shared, node, |status| status.certificate_error = error);
    }
}

/// Lets the node outlive the replicas that it was configured with.
async fn discover_endpoints(client: Client, push_interval: Duration) {
    let interval = (push_interval * INTERVALS_PER_DISCOVERY).clamp(DISCOVERY_INTERVAL_MIN, DISCOVERY_INTERVAL_MAX);
    // The first comes early, because the node may know only one replica.
    let mut pause = DISCOVERY_INTERVAL_MIN;
    loop {
        // It varies, so that nodes that start together drift apart.
        sleep(pause.mul_f64(rand::random_range(0.75..1.25))).await;
        pause = interval;
        // Failed pushes already report an outage.
        if let Err(error) = client.discover_endpoints().await {
            tracing::debug!(%error, "endpoint discovery failed");
        }
    }
}
