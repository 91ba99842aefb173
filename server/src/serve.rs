//! `unumd serve`: runs a replica as a system service, with signal handling and service manager notifications.
//!
//! SIGINT and SIGTERM stop the replica at any time, including during startup. SIGHUP reloads the configuration file,
//! as does an edit of it with `--watch-config`. SIGUSR1 reports the replica's status.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use futures::StreamExt;
use sd_notify::NotifyState;
use unum_common::process;
use unum_host::log_writer::LogLines;
use unum_host::{Program, signal};
use unum_sdk::Invalid;

use crate::bootstrap::auto_id::{AutoFlags, AutoId};
use crate::bootstrap::join;
use crate::config::{self, File, Flags, Options};
use crate::replica::{Listeners, Replica};
use crate::telemetry::Telemetry;

/// Interval between status notifications to the service manager.
const STATUS_INTERVAL: Duration = Duration::from_secs(5);

/// How much longer the service manager must wait after each notification that data is loading.
const EXTENSION_US: u32 = 90_000_000;

/// Capacity of the notification queue.
const WORDS_MAX: usize = 8;

/// Timeout for delivering the shutdown notification.
const END_TIMEOUT: Duration = Duration::from_millis(200);

/// The flags of `unumd serve` that tell where the replica's ID and settings come from.
#[derive(Debug)]
pub(crate) struct Startup {
    /// Set with `--id auto`.
    pub auto_id: Option<AutoFlags>,
    /// `--config`
    pub config: Option<PathBuf>,
    /// `--watch-config`
    pub watch_config: bool,
}

/// Runs the replica until it is signalled to stop or fails. With `--id auto`, `flags.id` is ignored.
///
/// # Errors
/// If startup fails or the replica has a fatal error, or [`Retired`](crate::bootstrap::auto_id::Retired) if a restart
/// will obtain a new ID.
pub(crate) async fn run(flags: Flags, startup: Startup, telemetry: Telemetry, program: &Program) -> anyhow::Result<()> {
    let Startup { auto_id, config, watch_config } = startup;
    let Some(auto) = auto_id else {
        crate::bootstrap::restore::reject_format_1(&flags)?;
        return serve(flags, None, config, watch_config, telemetry, program).await;
    };
    let auto = AutoId::new(flags.clone(), auto, &read(config.as_deref())?)?;
    let served = serve(flags, Some(&auto), config, watch_config, telemetry, program).await;
    served.map_err(|error| auto.retire_if_rejected(error))
}

/// Keeps a new replica from writing among the files of a database that it was meant to monitor.
fn reject_database_directory(directory: &Path) -> anyhow::Result<()> {
    let has = |file: &str| directory.join(file).exists();
    for (marker, database) in [("PG_VERSION", "PostgreSQL"), ("ibdata1", "MySQL or MariaDB")] {
        // A `LOCK` file means that a replica already uses this directory, and that replica must still be able to start.
        if has(marker) && !has("LOCK") {
            let cause = format!("{} is a data directory of {database}", directory.display());
            return Err(Invalid::new(cause, "give Unum an empty directory, then run `unum database add`").into());
        }
    }
    Ok(())
}

/// Obtains the ID, certificates and `--join` endpoint that the flags leave open.
async fn resolve(flags: Flags, auto: Option<&AutoId>, file: File) -> anyhow::Result<Options> {
    let flags = match auto {
        Some(auto) => auto.prepare().await?,
        None => flags,
    };
    let endpoints = flags.join.as_deref().map(config::join_endpoints).transpose()?.unwrap_or_default();
    if let Some(enrolment) = config::enrolment(&flags)? {
        join::enroll(enrolment, &endpoints).await?;
    }
    let mut options = config::build(flags, file)?;
    options.log_warnings(&endpoints);
    join::select_endpoint(&mut options, &endpoints).await?;
    Ok(options)
}

async fn serve(
    flags: Flags,
    auto: Option<&AutoId>,
    config: Option<PathBuf>,
    watch_config: bool,
    telemetry: Telemetry,
    program: &Program,
) -> anyhow::Result<()> {
    reject_database_directory(&flags.data_dir)?;
    // Watch before reading, so that no edit is missed.
    let mut edits = pin!(config::edits(config.clone().filter(|_| watch_config)));
    let file = read(config.as_deref())?;
    let initial_flags = file.replica.clone();
    // Install the handlers now. Until this point, a signal terminates the process.
    let (mut end, mut hangups, mut questions) = (pin!(signal::end()), signal::hangups(), signal::questions());
    let options = tokio::select! {
        signal = &mut end => {
            tracing::info!(signal, "stopped before enrollment completed");
            return Ok(());
        }
        options = resolve(flags, auto, file) => options?,
    };
    let files = process::raise_open_files();
    tracing::info!(files, "open file limit");
    let log = telemetry.log.clone();
    let manager = ServiceManager::new()?;
    // Report readiness while waiting for other members, since the local service manager can do no more.
    let waits_for = OnceLock::new();
    let waits = |what: String| {
        manager.queue_notification(Notification::Ready(what.clone()));
        // This is called at most once.
        let _ = waits_for.set(what);
    };
    let mut start = pin!(async {
        let Options { listen, peer_listen, mysql_listen, http_listen, .. } = options;
        let listeners = Listeners::bind(listen, peer_listen, mysql_listen, http_listen).await?;
        Replica::start(options, listeners, telemetry, program, &waits).await
    });
    let replica = loop {
        tokio::select! {
            // Interrupting startup is as safe as a crash: the next start recovers.
            signal = &mut end => {
                tracing::info!(signal, "stopped before startup completed");
                return Ok(());
            }
            replica = &mut start => break replica?,
            () = manager.next() => manager.queue_notification(match waits_for.get() {
                Some(what) => Notification::Status(what.clone(), true),
                None => Notification::Loading,
            }),
        }
    };
    manager.queue_notification(Notification::Ready(replica.role()));
    let mut membership = Box::pin(async {
        match auto {
            Some(auto) => auto.maintain(replica.group()).await,
            None => std::future::pending().await,
        }
    });
    let mut memory = pin!(replica.follow_memory_limit());
    let failed = loop {
        tokio::select! {
            signal = &mut end => {
                tracing::info!(signal, "stopping");
                break None;
            }
            why = replica.failed() => {
                tracing::error!(%why, "replica failed");
                break Some(why);
            }
            why = &mut membership => break Some(why),
            never = &mut memory => match never {},
            () = hangups.next() => reload(&replica, config.as_deref(), &initial_flags),
            Some(()) = edits.next() => reload(&replica, config.as_deref(), &initial_flags),
            () = questions.next() => describe(&replica, &log),
            () = manager.next() => manager.notify_status(&replica).await,
        }
    };
    drop(membership);
    manager.notify_stopping();
    match failed {
        None => replica.stop().await,
        Some(why) => {
            replica.abandon().await;
            Err(why)
        }
    }
}

fn read(config: Option<&Path>) -> Result<File, Invalid> {
    config.map(File::read).transpose().map(Option::unwrap_or_default)
}

fn reload(replica: &Replica, config: Option<&Path>, initial_flags: &toml::Table) {
    if config.is_none() {
        tracing::info!("no configuration file is in use; to apply one, restart with --config FILE");
    }
    let reloaded = read(config).and_then(|file| {
        let changed_flags = (file.replica != *initial_flags).then_some("[replica]");
        Ok(replica.reload(file)?.into_iter().chain(changed_flags).collect::<Vec<_>>())
    });
    replica.set_reload_problem(match &reloaded {
        Ok(at_start) if at_start.is_empty() => None,
        Ok(at_start) => Some(format!("the configuration needs a restart to apply {}", at_start.join(", "))),
        Err(error) => Some(format!("the configuration was not reloaded: {error}")),
    });
    match reloaded {
        Ok(at_start) if at_start.is_empty() => tracing::info!("configuration reloaded and applied"),
        Ok(at_start) => {
            tracing::info!(at_start = at_start.join(", "), "configuration reloaded; some settings require a restart")
        }
        Err(error) => tracing::error!(%error, "configuration reload failed; keeping the previous settings"),
    }
}

fn describe(replica: &Replica, log: &LogLines) {
    for line in replica.described().lines() {
        log.line(line);
    }
}

/// A notification for the service manager.
enum Notification {
    /// The replica is still loading its data, and needs more time.
    Loading,
    /// The replica is serving or waiting for bootstrap, with this status text.
    Ready(String),
    /// The status text, and whether to reset the watchdog.
    Status(String, bool),
    /// The replica is stopping. The channel acknowledges delivery.
    Stopping(SyncSender<()>),
}

/// Notifies systemd or a compatible service manager from a separate thread, so that a blocked socket cannot stall the
/// replica.
struct ServiceManager {
    words: SyncSender<Notification>,
    /// `None` if there is no service manager.
    interval: Option<Duration>,
    has_watchdog: bool,
}

impl ServiceManager {
    fn new() -> std::io::Result<Self> {
        let watchdog = sd_notify::watchdog_enabled();
        let interval = std::env::var_os("NOTIFY_SOCKET").map(|_| {
            // Notify twice per watchdog period, as sd_watchdog_enabled(3) recommends.
            watchdog.map_or(STATUS_INTERVAL, |within| STATUS_INTERVAL.min(within / 2))
        });
        let (words, waiting) = sync_channel(WORDS_MAX);
        if interval.is_some() {
            std::thread::Builder::new()
                .name("unum-notify".into())
                .spawn(move || waiting.into_iter().for_each(send_notification))?;
        }
        Ok(Self { words, interval, has_watchdog: watchdog.is_some() })
    }

    /// Waits until the next notification is due.
    async fn next(&self) {
        match self.interval {
            Some(interval) => tokio::time::sleep(interval).await,
            None => std::future::pending().await,
        }
    }

    async fn notify_status(&self, replica: &Replica) {
        // A hung replica stops resetting the watchdog and is restarted.
        let is_alive = self.has_watchdog && replica.responds().await;
        self.queue_notification(Notification::Status(replica.role(), is_alive));
    }

    /// Queues a notification, or drops it if the queue is full, since a newer one will follow.
    fn queue_notification(&self, word: Notification) {
        let _ = self.words.try_send(word);
    }

    fn notify_stopping(&self) {
        let (said, wait) = sync_channel(1);
        self.queue_notification(Notification::Stopping(said));
        let _ = wait.recv_timeout(END_TIMEOUT);
    }
}

fn send_notification(word: Notification) {
    let (said, done) = match &word {
        Notification::Loading => (
            sd_notify::notify(&[NotifyState::Status("loading data"), NotifyState::ExtendTimeoutUsec(EXTENSION_US)]),
            None,
        ),
        Notification::Ready(status) => (sd_notify::notify(&[NotifyState::Ready, NotifyState::Status(status)]), None),
        Notification::Status(status, true) => {
            (sd_notify::notify(&[NotifyState::Status(status), NotifyState::Watchdog]), None)
        }
        Notification::Status(status, false) => (sd_notify::notify(&[NotifyState::Status(status)]), None),
        Notification::Stopping(done) => (sd_notify::notify(&[NotifyState::Stopping]), Some(done)),
    };
    if let Err(error) = said {
        tracing::warn!(%error, "cannot notify the service manager");
    }
    // The waiter may have timed out.
    done.map(|done| done.try_send(()));
}
