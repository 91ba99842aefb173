//! How a system table is registered and scanned.

use unum_history::{Refused, Reservation};

use super::read_context::{ReadContext, Reads, RowIter, SystemTable};

type Rows = for<'a> fn(&'a ReadContext) -> RowIter<'a>;

type ProjectedRows = for<'a> fn(&'a ReadContext, &'a [usize]) -> RowIter<'a>;

type StatefulRows = for<'a> fn(&'a ReadContext, &[(usize, String)], &mut Reservation) -> Result<RowIter<'a>, Refused>;

/// A system table and its scan method.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    pub(super) table: &'static SystemTable,
    pub(super) scan: Scan,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Scan {
    Small,
    Streamed(Rows),
    Projected(ProjectedRows),
    Stateful(StatefulRows),
    Pushed(&'static str),
}

impl Entry {
    /// A table of bounded size. Its scans build all rows at once, and reserve no memory.
    pub const fn small(table: &'static SystemTable) -> Self {
        assert!(!matches!(table.reads, Reads::Pushed(_)), "a table of pushed rows is not small");
        Self { table, scan: Scan::Small }
    }

    /// A table that grows with the catalog. Its scans build rows on demand.
    pub const fn streamed(table: &'static SystemTable, rows: Rows) -> Self {
        Self { table, scan: Scan::Streamed(rows) }
    }

    /// A streamed table that computes only the columns at the given positions.
    pub const fn projected(table: &'static SystemTable, rows: ProjectedRows) -> Self {
        Self { table, scan: Scan::Projected(rows) }
    }

    /// A streamed table whose iterator needs memory of its own, or the query's conditions.
    pub const fn stateful(table: &'static SystemTable, rows: StatefulRows) -> Self {
        Self { table, scan: Scan::Stateful(rows) }
    }

    /// A system table that streams all rows of the pushed table named by `table.reads`, matching columns by name.
    pub const fn pushed(table: &'static SystemTable) -> Self {
        let Reads::Pushed(source) = table.reads else { panic!("the table reads no pushed table") };
        Self { table, scan: Scan::Pushed(source) }
    }
}
