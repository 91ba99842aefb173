//! The batches of a live query as server-sent events.
//!
//! An event's ID is the batch's resume token. Clients discard an event that does not end, so batches are atomic.

use arrow::array::RecordBatch;
use serde_json::{Value as Json, json};
use unum_proto::model::ResultHeader;
use unum_repl::output::unique_names;
use unum_service::live::{BatchEnd, Content, Encoding, Error, Form, PIECE_BYTES, Pieces};
use unum_service::query::Head;
use unum_sql::Origins;
use unum_sql::values::Type;

use super::response::{BigInt, Format, ResultEncoder, Rows, warning_fields};

/// The events of `/v1/follow`, whose changes have positions.
pub(super) fn ordered(bigint: BigInt) -> &'static Encoding {
    static NUMBERS: Encoding = Encoding {
        name: "ordered json",
        encode: |content, pieces| encode_ordered(content, BigInt::Number, pieces),
        open: None,
        finish: finish_ordered,
    };
    static STRINGS: Encoding = Encoding {
        name: "ordered json with quoted numbers",
        encode: |content, pieces| encode_ordered(content, BigInt::String, pieces),
        ..NUMBERS
    };
    if bigint == BigInt::String { &STRINGS } else { &NUMBERS }
}

/// The events of `/v1/watch`, whose changes have counts.
pub(super) fn counted(bigint: BigInt) -> &'static Encoding {
    static NUMBERS: Encoding = Encoding {
        name: "counted json",
        encode: |content, pieces| encode_counted(content, BigInt::Number, pieces),
        open: Some(|start, end| [start, counts(end).as_bytes()].concat()),
        finish: |start, end| [start, format!("]}}\nid: {}\n\n", end.token).as_bytes()].concat(),
    };
    static STRINGS: Encoding = Encoding {
        name: "counted json with quoted numbers",
        encode: |content, pieces| encode_counted(content, BigInt::String, pieces),
        ..NUMBERS
    };
    if bigint == BigInt::String { &STRINGS } else { &NUMBERS }
}

fn encode_ordered(content: &Content<'_>, bigint: BigInt, pieces: &mut Pieces) -> Result<Vec<u8>, Error> {
    let (rows, changes) = (&content.delta.rows, content.delta.changes());
    let mut members = changes.map(|(count, index)| format!("\"diff\":{count},\"index\":{index}"));
    write_changes(&start(content.form == Form::Snapshot, rows), content, (rows, &mut members), bigint, pieces)
}

fn finish_ordered(start: &[u8], end: &BatchEnd) -> Vec<u8> {
    let age_ms = end.age.as_micros().div_ceil(1000);
    [start, format!("],{},\"age_ms\":{age_ms}}}\nid: {}\n\n", counts(end), end.token).as_bytes()].concat()
}

fn encode_counted(content: &Content<'_>, bigint: BigInt, pieces: &mut Pieces) -> Result<Vec<u8>, Error> {
    let changes = content.counted_rows()?;
    pieces.push_opening(start(content.form == Form::Snapshot, changes.rows()).into_bytes());

    let mut members = changes.counts().iter().map(|count| format!("\"diff\":{count}"));
    write_changes(",", content, (changes.rows(), &mut members), bigint, pieces)
}

/// Writes the warnings and the items of `changes` after `start`, and returns the unfinished last piece. `members` yields
/// each item's members other than `row`.
fn write_changes(
    start: &str,
    Content { summary, .. }: &Content<'_>,
    (rows, members): (&RecordBatch, &mut dyn Iterator<Item = String>),
    bigint: BigInt,
    pieces: &mut Pieces,
) -> Result<Vec<u8>, Error> {
    let head = Head { header: summary.header, schema: rows.schema(), origins: Origins::default() };
    let (mut encoder, mut rows) = (ResultEncoder::begin(Format::Ndjson, bigint, &head)?, Rows::of(rows.clone())?);

    let mut piece = format!("{start}{},\"changes\":[", warning_fields(&summary.footer)).into_bytes();
    let mut separator = "";
    loop {
        let has_more = encoder.some(&mut rows)?;
        for (row, members) in encoder.take().split_inclusive(|byte| *byte == b'\n').zip(&mut *members) {
            piece.extend_from_slice(format!("{separator}{{{members},\"row\":").as_bytes());
            piece.extend_from_slice(row.trim_ascii_end());
            piece.push(b'}');
            separator = ",";
        }

        if piece.len() >= PIECE_BYTES {
            pieces.push(&std::mem::take(&mut piece))?;
        }
        if !has_more {
            return Ok(piece);
        }
    }
}

/// An event's name and the opening of its object, which for a snapshot includes the columns.
fn start(is_snapshot: bool, rows: &RecordBatch) -> String {
    if !is_snapshot {
        return format!("event: {}\ndata: {{", if rows.num_rows() == 0 { "progress" } else { "changes" });
    }
    let fields = rows.schema_ref().fields();
    let names = unique_names(&fields.iter().map(|field| field.name().as_str()).collect::<Vec<_>>());
    let types = fields.iter().map(|field| Type::from(field.data_type()).plain().name());
    let columns: Json = names.iter().zip(types).map(|(name, of)| json!({"name": name, "type": of})).collect();
    format!("event: snapshot\ndata: {{\"columns\":{columns},")
}

/// The members that describe the whole result.
fn counts(end: &BatchEnd) -> String {
    let (ResultHeader { revision, replica, nodes_up, nodes_total }, rows) = (end.header, end.row_count);
    format!(
        "\"revision\":{revision},\"replica\":{replica},\"nodes_up\":{nodes_up},\"nodes_total\":{nodes_total},\
         \"row_count\":{rows}"
    )
}
