//! Export: converts a block to plain Parquet files for other tools. `docs/reference/EXPORT.md` specifies paths and
//! columns.
//!
//! A file covers consecutive samples that share a UTC date and a schema version. Its name depends only on the first of
//! them, so exporting an unfinished block again replaces its files.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch, StringArray, TimestampMicrosecondArray};
use arrow::datatypes::{DataType, TimestampMicrosecondType};
use chrono::{DateTime, NaiveDate};
use parquet::arrow::arrow_writer::ArrowWriter;
use parquet::file::properties::EnabledStatistics;
use unum_catalog::history::{BLOCK_SAMPLES, History, Sample, samples_of};
use unum_catalog::{KnownSchema, Provenance};
use unum_proto::model::{self, CONFIG_TABLE, NodeKey, TableName};
use unum_proto::schemas;

use crate::{Error, NodeHistory, Result, SampleRef, ScanRequest, Store, chunk, node_columns, nodes_table};

/// The limits of a row group. Small groups let readers skip other nodes' rows.
const ROW_GROUP_ROWS_MAX: usize = 100_000;
const ROW_GROUP_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The names reserved for the columns that an export adds. `unum_cluster` and `sample_date` are encoded in the file's
/// path.
const ADDED_COLUMNS: [&str; 6] =
    ["first_sample_id", "last_sample_id", "first_sampled_at", "last_sampled_at", "unum_cluster", "sample_date"];

/// Receives the next bytes of the file at a path. The files arrive one after another.
pub type ExportSink<'a> = dyn FnMut(&str, Vec<u8>) -> Result<()> + 'a;

type Columns = Vec<(String, ArrayRef)>;

/// The path of the empty file that marks a block as completely exported.
pub fn export_marker(cluster: &str, block: u64) -> String {
    format!("_exported/{cluster}/{block:010}")
}

impl Store {
    /// Exports the samples that `history` has of a block: first the tables, then the sample index, and then the
    /// [marker](export_marker) if the block is finished and has no lost sample, whose file could return.
    ///
    /// # Errors
    /// If a sample is missing or corrupt, or the sink fails.
    pub fn export(&self, cluster: &str, history: &History, block: u64, sink: &mut ExportSink<'_>) -> Result<()> {
        let samples: Vec<Sample> = history.samples_in(samples_of(block)).copied().collect();
        // Spark would read some hexadecimal IDs as numbers without the prefix.
        let path = |dataset: &str, first: &Sample| {
            format!("{dataset}/unum_cluster=id-{cluster}/sample_date={}/{:010}.parquet", date(first), first.id)
        };
        let nodes = nodes_table();
        for day in samples.chunk_by(|a, b| date(a) == date(b)) {
            let mut spans = vec![(&nodes, node_columns(), Vec::new(), day)];
            for table in history.tables() {
                let version = |sample: &Sample| history.schema_at(table, sample.id);
                let since = |sample: &Sample| version(sample).map(|version| version.first_sample);
                for span in day.chunk_by(|a, b| since(a) == since(b)) {
                    let Some(version) = version(&span[0]) else { continue };
                    let columns = version.schema.columns.iter().map(|column| column.name.to_string());
                    spans.push((table, columns.collect(), untyped_columns(version.schema), span));
                }
            }
            for (table, columns, omitted, span) in spans {
                let rows = ScanRequest { columns, ..request(table, span) };
                let file = File::new(path(&format!("rows/{table}"), &span[0]), sink);
                self.export_scan(rows.clone(), file, |node| versions(node, &rows.columns, &omitted, span))?;
                let file = File::new(path(&format!("readings/{table}"), &span[0]), sink);
                let request = ScanRequest { with_rows: false, ..request(table, span) };
                self.export_scan(request, file, |node| readings(node, span))?;
            }
            let mut file = File::new(path("samples", &day[0]), sink);
            file.write(sample_index(day))?;
            file.finish()?;
        }
        if samples.iter().filter(|sample| !sample.is_lost).count() as u64 == BLOCK_SAMPLES {
            sink(&export_marker(cluster, block), Vec::new())?;
        }
        Ok(())
    }

    fn export_scan(
        &self,
        request: ScanRequest,
        mut file: File<'_, '_>,
        columns: impl Fn(&NodeHistory) -> Columns,
    ) -> Result<()> {
        for node in self.scan(request)? {
            file.write(columns(&node?))?;
        }
        file.finish()
    }
}

fn date(sample: &Sample) -> NaiveDate {
    DateTime::from_timestamp_micros(sample.at_us).unwrap_or_default().date_naive()
}

fn request(table: &TableName, span: &[Sample]) -> ScanRequest {
    ScanRequest::new(table.clone(), span.iter().filter(|sample| !sample.is_lost).map(SampleRef::from).collect())
}

/// The columns that are text only because they have never had a value. Readers would merge their later values as text.
fn untyped_columns(schema: &KnownSchema) -> Vec<&str> {
    let built_in = match schema.name.as_str() {
        CONFIG_TABLE => schemas::current::CONFIG.columns,
        name => schemas::current::ALL.iter().find(|table| table.name == name).map_or(&[][..], |table| table.columns),
    };
    schema
        .columns_and_facts()
        .filter(|(column, facts)| !facts.has_type && column.data_type == model::DataType::Text)
        .map(|(column, _)| column.name.as_str())
        .filter(|name| built_in.iter().all(|(declared, ..)| declared != name))
        .collect()
}

fn versions(node: &NodeHistory, names: &[String], omitted: &[&str], span: &[Sample]) -> Columns {
    let first = || node.versions.iter().map(|version| version.first_sample);
    let last = || node.versions.iter().map(|version| version.last_sample);
    let mut columns = identity(&node.node, node.versions.len());
    let lifetime = [integers(first()), integers(last()), sample_times(first(), span), sample_times(last(), span)];
    columns.extend(ADDED_COLUMNS.map(str::to_owned).into_iter().zip(lifetime));
    columns.extend(provenance(node.versions.iter().map(|version| version.came)));
    // As in `cluster_T`, a built-in table's own identity and provenance columns replace the added ones.
    columns.retain(|(name, _)| !names.contains(name) || ADDED_COLUMNS.contains(&name.as_str()));
    for (own, array) in names.iter().zip(&node.columns).filter(|(own, _)| !omitted.contains(&own.as_str())) {
        let mut name = own.clone();
        while ADDED_COLUMNS.contains(&name.as_str()) || (name != *own && names.contains(&name)) {
            name.push('_');
        }
        columns.push((name, in_utc(array)));
    }
    columns
}

fn readings(node: &NodeHistory, span: &[Sample]) -> Columns {
    let all = || node.readings.iter();
    let mut columns = identity(&node.node, node.readings.len());
    columns.extend(named([
        ("sample_id", integers(all().map(|reading| reading.sample))),
        ("sampled_at", sample_times(all().map(|reading| reading.sample), span)),
        ("status", Arc::new(StringArray::from_iter_values(all().map(|reading| reading.status.as_str())))),
        ("row_count", integers(all().map(|reading| reading.rows))),
    ]));
    columns.extend(provenance(all().map(|reading| Some(reading.came))));
    columns
}

fn sample_index(samples: &[Sample]) -> Columns {
    let flags = |flag: fn(&Sample) -> bool| Arc::new(BooleanArray::from(samples.iter().map(flag).collect::<Vec<_>>()));
    named([
        ("sample_id", integers(samples.iter().map(|sample| sample.id))),
        ("sampled_at", times(samples.iter().map(|sample| Some(sample.at_us)))),
        ("revision", integers(samples.iter().map(|sample| sample.revision))),
        ("interval_s", integers(samples.iter().map(|sample| sample.interval_s))),
        ("is_manual", flags(|sample| sample.is_manual)),
        ("is_lost", flags(|sample| sample.is_lost)),
    ])
}

fn named<const N: usize>(columns: [(&str, ArrayRef); N]) -> Columns {
    columns.into_iter().map(|(name, array)| (name.to_owned(), array)).collect()
}

fn identity(node: &NodeKey, rows: usize) -> Columns {
    let repeated = |text: &str| Arc::new(StringArray::new_repeated(text, rows));
    named([("node_type", repeated(node.node_type.as_str())), ("node_id", repeated(node.id.as_str()))])
}

fn provenance(rows: impl Iterator<Item = Option<Provenance>> + Clone) -> Columns {
    let revisions = rows.clone().map(|came| came.map(|came| came.revision.cast_signed()));
    named([
        ("collected_at", times(rows.clone().map(|came| came.map(|came| came.collected_at_us)))),
        ("received_at", times(rows.map(|came| came.map(|came| came.received_at_us)))),
        ("revision", Arc::new(revisions.collect::<Int64Array>())),
    ])
}

/// Signed, because Spark has no unsigned integers. IDs, revisions and counts never reach 2^63.
fn integers(values: impl Iterator<Item = u64>) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(values.map(u64::cast_signed)))
}

fn times(values_us: impl Iterator<Item = Option<i64>>) -> ArrayRef {
    Arc::new(values_us.collect::<TimestampMicrosecondArray>().with_timezone_utc())
}

fn sample_times(ids: impl Iterator<Item = u64>, span: &[Sample]) -> ArrayRef {
    times(ids.map(|id| span.binary_search_by_key(&id, |sample| sample.id).ok().map(|at| span[at].at_us)))
}

fn in_utc(array: &ArrayRef) -> ArrayRef {
    match array.data_type() {
        DataType::Timestamp(..) => {
            Arc::new(array.as_primitive::<TimestampMicrosecondType>().clone().with_timezone_utc())
        }
        _ => Arc::clone(array),
    }
}

/// A Parquet file that is passed on one row group at a time. Without a call of `write`, there is no file.
struct File<'a, 'b> {
    path: String,
    sink: &'a mut ExportSink<'b>,
    writer: Option<ArrowWriter<Vec<u8>>>,
}

impl<'a, 'b> File<'a, 'b> {
    fn new(path: String, sink: &'a mut ExportSink<'b>) -> Self {
        Self { path, sink, writer: None }
    }

    fn write(&mut self, columns: Columns) -> Result<()> {
        let columns = columns.into_iter().map(|(name, array)| (name, array, true));
        let batch = RecordBatch::try_from_iter_with_nullable(columns).map_err(Error::encoding)?;
        let writer = match &mut self.writer {
            Some(writer) => writer,
            none => {
                let properties = chunk::properties(batch.schema().fields()).map_err(Error::encoding)?;
                let properties = properties.set_statistics_enabled(EnabledStatistics::Chunk).build();
                none.insert(
                    ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).map_err(Error::encoding)?,
                )
            }
        };
        writer.write(&batch).map_err(Error::encoding)?;
        if writer.in_progress_rows() >= ROW_GROUP_ROWS_MAX || writer.memory_size() >= ROW_GROUP_BYTES_MAX {
            writer.flush().map_err(Error::encoding)?;
            (self.sink)(&self.path, std::mem::take(writer.inner_mut()))?;
        }
        Ok(())
    }

    fn finish(self) -> Result<()> {
        let Some(writer) = self.writer else { return Ok(()) };
        (self.sink)(&self.path, writer.into_inner().map_err(Error::encoding)?)
    }
}
