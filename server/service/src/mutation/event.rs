//! `RECORD EVENT`.

use std::sync::Arc;

use unum_catalog::State;
use unum_proto::stored::RecordEvent;
use unum_proto::stored::change::Kind;

use super::{Author, catalog};
use crate::error::Error;

/// Commits the event under this replica's node, and returns a state that contains it.
pub(super) async fn record(
    author: &Author<'_>,
    event: RecordEvent,
    change_key: Option<&str>,
) -> Result<Arc<State>, Error> {
    let event = RecordEvent { replica: author.group.replica().into(), ..event };
    catalog::commit(author, &author.change_key(change_key), &Kind::RecordEvent(event)).await
}
