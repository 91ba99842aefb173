//! Flight result encoding and bound parameter decoding.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{DataType, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::{DictionaryTracker, IpcDataGenerator, IpcWriteContext, IpcWriteOptions};
use arrow_flight::decode::FlightRecordBatchStream;
use arrow_flight::error::FlightError;
use arrow_flight::{FlightData, SchemaAsIpc};
use futures::{StreamExt, TryStreamExt, stream};
use tonic::{Status, Streaming};
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::model::{ResultFooter, Value};
use unum_service::query::{Part, Parts};
use unum_sql::Bound;
use unum_sql::values::{BatchValues, Value as Cell};

use super::types::{client_schema, narrowed};
use crate::grpc::replies::Outbox;
use crate::grpc::status::from_query;

/// The most row bytes in a message, unless it has only one row. Clients accept at least 4 MiB.
const MESSAGE_BYTES: usize = 1024 * 1024;

/// Maximum parameter rows. The statement runs once per row.
const BOUND_ROWS_MAX: usize = 1_000;

/// Maximum parameter values across all rows.
const BOUND_VALUES_MAX: usize = 100_000;

fn internal(error: &ArrowError) -> Status {
    Status::internal(format!("internal error: cannot encode the rows: {error}"))
}

/// Writes a result.
struct Writer {
    schema: SchemaRef,
    options: IpcWriteOptions,
    generator: IpcDataGenerator,
    dictionaries: DictionaryTracker,
    context: IpcWriteContext,
}

impl Writer {
    fn new(schema: &Schema) -> Self {
        Self {
            schema: client_schema(schema),
            options: IpcWriteOptions::default(),
            generator: IpcDataGenerator::default(),
            dictionaries: DictionaryTracker::new(false),
            context: IpcWriteContext::default(),
        }
    }

    fn head(&self) -> FlightData {
        SchemaAsIpc::new(&self.schema, &self.options).into()
    }

    /// Encodes a batch, splitting it into messages.
    fn rows(&mut self, batch: &RecordBatch) -> Result<Vec<FlightData>, Status> {
        let (mut messages, mut unsent) = (Vec::new(), vec![narrowed(batch, &self.schema)?]);
        while let Some(rows) = unsent.pop().filter(|rows| rows.num_rows() > 0) {
            let sizes = rows.columns().iter().map(|column| column.to_data().get_slice_memory_size());
            let half = rows.num_rows() / 2;
            if half > 0 && sizes.sum::<Result<usize, _>>().map_err(|e| internal(&e))? > MESSAGE_BYTES {
                unsent.extend([rows.slice(half, rows.num_rows() - half), rows.slice(0, half)]);
                continue;
            }
            let (dictionaries, rows) = self
                .generator
                .encode(&rows, &mut self.dictionaries, &self.options, &mut self.context)
                .map_err(|e| internal(&e))?;
            messages.extend(dictionaries.into_iter().chain([rows]).map(FlightData::from));
        }
        Ok(messages)
    }
}

/// Encodes a complete result, starting with its schema.
pub(super) fn written(batch: RecordBatch) -> Result<Vec<FlightData>, Status> {
    let mut writer = Writer::new(&batch.schema());
    let head = writer.head();
    let rows = writer.rows(&batch)?;
    Ok([head].into_iter().chain(rows).collect())
}

/// Rejects statements that change the session, since the change would not outlive the request.
pub(super) fn without_session(footer: &ResultFooter) -> Result<(), Status> {
    match footer.session {
        None => Ok(()),
        Some(_) => Err(Status::invalid_argument(
            "SET does not persist between Flight SQL requests; pass consistency, min_revision, schema and timeout as \
             headers (such as unum-schema) or session options",
        )),
    }
}

/// Streams a result until it ends or the client disconnects.
pub(super) async fn send(schema: &Schema, mut parts: Parts, outbox: &Outbox<FlightData>) -> Result<(), Status> {
    let mut writer = Writer::new(schema);
    outbox.put(writer.head()).await?;
    loop {
        let part = tokio::select! {
            part = parts.next() => part.map_err(from_query)?,
            gone = outbox.abandoned() => return Err(gone),
        };
        let batch = match part {
            Part::Rows(batch) => batch,
            Part::End(footer) => {
                without_session(&footer)?;
                return outbox.taken().await;
            }
        };
        for message in writer.rows(&batch)? {
            tokio::select! {
                biased;
                sent = outbox.put(message) => sent?,
                error = parts.cut_short() => return Err(from_query(error)),
            }
        }
    }
}

/// Reads a statement's parameters, one row per execution. Returns `None` if no columns were sent.
///
/// # Errors
/// If the parameters are not valid Arrow data or exceed the limits.
pub(super) async fn bound(first: FlightData, more: Streaming<FlightData>) -> Result<Option<Vec<Vec<Bound>>>, Status> {
    let wrong = |error: FlightError| Status::invalid_argument(format!("cannot read the parameters: {error}"));
    let all = stream::once(std::future::ready(Ok(first))).chain(more);
    let all = all.and_then(async |message| plain(&message).map(|()| message)).map_err(FlightError::from);
    let read = async move {
        let mut batches = FlightRecordBatchStream::new_from_flight_data(all);
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(batch) = batches.try_next().await.map_err(wrong)? {
            let all = rows.len() + batch.num_rows();
            if all > BOUND_ROWS_MAX || all * batch.num_columns() > BOUND_VALUES_MAX {
                return Err(Status::invalid_argument(format!(
                    "a statement accepts at most {BOUND_ROWS_MAX} parameter rows and {BOUND_VALUES_MAX} values; send \
                     fewer at a time"
                )));
            }
            if let Some(field) = batch.schema().fields().iter().find(|field| !is_plain(field.data_type())) {
                return Err(Status::invalid_argument(format!("unsupported parameter type {}", field.data_type())));
            }
            let more = values(&plain_texts(batch)?).map_err(|error| Status::invalid_argument(error.to_string()))?;
            bytes += more.iter().flatten().map(Bound::bytes).sum::<usize>();
            rows.extend(more);
            if bytes > MESSAGE_BYTES_MAX {
                return Err(Status::invalid_argument(format!("the parameters exceed {MESSAGE_BYTES_MAX} bytes")));
            }
        }
        Ok(batches.schema().is_some_and(|schema| !schema.fields().is_empty()).then_some(rows))
    };
    // Arrow panics on some malformed input, so decode in a separate task.
    tokio::spawn(read).await.map_err(|_| Status::invalid_argument("the parameters are not valid Arrow data"))?
}

/// Whether the encoded size of an array of this type bounds its contents.
fn is_plain(data_type: &DataType) -> bool {
    use DataType as T;
    let is_text = matches!(data_type, T::Utf8 | T::LargeUtf8 | T::Binary | T::LargeBinary | T::FixedSizeBinary(_));
    is_text || is_view(data_type) || data_type.is_primitive() || matches!(data_type, T::Null | T::Boolean)
}

fn is_view(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Utf8View | DataType::BinaryView)
}

/// Converts view arrays to ordinary ones. Views can share bytes, so the expanded size is checked first.
fn plain_texts(batch: RecordBatch) -> Result<RecordBatch, Status> {
    let wrong = |error: arrow::error::ArrowError| Status::invalid_argument(error.to_string());
    let mut bytes = 0_u128;
    let mut plain = |column: &ArrayRef| {
        let (views, plain) = match column.data_type() {
            DataType::Utf8View => (column.as_string_view().views(), DataType::Utf8),
            DataType::BinaryView => (column.as_binary_view().views(), DataType::Binary),
            _ => return Ok(Arc::clone(column)),
        };
        // The low 32 bits of a view hold its length.
        bytes += views.iter().map(|view| view & u128::from(u32::MAX)).sum::<u128>();
        if bytes > MESSAGE_BYTES_MAX as u128 {
            return Err(Status::invalid_argument(format!("the parameters exceed {MESSAGE_BYTES_MAX} bytes")));
        }
        arrow::compute::cast(column, &plain).map_err(wrong)
    };
    let schema = batch.schema();
    if !schema.fields().iter().any(|field| is_view(field.data_type())) {
        return Ok(batch);
    }
    let columns = batch.columns().iter().map(&mut plain).collect::<Result<Vec<_>, _>>()?;
    let named = schema.fields().iter().zip(columns).map(|(field, column)| (field.name().clone(), column, true));
    RecordBatch::try_from_iter_with_nullable(named.collect::<Vec<_>>()).map_err(wrong)
}

/// Rejects messages that could expand greatly, because Arrow allocates whatever size they declare.
fn plain(message: &FlightData) -> Result<(), Status> {
    // A command without parameters.
    if message.data_header.is_empty() {
        return Ok(());
    }
    let read = arrow::ipc::root_as_message(&message.data_header);
    let read = read.map_err(|_| Status::invalid_argument("the parameters are not valid Arrow data"))?;
    let is_packed = read.header_as_record_batch().is_some_and(|batch| batch.compression().is_some());
    match is_packed || read.header_as_dictionary_batch().is_some() {
        true => Err(Status::invalid_argument("compressed or dictionary-encoded parameters are not supported")),
        false => Ok(()),
    }
}

fn values(batch: &RecordBatch) -> Result<Vec<Vec<Bound>>, unum_sql::Error> {
    let (cells, rows) = (BatchValues::of(batch)?, 0..batch.num_rows());
    let columns = cells.columns()?;
    let value = |cell: Cell<'_>| {
        let text = |cell: &Cell<'_>| cell.to_text().unwrap_or_default().into_owned();
        Bound::Value(match cell {
            Cell::Null => Value::Null,
            Cell::Int(value) => Value::Int64(value),
            Cell::UInt(value) => Value::UInt64(value),
            Cell::Double(value) => Value::Float64(value),
            Cell::Bytes(value) => Value::Bytes(value.into_owned()),
            Cell::Text(text) | Cell::Json(text) => Value::Text(text.into_owned()),
            Cell::Decimal(_) => return Bound::decimal(text(&cell)),
            Cell::Date(_) => return Bound::moment("DATE", text(&cell)),
            Cell::DateTime(..) => return Bound::moment("TIMESTAMP", text(&cell)),
            Cell::Time(..) => return Bound::moment("TIME", text(&cell)),
        })
    };
    Ok(rows.map(|row| columns.iter().map(|column| value(column.get(row))).collect()).collect())
}
