//! The registry of system tables in all schemas.

use super::view::SystemTable;
use super::{information_schema, inspection, mysql_user, unum};

/// Those of each schema.
const LISTS: [&[&SystemTable]; 4] =
    [unum::TABLES, information_schema::TABLES, inspection::TABLES, &[&mysql_user::TABLE]];

const COUNT: usize = LISTS[0].len() + LISTS[1].len() + LISTS[2].len() + LISTS[3].len();

/// All of them.
pub static SYSTEM_TABLES: &[&SystemTable] = &{
    let mut all: [&SystemTable; COUNT] = [&mysql_user::TABLE; COUNT];
    let (mut list, mut at) = (0, 0);
    while list < LISTS.len() {
        let mut of_list = 0;
        while of_list < LISTS[list].len() {
            all[at] = LISTS[list][of_list];
            (of_list, at) = (of_list + 1, at + 1);
        }
        list += 1;
    }
    all
};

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
        // The founding idea's name for `cluster_node_info` would be taken for the view of it.
        let reserved: BTreeSet<&str> = RESERVED_TABLES.into_iter().filter(|name| *name != "node_infos").collect();
        assert_eq!(own, reserved, "RESERVED_TABLES of proto::model and the registry differ");
        for table in SYSTEM_TABLES.iter().filter(|table| table.schema == DEFAULT_SCHEMA) {
            let refused = table.name.parse::<TableName>().expect_err(table.name).to_string();
            assert!(refused.contains("is reserved"), "{refused}");
        }
    }
}
