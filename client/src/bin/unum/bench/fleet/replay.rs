//! A recording as an endless sequence of readings.
//!
//! Replay only runs forward. The last reading of a lap is the first of the next, in which each counter has grown by its
//! total growth in the recording. A row that is missing from some reading repeats without growth.

use std::collections::{HashMap, HashSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use unum_sdk::{DataType, NodeKey, TableSchema, TableSnapshot, Value};

use super::cell::{Cell, Variant};
use super::recording::Recording;

/// The maximum number of leading text columns that identify a row. Rows that are equal in these are paired in order.
const KEY_COLUMNS_MAX: usize = 4;

/// The columns whose texts differ between applications.
const APPLICATION_COLUMNS: [&str; 4] = ["digest", "digest_text", "query_sample_text", "table_name"];

pub(super) struct Replay {
    pub(super) tables: Vec<ReplayedTable>,
    /// The number of steps (transitions between consecutive readings) in one pass through the recording.
    pub(super) steps: usize,
}

pub(super) struct ReplayedTable {
    pub(super) schema: Arc<TableSchema>,
    /// Step `n` leads from reading `n` to reading `n + 1`.
    pub(super) readings: Vec<Vec<ReplayedRow>>,
}

#[derive(Clone)]
pub(super) struct ReplayedRow {
    /// Identifies the row in all readings.
    pub(super) key: usize,
    pub(super) cells: Vec<Cell>,
}

/// A node's next position in the replay: the step within the recording, and the variant of the values to use.
#[derive(Debug, Clone, Copy)]
pub(super) struct Turn {
    pub(super) step: usize,
    pub(super) variant: Variant,
}

impl Replay {
    pub(super) fn new(Recording { readings }: &Recording) -> Self {
        let table =
            |table: usize| ReplayedTable::new(&readings.iter().map(|tables| &tables[table]).collect::<Vec<_>>());
        Self { tables: (0..readings[0].len()).map(table).collect(), steps: readings.len() - 1 }
    }

    /// Gives each group of `copies` nodes its own statements and tables.
    pub(super) fn with_copies(mut self, copies: Option<NonZeroU32>) -> Self {
        let Some(copies) = copies else { return self };
        for ReplayedTable { schema, readings } in &mut self.tables {
            for position in APPLICATION_COLUMNS.iter().filter_map(|column| schema.position(column)) {
                for cell in readings.iter_mut().flatten().map(|row| &mut row.cells[position]) {
                    if let Cell::Fixed(Value::Text(text)) = cell {
                        *cell = Cell::Shared { text: std::mem::take(text), copies };
                    }
                }
            }
        }
        self
    }

    pub(super) fn turn(&self, node: u32, count: usize) -> Turn {
        Turn { step: count % self.steps, variant: Variant { node, lap: (count / self.steps) as i64 } }
    }

    pub(super) fn has_table(&self, name: &str) -> bool {
        self.tables.iter().any(|table| table.schema.name.as_str() == name)
    }
}

impl ReplayedTable {
    fn new(recorded: &[&TableSnapshot]) -> Self {
        let (schema, keys) = (Arc::clone(&recorded[0].schema), row_keys(recorded));
        // By key: the reading and position of each occurrence.
        let mut occurrences: HashMap<usize, Vec<(usize, usize)>> = HashMap::new();
        for (reading, keys) in keys.iter().enumerate() {
            keys.iter().enumerate().for_each(|(row, key)| occurrences.entry(*key).or_default().push((reading, row)));
        }
        let empty = |key| ReplayedRow { key, cells: Vec::with_capacity(schema.columns.len()) };
        let mut readings: Vec<Vec<_>> = keys.into_iter().map(|keys| keys.into_iter().map(empty).collect()).collect();
        for rows in occurrences.values() {
            for column in 0..schema.columns.len() {
                let values: Vec<_> = rows.iter().map(|&(reading, row)| &recorded[reading].rows[row][column]).collect();
                let cells = match values.len() == recorded.len() {
                    true => Cell::series(&values),
                    false => values.into_iter().map(Cell::repeating).collect(),
                };
                rows.iter().zip(cells).for_each(|(&(reading, row), cell)| readings[reading][row].cells.push(cell));
            }
        }
        // Close the loop: end with the rows of the first reading, in their order.
        let last = recorded.len() - 1;
        let in_next_lap = |row: &ReplayedRow| {
            occurrences[&row.key].get(last).map_or(row, |&(reading, row)| &readings[reading][row]).clone()
        };
        readings[last] = readings[0].iter().map(in_next_lap).collect();
        Self { schema, readings }
    }

    /// The rows after a step, each with the position and cells that it had before, if any.
    pub(super) fn pairs(&self, step: usize) -> impl Iterator<Item = (Option<(usize, &[Cell])>, &ReplayedRow)> {
        let before = self.readings[step].iter().enumerate();
        let before: HashMap<_, _> = before.map(|(position, row)| (row.key, (position, &row.cells[..]))).collect();
        self.readings[step + 1].iter().map(move |row| (before.get(&row.key).copied(), row))
    }

    /// Returns a full snapshot of the table after the replay step `turn`.
    pub(super) fn snapshot(&self, node: &NodeKey, turn: Turn, collected_at_us: i64) -> TableSnapshot {
        let values = |row: &ReplayedRow| row.cells.iter().map(|cell| cell.value(turn.variant).into_owned()).collect();
        let mut rows: Vec<Vec<Value>> = self.readings[turn.step + 1].iter().map(values).collect();
        if self.schema.name.as_str() == "node_info" {
            for (column, own) in [("node_type", node.node_type.as_str()), ("id", node.id.as_str())] {
                let Some(position) = self.schema.position(column) else { continue };
                rows.iter_mut().for_each(|row| row[position] = own.into());
            }
        }
        TableSnapshot::new(Arc::clone(&self.schema), rows, collected_at_us)
    }
}

/// Assigns each row a number that identifies it across readings. Rows are matched on the fewest leading text columns
/// that distinguish them, because later columns may change.
fn row_keys(recorded: &[&TableSnapshot]) -> Vec<Vec<usize>> {
    let types = recorded[0].schema.columns.iter().map(|column| column.data_type).enumerate();
    let text_columns = types.filter_map(|(position, data_type)| (data_type == DataType::Text).then_some(position));
    let mut columns: Vec<_> = text_columns.take(KEY_COLUMNS_MAX).collect();
    let distinct = |columns: &[usize]| -> usize {
        let count =
            |table: &&TableSnapshot| table.rows.iter().map(|row| strings(row, columns)).collect::<HashSet<_>>().len();
        recorded.iter().map(count).sum()
    };
    let most = distinct(&columns);
    while columns.split_last().is_some_and(|(_, fewer)| distinct(fewer) == most) {
        columns.pop();
    }
    let (mut numbers, mut keys) = (HashMap::new(), Vec::new());
    for table in recorded {
        let mut seen = HashMap::new();
        let rows = table.rows.iter().map(|row| {
            let (key, next) = (strings(row, &columns), numbers.len());
            let occurrence: &mut u32 = seen.entry(key).or_default();
            *occurrence += 1;
            *numbers.entry((key, *occurrence)).or_insert(next)
        });
        keys.push(rows.collect());
    }
    keys
}

fn strings<'a>(row: &'a [Value], columns: &[usize]) -> [Option<&'a str>; KEY_COLUMNS_MAX] {
    std::array::from_fn(|at| if let Value::Text(text) = &row[*columns.get(at)?] { Some(text.as_str()) } else { None })
}
