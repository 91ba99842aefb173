//! The items of `unum_sql` that releases up to 0.4.0 exported. Add none.

#![allow(deprecated)]

pub use unum_sql::{
    ACTIVE_ROLES, AUTOCOMMIT, Action, AlarmRow, Asked, Bound, CONSISTENCY, CachedLookup, Command, Coverage, Digest,
    Engine, Error, ErrorKind, Execution, IN_TRANSACTION, KeptLookup, KillSession, LOCAL_TIME, Limits, Live, LookedUp,
    LookupEligibility, LookupOutcome, MAX_EXECUTION_TIME, Mistake, Named, NewView, Origin, Origins, OverdueNodes,
    Prepared, QueryMemory, READ_ONLY, Read, ReadContext, Reader, ReplicaRow, Request, ResultHead, RowStream, Rows,
    SNAPSHOT_REVISION, SYSTEM_TABLES, SharedMemory, SmallRows, StatementText, View, ViewChange, WAIT_S, WAIT_TIMEOUT,
    active_roles, current_schema, disable_workaround, has_no_escapes, instance, integer_parameters, nearest,
    parameters, plain, statements, version, with_literals, with_values, would_change, writes_audit_entries,
    wrong_object_kind,
};

pub mod analysis {
    pub use unum_sql::analysis::{Analysis, Analyzer, Caller, Gaps, Subject};
}

pub mod configure {
    pub use unum_sql::configure::{
        Canary, Chosen, ConfigOperation, Configure, NodeSelector, Options, RolloutClause, Verb, What, outcome_read,
        settings_read,
    };
}

pub mod heads {
    pub use unum_sql::heads::{HEADS, Head, documentation, keywords};
}

pub mod increases {
    pub use unum_sql::increases::{Merge, SampleWriter, discard_invalid, missing_files, summarize};
}

pub mod names {
    pub use unum_sql::names::{
        CATALOG, DEFAULT_SCHEMA, HISTORY, INFORMATION_SCHEMA, LISTED_SCHEMAS, MYSQL, NODE_INFO, NODE_INFOS, SCHEMAS,
        cluster_table, current_schema, known_schema, last_part, listed_schema, schema_of, variable_name,
    };
}

pub mod optimizer {

    pub mod cooperative_joins {
        pub use unum_sql::optimizer::cooperative_joins::{CooperativeJoins, is_cooperative};
    }
}

pub mod rules {
    pub use unum_sql::rules::{
        MEMORY_BYTES_MAX, RemovedInput, builtin_definitions, failed, follows_incidents, lacks_sample, level_of, owner,
    };
}

pub mod running {
    pub use unum_sql::running::{Running, Start, Watch, is_over, makes, scope};
}

pub mod statement {
    pub use unum_sql::statement::{
        ColumnNames, Command, Configure, KeptUnder, KillSession, NewSession, NewView, PlanKey, ResultKind, Select,
        Statement, StatementText, ViewChange, parse, with_values, would_change,
    };

    pub use crate::sql::configure;
    pub use crate::sql::heads;
    pub use crate::sql::transaction;

    pub mod collector {
        pub use unum_sql::statement::collector::{CollectorChange, outcome_read};
    }

    pub mod history {
        pub use unum_sql::statement::history::{HistoryAction, HistoryStatement, SampleBound, sample_read};
    }
}

pub mod tables {

    pub use crate::sql::tables::read_context as view;

    pub mod collectors {
        pub use unum_sql::tables::collectors::{Run, RunState, runs};
    }

    pub mod information_schema {
        pub use unum_sql::tables::information_schema::TABLES;

        pub mod absent {
            pub use unum_sql::tables::information_schema::absent::{
                CHECK_CONSTRAINTS, COLUMN_PRIVILEGES, EVENTS, FILES, KEY_COLUMN_USAGE, PARAMETERS, PARTITIONS, PLUGINS,
                REFERENTIAL_CONSTRAINTS, ROUTINES, SCHEMA_PRIVILEGES, STATISTICS, TABLE_CONSTRAINTS, TABLE_PRIVILEGES,
                TRIGGERS, USER_PRIVILEGES, VIEWS,
            };
        }

        pub mod accounts {
            pub use unum_sql::tables::information_schema::accounts::TABLE;
        }

        pub mod character_sets {
            pub use unum_sql::tables::information_schema::character_sets::TABLE;
        }

        pub mod client_errors {
            pub use unum_sql::tables::information_schema::client_errors::{BY_HOST, BY_USER, GLOBAL};
        }

        pub mod cluster_config {
            pub use unum_sql::tables::information_schema::cluster_config::TABLE;
        }

        pub mod cluster_deadlocks {
            pub use unum_sql::tables::information_schema::cluster_deadlocks::TABLE;
        }

        pub mod cluster_hardware {
            pub use unum_sql::tables::information_schema::cluster_hardware::TABLE;
        }

        pub mod cluster_info {
            pub use unum_sql::tables::information_schema::cluster_info::TABLE;
        }

        pub mod cluster_load {
            pub use unum_sql::tables::information_schema::cluster_load::TABLE;
        }

        pub mod cluster_memory_usage {
            pub use unum_sql::tables::information_schema::cluster_memory_usage::TABLE;
        }

        pub mod cluster_processlist {
            pub use unum_sql::tables::information_schema::cluster_processlist::TABLE;
        }

        pub mod cluster_slow_query {
            pub use unum_sql::tables::information_schema::cluster_slow_query::TABLE;
        }

        pub mod cluster_statements_summary {
            pub use unum_sql::tables::information_schema::cluster_statements_summary::{HISTORY, TABLE};
        }

        pub mod cluster_systeminfo {
            pub use unum_sql::tables::information_schema::cluster_systeminfo::TABLE;
        }

        pub mod cluster_tidb_trx {
            pub use unum_sql::tables::information_schema::cluster_tidb_trx::TABLE;
        }

        pub mod collation_applicability {
            pub use unum_sql::tables::information_schema::collation_applicability::TABLE;
        }

        pub mod collations {
            pub use unum_sql::tables::information_schema::collations::TABLE;
        }

        pub mod columns {
            pub use unum_sql::tables::information_schema::columns::TABLE;
        }

        pub mod create_statements {
            pub use unum_sql::tables::information_schema::create_statements::TABLE;
        }

        pub mod data_lock_waits {
            pub use unum_sql::tables::information_schema::data_lock_waits::TABLE;
        }

        pub mod enabled_roles {
            pub use unum_sql::tables::information_schema::enabled_roles::TABLE;
        }

        pub mod engines {
            pub use unum_sql::tables::information_schema::engines::TABLE;
        }

        pub mod grants {
            pub use unum_sql::tables::information_schema::grants::TABLE;
        }

        pub mod keywords {
            pub use unum_sql::tables::information_schema::keywords::TABLE;
        }

        pub mod privileges {
            pub use unum_sql::tables::information_schema::privileges::TABLE;
        }

        pub mod processlist {
            pub use unum_sql::tables::information_schema::processlist::TABLE;
        }

        pub mod schemata {
            pub use unum_sql::tables::information_schema::schemata::TABLE;
        }

        pub mod session_status {
            pub use unum_sql::tables::information_schema::session_status::TABLE;
        }

        pub mod session_variables {
            pub use unum_sql::tables::information_schema::session_variables::TABLE;
        }

        pub mod session_warnings {
            pub use unum_sql::tables::information_schema::session_warnings::TABLE;
        }

        pub mod tables {
            pub use unum_sql::tables::information_schema::tables::TABLE;
        }

        pub mod tidb_index_usage {
            pub use unum_sql::tables::information_schema::tidb_index_usage::{CLUSTER, TABLE};
        }

        pub mod tidb_servers_info {
            pub use unum_sql::tables::information_schema::tidb_servers_info::TABLE;
        }

        pub mod tikv_store_status {
            pub use unum_sql::tables::information_schema::tikv_store_status::TABLE;
        }

        pub mod unprefixed {
            pub use unum_sql::tables::information_schema::unprefixed::{
                DEADLOCKS, MEMORY_USAGE, SLOW_QUERY, STATEMENTS_SUMMARY, STATEMENTS_SUMMARY_HISTORY, TIDB_TRX,
            };
        }

        pub mod views {
            pub use unum_sql::tables::information_schema::views::TABLE;
        }
    }

    pub mod lookup {
        pub use unum_sql::tables::lookup::{Columns, Lookup, SmallRows};
    }

    pub mod mysql_user {
        pub use unum_sql::tables::mysql_user::TABLE;
    }

    pub mod parameter {
        pub use unum_sql::tables::parameter::{Open, Parameter, fill, is_open, position_of, values_of};
    }

    pub mod provider {
        pub use unum_sql::tables::provider::ViewCatalog;
    }

    pub mod read_context {
        pub use unum_sql::tables::read_context::{
            AlarmRow, Columns, Coverage, Live, ReadContext, Reads, ReplicaRow, SHOWN_AS, SystemTable, View,
            column_type, type_name,
        };
    }

    pub mod reader {
        pub use unum_sql::tables::reader::Reader;
    }

    pub mod registry {
        pub use unum_sql::tables::registry::SYSTEM_TABLES;
    }

    pub mod rollouts {
        pub use unum_sql::tables::rollouts::state_name;
    }

    pub mod scan {
        pub use unum_sql::tables::scan::{TableScan, ViewTable};
    }

    pub mod unum {
        pub use unum_sql::tables::unum::TABLES;

        pub mod agents {
            pub use unum_sql::tables::unum::agents::TABLE;
        }

        pub mod alarms {
            pub use unum_sql::tables::unum::alarms::TABLE;
        }

        pub mod catalog_usage {
            pub use unum_sql::tables::unum::catalog_usage::TABLE;
        }

        pub mod columns {
            pub use unum_sql::tables::unum::columns::TABLE;
        }

        pub mod config {

            pub mod change_nodes {
                pub use unum_sql::tables::unum::config::change_nodes::TABLE;
            }

            pub mod changes {
                pub use unum_sql::tables::unum::config::changes::{TABLE, is_failed, state_of};
            }

            pub mod drift {
                pub use unum_sql::tables::unum::config::drift::TABLE;
            }

            pub mod history {
                pub use unum_sql::tables::unum::config::history::TABLE;
            }
        }

        pub mod nodes {
            pub use unum_sql::tables::unum::nodes::TABLE;
        }

        pub mod publishers {
            pub use unum_sql::tables::unum::publishers::TABLE;
        }

        pub mod replicas {
            pub use unum_sql::tables::unum::replicas::TABLE;
        }

        pub mod tables {
            pub use unum_sql::tables::unum::tables::TABLE;
        }
    }
}

pub mod transaction {
    pub use unum_sql::transaction::{NO_TRANSACTIONS, commit_on_autocommit, has_snapshot};
}

pub mod values {
    pub use unum_sql::values::{BatchValues, Column, Type, Value, canonical};
}

pub mod warnings {
    pub use unum_sql::warnings::{code, coded, division_by_zero, no_time, taken, truncated};
}

pub mod watch {
    pub use unum_sql::watch::{HeldMemory, not_a_select, reads_history, select_digest};
}
