//! Empty tables for MySQL features that Unum lacks, such as triggers and procedures. Schema browsers query them.

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::DataType::{self, Int64, Text, Timestamp, UInt64};

use crate::tables::read_context::{Reads, SystemTable};

const fn absent(name: &'static str, comment: &'static str, columns: &'static [Column]) -> SystemTable {
    SystemTable { schema: INFORMATION_SCHEMA, name, comment, columns, reads: Reads::Nothing, rows: |_| Vec::new() }
}

type Column = (&'static str, DataType, &'static str);

/// The description shared by all columns in this module.
const AS_MYSQL: &str = "As in MySQL";

/// Check constraints; always empty.
pub static CHECK_CONSTRAINTS: SystemTable = absent(
    "check_constraints",
    "Check constraints; always empty",
    &[
        ("CONSTRAINT_CATALOG", Text, AS_MYSQL),
        ("CONSTRAINT_SCHEMA", Text, AS_MYSQL),
        ("CONSTRAINT_NAME", Text, AS_MYSQL),
        ("CHECK_CLAUSE", Text, AS_MYSQL),
    ],
);

/// Column privileges; always empty, use SHOW GRANTS.
pub static COLUMN_PRIVILEGES: SystemTable = absent(
    "column_privileges",
    "Column privileges; always empty, use SHOW GRANTS",
    &[
        ("GRANTEE", Text, AS_MYSQL),
        ("TABLE_CATALOG", Text, AS_MYSQL),
        ("TABLE_SCHEMA", Text, AS_MYSQL),
        ("TABLE_NAME", Text, AS_MYSQL),
        ("COLUMN_NAME", Text, AS_MYSQL),
        ("PRIVILEGE_TYPE", Text, AS_MYSQL),
        ("IS_GRANTABLE", Text, AS_MYSQL),
    ],
);

/// Scheduled events; always empty.
pub static EVENTS: SystemTable = absent(
    "events",
    "Scheduled events; always empty",
    &[
        ("EVENT_CATALOG", Text, AS_MYSQL),
        ("EVENT_SCHEMA", Text, AS_MYSQL),
        ("EVENT_NAME", Text, AS_MYSQL),
        ("DEFINER", Text, AS_MYSQL),
        ("TIME_ZONE", Text, AS_MYSQL),
        ("EVENT_BODY", Text, AS_MYSQL),
        ("EVENT_DEFINITION", Text, AS_MYSQL),
        ("EVENT_TYPE", Text, AS_MYSQL),
        ("EXECUTE_AT", Timestamp, AS_MYSQL),
        ("INTERVAL_VALUE", Text, AS_MYSQL),
        ("INTERVAL_FIELD", Text, AS_MYSQL),
        ("SQL_MODE", Text, AS_MYSQL),
        ("STARTS", Timestamp, AS_MYSQL),
        ("ENDS", Timestamp, AS_MYSQL),
        ("STATUS", Text, AS_MYSQL),
        ("ON_COMPLETION", Text, AS_MYSQL),
        ("CREATED", Timestamp, AS_MYSQL),
        ("LAST_ALTERED", Timestamp, AS_MYSQL),
        ("LAST_EXECUTED", Timestamp, AS_MYSQL),
        ("EVENT_COMMENT", Text, AS_MYSQL),
        ("ORIGINATOR", Int64, AS_MYSQL),
        ("CHARACTER_SET_CLIENT", Text, AS_MYSQL),
        ("COLLATION_CONNECTION", Text, AS_MYSQL),
        ("DATABASE_COLLATION", Text, AS_MYSQL),
    ],
);

/// Tablespace files; always empty.
pub static FILES: SystemTable = absent(
    "files",
    "Tablespace files; always empty",
    &[
        ("FILE_ID", Int64, AS_MYSQL),
        ("FILE_NAME", Text, AS_MYSQL),
        ("FILE_TYPE", Text, AS_MYSQL),
        ("TABLESPACE_NAME", Text, AS_MYSQL),
        ("TABLE_CATALOG", Text, AS_MYSQL),
        ("TABLE_SCHEMA", Text, AS_MYSQL),
        ("TABLE_NAME", Text, AS_MYSQL),
        ("LOGFILE_GROUP_NAME", Text, AS_MYSQL),
        ("LOGFILE_GROUP_NUMBER", Int64, AS_MYSQL),
        ("ENGINE", Text, AS_MYSQL),
        ("FREE_EXTENTS", Int64, AS_MYSQL),
        ("TOTAL_EXTENTS", Int64, AS_MYSQL),
        ("EXTENT_SIZE", Int64, AS_MYSQL),
        ("INITIAL_SIZE", Int64, AS_MYSQL),
        ("MAXIMUM_SIZE", Int64, AS_MYSQL),
        ("AUTOEXTEND_SIZE", Int64, AS_MYSQL),
        ("CREATION_TIME", Timestamp, AS_MYSQL),
        ("DATA_FREE", Int64, AS_MYSQL),
        ("STATUS", Text, AS_MYSQL),
        ("EXTRA", Text, AS_MYSQL),
    ],
);

/// Stored routine parameters; always empty.
pub static PARAMETERS: SystemTable = absent(
    "parameters",
    "Stored routine parameters; always empty",
    &[
        ("SPECIFIC_CATALOG", Text, AS_MYSQL),
        ("SPECIFIC_SCHEMA", Text, AS_MYSQL),
        ("SPECIFIC_NAME", Text, AS_MYSQL),
        ("ORDINAL_POSITION", Int64, AS_MYSQL),
        ("PARAMETER_MODE", Text, AS_MYSQL),
        ("PARAMETER_NAME", Text, AS_MYSQL),
        ("DATA_TYPE", Text, AS_MYSQL),
        ("CHARACTER_MAXIMUM_LENGTH", Int64, AS_MYSQL),
        ("CHARACTER_OCTET_LENGTH", Int64, AS_MYSQL),
        ("NUMERIC_PRECISION", Int64, AS_MYSQL),
        ("NUMERIC_SCALE", Int64, AS_MYSQL),
        ("DATETIME_PRECISION", UInt64, AS_MYSQL),
        ("CHARACTER_SET_NAME", Text, AS_MYSQL),
        ("COLLATION_NAME", Text, AS_MYSQL),
        ("DTD_IDENTIFIER", Text, AS_MYSQL),
        ("ROUTINE_TYPE", Text, AS_MYSQL),
    ],
);

/// Table partitions; always empty.
pub static PARTITIONS: SystemTable = absent(
    "partitions",
    "Table partitions; always empty",
    &[
        ("TABLE_CATALOG", Text, AS_MYSQL),
        ("TABLE_SCHEMA", Text, AS_MYSQL),
        ("TABLE_NAME", Text, AS_MYSQL),
        ("PARTITION_NAME", Text, AS_MYSQL),
        ("SUBPARTITION_NAME", Text, AS_MYSQL),
        ("PARTITION_ORDINAL_POSITION", UInt64, AS_MYSQL),
        ("SUBPARTITION_ORDINAL_POSITION", UInt64, AS_MYSQL),
        ("PARTITION_METHOD", Text, AS_MYSQL),
        ("SUBPARTITION_METHOD", Text, AS_MYSQL),
        ("PARTITION_EXPRESSION", Text, AS_MYSQL),
        ("SUBPARTITION_EXPRESSION", Text, AS_MYSQL),
        ("PARTITION_DESCRIPTION", Text, AS_MYSQL),
        ("TABLE_ROWS", UInt64, AS_MYSQL),
        ("AVG_ROW_LENGTH", UInt64, AS_MYSQL),
        ("DATA_LENGTH", UInt64, AS_MYSQL),
        ("MAX_DATA_LENGTH", UInt64, AS_MYSQL),
        ("INDEX_LENGTH", UInt64, AS_MYSQL),
        ("DATA_FREE", UInt64, AS_MYSQL),
        ("CREATE_TIME", Timestamp, AS_MYSQL),
        ("UPDATE_TIME", Timestamp, AS_MYSQL),
        ("CHECK_TIME", Timestamp, AS_MYSQL),
        ("CHECKSUM", Int64, AS_MYSQL),
        ("PARTITION_COMMENT", Text, AS_MYSQL),
        ("NODEGROUP", Text, AS_MYSQL),
        ("TABLESPACE_NAME", Text, AS_MYSQL),
    ],
);

/// Server plugins; always empty.
pub static PLUGINS: SystemTable = absent(
    "plugins",
    "Server plugins; always empty",
    &[
        ("PLUGIN_NAME", Text, AS_MYSQL),
        ("PLUGIN_VERSION", Text, AS_MYSQL),
        ("PLUGIN_STATUS", Text, AS_MYSQL),
        ("PLUGIN_TYPE", Text, AS_MYSQL),
        ("PLUGIN_TYPE_VERSION", Text, AS_MYSQL),
        ("PLUGIN_LIBRARY", Text, AS_MYSQL),
        ("PLUGIN_LIBRARY_VERSION", Text, AS_MYSQL),
        ("PLUGIN_AUTHOR", Text, AS_MYSQL),
        ("PLUGIN_DESCRIPTION", Text, AS_MYSQL),
        ("PLUGIN_LICENSE", Text, AS_MYSQL),
        ("LOAD_OPTION", Text, AS_MYSQL),
    ],
);

/// Foreign keys; always empty.
pub static REFERENTIAL_CONSTRAINTS: SystemTable = absent(
    "referential_constraints",
    "Foreign keys; always empty",
    &[
        ("CONSTRAINT_CATALOG", Text, AS_MYSQL),
        ("CONSTRAINT_SCHEMA", Text, AS_MYSQL),
        ("CONSTRAINT_NAME", Text, AS_MYSQL),
        ("UNIQUE_CONSTRAINT_CATALOG", Text, AS_MYSQL),
        ("UNIQUE_CONSTRAINT_SCHEMA", Text, AS_MYSQL),
        ("UNIQUE_CONSTRAINT_NAME", Text, AS_MYSQL),
        ("MATCH_OPTION", Text, AS_MYSQL),
        ("UPDATE_RULE", Text, AS_MYSQL),
        ("DELETE_RULE", Text, AS_MYSQL),
        ("TABLE_NAME", Text, AS_MYSQL),
        ("REFERENCED_TABLE_NAME", Text, AS_MYSQL),
    ],
);

/// Stored procedures and functions; always empty.
pub static ROUTINES: SystemTable = absent(
    "routines",
    "Stored procedures and functions; always empty",
    &[
        ("SPECIFIC_NAME", Text, AS_MYSQL),
        ("ROUTINE_CATALOG", Text, AS_MYSQL),
        ("ROUTINE_SCHEMA", Text, AS_MYSQL),
        ("ROUTINE_NAME", Text, AS_MYSQL),
        ("ROUTINE_TYPE", Text, AS_MYSQL),
        ("DATA_TYPE", Text, AS_MYSQL),
        ("CHARACTER_MAXIMUM_LENGTH", Int64, AS_MYSQL),
        ("CHARACTER_OCTET_LENGTH", Int64, AS_MYSQL),
        ("NUMERIC_PRECISION", UInt64, AS_MYSQL),
        ("NUMERIC_SCALE", UInt64, AS_MYSQL),
        ("DATETIME_PRECISION", UInt64, AS_MYSQL),
        ("CHARACTER_SET_NAME", Text, AS_MYSQL),
        ("COLLATION_NAME", Text, AS_MYSQL),
        ("DTD_IDENTIFIER", Text, AS_MYSQL),
        ("ROUTINE_BODY", Text, AS_MYSQL),
        ("ROUTINE_DEFINITION", Text, AS_MYSQL),
        ("EXTERNAL_NAME", Text, AS_MYSQL),
        ("EXTERNAL_LANGUAGE", Text, AS_MYSQL),
        ("PARAMETER_STYLE", Text, AS_MYSQL),
        ("IS_DETERMINISTIC", Text, AS_MYSQL),
        ("SQL_DATA_ACCESS", Text, AS_MYSQL),
        ("SQL_PATH", Text, AS_MYSQL),
        ("SECURITY_TYPE", Text, AS_MYSQL),
        ("CREATED", Timestamp, AS_MYSQL),
        ("LAST_ALTERED", Timestamp, AS_MYSQL),
        ("SQL_MODE", Text, AS_MYSQL),
        ("ROUTINE_COMMENT", Text, AS_MYSQL),
        ("DEFINER", Text, AS_MYSQL),
        ("CHARACTER_SET_CLIENT", Text, AS_MYSQL),
        ("COLLATION_CONNECTION", Text, AS_MYSQL),
        ("DATABASE_COLLATION", Text, AS_MYSQL),
    ],
);

/// Schema privileges; always empty.
pub static SCHEMA_PRIVILEGES: SystemTable = absent(
    "schema_privileges",
    "Schema privileges; always empty",
    &[
        ("GRANTEE", Text, AS_MYSQL),
        ("TABLE_CATALOG", Text, AS_MYSQL),
        ("TABLE_SCHEMA", Text, AS_MYSQL),
        ("PRIVILEGE_TYPE", Text, AS_MYSQL),
        ("IS_GRANTABLE", Text, AS_MYSQL),
    ],
);

/// Table privileges; always empty, use SHOW GRANTS.
pub static TABLE_PRIVILEGES: SystemTable = absent(
    "table_privileges",
    "Table privileges; always empty, use SHOW GRANTS",
    &[
        ("GRANTEE", Text, AS_MYSQL),
        ("TABLE_CATALOG", Text, AS_MYSQL),
        ("TABLE_SCHEMA", Text, AS_MYSQL),
        ("TABLE_NAME", Text, AS_MYSQL),
        ("PRIVILEGE_TYPE", Text, AS_MYSQL),
        ("IS_GRANTABLE", Text, AS_MYSQL),
    ],
);

/// Triggers; always empty.
pub static TRIGGERS: SystemTable = absent(
    "triggers",
    "Triggers; always empty",
    &[
        ("TRIGGER_CATALOG", Text, AS_MYSQL),
        ("TRIGGER_SCHEMA", Text, AS_MYSQL),
        ("TRIGGER_NAME", Text, AS_MYSQL),
        ("EVENT_MANIPULATION", Text, AS_MYSQL),
        ("EVENT_OBJECT_CATALOG", Text, AS_MYSQL),
        ("EVENT_OBJECT_SCHEMA", Text, AS_MYSQL),
        ("EVENT_OBJECT_TABLE", Text, AS_MYSQL),
        ("ACTION_ORDER", Int64, AS_MYSQL),
        ("ACTION_CONDITION", Text, AS_MYSQL),
        ("ACTION_STATEMENT", Text, AS_MYSQL),
        ("ACTION_ORIENTATION", Text, AS_MYSQL),
        ("ACTION_TIMING", Text, AS_MYSQL),
        ("ACTION_REFERENCE_OLD_TABLE", Text, AS_MYSQL),
        ("ACTION_REFERENCE_NEW_TABLE", Text, AS_MYSQL),
        ("ACTION_REFERENCE_OLD_ROW", Text, AS_MYSQL),
        ("ACTION_REFERENCE_NEW_ROW", Text, AS_MYSQL),
        ("CREATED", Timestamp, AS_MYSQL),
        ("SQL_MODE", Text, AS_MYSQL),
        ("DEFINER", Text, AS_MYSQL),
        ("CHARACTER_SET_CLIENT", Text, AS_MYSQL),
        ("COLLATION_CONNECTION", Text, AS_MYSQL),
        ("DATABASE_COLLATION", Text, AS_MYSQL),
    ],
);

/// Global privileges; always empty, use SHOW GRANTS.
pub static USER_PRIVILEGES: SystemTable = absent(
    "user_privileges",
    "Global privileges; always empty, use SHOW GRANTS",
    &[
        ("GRANTEE", Text, AS_MYSQL),
        ("TABLE_CATALOG", Text, AS_MYSQL),
        ("PRIVILEGE_TYPE", Text, AS_MYSQL),
        ("IS_GRANTABLE", Text, AS_MYSQL),
    ],
);
