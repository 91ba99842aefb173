//! A client's end of a live query: turns the versions in its mailbox into the pieces of a response body.

use std::sync::{Arc, Weak};
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use tokio::time::Instant;
use unum_proto::model::{ClusterId, ResultHeader};

use super::encoding::{BatchEnd, Encoding, Form};
use super::mailbox::{Mailbox, Position, Update};
use super::version::Version;
use super::{Error, ResumeToken};
use crate::query;

/// Dropping it ends the live query. It must not be used after an error or a cancelled call.
#[derive(Debug)]
pub struct Follower {
    mailbox: Arc<Mailbox>,
    cluster: ClusterId,
    /// The hash of the client's result.
    held: Option<u128>,
    encoding: &'static Encoding,
    columns: Columns,
    sending: Option<Sending>,
    /// The only result, if it was read without a quorum.
    stale: Option<Arc<Version>>,
}

/// The age of a result that no read barrier has confirmed: the highest that a batch can state.
const UNKNOWN_AGE: Duration = Duration::from_millis(u32::MAX as u64);

/// The columns that a result may have.
#[derive(Debug)]
enum Columns {
    Any,
    /// Those of the first result.
    Fixed(Option<SchemaRef>),
}

/// A batch that is partly sent.
#[derive(Debug)]
struct Sending {
    version: Weak<Version>,
    position: Position,
    form: Form,
    next_piece: usize,
}

impl Follower {
    pub(super) fn new(
        mailbox: Arc<Mailbox>,
        cluster: ClusterId,
        held: Option<u128>,
        encoding: &'static Encoding,
    ) -> Self {
        Self { mailbox, cluster, held, encoding, columns: Columns::Any, sending: None, stale: None }
    }

    /// A follower that gets one unconfirmed result, and then ends.
    pub(super) fn of_stale(
        version: Arc<Version>,
        revision: u64,
        cluster: ClusterId,
        encoding: &'static Encoding,
    ) -> Self {
        let mailbox = Arc::<Mailbox>::default();
        let position = Position { revision, confirmed_at: Instant::now() };
        mailbox.put(Some(Ok(Update { version: Arc::clone(&version), position })));
        Self { stale: Some(version), ..Self::new(mailbox, cluster, None, encoding) }
    }

    /// Makes it end if a later result has other columns than the first.
    pub(super) fn with_fixed_columns(self) -> Self {
        Self { columns: Columns::Fixed(None), ..self }
    }

    fn check_columns(&mut self, schema: &SchemaRef) -> Result<(), Error> {
        let Columns::Fixed(first) = &mut self.columns else { return Ok(()) };
        let first = first.get_or_insert_with(|| Arc::clone(schema));
        if first == schema { Ok(()) } else { Err(Error::SchemaChanged) }
    }

    /// Whether the next piece starts a batch.
    pub fn is_between_batches(&self) -> bool {
        self.sending.is_none()
    }

    pub async fn next_piece(&mut self) -> Result<Bytes, Error> {
        let mut sending = match self.sending.take() {
            Some(sending) => sending,
            None => {
                let Update { version, position } = self.mailbox.take().await?;
                self.check_columns(version.rows.schema_ref())?;
                Sending {
                    version: Arc::downgrade(&version),
                    position,
                    form: version.form_for(self.held),
                    next_piece: 0,
                }
            }
        };
        let version = sending.version.upgrade().ok_or(Error::Overtaken)?;
        let revision = sending.position.revision;
        let end = BatchEnd {
            header: ResultHeader { revision, ..version.summary.header },
            row_count: version.rows.num_rows() as u32,
            age: if self.stale.is_some() { UNKNOWN_AGE } else { sending.position.confirmed_at.elapsed() },
            token: ResumeToken { cluster: self.cluster, revision, hash: version.hash },
        };
        let batch = version.batch(self.encoding, sending.form);
        drop(version);
        let batch = batch.await?;
        if let Some(piece) = batch.pieces.get(sending.next_piece, self.encoding, &end) {
            sending.next_piece += 1;
            self.sending = Some(sending);
            return Ok(piece);
        }
        self.held = Some(end.token.hash);
        if self.stale.take().is_some() {
            self.mailbox.put(Some(Err(query::Error::Gone.into())));
        }
        Ok((self.encoding.finish)(&batch.start_of_last, &end).into())
    }
}
