//! The registry of system tables in all schemas.

use unum_history::{Refused, Reservation};

use super::entry::{Entry, Scan};
use super::information_schema::pushed;
use super::read_context::{ReadContext, RowIter, SystemTable};
use super::{information_schema, inspection, mysql_user, unum};
use crate::Application;

/// Returns these columns of `table.rows`, or `None` if the table is small. `memory` accounts for the iterator's state.
pub(super) fn streamed_rows<'a>(
    table: &SystemTable,
    view: &'a ReadContext,
    columns: &'a [usize],
    equalities: &[(usize, String)],
    memory: &mut Reservation,
) -> Result<Option<RowIter<'a>>, Refused> {
    let entry = entries(view.application).find(|entry| std::ptr::eq(entry.table, table));
    let whole_rows = match entry.map(|entry| &entry.scan) {
        None | Some(Scan::Small) => return Ok(None),
        Some(Scan::Projected(rows)) => return Ok(Some(rows(view, columns))),
        Some(Scan::Streamed(rows)) => rows(view),
        Some(Scan::Stateful(rows)) => rows(view, equalities, memory)?,
        Some(Scan::Pushed(source)) => pushed::mapped_rows(view, source, table.columns, &[]),
    };
    Ok(Some(project(whole_rows, columns)))
}

/// The columns at these positions of each row.
pub(super) fn project<'a>(rows: RowIter<'a>, columns: &'a [usize]) -> RowIter<'a> {
    Box::new(rows.map(|row| columns.iter().map(|position| row[*position].clone()).collect()))
}

const LISTS: [&[Entry]; 4] =
    [unum::ENTRIES, information_schema::ENTRIES, inspection::ENTRIES, &[Entry::small(&mysql_user::TABLE)]];

fn entries(application: &dyn Application) -> impl Iterator<Item = &Entry> {
    LISTS.into_iter().flatten().chain(application.tables())
}

/// All system tables, including those of the application.
pub fn system_tables(application: &dyn Application) -> impl Iterator<Item = &'static SystemTable> {
    entries(application).map(|entry| entry.table)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use unum_dialect::syntax::names::DEFAULT_SCHEMA;
    use unum_proto::model::{CLUSTER_PREFIX, RESERVED_TABLES, TableName};

    use super::*;

    #[test]
    fn no_pushed_table_can_take_the_name_of_a_system_table() {
        let own =
            system_tables(&crate::NoApplication).filter(|table| table.schema == DEFAULT_SCHEMA).map(|table| table.name);
        // A system table named `cluster_t` would shadow the cluster-wide form of a pushed table `t`, so `t` must be
        // reserved.
        let own: BTreeSet<&str> = own.map(|name| name.strip_prefix(CLUSTER_PREFIX).unwrap_or(name)).collect();
        // `node_infos` is reserved without being a system table: `cluster_node_infos` is an alias of
        // `cluster_node_info`.
        let reserved: BTreeSet<&str> = RESERVED_TABLES.into_iter().filter(|name| *name != "node_infos").collect();
        assert_eq!(own, reserved, "RESERVED_TABLES of proto::model and the registry differ");
        for table in system_tables(&crate::NoApplication).filter(|table| table.schema == DEFAULT_SCHEMA) {
            let refused = table.name.parse::<TableName>().expect_err(table.name).to_string();
            assert!(refused.contains("is reserved"), "{refused}");
        }
    }
}
