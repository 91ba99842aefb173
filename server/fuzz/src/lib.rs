//! Fuzz targets for external input: messages, log entries, store records, statements, files and responses.
//!
//! Each target passes its input to the production code that reads it and asserts invariants that must hold for any
//! input. An input can hold a sequence of items (see `pieces`). `server/fuzz/run` runs libFuzzer; the default tests
//! replay `corpus`.

mod answer;
mod call;
mod column_time;
mod delta;
mod everything;
mod history_derived;
mod history_file;
mod log_entry;
mod mysql;
mod panics;
mod pieces;
mod raft_message;
mod raft_snapshot;
mod redaction;
mod replica;
mod report_time;
mod rows;
mod served;
pub mod sql;
mod statement_shape;
mod store_record;

/// A fuzz target: code that handles untrusted input.
#[derive(Debug)]
pub struct Target {
    /// The name that selects the target.
    pub name: &'static str,
    /// Processes one input.
    run: fn(&[u8]),
    /// Generates the initial corpus of valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// Every fuzz target.
pub const TARGETS: [Target; 22] = [
    Target { name: "log_entry", run: log_entry::run, seeds: log_entry::seeds },
    Target { name: "raft_message", run: raft_message::run, seeds: raft_message::seeds },
    Target { name: "raft_snapshot", run: raft_snapshot::run, seeds: raft_snapshot::seeds },
    Target { name: "store_record", run: store_record::run, seeds: store_record::seeds },
    Target { name: "history_file", run: history_file::run, seeds: history_file::seeds },
    Target { name: "history_derived", run: history_derived::run, seeds: history_derived::seeds },
    Target { name: "call", run: call::run, seeds: call::seeds },
    Target { name: "delta", run: delta::run, seeds: delta::seeds },
    Target { name: "sql", run: sql::run, seeds: sql::seeds },
    Target { name: "rows", run: rows::run, seeds: rows::seeds },
    Target { name: "report_time", run: report_time::run, seeds: report_time::seeds },
    Target { name: "column_time", run: column_time::run, seeds: column_time::seeds },
    Target { name: "statement_shape", run: statement_shape::run, seeds: statement_shape::seeds },
    Target { name: "redaction", run: redaction::run, seeds: redaction::seeds },
    Target { name: "database_log", run: unum_agent::check_logs, seeds: unum_agent::log_examples },
    Target { name: "database_url", run: unum_agent::setup::check_url, seeds: unum_agent::setup::url_examples },
    Target { name: "password_file", run: unum_agent::check_password_file, seeds: unum_agent::password_file_examples },
    Target { name: "heap_profile", run: unum_agent::check_heap_profile, seeds: unum_agent::heap_profile_examples },
    Target {
        name: "push_keys",
        run: unum_server::test_support::check_keys_label,
        seeds: unum_server::test_support::keys_label_examples,
    },
    Target { name: "answer", run: answer::run, seeds: answer::seeds },
    Target { name: "mysql_packets", run: mysql::packets, seeds: mysql::packet_seeds },
    Target { name: "mysql_parameters", run: mysql::parameters, seeds: mysql::parameter_seeds },
];

impl Target {
    /// Looks up a target by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        static ALL: [Target; TARGETS.len()] = TARGETS;
        ALL.iter().find(|target| target.name == name)
    }

    /// Runs the target on one input.
    ///
    /// # Panics
    /// If an invariant is violated, or if any thread panics.
    pub fn run(&self, input: &[u8]) {
        let before = panics::count();
        (self.run)(input);
        assert_eq!(panics::count(), before, "{}: a thread panicked over {input:02x?}", self.name);
    }
}
