//! A pushed table as a sequence of chunks, each with the Arrow columns of some consecutive nodes.
//!
//! A node whose rows are stored by column is a chunk of its own, and needs no cache.
//!
//! The other chunks convert packed rows on demand, and cache the columns. A push invalidates one chunk, or only its
//! changed columns; the rest is shared with the previous state. For a full scan, the chunks of a column are
//! concatenated and cached until the table changes.
//!
//! The cache is not replicated state: the assignment of nodes to chunks has no meaning and is not hashed.

use std::borrow::Cow;
use std::ops::{Add, Bound};
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::compute::{concat, filter};
use imbl::OrdMap;
use unum_proto::model::NodeKey;

use super::statuses::{NodeCounts, Rows, Statuses};
use super::{build_column, columns, node_columns, provenance_at};
use crate::tables::stored::first_string;
use crate::{Hashed, PackedRun, Pieces, Snapshot, State, Table};

/// The maximum number of nodes in a chunk before it is split. This bounds how much the next query must rebuild after a
/// push.
const NODES_MAX: usize = 128;

/// The node count below which a chunk is merged with the preceding chunk.
const NODES_MIN: usize = NODES_MAX / 4;

/// The maximum size of one node's rows in a shared chunk. A larger node gets its own chunk, so that its pushes do not
/// invalidate other nodes' rows, and a chunk's strings stay far below Arrow's array size limit.
const SHARED_BYTES_MAX: u64 = 1024 * 1024;

/// The maximum number of one node's rows in a shared chunk. A node with more rows gets its own chunk, because a busy
/// fleet invalidates every shared chunk between queries.
const SHARED_ROWS_MAX: u64 = 256;

/// The maximum size of a column that is concatenated across chunks. Concatenation doubles the column's memory, and
/// Arrow limits the size of string arrays.
const WHOLE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A table's chunks, keyed by the lower bound of each one's node range. Clones share the chunks.
#[derive(Debug, Clone, Default)]
pub struct Chunks {
    by_first: OrdMap<NodeKey, Arc<Chunk>>,
    whole: Arc<Columns<WholeColumn>>,
}

/// The cached columns of a contiguous range of nodes.
#[derive(Debug, Default)]
pub struct Chunk {
    nodes: usize,
    /// Whether the chunk consists of one node whose rows are already stored by column. Such a chunk caches nothing.
    is_columnar: bool,
    rows: OnceLock<usize>,
    statuses: OnceLock<Arc<Statuses>>,
    columns: Columns<Column>,
}

/// One lazily initialized slot per column.
#[derive(Debug)]
struct Columns<T>(OnceLock<Vec<T>>);

impl<T> Default for Columns<T> {
    fn default() -> Self {
        Self(OnceLock::new())
    }
}

impl<T: Clone + Default> Columns<T> {
    fn get(&self, table: &Table, position: usize) -> &T {
        let columns = self.0.get_or_init(|| (0..columns(&table.schema)).map(|_| T::default()).collect());
        &columns[position]
    }

    /// A copy in which the `changed` columns are invalidated.
    fn without(&self, changed: impl Iterator<Item = usize>) -> Self {
        let Some(built) = self.0.get() else { return Self::default() };
        let mut columns = built.clone();
        changed.for_each(|position| columns[position] = T::default());
        Self(columns.into())
    }
}

/// A cached column, with its minimum and maximum string for pruning.
#[derive(Debug, Clone, Default)]
struct Column {
    values: OnceLock<ArrayRef>,
    bounds: OnceLock<Bounds>,
    /// The nodes that pushed strings to this column.
    nodes_with_strings: OnceLock<Vec<NodeKey>>,
}

#[derive(Debug, Clone)]
enum Bounds {
    Text(Box<str>, Box<str>),
    OnlyNulls,
    NotText,
}

/// A column concatenated across all chunks, for each kind of [`Rows`], or `None` if it must be read by chunk.
type WholeColumn = [OnceLock<Option<ArrayRef>>; 2];

type Snapshots = OrdMap<NodeKey, Arc<Hashed<Snapshot>>>;

type NodePieces = OrdMap<NodeKey, Pieces>;

impl Chunk {
    fn of(nodes: usize) -> Arc<Self> {
        Arc::new(Self { nodes, ..Self::default() })
    }
}

impl Chunks {
    /// Partitions a table's nodes into chunks without building any column.
    pub fn of(snapshots: &Snapshots, pieces: &NodePieces) -> Self {
        // Start half full, so that new nodes do not cause immediate splits.
        let by_first = partition_nodes(snapshots.keys(), NODES_MAX / 2, (snapshots, pieces)).collect();
        Self { by_first, whole: Arc::default() }
    }

    /// Invalidates, and if needed splits, the chunk of a node whose rows or status changed. Update `snapshots` first.
    pub fn changed(&mut self, node: &NodeKey, is_new: bool, snapshots: &Snapshots, pieces: &NodePieces) {
        if !is_new && !self.is_cached(node) && is_columnar(node, snapshots) {
            return;
        }
        self.whole = Arc::default();
        let Some((first, chunk)) = self.covering(node) else {
            self.by_first.extend(partition_nodes([node].into_iter(), NODES_MAX, (snapshots, pieces)));
            return;
        };
        let nodes = chunk.nodes + usize::from(is_new);
        // A node that sorts before all chunks joins the first one.
        let from = first.clone().min(node.clone());
        // Remove the old chunk explicitly. Its key may be that of a removed node, in which case no new chunk would
        // overwrite it.
        self.by_first.remove(&first);
        if chunk.is_columnar || !pieces.is_empty() || is_large(node, (snapshots, pieces)) {
            let covered = snapshots.range::<_, NodeKey>(&from..).take(nodes).map(|(key, _)| key);
            self.by_first.extend(partition_nodes(covered, NODES_MAX, (snapshots, pieces)));
            return;
        }
        if nodes <= NODES_MAX {
            self.by_first.insert(from, Chunk::of(nodes));
            return;
        }
        let half = nodes / 2;
        let middle = snapshots.range::<_, NodeKey>(&from..).nth(half).map(|(key, _)| key.clone());
        let middle = middle.expect("a chunk has as many nodes as it says");
        self.by_first.insert(from, Chunk::of(half));
        self.by_first.insert(middle, Chunk::of(nodes - half));
    }

    /// Whether anything about a node of the table may be cached.
    pub(crate) fn is_cached(&self, node: &NodeKey) -> bool {
        self.by_first.get(node).is_none_or(|chunk| !chunk.is_columnar)
    }

    /// Invalidates some columns of a node whose rows were neither added, removed nor moved.
    pub fn repeated(&mut self, node: &NodeKey, changed: impl Iterator<Item = usize> + Clone) {
        self.whole = Arc::new(self.whole.without(changed.clone()));
        let Some((first, chunk)) = self.covering(node) else { return };
        let (rows, statuses) = (chunk.rows.clone(), chunk.statuses.clone());
        let again = Chunk { rows, statuses, columns: chunk.columns.without(changed), ..*chunk };
        self.by_first.insert(first, Arc::new(again));
    }

    /// Removes a node from its chunk, and merges the chunk if it becomes small.
    pub fn removed(&mut self, node: &NodeKey, pieces: &NodePieces) {
        self.whole = Arc::default();
        let Some((first, chunk)) = self.covering(node) else { return };
        let nodes = chunk.nodes - 1;
        if nodes >= NODES_MIN {
            self.by_first.insert(first, Chunk::of(nodes));
            return;
        }
        self.by_first.remove(&first);
        let before = self.by_first.get_prev(&first).filter(|(_, chunk)| !chunk.is_columnar);
        let before = before.map(|(key, chunk)| (key.clone(), chunk.nodes));
        match before {
            Some((before, others)) if others + nodes <= NODES_MAX && pieces.is_empty() => {
                self.by_first.insert(before, Chunk::of(others + nodes));
            }
            _ if nodes > 0 => {
                self.by_first.insert(first, Chunk::of(nodes));
            }
            _ => {}
        }
    }

    /// Invalidates all chunks after a schema change.
    pub fn redrawn(&mut self) {
        let emptied = |chunk: &Arc<Chunk>| if chunk.is_columnar { Arc::clone(chunk) } else { Chunk::of(chunk.nodes) };
        let fresh = self.by_first.iter().map(|(first, chunk)| (first.clone(), emptied(chunk)));
        *self = Self { by_first: fresh.collect(), whole: Arc::default() };
    }

    fn covering(&self, node: &NodeKey) -> Option<(NodeKey, Arc<Chunk>)> {
        let found = self.by_first.get_prev(node).or_else(|| self.by_first.get_min().map(|(key, chunk)| (key, chunk)));
        found.map(|(key, chunk)| (key.clone(), Arc::clone(chunk)))
    }
}

fn is_columnar(node: &NodeKey, snapshots: &Snapshots) -> bool {
    snapshots.get(node).is_some_and(|snapshot| snapshot.rows.is_columnar())
}

/// Whether a node gets a chunk of its own.
fn is_large(node: &NodeKey, (snapshots, pieces): (&Snapshots, &NodePieces)) -> bool {
    match pieces.get(node) {
        Some(pieces) => pieces.bytes() > SHARED_BYTES_MAX || pieces.rows() > SHARED_ROWS_MAX,
        None => snapshots.get(node).is_some_and(|snapshot| {
            let rows = &snapshot.rows;
            rows.is_columnar() || rows.len() as u64 > SHARED_ROWS_MAX || rows.charged_bytes() > SHARED_BYTES_MAX
        }),
    }
}

/// Groups `nodes` into chunks of at most `most`. Each large node gets its own.
fn partition_nodes<'a>(
    nodes: impl Iterator<Item = &'a NodeKey>,
    most: usize,
    rows: (&Snapshots, &NodePieces),
) -> impl Iterator<Item = (NodeKey, Arc<Chunk>)> {
    let mut chunks: Vec<(&NodeKey, usize)> = Vec::new();
    let mut is_full = true;
    for node in nodes {
        let alone = is_large(node, rows);
        match chunks.last_mut() {
            Some((_, nodes)) if !is_full && !alone && *nodes < most => *nodes += 1,
            _ => chunks.push((node, 1)),
        }
        is_full = alone;
    }
    chunks.into_iter().map(move |(first, nodes)| {
        (first.clone(), Arc::new(Chunk { nodes, is_columnar: is_columnar(first, rows.0), ..Chunk::default() }))
    })
}

/// A chunk of a table in a state.
#[derive(Debug, Clone, Copy)]
pub struct ChunkView<'a> {
    state: &'a State,
    table: &'a Table,
    first: &'a NodeKey,
    chunk: &'a Chunk,
}

/// The chunks of a table, in the order of the nodes' names.
pub fn chunks<'a>(state: &'a State, table: &'a Table) -> impl Iterator<Item = ChunkView<'a>> {
    table.columnar.by_first.iter().map(move |(first, chunk)| ChunkView { state, table, first, chunk })
}

/// Returns an iterator that lazily applies `map` to each chunk, from the one that starts at `first`. The iterator owns the
/// state and the table instead of borrowing them.
pub fn map_chunks<T>(
    state: Arc<State>,
    table: Table,
    first: Option<NodeKey>,
    mut map: impl FnMut(ChunkView<'_>) -> T,
) -> impl Iterator<Item = T> {
    let mut start = first.map_or(Bound::Unbounded, Bound::Included);
    std::iter::from_fn(move || {
        let (first, chunk) = table.columnar.by_first.range::<_, NodeKey>((start.clone(), Bound::Unbounded)).next()?;
        start = Bound::Excluded(first.clone());
        Some(map(ChunkView { state: &state, table: &table, first, chunk }))
    })
}

/// The number of chunks in a table.
pub fn count(table: &Table) -> usize {
    table.columnar.by_first.len()
}

impl<'a> ChunkView<'a> {
    /// The lower bound of the chunk's nodes.
    pub fn first(&self) -> &'a NodeKey {
        self.first
    }

    fn nodes_covered(&self) -> impl Iterator<Item = (&'a NodeKey, &'a Snapshot)> + use<'a> {
        let from = self.table.snapshots.range::<_, NodeKey>(self.first..).take(self.chunk.nodes);
        from.map(|(node, snapshot)| (node, snapshot.value()))
    }

    fn runs(&self) -> impl Iterator<Item = (&'a NodeKey, PackedRun<'a>)> + use<'a> {
        let table = self.table;
        self.nodes_covered().flat_map(|(node, snapshot)| table.packed_runs(node, snapshot).map(move |run| (node, run)))
    }

    /// The only node, if its rows are stored by column.
    fn columnar_node(&self) -> Option<(&'a NodeKey, &'a Snapshot)> {
        self.chunk.is_columnar.then(|| (self.first, self.table.snapshots[self.first].value()))
    }

    /// The number of rows in the chunk.
    pub fn rows(&self) -> usize {
        match self.columnar_node() {
            Some((_, snapshot)) => snapshot.rows.len(),
            None => *self.chunk.rows.get_or_init(|| self.runs().map(|(_, run)| run.rows.len()).sum()),
        }
    }

    fn with_statuses<T>(&self, read: impl FnOnce(&Statuses) -> T) -> T {
        let build = || Statuses::of(self.state, self.table, self.nodes_covered().map(|(node, _)| node));
        match self.chunk.is_columnar {
            true => read(&build()),
            false => read(self.chunk.statuses.get_or_init(|| Arc::new(build()))),
        }
    }

    /// Whether each of the chunk's rows is among `rows`, unless all are.
    pub fn selection(&self, rows: Rows) -> Option<BooleanArray> {
        match rows {
            Rows::Running => self.with_statuses(|statuses| statuses.is_running.clone()),
            Rows::LastKnown => None,
        }
    }

    /// The number of the chunk's rows that are among `rows`.
    pub fn count(&self, rows: Rows) -> usize {
        self.selection(rows).map_or_else(|| self.rows(), |selection| selection.true_count())
    }

    /// Like [`Self::columns`], with only `rows`.
    pub fn selected_columns(&self, positions: &[usize], rows: Rows) -> Vec<ArrayRef> {
        let columns = self.columns(positions);
        let Some(selection) = self.selection(rows) else { return columns };
        columns.iter().map(|column| filter(column, &selection).expect("a selection has each row")).collect()
    }

    /// Some columns of `cluster_T`.
    pub fn columns(&self, positions: &[usize]) -> Vec<ArrayRef> {
        match self.columnar_node() {
            Some(node) => node_columns(self.state, self.table, node, positions),
            None => positions.iter().map(|position| self.column(*position)).collect(),
        }
    }

    /// One column of `cluster_T`.
    pub fn column(&self, position: usize) -> ArrayRef {
        match self.columnar_node() {
            Some(node) => node_columns(self.state, self.table, node, &[position]).swap_remove(0),
            None => Arc::clone(self.cached(position)),
        }
    }

    /// Like [`Self::columns`], but borrows the cached ones. Counting references is a large part of a lookup.
    pub fn borrowed_columns(&self, positions: &[usize]) -> Vec<Cow<'a, ArrayRef>> {
        match self.chunk.is_columnar {
            true => self.columns(positions).into_iter().map(Cow::Owned).collect(),
            false => positions.iter().map(|position| Cow::Borrowed(self.cached(*position))).collect(),
        }
    }

    fn cached(&self, position: usize) -> &'a ArrayRef {
        let build = || build_column(self.state, self.table, position, self.runs());
        self.chunk.columns.get(self.table, position).values.get_or_init(build)
    }

    /// Whether the column may contain `text`. There are no false negatives.
    pub fn may_have(&self, position: usize, text: &str) -> bool {
        if self.chunk.is_columnar {
            let schema = &self.table.schema;
            return match (position >= schema.columns.len()).then(|| provenance_at(schema, position).0) {
                Some("node_type") => self.first.node_type.as_str() == text,
                Some("node_id") => self.first.id.as_str() == text,
                _ => true,
            };
        }
        let bounds = || {
            let column = self.column(position);
            let Some(texts) = column.as_string_opt::<i32>() else { return Bounds::NotText };
            let bounds = texts.iter().flatten().min().zip(texts.iter().flatten().max());
            bounds.map_or(Bounds::OnlyNulls, |(least, greatest)| Bounds::Text(least.into(), greatest.into()))
        };
        match self.chunk.columns.get(self.table, position).bounds.get_or_init(bounds) {
            Bounds::Text(least, greatest) => (&**least..=&**greatest).contains(&text),
            Bounds::OnlyNulls => false,
            Bounds::NotText => true,
        }
    }
}

/// One column of `cluster_T` across all nodes. Returns `None` if it must be read by chunk, because it is too
/// large or some nodes are stored by column.
pub fn whole_column(state: &State, table: &Table, position: usize, rows: Rows) -> Option<ArrayRef> {
    let build = || {
        if table.columnar.by_first.values().any(|chunk| chunk.is_columnar) {
            return None;
        }
        let parts: Vec<ArrayRef> =
            chunks(state, table).flat_map(|chunk| chunk.selected_columns(&[position], rows)).collect();
        match parts.as_slice() {
            [] => Some(build_column(state, table, position, std::iter::empty())),
            [only] => Some(Arc::clone(only)),
            _ if parts.iter().map(|part| part.get_buffer_memory_size()).sum::<usize>() > WHOLE_BYTES_MAX => None,
            _ => concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>()).ok(),
        }
    };
    table.columnar.whole.get(table, position)[rows as usize].get_or_init(build).clone()
}

/// The nodes that pushed strings to a column, as opposed to values that are converted to its type.
pub fn nodes_with_strings<'a>(
    state: &'a State,
    table: &'a Table,
    position: usize,
) -> impl Iterator<Item = &'a NodeKey> {
    chunks(state, table).flat_map(move |view| {
        let has_string = |node: &&NodeKey| first_string(table.node_rows(node), position).is_some();
        if view.chunk.is_columnar {
            return if has_string(&view.first) { std::slice::from_ref(view.first) } else { &[] };
        }
        let find = || view.nodes_covered().map(|(node, _)| node).filter(has_string).cloned().collect();
        view.chunk.columns.get(table, position).nodes_with_strings.get_or_init(find).as_slice()
    })
}

/// The number of rows in `cluster_T`.
pub fn rows(state: &State, table: &Table, rows: Rows) -> usize {
    chunks(state, table).map(|chunk| chunk.count(rows)).sum()
}

/// The nodes that publish a table.
pub fn nodes(state: &State, table: &Table) -> NodeCounts {
    let counts = chunks(state, table).map(|chunk| chunk.with_statuses(|statuses| statuses.counts));
    counts.fold(NodeCounts::default(), Add::add)
}

/// Those of a table's nodes that are not up and pass `is_wanted`, in order.
pub fn nodes_not_up(state: &State, table: &Table, is_wanted: &dyn Fn(&NodeKey) -> bool) -> Vec<NodeKey> {
    let mut nodes = Vec::new();
    for chunk in chunks(state, table) {
        chunk.with_statuses(|statuses| nodes.extend(statuses.not_up.iter().filter(|node| is_wanted(node)).cloned()));
    }
    nodes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use unum_proto::model::{DataType, FeatureLevel, TableSchema};

    use super::*;
    use crate::{KnownSchema, StoredRows};

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        /// A step removes a node, or gives it few or many rows.
        #[test]
        fn each_node_is_in_exactly_one_chunk(
            nodes in prop_oneof![Just(4u32), Just(400)],
            steps in prop::collection::vec((any::<u32>(), prop::option::weighted(0.7, prop::bool::weighted(0.05))), 400),
        ) {
            let schema = TableSchema::of("t", &[("a", DataType::Int64, "")]).unwrap();
            let (state, mut table) = (State::default(), Table::new(Hashed::schema(KnownSchema::new(schema.clone()))));
            for (node, is_large) in steps {
                let level = if node < u32::MAX / 4 { FeatureLevel::V2 } else { FeatureLevel::V3 };
                let node = NodeKey::parse("db", &(node % nodes).to_string()).unwrap();
                if let Some(is_large) = is_large {
                    let rows = vec![vec![1i64.into()]; if is_large { SHARED_ROWS_MAX as usize + 1 } else { 1 }];
                    let rows = StoredRows::arranged(rows.into(), level);
                    let snapshot = Snapshot { rows, collected_at_us: 0, received_at_us: 0, revision: 0 };
                    let snapshot = Arc::new(Hashed::snapshot(&node, &schema.name, snapshot));
                    let is_new = table.snapshots.insert(node.clone(), snapshot).is_none();
                    table.columnar.changed(&node, is_new, &table.snapshots, &table.pieces);
                } else if table.snapshots.remove(&node).is_some() {
                    table.columnar.removed(&node, &table.pieces);
                }
                let covered = chunks(&state, &table).flat_map(|chunk| chunk.nodes_covered().map(|(node, _)| node));
                prop_assert!(covered.eq(table.snapshots.keys()), "after {}", node);
                let is_marked = |node| table.columnar.is_cached(node) != is_columnar(node, &table.snapshots);
                prop_assert!(table.snapshots.keys().all(is_marked), "after {}", node);
            }
        }
    }
}
