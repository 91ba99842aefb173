//! Live queries: a query's current result as the program's own structs, kept up to date in the background.

mod copy;
mod pending;
mod result;
mod task;

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;
use unum_proto::model::DiagnosticCode;
use unum_proto::model::Value;

pub use self::pending::{PendingResult, block_on};
use self::result::Latest;
pub use self::result::LiveResult;
use self::task::Task;
use crate::{Client, Error};

/// How long a revision may take to arrive by itself, before the follower asks the cluster. The time then doubles.
const CONFIRMATION_PAUSE_MIN: Duration = Duration::from_millis(20);
const CONFIRMATION_PAUSE_MAX: Duration = Duration::from_secs(2);

/// Follows a `SELECT` until it and its clones are dropped.
///
/// It never gives up. During an outage, or while the cluster refuses the query, it keeps the last rows, reports the
/// cause and retries. Every method can be called from any thread, inside or outside an async runtime.
#[derive(Debug)]
#[must_use = "dropping it ends the live query"]
pub struct Follower<T> {
    latest: watch::Receiver<Latest<T>>,
    confirmation: Arc<Notify>,
    runtime: Handle,
    task: Arc<AbortOnDropHandle<()>>,
}

impl<T> Clone for Follower<T> {
    fn clone(&self) -> Self {
        Self {
            latest: self.latest.clone(),
            confirmation: Arc::clone(&self.confirmation),
            runtime: self.runtime.clone(),
            task: Arc::clone(&self.task),
        }
    }
}

impl Client {
    /// Follows a `SELECT` with the SQL session as it is now, and returns at once. The fields of `T` take the columns
    /// of the same names.
    pub fn follow<T: DeserializeOwned + Send + Sync + 'static>(&self, sql: &str) -> Follower<T> {
        self.follow_with(sql, [])
    }

    /// Like [`Client::follow`], with values for the `?` placeholders.
    pub fn follow_with<T: DeserializeOwned + Send + Sync + 'static>(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
    ) -> Follower<T> {
        follow(watch::channel(self.clone()).1, sql, parameters.into_iter().collect())
    }
}

/// Starts a follower that starts over with each new client.
pub fn follow<T: DeserializeOwned + Send + Sync + 'static>(
    clients: watch::Receiver<Client>,
    sql: &str,
    parameters: Vec<Value>,
) -> Follower<T> {
    start(clients, sql, parameters, None)
}

/// Like [`Client::follow_with`], but clones the unchanged rows of each result instead of decoding them again.
pub fn follow_cloning<T: Clone + DeserializeOwned + Send + Sync + 'static>(
    client: &Client,
    sql: &str,
    parameters: Vec<Value>,
) -> Follower<T> {
    start(watch::channel(client.clone()).1, sql, parameters, Some(T::clone))
}

fn start<T: DeserializeOwned + Send + Sync + 'static>(
    mut clients: watch::Receiver<Client>,
    sql: &str,
    parameters: Vec<Value>,
    copy_row: Option<fn(&T) -> T>,
) -> Follower<T> {
    let runtime = clients.borrow().endpoints.runtime().clone();
    let (sender, latest) = watch::channel(Latest { result: None, error: None });
    let confirmation = Arc::new(Notify::new());
    let task = Task::new(&clients.borrow_and_update(), sql, parameters);
    let requested = Arc::clone(&confirmation);
    let task = runtime.spawn(async move {
        match task {
            Ok(task) => task.run(clients, &sender, &requested, copy_row).await,
            Err(error) => sender.send_modify(|latest| latest.error = Some(error)),
        }
    });
    Follower { latest, confirmation, runtime, task: Arc::new(AbortOnDropHandle::new(task)) }
}

/// Reads the first result of a live query, which is linearizable.
pub fn query_once<T: DeserializeOwned + Send + Sync + 'static>(
    client: &Client,
    sql: &str,
    parameters: Vec<Value>,
) -> PendingResult<T> {
    let task = Task::new(client, sql, parameters);
    PendingResult::spawn(client.endpoints.runtime(), async move { task?.once().await })
}

impl<T: Send + Sync + 'static> Follower<T> {
    /// Returns the latest result without blocking, or `None` before the first. It may be outdated; see
    /// [`LiveResult::is_current`].
    pub fn get(&self) -> Option<LiveResult<T>> {
        let latest = self.latest.borrow();
        Some(LiveResult { error: self.error_in(&latest), ..latest.result.clone()? })
    }

    /// Returns why the result is not being updated, or why there is none yet.
    pub fn error(&self) -> Option<Error> {
        self.error_in(&self.latest.borrow())
    }

    fn error_in(&self, latest: &Latest<T>) -> Option<Error> {
        latest.error.clone().or_else(|| self.stop_error())
    }

    fn stop_error(&self) -> Option<Error> {
        self.latest.has_changed().is_err().then(pending::stopped)
    }

    /// Waits until there is a result. After 3 seconds without a quorum, that is one which is not current.
    pub fn wait_for_result(&self, timeout: Duration) -> PendingResult<T> {
        PendingResult::spawn(&self.runtime, self.clone().wait_until(timeout, |_| true))
    }

    /// Waits until the rows have changed since `previous`, which this follower returned.
    pub fn wait_for_change(&self, previous: &LiveResult<T>, timeout: Duration) -> PendingResult<T> {
        let rows = Arc::clone(&previous.rows);
        PendingResult::spawn(
            &self.runtime,
            self.clone().wait_until(timeout, move |result| !Arc::ptr_eq(&result.rows, &rows)),
        )
    }

    /// Waits for a result that includes the write with this revision, even if that write did not change the rows.
    pub fn wait_for_revision(&self, revision: u64, timeout: Duration) -> PendingResult<T> {
        let confirmation = Arc::clone(&self.confirmation);
        let mut arrival = Box::pin(self.clone().wait_until(timeout, move |result| result.revision >= revision));
        PendingResult::spawn(&self.runtime, async move {
            let mut pause = CONFIRMATION_PAUSE_MIN;
            loop {
                if let Ok(arrived) = tokio::time::timeout(pause, &mut arrival).await {
                    // Also ask after a timeout, for a program that polls with a short one.
                    return arrived.inspect_err(|_| confirmation.notify_waiters());
                }
                confirmation.notify_waiters();
                pause = (2 * pause).min(CONFIRMATION_PAUSE_MAX);
            }
        })
    }

    /// Waits for a current result without rows that includes the write with this revision. A stopping process can thus
    /// wait until no proxy lists it. After a timeout, [`Follower::get`] has the rows that remain.
    pub fn wait_until_empty(&self, revision: u64, timeout: Duration) -> PendingResult<T> {
        let confirmation = self.wait_for_revision(revision, timeout);
        let is_awaited =
            move |result: &LiveResult<T>| result.revision >= revision && result.rows.is_empty() && result.is_current();
        let arrival = self.clone().wait_until(timeout, is_awaited);
        PendingResult::spawn(&self.runtime, async move {
            let _confirmation = confirmation;
            arrival.await
        })
    }

    async fn wait_until(
        mut self,
        timeout: Duration,
        is_awaited: impl Fn(&LiveResult<T>) -> bool + Sync,
    ) -> Result<LiveResult<T>, Error> {
        let mut awaited = None;
        let arrival = self.latest.wait_for(|latest| {
            let result = latest.result.clone().map(|result| LiveResult { error: latest.error.clone(), ..result });
            awaited = result.filter(&is_awaited);
            awaited.is_some()
        });
        // Only the result matters, and a failure leaves none.
        drop(tokio::time::timeout(timeout, arrival).await);
        let late = || Error::Deadline {
            timeout,
            last: "the awaited result has not arrived".into(),
            cause: DiagnosticCode::Timeout,
        };
        let result = awaited.ok_or_else(|| self.error().unwrap_or_else(late))?;
        Ok(LiveResult { error: result.error.clone().or_else(|| self.stop_error()), ..result })
    }
}
