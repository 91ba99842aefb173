//! Finds the statement, table function, table or kind of object that a failed statement is about.
//!
//! The remedies list what Unum can do with the subject, because an invented verb says little about the intent.

use unum_proto::model::CLUSTER_PREFIX;

use super::IF_FOR_DATABASE;
use super::words::Words;
use crate::history::signatures;
use crate::statement::heads;

pub(super) const FINDINGS: &str = "a finding resolves when its condition ends: list them with SELECT * FROM \
    inspection.findings, explain one with SELECT * FROM diagnose(id), and mark it with ACKNOWLEDGE FINDING id";
pub(super) const SILENCE: &str = "silence alerts in Alertmanager (see docs/ALERTS.md), or stop a rule on all nodes \
    with ALTER RULE r DISABLE until you ENABLE it";
const NODES: &str = "list nodes with SELECT * FROM nodes, and change their settings with SET CONFIG; on the agent's \
    host, `unum database add URL` and `unum database remove` start and stop monitoring; to rename or label a \
    database, remove it and add it with --id or --label (history stays under the old ID); DROP NODE 'type/id' deletes \
    a node's rows";
const MEMBERS: &str = "list Unum's replicas with SELECT * FROM replicas, check them with `unum doctor`, and manage \
    them with `unum member` and `unum leader transfer`";
const ACCOUNTS: &str = "list accounts with SELECT * FROM information_schema.accounts and SHOW GRANTS FOR u, and \
    manage them with CREATE USER, ALTER USER u IDENTIFIED BY 'password', GRANT, REVOKE and DROP USER";
const SESSIONS: &str =
    "list sessions with SELECT * FROM cluster_processlist, and end one with KILL [QUERY] id ON NODE 'type/id'";

/// Space-separated names in the singular, and what can be done with such an object.
type Nouns = &'static [(&'static str, &'static str)];

#[rustfmt::skip]
const OWN_NOUNS: Nouns = &[
    ("NODE AGENT MONITOR MONITORING TARGET", NODES),
    ("LABEL TAG", "read labels with SELECT id, labels FROM nodes; set them on the agent's host, with --label NAME=VALUE or with labels in the node's entry in agent.toml"),
    ("RULE THRESHOLD", "list rules and their queries with SELECT * FROM inspection.rules, and change them with CREATE [OR REPLACE] RULE, ALTER RULE r ENABLE | DISABLE and DROP RULE; to test one, run its SELECT"),
    ("ALERT ALARM", "alerts report the rows of inspection.findings and alarms, and end with their cause: define one with CREATE RULE r SEVERITY WARNING AS SELECT …, or stop a rule with ALTER RULE r DISABLE; docs/ALERTS.md covers delivery and silencing"),
    ("FINDING INCIDENT", FINDINGS),
    ("SILENCE DOWNTIME MAINTENANCE", SILENCE),
    ("WEBHOOK CHANNEL NOTIFICATION", "configure [[webhook]] in the replicas' configuration file (see docs/ALERTS.md)"),
    ("CHANGE ROLLOUT CANARY CONFIG_CHANGE", "list changes with SELECT * FROM config_changes, start one with SET CONFIG … [CANARY n | ROLLOUT 1, 100%], and control it with PAUSE, RESUME, CANCEL or ROLLBACK CHANGE id"),
    ("CONFIG CONFIGURATION SETTING CLUSTER_CONFIG", "read settings with SHOW CONFIG LIKE 'key', compare them in config_drift, change one with SET CONFIG type key = value [DRY RUN], and undo that with ROLLBACK CHANGE id"),
    ("HISTORY SAMPLE SNAPSHOT RETENTION", "list samples with SELECT * FROM information_schema.history_samples, and take one with CREATE SAMPLE; information_schema.history_policy shows the settings of ALTER HISTORY [ON | OFF] [RETENTION n DAY], which deletes older samples; `unum history export` saves them"),
    ("BASELINE", "list baselines with SELECT * FROM information_schema.history_baselines, manage them with CREATE BASELINE and DROP BASELINE, and compare with one in `unum report`"),
    ("TOKEN", "create an enrollment token with `unum token create`, and revoke all of them with REVOKE TOKENS; other clients log in with a password or certificate"),
    ("CERTIFICATE CERT", "issue, show and revoke certificates with `unum cert`"),
    ("MEMBER LEADER CLUSTER HEALTH", MEMBERS),
    ("REPORT AWR DIAGNOSIS", "run `unum report`, or SELECT * FROM diagnose(NOW() - INTERVAL 1 HOUR, NOW())"),
    ("BACKUP", "back up Unum itself with `unum backup save FILE`, and monitored databases with their own tools"),
    ("CLUSTER_PROCESSLIST", SESSIONS),
];

/// Objects that monitored databases have too.
const SHARED_NOUNS: Nouns = &[
    ("DATABASE SERVER INSTANCE HOST SOURCE", NODES),
    ("REPLICA", MEMBERS),
    ("USER ROLE ACCOUNT LOGIN PASSWORD", ACCOUNTS),
    ("SESSION CONNECTION QUERY", SESSIONS),
];

/// Words between a verb and its noun.
const FILLERS: &str = "ALL|A|THE|NEW|LAST|CURRENT|ACTIVE|OPEN|FIRING|API|CREATE|FROM|INTO|TABLE";

/// The last position at which a misplaced statement is looked for.
const PREFIX_WORDS_MAX: usize = 6;

fn find(nouns: Nouns, word: &str) -> Option<&'static str> {
    let is_word = |name: &str| word.strip_prefix(name).is_some_and(|ending| matches!(ending, "" | "S"));
    nouns.iter().find(|(names, _)| names.split(' ').any(is_word)).map(|(_, remedy)| *remedy)
}

/// The remedy for a kind of object that was read as a table name, as in `DESCRIBE NODE 'x'`.
pub(super) fn instead_of_table(name: &str) -> Option<&'static str> {
    match name {
        "table" | "view" => Some("before a name, omit the word TABLE or VIEW, as in DESCRIBE nodes"),
        "node" | "rule" | "alert" | "baseline" => find(OWN_NOUNS, &name.to_uppercase()),
        _ => None,
    }
}

/// What Unum can do with the statement's subject. `is_foreign` means that another database has such a statement.
pub(super) fn remedy(words: &Words<'_>, is_foreign: bool) -> Option<String> {
    misplaced_statement(words)
        .or_else(|| table_function(words))
        .or_else(|| table(words))
        .or_else(|| noun(words, is_foreign))
}

fn misplaced_statement(words: &Words<'_>) -> Option<String> {
    // These have clauses that look like statements, as in ALTER PUBLICATION p DROP TABLE t.
    if words.matches(0, "ALTER|CREATE|SHOW|UPDATE|DENY|AUDIT") {
        return None;
    }
    let topic = heads::topics().find(|topic| {
        let name = if topic.name == "UPDATE" { "UPDATE CLUSTER_CONFIG" } else { topic.name };
        name.contains(' ') && (1..=PREFIX_WORDS_MAX).any(|at| words.matches(at, name))
    })?;
    let note = match topic.name {
        "SET CONFIG" | "UPDATE" => ", with options such as DRY RUN last",
        name if name.contains("SHOW") => "",
        _ => ", and takes effect at once, without a preview",
    };
    Some(format!("{} must start the statement{note}: {}", topic.name, topic.example.unwrap_or(&topic.syntax)))
}

fn table_function(words: &Words<'_>) -> Option<String> {
    let at = usize::from(words.matches(0, "CALL|EXEC|RUN|PERFORM|SHOW|EXPLAIN"));
    signatures::help(&words.get(at).to_lowercase()).map(|help| format!("use SELECT * FROM {help}"))
}

/// The remedy for a table whose name is unlikely to be that of an application's table.
fn table(words: &Words<'_>) -> Option<String> {
    let positions = (0..words.all.len()).take_while(|at| words.get(*at) != "SELECT");
    positions.filter(|at| *at <= 1 || words.matches(at - 1, "FROM|INTO|TABLE|ON|UPDATE")).find_map(|at| {
        let word = words.get(if words.matches(at, "UNUM|INSPECTION .") { at + 2 } else { at });
        let (name, known) = (word.to_lowercase(), find(OWN_NOUNS, word));
        if name != "nodes" && !name.starts_with(CLUSTER_PREFIX) {
            let is_own = name == "config_changes" || words.matches(at, "INSPECTION|HISTORY .");
            return known.filter(|_| is_own).map(str::to_owned);
        }
        let pushed = || {
            format!(
                "read the table with SELECT * FROM {name}, and create or replace a node's rows with `unum push`; it \
                 needs no indexes or maintenance, and DROP TABLE deletes it for all nodes"
            )
        };
        let cause = if writes_rows(words) { "rows change only when nodes push them; " } else { "" };
        Some(format!("{cause}{}", known.map_or_else(pushed, str::to_owned)))
    })
}

fn writes_rows(words: &Words<'_>) -> bool {
    words.matches(0, "INSERT|UPDATE|TRUNCATE") || words.matches(1, "FROM|INTO")
}

fn noun(words: &Words<'_>, is_foreign: bool) -> Option<String> {
    // In these statements, the word can be the name of an application's table.
    let is_foreign = is_foreign || writes_rows(words) || words.get(1) == "TABLE";
    let after_verb = 1 + usize::from(words.matches(1, FILLERS));
    // CHANGE and CLUSTER are also verbs.
    let first = (!words.matches(0, "CHANGE|CLUSTER")).then_some(0);
    std::iter::once(after_verb).chain(first).find_map(|at| match find(OWN_NOUNS, words.get(at)) {
        Some(remedy) if !is_foreign => Some(remedy.to_owned()),
        own => {
            let remedy = own.or_else(|| find(SHARED_NOUNS, words.get(at)).filter(|_| !is_foreign))?;
            Some(format!("{remedy}; {IF_FOR_DATABASE}"))
        }
    })
}
