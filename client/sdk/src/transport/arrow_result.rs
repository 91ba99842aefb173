//! Decoding of Arrow IPC results.
//!
//! A small result is a single reply with a complete IPC stream. Its schema takes longer to decode than its rows and
//! often repeats, so each endpoint caches recent schemas by their encoded bytes.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use arrow::array::RecordBatch;
use arrow::buffer::Buffer;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::convert::try_fb_to_schema;
use arrow::ipc::reader::read_record_batch;
use arrow::ipc::{MessageHeader, root_as_message};
use bytes::Bytes;

use super::arrow_checks;

/// The maximum number of cached schemas per endpoint.
const SCHEMAS_MAX: usize = 32;

/// The maximum encoded size of a cached schema.
const SCHEMA_BYTES_MAX: usize = 64 * 1024;

/// The size of an IPC message's prefix: a continuation marker and the metadata length.
const PREFIX_BYTES: usize = 8;

/// A cache of one endpoint's recent result schemas, shared by clones.
#[derive(Debug, Clone, Default)]
pub(crate) struct Schemas(Arc<Mutex<VecDeque<(Bytes, SchemaRef)>>>);

impl Schemas {
    fn get(&self, encoded: &[u8]) -> Option<SchemaRef> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.iter().find(|(bytes, _)| bytes == encoded).map(|(_, schema)| Arc::clone(schema))
    }

    fn put(&self, encoded: &[u8], schema: &SchemaRef) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if encoded.len() > SCHEMA_BYTES_MAX || known.iter().any(|(bytes, _)| bytes == encoded) {
            return;
        }
        known.truncate(SCHEMAS_MAX - 1);
        known.push_front((Bytes::copy_from_slice(encoded), Arc::clone(schema)));
    }
}

/// Decodes the schema at the start of an IPC stream, using the cache.
pub(super) fn columns_of(stream: &[u8], schemas: &Schemas) -> Result<SchemaRef, ArrowError> {
    let head = first_message(stream).ok_or_else(|| cut_off("its schema"))?;
    if let Some(schema) = schemas.get(&stream[..head]) {
        return Ok(schema);
    }
    let schema = columns(&stream[PREFIX_BYTES..head])?;
    schemas.put(&stream[..head], &schema);
    Ok(schema)
}

/// Decodes a complete IPC stream, rejecting Arrow features that replicas do not use.
pub(crate) fn decode(stream: Bytes, schemas: &Schemas) -> Result<(SchemaRef, Vec<RecordBatch>), ArrowError> {
    let head = first_message(&stream).ok_or_else(|| cut_off("its schema"))?;
    let schema = columns_of(&stream[..head], schemas)?;
    let (mut stream, mut batches) = (Buffer::from(stream).slice(head), Vec::new());
    loop {
        match next(&stream, &schema)? {
            Next::Rows(batch, bytes) => {
                batches.push(batch);
                stream = stream.slice(bytes);
            }
            Next::End => return Ok((schema, batches)),
            Next::CutOff => return Err(cut_off("its end")),
        }
    }
}

/// An incremental decoder for an IPC stream that arrives in chunks.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    /// Received bytes that do not yet form a complete message.
    open: Vec<u8>,
    schema: Option<SchemaRef>,
    batches: Vec<RecordBatch>,
    /// Whether the end-of-stream marker has been read.
    is_over: bool,
}

impl Pieces {
    /// Appends a chunk and decodes any messages that it completes.
    pub(crate) fn add(&mut self, piece: &[u8]) -> Result<(), ArrowError> {
        if self.is_over && !piece.is_empty() {
            return Err(ArrowError::IpcError("unexpected data after the end of the result".into()));
        }
        self.open.extend_from_slice(piece);
        loop {
            let Some(schema) = &self.schema else {
                let Some(head) = first_message(&self.open) else { return Ok(()) };
                self.schema = Some(columns(&self.open[PREFIX_BYTES..head])?);
                self.open.drain(..head);
                continue;
            };
            let Some(bytes) = message_bytes(&self.open)? else { return Ok(()) };
            let rest = self.open.split_off(bytes);
            let message = Buffer::from_vec(std::mem::replace(&mut self.open, rest));
            match next(&message, schema)? {
                Next::Rows(batch, _) => self.batches.push(batch),
                Next::End => {
                    self.is_over = true;
                    return Ok(());
                }
                Next::CutOff => return Err(cut_off("the end of a message")),
            }
        }
    }

    /// Returns the schema and the decoded batches. Fails if no schema was received.
    pub(crate) fn end(&mut self) -> Result<(SchemaRef, Vec<RecordBatch>), ArrowError> {
        let schema = self.schema.take().ok_or_else(|| cut_off("its schema"))?;
        Ok((schema, std::mem::take(&mut self.batches)))
    }
}

/// Returns the end offset of the leading schema message, which has no body, or `None` if it is incomplete.
fn first_message(stream: &[u8]) -> Option<usize> {
    let end = PREFIX_BYTES + metadata_bytes(stream)?;
    (end <= stream.len()).then_some(end)
}

fn metadata_bytes(message: &[u8]) -> Option<usize> {
    let length = message.get(4..PREFIX_BYTES)?;
    Some(u32::from_le_bytes(length.try_into().ok()?) as usize)
}

/// Validates and decodes a schema message.
fn columns(message: &[u8]) -> Result<SchemaRef, ArrowError> {
    let message = root_as_message(message).map_err(|e| ArrowError::IpcError(e.to_string()))?;
    let schema = message.header_as_schema().ok_or_else(|| cut_off("its schema"))?;
    arrow_checks::check_schema(schema)?;
    Ok(Arc::new(try_fb_to_schema(schema)?))
}

/// Returns the length of the first message including its body, or `None` if it is incomplete.
fn message_bytes(stream: &[u8]) -> Result<Option<usize>, ArrowError> {
    let Some(metadata) = metadata_bytes(stream) else { return Ok(None) };
    let Some(encoded) = stream.get(PREFIX_BYTES..PREFIX_BYTES + metadata) else { return Ok(None) };
    if metadata == 0 {
        return Ok(Some(PREFIX_BYTES));
    }
    let message = root_as_message(encoded).map_err(|e| ArrowError::IpcError(e.to_string()))?;
    let body = usize::try_from(message.bodyLength()).map_err(|_| cut_off("a message body"))?;
    let whole = (PREFIX_BYTES + metadata).checked_add(body).ok_or_else(|| cut_off("a message body"))?;
    Ok((stream.len() >= whole).then_some(whole))
}

/// The result of decoding one message after the schema.
enum Next {
    /// A record batch and its encoded length in bytes.
    Rows(RecordBatch, usize),
    End,
    CutOff,
}

fn next(stream: &Buffer, schema: &SchemaRef) -> Result<Next, ArrowError> {
    let Some(bytes) = message_bytes(stream)? else { return Ok(Next::CutOff) };
    let metadata = metadata_bytes(stream).unwrap_or(0);
    if metadata == 0 {
        return Ok(Next::End);
    }
    let start = PREFIX_BYTES + metadata;
    let message = root_as_message(&stream[PREFIX_BYTES..start]).map_err(|e| ArrowError::IpcError(e.to_string()))?;
    let batch = message.header_as_record_batch().filter(|_| message.header_type() == MessageHeader::RecordBatch);
    let batch = batch.ok_or_else(|| ArrowError::IpcError("expected a record batch message".into()))?;
    let body = stream.slice_with_length(start, bytes - start);
    arrow_checks::check_rows(batch, schema, body.len())?;
    let batch = read_record_batch(&body, batch, Arc::clone(schema), &HashMap::new(), None, &message.version())?;
    Ok(Next::Rows(batch, bytes))
}

fn cut_off(what: &str) -> ArrowError {
    ArrowError::IpcError(format!("the result is truncated before {what}"))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Array, Float64Array, StringArray};
    use arrow::ipc::writer::StreamWriter;

    use super::*;

    fn stream(batches: &[RecordBatch]) -> Bytes {
        let mut writer = StreamWriter::try_new(Vec::new(), &batches[0].schema()).unwrap();
        batches.iter().for_each(|batch| writer.write(batch).unwrap());
        writer.into_inner().unwrap().into()
    }

    fn batch(column: &str, texts: &[Option<&str>]) -> RecordBatch {
        let numbers: Float64Array = texts.iter().map(|text| text.map(|text| text.len() as f64)).collect();
        let texts: StringArray = texts.iter().copied().collect();
        let columns = [(column, Arc::new(texts) as Arc<dyn Array>, true), ("n", Arc::new(numbers), true)];
        RecordBatch::try_from_iter_with_nullable(columns).unwrap()
    }

    #[test]
    fn cached_and_uncached_schemas_decode_identically() {
        let schemas = Schemas::default();
        for batches in [
            vec![batch("a", &[Some("x"), None])],
            vec![batch("a", &[Some("yz")]), batch("a", &[]), batch("a", &[None, None, Some("")])],
            vec![batch("b", &[Some("other columns")])],
        ] {
            for _ in 0..2 {
                let (schema, read) = decode(stream(&batches), &schemas).unwrap();
                assert_eq!((schema, read), (batches[0].schema(), batches.clone()));
            }
        }
        assert_eq!(schemas.0.lock().unwrap().len(), 2);
    }

    #[test]
    fn truncated_result_is_rejected() {
        let schemas = Schemas::default();
        let whole = stream(&[batch("a", &[Some("x"), None])]);
        decode(whole.clone(), &schemas).unwrap();
        let end = whole.len() - PREFIX_BYTES;
        for length in 0..end {
            assert!(decode(whole.slice(..length), &schemas).is_err(), "{length} of {} bytes", whole.len());
        }
    }

    #[test]
    fn result_decodes_identically_at_any_chunk_size() {
        let batches = vec![batch("a", &[Some("yz"), None]), batch("a", &[]), batch("a", &[Some("x")])];
        let whole = stream(&batches);
        for size in [1, 7, 64, whole.len()] {
            let mut pieces = Pieces::default();
            whole.chunks(size).for_each(|piece| pieces.add(piece).unwrap());
            assert_eq!(pieces.end().unwrap(), (batches[0].schema(), batches.clone()));
        }
    }

    /// A server's reply is untrusted input, so decoding it must never panic.
    #[test]
    fn single_byte_corruption_never_panics() {
        let whole = stream(&[batch("a", &[Some("yz"), None]), batch("a", &[Some("x")])]);
        for at in 0..whole.len() {
            for change in [1, 0x7f, 0x80, 0xff] {
                let mut bytes = whole.to_vec();
                bytes[at] ^= change;
                let _ = decode(bytes.clone().into(), &Schemas::default());
                let mut pieces = Pieces::default();
                let _ = bytes.chunks(100).try_for_each(|piece| pieces.add(piece));
            }
        }
    }

    #[test]
    fn schema_cache_size_is_bounded() {
        let schemas = Schemas::default();
        for number in 0..2 * SCHEMAS_MAX {
            decode(stream(&[batch(&format!("c{number}"), &[None])]), &schemas).unwrap();
        }
        assert_eq!(schemas.0.lock().unwrap().len(), SCHEMAS_MAX);
    }
}
