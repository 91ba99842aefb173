//! How a system table is registered and scanned.

use unum_history::{Refused, Reservation};

use super::mysql_user;
use super::read_context::{ReadContext, Reads, RowIter, SystemTable};

type Rows = for<'a> fn(&'a ReadContext) -> RowIter<'a>;

type ProjectedRows = for<'a> fn(&'a ReadContext, &'a [usize]) -> RowIter<'a>;

type StatefulRows = for<'a> fn(&'a ReadContext, &[(usize, String)], &mut Reservation) -> Result<RowIter<'a>, Refused>;

/// A system table and its scan method.
pub(super) struct Entry {
    pub(super) table: &'static SystemTable,
    pub(super) scan: Scan,
}

pub(super) enum Scan {
    Small,
    Streamed(Rows),
    Projected(ProjectedRows),
    Stateful(StatefulRows),
    Pushed(&'static str),
}

impl Entry {
    /// A table of bounded size. Its scans build all rows at once, and reserve no memory.
    pub(super) const fn small(table: &'static SystemTable) -> Self {
        assert!(!matches!(table.reads, Reads::Pushed(_)), "a table of pushed rows is not small");
        Self { table, scan: Scan::Small }
    }

    /// A table that grows with the catalog. Its scans build rows on demand.
    pub(super) const fn streamed(table: &'static SystemTable, rows: Rows) -> Self {
        Self { table, scan: Scan::Streamed(rows) }
    }

    /// A streamed table that computes only the columns at the given positions.
    pub(super) const fn projected(table: &'static SystemTable, rows: ProjectedRows) -> Self {
        Self { table, scan: Scan::Projected(rows) }
    }

    /// A streamed table whose iterator needs memory of its own, or the query's conditions.
    pub(super) const fn stateful(table: &'static SystemTable, rows: StatefulRows) -> Self {
        Self { table, scan: Scan::Stateful(rows) }
    }

    /// A system table that streams all rows of the pushed table named by `table.reads`, matching columns by name.
    pub(super) const fn pushed(table: &'static SystemTable) -> Self {
        let Reads::Pushed(source) = table.reads else { panic!("the table reads no pushed table") };
        Self { table, scan: Scan::Pushed(source) }
    }
}

/// Flattens `lists` into one array of system tables. `N` must be the total number of entries.
pub(super) const fn tables<const N: usize>(lists: &[&[Entry]]) -> [&'static SystemTable; N] {
    let mut all = [&mysql_user::TABLE; N];
    let (mut list, mut at) = (0, 0);
    while list < lists.len() {
        let mut of_list = 0;
        while of_list < lists[list].len() {
            all[at] = lists[list][of_list].table;
            (of_list, at) = (of_list + 1, at + 1);
        }
        list += 1;
    }
    all
}
