//! An incremental Arrow IPC stream writer.
//!
//! Its output matches Arrow's `StreamWriter`, which encodes the schema for every stream. That costs more than encoding
//! the rows of a small result, so here the results of one plan share the encoded schema, as they share their
//! [`SchemaRef`].

use std::num::NonZeroUsize;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::MetadataVersion;
use arrow::ipc::writer::{IpcWriteOptions, StreamEncoder, StreamWriter};
use bytes::Bytes;
use lru::LruCache;
use parking_lot::Mutex;
use tonic::Status;

use crate::reply_buffers::REPLY_BUFFERS;
use crate::utc::in_utc;

/// The smallest buffer alignment that Arrow allows. A larger one would make a wide row mostly padding.
const ALIGNMENT: usize = 8;

/// The end-of-stream marker: a continuation marker and a length of zero.
const END: [u8; 8] = [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];

/// Capacity of the encoded schema cache, sized to match the plan cache's value-specific plans.
const SCHEMAS_MAX: NonZeroUsize = NonZeroUsize::new(512).unwrap();

/// Larger schemas are not cached: encoding them is cheap compared with their rows.
const CACHED_SCHEMA_BYTES_MAX: usize = 16 * 1024;

/// An LRU cache of encoded schemas, keyed by pointer.
#[derive(Debug)]
pub(super) struct EncodedSchemas(Mutex<LruCache<usize, (SchemaRef, Bytes)>>);

impl Default for EncodedSchemas {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(SCHEMAS_MAX)))
    }
}

impl EncodedSchemas {
    /// The encoded schema message.
    pub(super) fn get(&self, schema: &SchemaRef) -> Result<Bytes, Status> {
        // Each entry keeps its schema alive, so the address cannot be reused.
        let identity = Arc::as_ptr(schema).addr();
        let lock = || self.0.lock();
        if let Some((_, bytes)) = lock().get(&identity) {
            return Ok(bytes.clone());
        }
        let bytes = encode(schema)?;
        if bytes.len() <= CACHED_SCHEMA_BYTES_MAX {
            lock().put(identity, (Arc::clone(schema), bytes.clone()));
        }
        Ok(bytes)
    }
}

fn encode(schema: &Schema) -> Result<Bytes, Status> {
    let writer =
        StreamWriter::try_new_with_options(Vec::new(), &in_utc(schema), options()?).map_err(|e| does_not_encode(&e))?;
    Ok(Bytes::copy_from_slice(writer.get_ref()))
}

fn options() -> Result<IpcWriteOptions, Status> {
    IpcWriteOptions::try_new(ALIGNMENT, false, MetadataVersion::V5).map_err(|e| does_not_encode(&e))
}

/// An Arrow IPC stream whose schema has been written.
pub(super) struct ArrowStream(StreamEncoder);

impl ArrowStream {
    /// Encodes a whole stream of one batch.
    pub(super) fn of_batch(rows: &RecordBatch, schemas: &EncodedSchemas) -> Result<Vec<u8>, Status> {
        let mut out = Vec::new();
        let mut stream = Self::begin(rows.schema_ref(), schemas, &mut out)?;
        stream.write(rows, &mut out)?;
        stream.end(&mut out);
        Ok(out)
    }

    /// Begins a stream by writing its schema.
    pub(super) fn begin(schema: &SchemaRef, encoded: &EncodedSchemas, out: &mut Vec<u8>) -> Result<Self, Status> {
        out.extend_from_slice(&encoded.get(schema)?);
        // The encoder emits a schema with its first batch, so encode an empty batch and discard the output. A dummy
        // schema suffices: later batches need the schema only for dictionaries, and results contain none.
        let empty = RecordBatch::new_empty(Arc::new(Schema::empty()));
        let mut encoder =
            StreamEncoder::try_new_with_options(empty.schema_ref(), options()?).map_err(|e| does_not_encode(&e))?;
        encoder.encode(&empty).map_err(|e| does_not_encode(&e))?;
        Ok(Self(encoder))
    }

    /// Writes a batch, copying its buffers once.
    pub(super) fn write(&mut self, batch: &RecordBatch, out: &mut Vec<u8>) -> Result<(), Status> {
        let buffers = self.0.encode(batch).map_err(|e| does_not_encode(&e))?;
        REPLY_BUFFERS.reserve(out, buffers.iter().map(|buffer| buffer.len()).sum::<usize>() + END.len());
        buffers.iter().for_each(|buffer| out.extend_from_slice(buffer));
        Ok(())
    }

    /// Writes the end-of-stream marker.
    pub(super) fn end(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&END);
    }
}

fn does_not_encode(error: &ArrowError) -> Status {
    Status::internal(format!("internal error: cannot encode the result: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cells::test_batches;

    #[test]
    fn output_matches_the_arrow_stream_writer() {
        for batch in test_batches() {
            let (schema, mut out) = (batch.schema(), Vec::new());
            let mut stream = ArrowStream::begin(&schema, &EncodedSchemas::default(), &mut out).unwrap();
            let mut writer =
                StreamWriter::try_new_with_options(Vec::new(), &in_utc(&schema), options().unwrap()).unwrap();
            for rows in [&batch, &batch.slice(0, 0), &batch] {
                stream.write(rows, &mut out).unwrap();
                writer.write(rows).unwrap();
            }
            stream.end(&mut out);
            assert_eq!(out, writer.into_inner().unwrap());
        }
    }
}
