//! Declarations of the SHOW statements. To add one, declare it here and list its keywords in `heads`.

use crate::statement::select::ResultKind;

/// Describes the query that implements a SHOW statement.
#[derive(Debug)]
pub(crate) struct Show {
    /// Column headings and their source expressions. `{named}` is replaced with the schema or user.
    pub(super) columns: &'static [(&'static str, &'static str)],
    pub(super) from: &'static str,
    /// The ORDER BY expression.
    pub(super) order: &'static str,
    /// The heading of the column that LIKE filters.
    pub(super) like: &'static str,
    pub(super) takes: ShowArgument,
    pub(super) kind: ResultKind,
    /// Whether this reports the status of the local replica.
    pub(super) is_status: bool,
}

/// The argument that a SHOW statement accepts before LIKE or WHERE.
#[derive(Debug, Clone, Copy)]
pub(super) enum ShowArgument {
    Nothing,
    /// `[FROM schema]`, defaulting to the session's schema.
    Schema,
    /// A schema.
    Database,
    /// `FROM table [FROM schema]`.
    FromTable,
    Table,
    /// `[FOR user_or_role]`, defaulting to the current user.
    Account,
}

const METADATA: Show = Show {
    columns: &[],
    from: "",
    order: "",
    like: "",
    takes: ShowArgument::Nothing,
    kind: ResultKind::Metadata,
    is_status: false,
};

pub(crate) static DATABASES: Show = Show {
    columns: &[("Database", "schema_name")],
    from: "information_schema.schemata",
    order: "schema_name",
    like: "Database",
    ..METADATA
};

pub(crate) static TABLES: Show = Show { columns: &[("Tables_in_{named}", "table_name")], ..TABLES_LIKE };

pub(crate) static FULL_TABLES: Show =
    Show { columns: &[("Tables_in_{named}", "table_name"), ("Table_type", "table_type")], ..TABLES_LIKE };
pub(super) const TABLES_LIKE: Show = Show {
    from: "information_schema.tables",
    order: "table_name",
    like: "Tables_in_{named}",
    takes: ShowArgument::Schema,
    ..METADATA
};

pub(crate) static TABLE_STATUS: Show = Show {
    columns: &[
        ("Name", "table_name"),
        ("Engine", "engine"),
        ("Version", "version"),
        ("Row_format", "row_format"),
        ("Rows", "table_rows"),
        ("Avg_row_length", "avg_row_length"),
        ("Data_length", "data_length"),
        ("Max_data_length", "max_data_length"),
        ("Index_length", "index_length"),
        ("Data_free", "data_free"),
        ("Auto_increment", "auto_increment"),
        ("Create_time", "create_time"),
        ("Update_time", "update_time"),
        ("Check_time", "check_time"),
        ("Collation", "table_collation"),
        ("Checksum", "checksum"),
        ("Create_options", "create_options"),
        ("Comment", "table_comment"),
    ],
    like: "Name",
    ..TABLES_LIKE
};

const COLUMNS_BASE: Show = Show {
    from: "information_schema.columns",
    order: "ordinal_position",
    like: "Field",
    takes: ShowArgument::FromTable,
    ..METADATA
};

pub(crate) static COLUMNS: Show = Show {
    columns: &[
        ("Field", "column_name"),
        ("Type", "column_type"),
        ("Null", "is_nullable"),
        ("Key", "column_key"),
        ("Default", "column_default"),
        ("Extra", "extra"),
    ],
    ..COLUMNS_BASE
};

pub(crate) static FULL_COLUMNS: Show = Show {
    columns: &[
        ("Field", "column_name"),
        ("Type", "column_type"),
        ("Collation", "collation_name"),
        ("Null", "is_nullable"),
        ("Key", "column_key"),
        ("Default", "column_default"),
        ("Extra", "extra"),
        ("Privileges", "privileges"),
        ("Comment", "column_comment"),
    ],
    ..COLUMNS_BASE
};

pub(crate) static CREATE_TABLE: Show = Show {
    columns: &[("Table", "table_name"), ("Create Table", "create_statement")],
    from: "information_schema.create_statements",
    order: "table_name",
    like: "Table",
    takes: ShowArgument::Table,
    ..METADATA
};

/// Replaces [`CREATE_TABLE`] if the name is a view's.
pub(super) static CREATE_VIEW: Show = Show {
    columns: &[
        ("View", "table_name"),
        ("Create View", "create_statement"),
        ("character_set_client", "'utf8mb4'"),
        ("collation_connection", "'utf8mb4_bin'"),
    ],
    from: "information_schema.create_statements",
    order: "table_name",
    ..METADATA
};

const VARIABLES_BASE: Show = Show {
    columns: &[("Variable_name", "variable_name"), ("Value", "variable_value")],
    order: "variable_name",
    like: "Variable_name",
    is_status: true,
    ..METADATA
};

pub(crate) static VARIABLES: Show = Show { from: "information_schema.session_variables", ..VARIABLES_BASE };

pub(crate) static STATUS: Show = Show { from: "information_schema.session_status", ..VARIABLES_BASE };

pub(crate) static GRANTS: Show = Show {
    columns: &[("Grants for {named}", "statement")],
    from: "information_schema.grants",
    order: "concat(is_role, ' ', statement)",
    like: "Grants for {named}",
    takes: ShowArgument::Account,
    ..METADATA
};

pub(crate) static PRIVILEGES: Show = Show {
    columns: &[("Privilege", "privilege"), ("Context", "granted_on"), ("Comment", "about")],
    from: "information_schema.privileges",
    order: "privilege",
    like: "Privilege",
    ..METADATA
};

pub(crate) static WARNINGS: Show = Show {
    columns: &[("Level", "level"), ("Code", "code"), ("Message", "message")],
    from: "information_schema.session_warnings",
    order: "ordinal_position",
    like: "Level",
    takes: ShowArgument::Nothing,
    kind: ResultKind::Warnings,
    is_status: true,
};

const PROCESSLIST_BASE: Show =
    Show { from: "information_schema.processlist", order: "id", like: "Id", is_status: true, ..METADATA };

pub(crate) static PROCESSLIST: Show = Show {
    columns: &[
        ("Id", "id"),
        ("User", "user"),
        ("Host", "host"),
        ("db", "db"),
        ("Command", "command"),
        ("Time", "time"),
        ("State", "state"),
        ("Info", "left(info, 100)"),
    ],
    ..PROCESSLIST_BASE
};

pub(crate) static FULL_PROCESSLIST: Show = Show {
    columns: &[
        ("Id", "id"),
        ("User", "user"),
        ("Host", "host"),
        ("db", "db"),
        ("Command", "command"),
        ("Time", "time"),
        ("State", "state"),
        ("Info", "info"),
    ],
    ..PROCESSLIST_BASE
};

pub(crate) static INDEX: Show = Show {
    columns: &[
        ("Table", "table_name"),
        ("Non_unique", "non_unique"),
        ("Key_name", "index_name"),
        ("Seq_in_index", "seq_in_index"),
        ("Column_name", "column_name"),
        ("Collation", "collation"),
        ("Cardinality", "cardinality"),
        ("Sub_part", "sub_part"),
        ("Packed", "packed"),
        ("Null", "nullable"),
        ("Index_type", "index_type"),
        ("Comment", "comment"),
        ("Index_comment", "index_comment"),
        ("Visible", "is_visible"),
        ("Expression", "expression"),
    ],
    from: "information_schema.statistics",
    order: "seq_in_index",
    like: "Key_name",
    ..COLUMNS_BASE
};

pub(crate) static ENGINES: Show = Show {
    columns: &[
        ("Engine", "engine"),
        ("Support", "support"),
        ("Comment", "comment"),
        ("Transactions", "transactions"),
        ("XA", "xa"),
        ("Savepoints", "savepoints"),
    ],
    from: "information_schema.engines",
    order: "engine",
    like: "Engine",
    ..METADATA
};

pub(crate) static PLUGINS: Show = Show {
    columns: &[
        ("Name", "plugin_name"),
        ("Status", "plugin_status"),
        ("Type", "plugin_type"),
        ("Library", "plugin_library"),
        ("License", "plugin_license"),
    ],
    from: "information_schema.plugins",
    order: "plugin_name",
    like: "Name",
    ..METADATA
};

/// An always-empty result, because Unum has no MySQL replication.
const REPLICATION_BASE: Show = Show {
    from: "information_schema.triggers",
    order: "trigger_name",
    like: "Source_Host",
    is_status: true,
    ..METADATA
};

pub(crate) static REPLICA_STATUS: Show = Show {
    columns: &[
        ("Replica_IO_State", "trigger_name"),
        ("Source_Host", "trigger_name"),
        ("Source_User", "trigger_name"),
        ("Source_Port", "trigger_name"),
        ("Replica_IO_Running", "trigger_name"),
        ("Replica_SQL_Running", "trigger_name"),
        ("Last_Error", "trigger_name"),
        ("Seconds_Behind_Source", "trigger_name"),
    ],
    ..REPLICATION_BASE
};

pub(crate) static SLAVE_STATUS: Show = Show {
    columns: &[
        ("Slave_IO_State", "trigger_name"),
        ("Master_Host", "trigger_name"),
        ("Master_User", "trigger_name"),
        ("Master_Port", "trigger_name"),
        ("Slave_IO_Running", "trigger_name"),
        ("Slave_SQL_Running", "trigger_name"),
        ("Last_Error", "trigger_name"),
        ("Seconds_Behind_Master", "trigger_name"),
    ],
    like: "Master_Host",
    ..REPLICATION_BASE
};

pub(crate) static LOG_STATUS: Show = Show {
    columns: &[
        ("File", "trigger_name"),
        ("Position", "trigger_name"),
        ("Binlog_Do_DB", "trigger_name"),
        ("Binlog_Ignore_DB", "trigger_name"),
        ("Executed_Gtid_Set", "trigger_name"),
    ],
    like: "File",
    ..REPLICATION_BASE
};

pub(crate) static CHARACTER_SETS: Show = Show {
    columns: &[
        ("Charset", "character_set_name"),
        ("Description", "description"),
        ("Default collation", "default_collate_name"),
        ("Maxlen", "maxlen"),
    ],
    from: "information_schema.character_sets",
    order: "character_set_name",
    like: "Charset",
    ..METADATA
};

pub(crate) static COLLATIONS: Show = Show {
    columns: &[
        ("Collation", "collation_name"),
        ("Charset", "character_set_name"),
        ("Id", "id"),
        ("Default", "is_default"),
        ("Compiled", "is_compiled"),
        ("Sortlen", "sortlen"),
        ("Pad_attribute", "pad_attribute"),
    ],
    from: "information_schema.collations",
    order: "collation_name",
    like: "Collation",
    ..METADATA
};

pub(crate) static ROUTINES: Show = Show {
    columns: &[
        ("Db", "routine_schema"),
        ("Name", "routine_name"),
        ("Type", "routine_type"),
        ("Definer", "definer"),
        ("Modified", "last_altered"),
        ("Created", "created"),
        ("Security_type", "security_type"),
        ("Comment", "routine_comment"),
        ("character_set_client", "character_set_client"),
        ("collation_connection", "collation_connection"),
        ("Database Collation", "database_collation"),
    ],
    from: "information_schema.routines",
    order: "routine_name",
    like: "Name",
    ..METADATA
};

pub(crate) static TRIGGERS: Show = Show {
    columns: &[
        ("Trigger", "trigger_name"),
        ("Event", "event_manipulation"),
        ("Table", "event_object_table"),
        ("Statement", "action_statement"),
        ("Timing", "action_timing"),
        ("Created", "created"),
        ("sql_mode", "sql_mode"),
        ("Definer", "definer"),
        ("character_set_client", "character_set_client"),
        ("collation_connection", "collation_connection"),
        ("Database Collation", "database_collation"),
    ],
    from: "(SELECT *, trigger_schema AS table_schema FROM information_schema.triggers) AS of_schema",
    order: "trigger_name",
    like: "Table",
    takes: ShowArgument::Schema,
    ..METADATA
};

pub(crate) static EVENTS: Show = Show {
    columns: &[
        ("Db", "event_schema"),
        ("Name", "event_name"),
        ("Definer", "definer"),
        ("Time zone", "time_zone"),
        ("Type", "event_type"),
        ("Execute at", "execute_at"),
        ("Interval value", "interval_value"),
        ("Interval field", "interval_field"),
        ("Starts", "starts"),
        ("Ends", "ends"),
        ("Status", "status"),
        ("Originator", "originator"),
        ("character_set_client", "character_set_client"),
        ("collation_connection", "collation_connection"),
        ("Database Collation", "database_collation"),
    ],
    from: "(SELECT *, event_schema AS table_schema FROM information_schema.events) AS of_schema",
    order: "event_name",
    like: "Name",
    takes: ShowArgument::Schema,
    ..METADATA
};

pub(crate) static OPEN_TABLES: Show = Show {
    columns: &[("Database", "table_schema"), ("Table", "table_name"), ("In_use", "0"), ("Name_locked", "0")],
    from: "information_schema.tables",
    order: "concat(table_schema, ' ', table_name)",
    like: "Table",
    takes: ShowArgument::Schema,
    ..METADATA
};

pub(crate) static CREATE_DATABASE: Show = Show {
    columns: &[
        ("Database", "schema_name"),
        ("Create Database", "concat('CREATE DATABASE `', schema_name, '` /*!40100 DEFAULT CHARACTER SET utf8mb4 */')"),
    ],
    from: "(SELECT *, schema_name AS table_schema FROM information_schema.schemata) AS of_schema",
    order: "schema_name",
    like: "Database",
    takes: ShowArgument::Database,
    ..METADATA
};

/// Uses TiDB's column layout. LIKE filters on the setting name.
pub(crate) static CONFIG: Show = Show {
    columns: &[("Type", "type"), ("Instance", "instance"), ("Name", "`key`"), ("Value", "value")],
    from: "information_schema.cluster_config",
    order: "concat(type, ' ', instance, ' ', `key`)",
    like: "Name",
    takes: ShowArgument::Nothing,
    kind: ResultKind::NodeRows,
    is_status: false,
};
