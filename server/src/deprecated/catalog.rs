//! The items of `unum_catalog` that releases up to 0.4.0 exported. Add none.

#![allow(deprecated)]

pub use unum_catalog::{
    Abandoned, Addresses, Affected, Applied, AuthMethod, Begun, Came, ColumnFacts, Command, DecodeError, Deltas,
    Hashed, Held, KnownSchema, LivenessChange, NODES_MAX, Node, NodeStatus, Outcome, PackedRun, Piece, Pieces, Place,
    Proposal, Provenance, Publisher, PublisherCredentials, QuotaUsage, ROW_BYTES, Record, RecordError, RecordKey,
    RecordRef, Repeated, Rival, Run, SchemaObject, Silence, Snapshot, StampedPush, State, StoredRow, StoredRows,
    TABLES_MAX, TTLS_UNTIL_DOWN, Table, TooLarge, Unfinished, Unused, UploadProgress, Widened, reworded,
};

pub use crate::catalog::access as rbac;

pub mod access {
    pub use unum_catalog::access::{
        AUDIT_TABLE, Account, AccountChange, ActiveRoles, BUILT_IN, BuiltIn, Denied, EnrolmentGrant, Granted, KINDS,
        Kind, Privilege, Rights, Scope, Seen, TableVisibility, Tables, TokenHash,
    };

    pub mod password {
        pub use unum_catalog::access::password::{NATIVE, PASSWORD_BYTES_MAX, SALT_CHARS, SHA2, Verifier, is_same};
    }
}

pub mod change {
    pub use unum_catalog::change::{CHANGE_KEYS_MAX, CatalogChange, ChangeKeys, Changed, Nodes};
}

pub mod collectors {
    pub use unum_catalog::collectors::{FEATURE, is_target, permit};
}

pub mod columnar {
    pub use unum_catalog::columnar::{
        COMMENT, batch, build, cluster_schema, converted, field, is_provenance, local_batch, local_schema, narrowed,
        times,
    };

    pub mod chunks {
        pub use unum_catalog::columnar::chunks::{
            Chunk, ChunkView, Chunks, chunks, count, map_chunks, nodes, nodes_with_strings, rows, whole_column,
        };
    }
}

pub mod config {
    pub use unum_catalog::config::{
        Assignment, CHANGES_MAX, Config, ConfigChange, ConfigDone, ConfigIntent, ConfigProposal, ConfigRecord,
        ConfigRecordKey, ConfigRefusal, ConfigRow, ConfigSpan, ConfigStep, ConfigWish, Database, Desired, Kind, Phase,
        SPANS_PER_KEY_MAX, Sealer, Setting, SettingFacts, Since, TARGETS_MAX, Target, TargetState, config_row,
        config_rows, pending_edits, setting_facts,
    };

    pub mod rollout {
        pub use unum_catalog::config::rollout::{
            EVIDENCE_MAX, OUTDATED, STAGES_MAX, encode_proposal, is_active, reason_of,
        };
    }
}

pub mod format_1 {
    pub use unum_catalog::format_1::{PREFIXES, convert};
}

pub mod history {
    pub use unum_catalog::history::{
        BASELINES_MAX, BLOCK_SAMPLES, Baseline, FEATURE, History, HistoryKey, HistoryRecord, LOST_PER_COMMAND_MAX,
        Policy, SAMPLES_MAX, Sample, SchemaVersion, block_of, permit, samples_of,
    };
}

pub mod kills {
    pub use unum_catalog::kills::{CLAIM_WITHIN, FEATURE, permit};
}

pub mod pushed_rows {
    pub use unum_catalog::pushed_rows::{rows, table};
}

pub mod rules {
    pub use unum_catalog::rules::{
        ANY_TABLE, Explanations, FEATURE, INCIDENT_RULE, OPEN_MAX, RESOLVED_MAX, ROWS_MAX, RULES_MAX, RuleKey,
        RuleRecord, Rules, TEXT_BYTES_MAX, VALUE_BYTES_MAX, identity, incident_details, is_visible, permit,
        severity_name, state_name,
    };
}

pub mod views {
    pub use unum_catalog::views::{DEFINITION_BYTES_MAX, FEATURE, NESTING_MAX, SCHEMA, VIEWS_MAX, permit};
}
