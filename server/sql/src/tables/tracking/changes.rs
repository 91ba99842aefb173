//! The effect on each query of the changes between two states. All queries share one comparison of each table.

use std::collections::BTreeMap;

use arrow::array::{ArrayRef, BooleanArray};
use arrow::compute::kernels::cmp::eq;
use arrow::compute::{and, filter};
use arrow::error::ArrowError;
use unum_catalog::{State, differences};

use super::rows::ChangedRows;
use super::{Inputs, Scan, Tracked};

/// The most rows that the conditions of all queries together are evaluated on. The remaining queries run again instead.
const FILTERED_ROWS_MAX: usize = 8_000_000;

/// What may have changed in a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Nothing,
    /// Only the counts of, and warnings about, nodes that contribute no rows.
    Coverage,
    Rows,
}

/// The changes from one state to a later one.
#[derive(Debug)]
pub struct Changes<'a> {
    states: [&'a State; 2],
    in_definitions: bool,
    /// The tables compared so far. `None` means that any row may have changed.
    tables: BTreeMap<Tracked, Option<ChangedRows<'a>>>,
    filtered_rows: usize,
}

impl<'a> Changes<'a> {
    pub fn between(old: &'a State, new: &'a State) -> Self {
        Self {
            states: [old, new],
            in_definitions: differences::in_definitions(old, new),
            tables: BTreeMap::new(),
            filtered_rows: 0,
        }
    }

    /// Whether privileges or views may have changed.
    pub fn in_definitions(&self) -> bool {
        self.in_definitions
    }

    /// The effect on a result that is valid in the old state. It errs toward [`Effect::Rows`].
    pub fn effect_on(&mut self, inputs: &Inputs) -> Effect {
        if self.in_definitions {
            return Effect::Rows;
        }
        let mut effect = Effect::Nothing;
        for (table, scans) in &inputs.tables {
            let rows = match self.tables.get_mut(table) {
                Some(rows) => rows,
                None => self.tables.entry(table.clone()).or_insert(ChangedRows::of(table, self.states)),
            };
            let Some(rows) = rows else { return Effect::Rows };
            for scan in scans {
                if !differs_in_columns(rows, scan) {
                    continue;
                }
                self.filtered_rows += rows.count();
                // If a comparison fails, the run decides.
                if self.filtered_rows > FILTERED_ROWS_MAX || differs_in_matching_rows(rows, scan).unwrap_or(true) {
                    return Effect::Rows;
                }
            }
            if rows.changes_coverage {
                effect = Effect::Coverage;
            }
        }
        effect
    }
}

/// Whether any row differs in a column that a scan reads, or in its node's status.
fn differs_in_columns(rows: &mut ChangedRows<'_>, scan: &Scan) -> bool {
    rows.count() > 0 && (rows.origins.differs || scan.columns.iter().any(|position| rows.column(*position).differs))
}

/// Whether that still holds for the rows that pass the scan's equalities.
fn differs_in_matching_rows(rows: &mut ChangedRows<'_>, scan: &Scan) -> Result<bool, ArrowError> {
    let (Some(old), Some(new)) = (matching(rows, scan, 0)?, matching(rows, scan, 1)?) else { return Ok(true) };
    if old.true_count() == 0 && new.true_count() == 0 {
        return Ok(false);
    }
    let differs = |sides: &[ArrayRef; 2]| Ok::<_, ArrowError>(*filter(&sides[0], &old)? != *filter(&sides[1], &new)?);
    for position in &*scan.columns {
        if differs(&rows.column(*position).sides)? {
            return Ok(true);
        }
    }
    differs(&rows.origins.sides)
}

/// Marks the old or new rows that pass the equalities. Returns `None` if the scan has none.
fn matching(rows: &mut ChangedRows<'_>, scan: &Scan, side: usize) -> Result<Option<BooleanArray>, ArrowError> {
    let mut all = None;
    for (position, value) in &scan.equalities {
        let equal = eq(&rows.column(*position).sides[side], value)?;
        all = Some(match all {
            Some(others) => and(&others, &equal)?,
            None => equal,
        });
    }
    Ok(all)
}
