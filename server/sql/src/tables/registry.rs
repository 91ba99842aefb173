//! The registry of system tables in all schemas.

use unum_history::{Refused, Reservation};

use super::information_schema::pushed;
use super::read_context::{ReadContext, Reads, RowIter, SystemTable};
use super::{information_schema, inspection, mysql_user, unum};

type Rows = for<'a> fn(&'a ReadContext) -> RowIter<'a>;
type StatefulRows = for<'a> fn(&'a ReadContext, &[(usize, String)], &mut Reservation) -> Result<RowIter<'a>, Refused>;

/// A system table and how it is scanned. [`SystemTable`] is a released type, so it cannot hold this itself.
pub(super) struct Entry {
    table: &'static SystemTable,
    scan: Scan,
}

enum Scan {
    Small,
    Streamed(Rows),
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

    /// A streamed table whose iterator needs memory of its own.
    pub(super) const fn stateful(table: &'static SystemTable, rows: StatefulRows) -> Self {
        Self { table, scan: Scan::Stateful(rows) }
    }

    /// A table that streams all rows of the pushed table in its `reads`, matching columns by name.
    pub(super) const fn pushed(table: &'static SystemTable) -> Self {
        let Reads::Pushed(source) = table.reads else { panic!("the table reads no pushed table") };
        Self { table, scan: Scan::Pushed(source) }
    }
}

/// Returns the same rows as `table.rows`, or `None` if the table is small. `memory` accounts for the iterator's state.
pub(super) fn streamed_rows<'a>(
    table: &SystemTable,
    view: &'a ReadContext,
    equalities: &[(usize, String)],
    memory: &mut Reservation,
) -> Result<Option<RowIter<'a>>, Refused> {
    let entry = LISTS.into_iter().flatten().find(|entry| std::ptr::eq(entry.table, table));
    Ok(match entry.map(|entry| &entry.scan) {
        None | Some(Scan::Small) => None,
        Some(Scan::Streamed(rows)) => Some(rows(view)),
        Some(Scan::Stateful(rows)) => Some(rows(view, equalities, memory)?),
        Some(Scan::Pushed(source)) => Some(pushed::mapped_rows(view, source, table.columns, &[])),
    })
}

const LISTS: [&[Entry]; 4] =
    [unum::ENTRIES, information_schema::ENTRIES, inspection::ENTRIES, &[Entry::small(&mysql_user::TABLE)]];

const COUNT: usize = LISTS[0].len() + LISTS[1].len() + LISTS[2].len() + LISTS[3].len();

/// All system tables.
pub static SYSTEM_TABLES: &[&SystemTable] = &tables::<COUNT>(&LISTS);

/// The tables of lists that have `N` entries in total.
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use unum_proto::model::{CLUSTER_PREFIX, RESERVED_TABLES, TableName};

    use super::*;
    use crate::syntax::names::DEFAULT_SCHEMA;

    #[test]
    fn no_pushed_table_can_take_the_name_of_a_system_table() {
        let own = SYSTEM_TABLES.iter().filter(|table| table.schema == DEFAULT_SCHEMA).map(|table| table.name);
        // `cluster_t` would hide the view of a pushed table `t`.
        let own: BTreeSet<&str> = own.map(|name| name.strip_prefix(CLUSTER_PREFIX).unwrap_or(name)).collect();
        // `node_infos` is reserved without being a system table: `cluster_node_infos` is an alias of
        // `cluster_node_info`.
        let reserved: BTreeSet<&str> = RESERVED_TABLES.into_iter().filter(|name| *name != "node_infos").collect();
        assert_eq!(own, reserved, "RESERVED_TABLES of proto::model and the registry differ");
        for table in SYSTEM_TABLES.iter().filter(|table| table.schema == DEFAULT_SCHEMA) {
            let refused = table.name.parse::<TableName>().expect_err(table.name).to_string();
            assert!(refused.contains("is reserved"), "{refused}");
        }
    }
}
