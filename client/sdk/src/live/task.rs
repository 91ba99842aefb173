//! The background half of a follower: reads batches continuously, fails over, and retries without end.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};
use unum_proto::model::{DiagnosticCode, Query, Value};
use unum_proto::wire::FollowReply;

use super::copy::{Applied, ResultCopy};
use super::result::{Latest, LiveResult};
use crate::attempt::Attempt;
use crate::backoff::Backoff;
use crate::retry::{self, Repeat};
use crate::session::Session;
use crate::transport::{self, Endpoints, LiveStream};
use crate::{Client, Error};

/// The longest pause between attempts.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The shortest pause after a failure. A replica that fails ends all its streams at once.
const PAUSE_MIN: Duration = Duration::from_millis(250);

/// How long a new follower waits for a current result before it asks for a stale one. It outlasts an election.
const STALE_AFTER: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Task {
    endpoints: Endpoints,
    session: Session,
    query: Query,
    copy: ResultCopy,
    stream: Option<LiveStream>,
    /// The pauses while no replica answers.
    outage: Backoff,
}

impl Task {
    pub(super) fn new(client: &Client, sql: &str, parameters: Vec<Value>) -> Result<Self, Error> {
        let query = Query {
            timeout: client.timeout,
            session: client.sql_session(),
            user: client.user.clone(),
            parameters,
            ..Query::new(sql.to_owned(), 0)?
        };
        transport::check_size(&query)?;
        Ok(Self::of_query(client, query))
    }

    fn of_query(client: &Client, query: Query) -> Self {
        Self::at(&client.endpoints, client.session.clone(), query)
    }

    fn at(endpoints: &Endpoints, session: Session, query: Query) -> Self {
        Self {
            endpoints: endpoints.for_follower(),
            session,
            query,
            copy: ResultCopy::default(),
            stream: None,
            outage: Backoff::up_to(PAUSE_MAX),
        }
    }

    pub(super) async fn once<T: DeserializeOwned>(mut self) -> Result<LiveResult<T>, Error> {
        self.outage = Backoff::interactive();
        let applied = self.connect().await?;
        self.session.observe(applied.revision);
        Ok(applied.with(self.copy.decode()?))
    }

    /// Never returns. A new client belongs to another cluster, whose revisions are unrelated.
    pub(super) async fn run<T: DeserializeOwned>(
        mut self,
        mut clients: watch::Receiver<Client>,
        latest: &watch::Sender<Latest<T>>,
        confirmation: &Notify,
        copy_row: Option<fn(&T) -> T>,
    ) {
        loop {
            let (endpoints, query) = (self.endpoints.for_follower(), self.query.clone());
            self = tokio::select! {
                next = self.follow(latest, confirmation, copy_row) => Self::at(&next, Session::default(), self.query),
                Ok(()) = clients.changed() => Self::of_query(&clients.borrow_and_update(), self.query),
                never = start_stale(endpoints, query, latest) => match never {},
            };
            // The kept rows must not satisfy a wait for a revision of the new cluster.
            latest.send_if_modified(|latest| {
                if let Some(result) = &mut latest.result {
                    result.revision = 0;
                }
                false
            });
        }
    }

    /// Returns new endpoints once the present ones serve another cluster, as after a restore.
    async fn follow<T: DeserializeOwned>(
        &mut self,
        latest: &watch::Sender<Latest<T>>,
        confirmation: &Notify,
        copy_row: Option<fn(&T) -> T>,
    ) -> Endpoints {
        let mut failures = Backoff::up_to(PAUSE_MAX);
        // The first batch is a snapshot, and replaces this.
        let mut rows: Result<Arc<[T]>, Error> = Ok(Arc::from([]));
        loop {
            match self.next(confirmation).await {
                Ok(applied) => {
                    failures.reset();
                    self.session.observe(applied.revision);
                    if applied.changes_rows {
                        rows = match (&rows, copy_row) {
                            (Ok(before), Some(copy_row)) => self.copy.decode_added(before, copy_row),
                            _ => self.copy.decode(),
                        };
                    }
                    publish(latest, rows.clone().map(|rows| applied.with(rows)));
                }
                Err(error) => {
                    self.stream = None;
                    let has_moved = matches!(error, Error::OtherCluster(_));
                    publish(latest, Err(error));
                    sleep_until(failures.fail(Instant::now(), Instant::now(), PAUSE_MIN)).await;
                    if has_moved && let Some(next) = self.endpoints.for_next_cluster() {
                        return next;
                    }
                }
            }
        }
    }

    async fn next(&mut self, confirmation: &Notify) -> Result<Applied, Error> {
        let Some(stream) = &mut self.stream else { return self.connect().await };
        let received = tokio::select! {
            received = stream.next() => received,
            // A new stream starts with a read barrier. The old one keeps the replica's shared result alive meanwhile.
            () = confirmation.notified() => return self.connect().await,
        };
        match received {
            Ok(reply) => self.copy.apply(reply),
            Err(Attempt::Final(error)) => Err(error),
            Err(failure) => {
                self.endpoints.advance_from(&stream.endpoint);
                Err(Error::Unreachable { endpoints: vec![stream.endpoint.addr.clone()], last: failure.into_message() })
            }
        }
    }

    /// Opens a stream and applies its first batch. Boxed, so that it is not compiled again for each row type.
    fn connect(&mut self) -> BoxFuture<'_, Result<Applied, Error>> {
        Box::pin(async move {
            let query = &self.query;
            let resume_token = self.copy.resume_token.as_str();
            let attempt = |endpoint, time| async move {
                let mut stream = LiveStream::open(endpoint, query, resume_token, time).await?;
                Ok((stream.next().await?, stream))
            };
            let (reply, stream) =
                retry::with_backoff(&self.endpoints, query.timeout, Repeat::Read, &mut self.outage, attempt).await?;
            self.stream = Some(stream);
            self.copy.apply(reply)
        })
    }
}

/// Gives a follower that has no result one that is not current, while the cluster has no quorum.
async fn start_stale<T: DeserializeOwned>(
    endpoints: Endpoints,
    query: Query,
    latest: &watch::Sender<Latest<T>>,
) -> Infallible {
    loop {
        sleep(STALE_AFTER).await;
        if latest.borrow().result.is_some() {
            drop((endpoints, query));
            return std::future::pending().await;
        }

        let mut copy = ResultCopy::default();
        let read = read_stale(&endpoints, &query).await.and_then(|reply| Ok(copy.apply(reply)?.with(copy.decode()?)));
        match read {
            Ok(result) if latest.borrow().result.is_none() => {
                let last = "the cluster has no quorum, so these rows may be of any age".to_owned();
                let error = Error::Deadline { timeout: STALE_AFTER, last, cause: DiagnosticCode::Unavailable };
                latest.send_replace(Latest { result: Some(result), error: Some(error) });
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "cannot read a stale result"),
        }
    }
}

fn read_stale<'a>(endpoints: &'a Endpoints, query: &'a Query) -> BoxFuture<'a, Result<FollowReply, Error>> {
    let attempt =
        move |endpoint, time| async move { LiveStream::open_stale(endpoint, query, time).await?.next().await };
    Box::pin(retry::over_endpoints(endpoints, STALE_AFTER, Repeat::Read, attempt))
}

fn publish<T>(latest: &watch::Sender<Latest<T>>, outcome: Result<LiveResult<T>, Error>) {
    let was_failing = latest.borrow().error.is_some();
    let new = match outcome {
        Ok(result) => {
            if was_failing {
                tracing::info!("a live query has resumed");
            }
            Latest { result: Some(result), error: None }
        }
        Err(error) => {
            if !was_failing {
                tracing::warn!(%error, "a live query is not being updated; retrying");
            }
            Latest { result: latest.borrow().result.clone(), error: Some(error) }
        }
    };
    // The program's old rows are dropped outside the lock.
    drop(latest.send_replace(new));
}
