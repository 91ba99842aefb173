//! Sorts rows for a window: groups them by a hash table, and then sorts each partition on its own.
//!
//! A general sort would compare the partitions' keys again for every pair of rows. Rows with equal keys keep their order.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, UInt64Array};
use arrow::compute::interleave;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::EmitTo;
use datafusion::physical_expr::PhysicalSortExpr;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use unum_dialect::running::Watch;

use super::{Partitions, columns};
use crate::Error;
use crate::exec::batches::{batch_of, result_bytes};

/// When rows beyond [`Order::rows_max`] are dropped: from a share of the query's memory on, if at most a share of the
/// rows remains. A small buffer stays in the cache, but copying many rows is slow.
const PRUNINGS: [(f64, f64); 3] = [(0.0, 0.125), (0.125, 0.25), (0.5, 0.75)];

/// A row's batch, and its index in that batch.
type Position = (u32, u32);

/// The start of a key, which decides most comparisons without a cache miss. `u128` would need padding beside a row.
type Prefix = (u64, u64);

/// A row, after the prefix of its key.
type Prefixed = (Prefix, Position);

#[derive(Debug, Clone)]
pub(crate) struct Order {
    pub partition_by: Vec<PhysicalSortExpr>,
    pub order_by: Vec<PhysicalSortExpr>,
    /// The number of rows to keep of each partition. It needs an `order_by`.
    pub rows_max: Option<usize>,
}

/// Sorts all rows of `input`. If `schema` has one more column, that gets each row's number in its partition.
pub(crate) async fn sort(
    mut input: SendableRecordBatchStream,
    order: Order,
    schema: SchemaRef,
    tasks: Arc<TaskContext>,
) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let memory = MemoryConsumer::new("sort for a window").register(tasks.memory_pool());
    let batch_rows = tasks.session_config().batch_size();
    let bytes_max = match tasks.memory_pool().memory_limit() {
        MemoryLimit::Finite(bytes) => bytes,
        _ => usize::MAX,
    };

    let keys = order.partition_by.iter().map(|key| Arc::clone(&key.expr)).collect();
    let (mut partitions, mut buffer) = (Partitions::new(keys, &input.schema())?, Buffer::new(order, input.schema())?);
    while let Some(batch) = input.try_next().await? {
        partitions.number(&batch)?;
        buffer.push(batch, partitions.narrow_numbers())?;
        memory.try_resize(partitions.table.size() + buffer.bytes)?;
        if buffer.should_prune(memory.size() as f64 / bytes_max as f64) {
            buffer = buffer.prune(batch_rows, &memory)?;
        }
    }
    if partitions.table.is_empty() {
        return Ok(stream::empty().boxed());
    }

    let sequence = sequence(partitions, &converter(&buffer.order.partition_by, &buffer.schema)?, &memory)?;
    let (rows, sizes) = buffer.sort(&sequence)?;
    let mut ranks = sizes.into_iter().flat_map(|size| 1..=u64::from(size));
    let batches = (0..rows.len()).step_by(batch_rows).map(move |start| {
        let _held = &memory;
        let rows = &rows[start..rows.len().min(start + batch_rows)];
        let mut columns = buffer.gather(rows)?;
        if columns.len() < schema.fields().len() {
            columns.push(Arc::new(UInt64Array::from_iter_values(ranks.by_ref().take(rows.len()))));
        }
        Ok(batch_of(&schema, columns, rows.len())?)
    });
    Ok(stream::iter(batches).boxed())
}

/// Turns the values of `keys` into bytes that sort like them.
fn converter(keys: &[PhysicalSortExpr], input: &Schema) -> Result<RowConverter> {
    let field = |key: &PhysicalSortExpr| Ok(SortField::new_with_options(key.expr.data_type(input)?, key.options));
    Ok(RowConverter::new(keys.iter().map(field).collect::<Result<_>>()?)?)
}

/// The numbers of the partitions, in the order of their keys.
fn sequence(mut partitions: Partitions, converter: &RowConverter, memory: &MemoryReservation) -> Result<Vec<u32>> {
    let (keys, memory) = (converter.convert_columns(&partitions.table.emit(EmitTo::All)?)?, memory.new_empty());
    memory.try_grow(keys.num_rows() * size_of::<(Prefix, u32)>())?;
    let mut sorted: Vec<(Prefix, u32)> = keys.iter().map(|key| prefix(key.data())).zip(0..).collect();
    let key = |number: u32| keys.row(number as usize);
    sorted.sort_unstable_by(|one, other| one.0.cmp(&other.0).then_with(|| key(one.1).cmp(&key(other.1))));
    Ok(sorted.into_iter().map(|(_, number)| number).collect())
}

fn prefix(key: &[u8]) -> Prefix {
    let word = |bytes: &[u8]| match bytes.first_chunk() {
        Some(start) => u64::from_be_bytes(*start),
        None => bytes.iter().rfold(0, |word, byte| (word >> 8) | (u64::from(*byte) << 56)),
    };
    (word(key), word(key.get(8..).unwrap_or_default()))
}

/// Unsorted rows.
struct Buffer {
    order: Order,
    schema: SchemaRef,
    converter: RowConverter,
    batches: Vec<RecordBatch>,
    /// The converted values of `order_by`, for each batch.
    keys: Vec<Rows>,
    /// The number of each row's partition.
    partitions: Vec<u32>,
    /// The number of rows of each partition.
    sizes: Vec<u32>,
    /// The number of rows within [`Order::rows_max`].
    kept: usize,
    /// The memory of all this, and of the rows that sorting returns.
    bytes: usize,
}

impl Buffer {
    fn new(order: Order, schema: SchemaRef) -> Result<Self> {
        let converter = converter(&order.order_by, &schema)?;
        Ok(Self {
            order,
            schema,
            converter,
            batches: Vec::new(),
            keys: Vec::new(),
            partitions: Vec::new(),
            sizes: Vec::new(),
            kept: 0,
            bytes: 0,
        })
    }

    fn push(&mut self, batch: RecordBatch, partitions: impl Iterator<Item = u32>) -> Result<()> {
        self.bytes += result_bytes(batch.columns()).map_err(Error::external)?;
        self.bytes += batch.num_rows() * (size_of::<u32>() + size_of::<Prefixed>());
        if !self.order.order_by.is_empty() {
            let keys = columns(self.order.order_by.iter().map(|key| &key.expr), &batch)?;
            let keys = self.converter.convert_columns(&keys)?;
            self.bytes += keys.size();
            self.keys.push(keys);
        }
        for number in partitions {
            if number as usize >= self.sizes.len() {
                self.sizes.resize(number as usize + 1, 0);
            }
            let size = &mut self.sizes[number as usize];
            *size += 1;
            self.kept += usize::from(self.order.rows_max.is_none_or(|most| *size as usize <= most));
            self.partitions.push(number);
        }
        self.batches.push(batch);
        Ok(())
    }

    fn should_prune(&self, memory_share: f64) -> bool {
        let kept_share = self.kept as f64 / self.partitions.len() as f64;
        PRUNINGS.iter().any(|(memory_min, kept_max)| memory_share >= *memory_min && kept_share <= *kept_max)
    }

    /// Copies the rows that may still be among the first of their partition.
    fn prune(&self, batch_rows: usize, memory: &MemoryReservation) -> Result<Self> {
        let sequence: Vec<u32> = (0..self.sizes.len() as u32).collect();
        let (rows, sizes) = self.sort(&sequence)?;
        let mut numbers = (0..).zip(sizes).flat_map(|(number, size)| std::iter::repeat_n(number, size as usize));
        let (mut pruned, memory) = (Self::new(self.order.clone(), Arc::clone(&self.schema))?, memory.new_empty());
        for rows in rows.chunks(batch_rows) {
            pruned.push(batch_of(&self.schema, self.gather(rows)?, rows.len())?, numbers.by_ref().take(rows.len()))?;
            memory.try_resize(pruned.bytes)?;
        }
        Ok(pruned)
    }

    /// The sorted rows of the partitions with these numbers, and how many of them each partition has.
    fn sort(&self, sequence: &[u32]) -> Result<(Vec<Prefixed>, Vec<u32>)> {
        let (mut rows, mut sizes) = self.group(sequence);
        if self.keys.is_empty() {
            return Ok((rows, sizes));
        }

        let (mut read, mut kept, mut watch) = (0, 0, Watch::of_statement());
        for size in &mut sizes {
            watch.row()?;
            let mut partition = &mut rows[read..][..*size as usize];
            if let Some(most) = self.order.rows_max.filter(|most| *most < partition.len()) {
                partition = partition.select_nth_unstable_by(most, |one, other| self.compare(one, other)).0;
            }
            partition.sort_unstable_by(|one, other| self.compare(one, other));

            let length = partition.len();
            rows.copy_within(read..read + length, kept);
            (read, kept, *size) = (read + *size as usize, kept + length, length as u32);
        }
        rows.truncate(kept);
        Ok((rows, sizes))
    }

    /// A counting sort by partition. It reads the keys in their order in memory.
    fn group(&self, sequence: &[u32]) -> (Vec<Prefixed>, Vec<u32>) {
        let mut next = self.sizes.clone();
        let sizes = sequence.iter().map(|number| next[*number as usize]).collect();
        let mut start = 0;
        for number in sequence {
            start += std::mem::replace(&mut next[*number as usize], start);
        }

        let (mut rows, mut numbers) = (vec![Prefixed::default(); self.partitions.len()], self.partitions.iter());
        for (index, batch) in (0..).zip(&self.batches) {
            let keys = self.keys.get(index as usize);
            for (row, number) in (0..batch.num_rows() as u32).zip(numbers.by_ref()) {
                let next = &mut next[*number as usize];
                let start = keys.map(|keys| prefix(keys.row(row as usize).data()));
                rows[*next as usize] = (start.unwrap_or_default(), (index, row));
                *next += 1;
            }
        }
        (rows, sizes)
    }

    fn key(&self, (batch, row): Position) -> &[u8] {
        self.keys[batch as usize].row(row as usize).data()
    }

    #[inline]
    fn compare(&self, one: &Prefixed, other: &Prefixed) -> Ordering {
        one.0.cmp(&other.0).then_with(|| (self.key(one.1), one.1).cmp(&(self.key(other.1), other.1)))
    }

    fn gather(&self, rows: &[Prefixed]) -> Result<Vec<ArrayRef>> {
        let rows: Vec<_> = rows.iter().map(|(_, (batch, row))| (*batch as usize, *row as usize)).collect();
        let column = |position| {
            let parts: Vec<_> = self.batches.iter().map(|batch| batch.column(position).as_ref()).collect();
            Ok(interleave(&parts, &rows)?)
        };
        (0..self.schema.fields().len()).map(column).collect()
    }
}
