//! Chunks: small, self-contained Parquet files with one row group.
//!
//! A chunk omits columns that are entirely NULL, and is empty if all are. It has no statistics, because the section's
//! index locates the rows.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, NullArray, RecordBatch, new_null_array};
use arrow::datatypes::{DataType, Fields, Schema};
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::arrow::arrow_writer::{ArrowWriter, ArrowWriterOptions};
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesBuilder};
use parquet::schema::types::ColumnPath;

const ZSTD_LEVEL: i32 = 3;

/// The start of the field names of the cell layout. Most of their columns are absent, and are decoded as a `NullArray`,
/// which takes no memory.
pub(crate) const CELL_PREFIX: &str = "$+";

/// The compression and encodings for these fields, without statistics.
pub(crate) fn properties(fields: &Fields) -> Result<WriterPropertiesBuilder> {
    let mut properties = WriterProperties::builder()
        .set_created_by("unum".into())
        .set_compression(Compression::ZSTD(ZstdLevel::try_new(ZSTD_LEVEL)?))
        .set_statistics_enabled(EnabledStatistics::None)
        .set_offset_index_disabled(true)
        .set_dictionary_enabled(false);
    for field in fields {
        let path = ColumnPath::from(field.name().as_str());
        properties = match field.data_type() {
            // Row hashes do not compress.
            _ if field.name().starts_with("$hash_") => {
                properties.set_column_compression(path, Compression::UNCOMPRESSED)
            }
            // Differences are small, but do not resemble those of the previous row.
            DataType::UInt64 if field.name().starts_with(CELL_PREFIX) => {
                properties.set_column_encoding(path, Encoding::BYTE_STREAM_SPLIT)
            }
            DataType::Utf8 | DataType::Binary => properties.set_column_dictionary_enabled(path, true),
            DataType::Int64 | DataType::UInt64 | DataType::Timestamp(..) => {
                properties.set_column_encoding(path, Encoding::DELTA_BINARY_PACKED)
            }
            _ => properties,
        };
    }
    Ok(properties)
}

/// Encodes one array per field.
pub(crate) fn encode(fields: &Fields, columns: Vec<ArrayRef>) -> Result<Vec<u8>> {
    let (fields, columns): (Vec<_>, Vec<_>) =
        fields.iter().cloned().zip(columns).filter(|(_, column)| column.logical_null_count() < column.len()).unzip();
    if fields.is_empty() {
        return Ok(Vec::new());
    }
    let batch = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)?;
    let properties = properties(batch.schema().fields())?;
    let options = ArrowWriterOptions::new().with_properties(properties.build()).with_skip_arrow_metadata(true);
    let mut writer = ArrowWriter::try_new_with_options(Vec::new(), batch.schema(), options)?;
    writer.write(&batch)?;
    writer.into_inner()
}

/// Decodes a non-empty range of rows into one array per field.
pub(crate) fn decode(chunk: Vec<u8>, fields: &Fields, rows: Range<usize>) -> Result<Vec<ArrayRef>> {
    // The decoder can panic on a chunk that was already malformed when its checksum was computed.
    let read = AssertUnwindSafe(|| if chunk.is_empty() { Ok(None) } else { read_batch(chunk.into(), fields, &rows) });
    let batch = catch_unwind(read).map_err(|_| ParquetError::General("malformed chunk".into()))??;
    let columns =
        fields.iter().map(|field| match batch.as_ref().and_then(|batch| batch.column_by_name(field.name())) {
            None if field.name().starts_with(CELL_PREFIX) => Ok(Arc::new(NullArray::new(rows.len())) as ArrayRef),
            None => Ok(new_null_array(field.data_type(), rows.len())),
            Some(column) if column.data_type() == field.data_type() && column.len() == rows.len() => {
                Ok(Arc::clone(column))
            }
            Some(_) => Err(ParquetError::General(format!("column {} has the wrong type or length", field.name()))),
        });
    columns.collect()
}

/// Returns `None` if the chunk has none of the fields.
fn read_batch(chunk: Bytes, fields: &Fields, rows: &Range<usize>) -> Result<Option<RecordBatch>> {
    let builder = ParquetRecordBatchReaderBuilder::try_new(chunk)?;
    let stored = builder.schema().fields().iter().enumerate();
    let wanted: Vec<usize> =
        stored.filter(|(_, field)| fields.find(field.name()).is_some()).map(|(at, _)| at).collect();
    if wanted.is_empty() {
        return Ok(None);
    }
    let projection = ProjectionMask::roots(builder.parquet_schema(), wanted);
    let builder = builder.with_projection(projection).with_offset(rows.start).with_limit(rows.len());
    let batch = builder.with_batch_size(rows.len()).build()?.next();
    Ok(Some(batch.ok_or_else(|| ParquetError::General("the chunk has too few rows".into()))??))
}

/// The maximum decoded size of a chunk in a single-sample file. A reader holds one chunk for each sample of a block.
pub(crate) const SAMPLE_CHUNK_BYTES_MAX: usize = 1024 * 1024;

/// The maximum decoded size of a chunk in a sealed block.
pub(crate) const SEALED_CHUNK_BYTES_MAX: usize = 8 * 1024 * 1024;
