//! The gRPC messages of live queries. A batch's last message is two concatenated ones, which protobuf merges: the part
//! that all followers share, and each follower's own.

use std::time::Duration;

use arrow::array::RecordBatch;
use prost::Message;
use unum_proto::wire::{self, FollowReply, WatchReply};
use unum_service::live::{BatchEnd, Content, Encoding, Error, Form, NEXT_BATCH_WITHIN, PIECE_BYTES, Pieces};
use unum_sql::values::Type;

use super::arrow_stream::{ArrowStream, EncodedSchemas};

/// Writes [`FollowReply`].
pub(super) static VALUES: Encoding =
    Encoding { name: "protobuf", encode: encode_values, open: None, finish: finish_values };

/// Writes [`WatchReply`].
pub(super) static ARROW: Encoding = Encoding { name: "arrow", encode: encode_arrow, open: None, finish: finish_arrow };

fn encode_values(Content { form, delta, summary }: &Content<'_>, pieces: &mut Pieces) -> Result<Vec<u8>, Error> {
    let mut reply = FollowReply {
        columns: if *form == Form::Snapshot { columns(&delta.rows) } else { Vec::new() },
        removed: delta.removed.clone(),
        diagnostics: summary.footer.warnings.iter().cloned().map(Into::into).collect(),
        ..FollowReply::default()
    };
    let mut bytes = reply.encoded_len();
    for (row, index) in (delta.removed.len()..).zip(&delta.added) {
        let values = delta.rows.columns().iter().map(|column| (&unum_sdk::result::value(column, row)).into());
        let added = wire::AddedRow { index: *index, values: values.collect() };
        bytes += added.encoded_len();
        reply.added.push(added);
        if bytes >= PIECE_BYTES {
            pieces.push(&framed(&[], &std::mem::take(&mut reply)))?;
            bytes = 0;
        }
    }
    Ok(reply.encode_to_vec())
}

fn columns(rows: &RecordBatch) -> Vec<wire::ResultColumn> {
    let columns = rows.schema_ref().fields().iter().map(|field| wire::ResultColumn {
        name: field.name().clone(),
        sql_type: Type::from(field.data_type()).plain().name(),
        is_numeric: field.data_type().is_numeric(),
    });
    columns.collect()
}

fn finish_values(start: &[u8], end: &BatchEnd) -> Vec<u8> {
    let batch = wire::FollowBatch {
        header: Some(end.header.into()),
        row_count: end.row_count,
        age_ms: milliseconds(end.age),
        resume_token: end.token.to_string(),
        next_within_ms: milliseconds(NEXT_BATCH_WITHIN),
    };
    framed(start, &FollowReply { batch: Some(batch), ..FollowReply::default() })
}

fn encode_arrow(content: &Content<'_>, pieces: &mut Pieces) -> Result<Vec<u8>, Error> {
    let (changes, is_snapshot) = (content.counted_rows()?, content.form == Form::Snapshot);
    if is_snapshot || !changes.counts().is_empty() {
        let encoded = ArrowStream::of_batch(changes.rows(), &EncodedSchemas::default());
        let encoded = encoded.map_err(|status| unum_sql::Error::Internal(status.message().to_owned()))?;
        for chunk in encoded.chunks(PIECE_BYTES) {
            pieces.push(&framed(&[], &WatchReply { arrow_stream: chunk.to_vec(), batch: None }))?;
        }
    }
    let batch = wire::WatchBatch {
        footer: Some(content.summary.footer.clone().into()),
        is_snapshot,
        counts: changes.counts().to_vec(),
        next_within_ms: milliseconds(NEXT_BATCH_WITHIN),
        ..wire::WatchBatch::default()
    };
    Ok(WatchReply { arrow_stream: Vec::new(), batch: Some(batch) }.encode_to_vec())
}

fn finish_arrow(start: &[u8], end: &BatchEnd) -> Vec<u8> {
    let batch =
        wire::WatchBatch { header: Some(end.header.into()), resume_token: end.token.to_string(), ..Default::default() };
    framed(start, &WatchReply { arrow_stream: Vec::new(), batch: Some(batch) })
}

/// One message with gRPC's prefix: the compression flag and the length.
fn framed(start: &[u8], rest: &impl Message) -> Vec<u8> {
    let rest = rest.encode_to_vec();
    // A result is far smaller than `u32::MAX`.
    let length = (start.len() + rest.len()) as u32;
    [&[0][..], &length.to_be_bytes(), start, &rest].concat()
}

fn milliseconds(time: Duration) -> u32 {
    u32::try_from(time.as_micros().div_ceil(1000)).unwrap_or(u32::MAX)
}
