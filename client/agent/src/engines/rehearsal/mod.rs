//! Tests a server's next start with its own program, on empty data in a temporary directory.
//!
//! A failure counts against a change only if the same program starts with the earlier options. Each engine has the
//! commands for its server in a module `next_start`.

mod program;
mod sandbox;

use std::time::Duration;

use tokio::sync::Semaphore;
use unum_proto::model::secrets::{is_secret, is_secret_value};

pub(super) use self::program::Installation;
pub(super) use self::sandbox::Sandbox;
use crate::source::adapter::{Changed, NextStart};

/// An option of a start. A flag has no value.
pub(super) type StartOption = (String, Option<String>);

/// The time limit of a test, including the wait for its turn. A transaction has twice as long.
const LIMIT: Duration = Duration::from_secs(30);

/// One change can reach many servers on a host at once.
static TURNS: Semaphore = Semaphore::const_new(2);

/// Parts of the names of options that make a server use the network, keys or other programs.
const OUTWARD_PARTS: [&str; 11] =
    ["_address", "_bind_", "_keyring", "_memlock_", "_plugin", "_port_", "_ssl", "_syslog", "_tls", "_wsrep", "socket"];

/// The endings of the names of options that name a file.
const FILE_ENDINGS: [&str; 5] = ["dir", "directory", "directories", "file", "path"];

/// What a program says if the sandbox's limits stop it.
const SHORTAGES: [&str; 6] =
    ["out of memory", "cannot allocate", "allocation", "bad_alloc", "no space left", "file too large"];

/// Runs a test. Its error is the reason why the start remains untested.
pub(super) async fn run(test: impl Future<Output = Result<NextStart, String>>) -> NextStart {
    let in_turn = async {
        let _turn = TURNS.acquire().await.map_err(|error| error.to_string())?;
        test.await
    };
    match tokio::time::timeout(LIMIT, in_turn).await {
        Ok(result) => result.unwrap_or_else(NextStart::Untested),
        Err(_) => NextStart::Untested(format!("a test did not finish within {} s", LIMIT.as_secs())),
    }
}

/// The options before and after a change, without those that reach beyond the sandbox.
pub(super) struct Plan {
    pub changes: Vec<Changed>,
    /// The keys of the other changes.
    omitted: Vec<String>,
    pub before: Vec<StartOption>,
    pub next: Vec<StartOption>,
}

impl Plan {
    /// `outward` has further parts of names, in the form of [`OUTWARD_PARTS`].
    pub(super) fn new(changes: &[Changed], [mut before, mut next]: [Vec<StartOption>; 2], outward: &[&str]) -> Self {
        let (omitted, changes): (Vec<Changed>, _) =
            changes.iter().cloned().partition(|one| reaches_out(&one.key, &one.value, outward));
        for options in [&mut before, &mut next] {
            options.retain(|(name, value)| !reaches_out(name, value.as_deref().unwrap_or_default(), outward));
        }
        Self { changes, omitted: omitted.into_iter().map(|changed| changed.key).collect(), before, next }
    }

    /// The verdict if the server starts, or if there is nothing to test.
    pub(super) fn passed(&self) -> NextStart {
        if self.omitted.is_empty() { NextStart::Passes } else { NextStart::Omits(self.omitted.clone()) }
    }

    pub(super) fn needs_restart(&self) -> bool {
        self.changes.iter().any(|changed| changed.is_static)
    }

    /// The verdict if the server starts with the earlier options, but refuses the new ones with `why`.
    pub(super) fn blame(&self, why: &str) -> NextStart {
        let lower = why.to_lowercase();
        if SHORTAGES.iter().any(|words| lower.contains(words)) {
            return NextStart::Untested(format!("a test beside the live server lacks the resources ({why})"));
        }
        if !self.omitted.is_empty() || self.changes.iter().any(|changed| changed.value.contains('/')) {
            return NextStart::Untested(format!("a test without the live server's files failed ({why})"));
        }
        NextStart::Fails(format!("the server would not start with this value: {why}"))
    }
}

/// The reason for an untested start, if the server refuses even its earlier options.
pub(super) fn inconclusive(why: &str) -> String {
    format!("a test fails even without the change ({why})")
}

fn reaches_out(name: &str, value: &str, outward: &[&str]) -> bool {
    let name = name.to_lowercase().replace(['-', '.'], "_");
    let delimited = format!("_{name}_");
    let mut words = value.split(|c: char| c.is_whitespace() || ",;:=\"'".contains(c));
    name == "user"
        || OUTWARD_PARTS.iter().chain(outward).any(|part| delimited.contains(part))
        || names_file(&name, value)
        || words.any(|word| word.starts_with(['/', '~']) || word.contains(".."))
        || (!value.is_empty() && is_secret(&name))
        || is_secret_value(value)
}

fn names_file(name: &str, value: &str) -> bool {
    let is_switch = ["on", "off"].iter().any(|word| value.eq_ignore_ascii_case(word));
    // A search path lists schemas.
    FILE_ENDINGS.iter().any(|ending| name.ends_with(ending)) && !is_switch && name != "search_path"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_reach_the_live_server_are_left_out() {
        for (name, value) in [
            ("datadir", "data"),
            ("pid-file", "pid"),
            ("log_bin", "/var/log/mysql/bin"),
            ("relay_log", "../../var/lib/mysql/relay"),
            ("shared_preload_libraries", "auto_explain,\"/tmp/x.so\""),
            ("extra_port", "3307"),
            ("listen_addresses", "*"),
            ("unixsocket", "redis.sock"),
            ("wsrep_cluster_address", "gcomm://db2"),
            ("requirepass", "hunter2"),
            ("primary_conninfo", "host=db1 password=hunter2"),
        ] {
            assert!(reaches_out(name, value, &[]), "{name}");
        }
        for (name, value) in
            [("max_wal_size", "16"), ("TimeZone", "Europe/Oslo"), ("report_host", "db1"), ("local_infile", "OFF")]
        {
            assert!(!reaches_out(name, value, &[]), "{name}");
        }
    }
}
