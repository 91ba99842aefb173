//! Remedies for statements that cannot be parsed or are not supported.

use sqlparser::tokenizer::TokenWithSpan;

use super::words::{Words, is_typo};
use super::{IF_FOR_DATABASE, names, query};
use crate::statement::heads::{self, HEADS};
use crate::{Error, Named};

const SET_CONFIG: &str = "change a setting with SET CONFIG type key = value, and read it with SHOW CONFIG LIKE 'key'";
const ON_DATABASE: &str = "Unum does not forward statements, so run it on the database itself";
const ACCOUNTS: &str =
    "set a password with CREATE USER or ALTER USER u IDENTIFIED BY 'password', and privileges with GRANT or REVOKE";
const SHELL: &str = "`unum sql` has commands such as \\format, \\o FILE, \\pager, \\timing and \\s; \\? lists them";
const FINDINGS: &str = "a finding resolves when its condition ends: list them with SELECT * FROM \
    inspection.findings, explain one with SELECT * FROM diagnose(id), and mark it with ACKNOWLEDGE FINDING id";
const SILENCE: &str = "silence alerts in Alertmanager (see docs/operate/ALERTS.md), or stop a rule on all nodes \
    with ALTER RULE r DISABLE until you ENABLE it";

/// Statements that the parser refuses as a whole, with a remedy of its own.
const REFUSED: &str = "PREPARE|EXECUTE|DEALLOCATE|WATCH";

/// How statements of other systems start, and what to do instead. The first match applies.
#[rustfmt::skip]
const UNSUPPORTED: &[(&str, &str)] = &[
    ("ALTER SYSTEM RESET", "undo a change with ROLLBACK CHANGE id, or stop managing a setting with RESET CONFIG type key"),
    ("ALTER SYSTEM KILL", "use KILL id ON NODE 'type/id'"),
    ("CLIENT KILL", "use KILL id ON NODE 'type/id'"),
    ("ALTER SYSTEM", SET_CONFIG),
    ("CONFIG SET|GET", SET_CONFIG),
    ("UPDATE PG_SETTINGS|CONFIG|SETTINGS", SET_CONFIG),
    ("SET CLUSTER SETTING", SET_CONFIG),
    ("SET PASSWORD", "use ALTER USER u IDENTIFIED BY 'password'"),
    ("ALTER SESSION", "use SET name = value; SHOW VARIABLES lists the names"),
    ("SET NOCOUNT|LINESIZE|PAGESIZE|SERVEROUTPUT|TIMING", SHELL),
    ("SPOOL|TEE|PAGER|STATUS", SHELL),
    ("DELIMITER|GO", "omit it, and end each statement with a semicolon"),
    ("QUIT|EXIT", "omit it, or end a script early with \\q"),
    ("CONNECT", "choose a database with WHERE node_id = '…', or a cluster with `unum sql --endpoints`"),
    ("SHOW PARAMETER", "use SHOW CONFIG LIKE '%name%'"),
    ("SET STATEMENT_TIMEOUT", "use SET max_execution_time = milliseconds, or SET CONFIG for a database's setting"),
    ("SET TIME ZONE", "use SET time_zone = 'Europe/Berlin'"),
    ("SET TIDB_SNAPSHOT", "read the past with SELECT … FROM t AS OF TIMESTAMP '2026-03-01 12:00:00'"),
    ("SHOW ALL", "use SHOW CONFIG for settings, or SHOW TABLES for everything else"),
    ("SHOW CREATE USER", "use SHOW GRANTS FOR u"),
    ("SHOW|PURGE BINARY|MASTER LOGS", ON_DATABASE),
    ("ADMIN SHOW DDL", "read cluster_maintenance_progress for running jobs, and cluster_database_events for past ones"),
    ("EXPLAIN FOR CONNECTION", "read cluster_statement_plans, or run it on the database itself"),
    ("EXPLAIN INSERT|UPDATE|DELETE", ON_DATABASE),
    ("SOURCE", "run a file with \\i FILE in `unum sql`, or with `unum sql -f FILE`"),
    ("TABLE", "use SELECT * FROM t"),
    ("SET SEARCH_PATH", "choose a schema with USE"),
    ("CREATE FUNCTION|PROCEDURE", "save a query with CREATE VIEW"),
    ("RESOLVE|CLOSE|DISMISS", FINDINGS),
    ("ALTER ROLE", ACCOUNTS),
    ("RENAME USER", "create the new user, and repeat the grants from SHOW GRANTS FOR u"),
    ("SET DEFAULT ROLE", "omit it, because all granted roles are active by default"),
    ("DECLARE", "use SET @name = value"),
    ("SHOW VERSION", "use SELECT VERSION() for Unum, or SELECT id, version FROM nodes"),
    ("CREATE|ADD EVENT|ANNOTATION", "mark a deployment with RECORD EVENT 'text', or schedule a check with CREATE RULE"),
    ("RESTORE DATABASE|BACKUP|FROM|CLUSTER", "to restore a backup of Unum itself, run `unumd restore` (see docs/operate/BACKUP.md)"),
    ("UNDO|REVERT", "use ROLLBACK CHANGE id; config_changes lists the IDs"),
    ("EXEC|EXECUTE SP_WHO|SP_WHO2", "use SELECT * FROM cluster_processlist"),
    ("CLIENT LIST", "use SELECT * FROM cluster_processlist"),
    ("SLOWLOG", "use SELECT * FROM cluster_slow_query"),
    ("INFO", "use SELECT * FROM cluster_status"),
    ("SHOW ENGINE INNODB STATUS", "read cluster_status, cluster_transactions and cluster_lock_waits"),
    ("SHOW ENGINE INNODB", ON_DATABASE),
    ("FLUSH PRIVILEGES", "omit it, because GRANT and REVOKE take effect immediately"),
    ("DBCC|ACL|INSTALL|VACUUM|REINDEX|OPTIMIZE|REPAIR|CHECKPOINT|ANALYZE|CALL|FLUSH|CHECK", ON_DATABASE),
    ("UPDATE|TRUNCATE PERFORMANCE_SCHEMA|MYSQL|STATISTICS", ON_DATABASE),
    ("CREATE|DROP EXTENSION|INDEX", ON_DATABASE),
    ("START|STOP|RESET|CHANGE SLAVE|REPLICA|MASTER|REPLICATION", ON_DATABASE),
    ("CREATE ALERT|ALARM|TRIGGER", "use CREATE RULE r SEVERITY WARNING AS SELECT … (see docs/reference/RULES.md)"),
    ("SILENCE|MUTE|SNOOZE|SUPPRESS", SILENCE),
    ("ACK", "use ACKNOWLEDGE FINDING id"),
    ("DISABLE|ENABLE", "use ALTER RULE r ENABLE | DISABLE, or ALTER HISTORY ON | OFF"),
    ("CREATE MATERIALIZED VIEW", "use CREATE VIEW"),
    ("BACKUP", "to back up Unum itself, run `unum backup save FILE`"),
    ("LOAD DATA|XML", "import a file with `unum push --table t --file FILE`, or with `unum load` into an operator table"),
    ("COPY", "import with `unum push --table t --file FILE`, and export with `unum sql --format csv -o FILE`"),
    ("LISTEN|SUBSCRIBE", "in `unum sql`, use WATCH SELECT …"),
    ("HELP", "type \\h in `unum sql`, or read information_schema.statement_help"),
    ("UNUM|UNUMD|PSQL|MYSQL|SUDO|CURL|LS", "run this command in the operating system's shell"),
];

/// Adds a remedy to a syntax error, or replaces the general remedy for an unsupported statement with a specific one.
pub(crate) fn explain(error: Error, tokens: &[TokenWithSpan]) -> Error {
    match error {
        Error::Syntax(message) => {
            let words = Words::new(tokens, &message);
            Error::Syntax(unsupported(&words).unwrap_or_else(|| with_remedy(message, &words, tokens)))
        }
        Error::ReadsOnly(message) => {
            let words = Words::new(tokens, &message);
            Error::ReadsOnly(unsupported(&words).or_else(|| similar(&words)).unwrap_or(message))
        }
        Error::Unknown(Named::Variable, message) => {
            Error::Unknown(Named::Variable, unsupported(&Words::new(tokens, &message)).unwrap_or(message))
        }
        other => other,
    }
}

/// The error for a statement of another system.
fn unsupported(words: &Words) -> Option<String> {
    let (pattern, remedy) = UNSUPPORTED.iter().find(|(pattern, _)| words.matches(0, pattern))?;
    let typed: Vec<&str> = (0..pattern.split(' ').count()).map(|index| words.get(index)).collect();
    Some(format!("{} is not supported; {remedy}", typed.join(" ")))
}

/// The error for a write that resembles one of Unum's statements.
fn similar(words: &Words) -> Option<String> {
    let remedy = misspelled(words).or_else(|| related(words).filter(|_| words.matches(0, "DROP|RESET")))?;
    Some(format!("{} {} is not supported; {remedy}", words.get(0), words.get(1)))
}

fn with_remedy(message: String, words: &Words, tokens: &[TokenWithSpan]) -> String {
    let remedy = match heads::find(tokens) {
        Some(_) if words.matches(0, REFUSED) => return message,
        _ if let Some(remedy) = words.all.iter().find_map(|word| names::pasted_character(word)) => remedy,
        _ if failed_in_query(words) => query::remedy(words),
        Some((_, count)) => misspelled(words).unwrap_or_else(|| usage(&words.all[..count].join(" "))),
        None => return unknown_statement(&message, words),
    };
    let is_administration = ["GRANT|REVOKE", "CREATE|ALTER USER|ROLE"].iter().any(|start| words.matches(0, start));
    if is_administration { format!("{message}; {remedy}; {IF_FOR_DATABASE}") } else { format!("{message}; {remedy}") }
}

/// Whether parsing failed in a query. The SELECT in a GRANT is a privilege instead.
fn failed_in_query(words: &Words) -> bool {
    let has_select = words.all.iter().take(words.failed_at).any(|word| word == "SELECT");
    words.matches(0, "SELECT|WITH") || (has_select && words.matches(0, "(|CREATE|EXPLAIN"))
}

fn usage(name: &str) -> String {
    // A one-word name can match several statements: `ROLLBACK` also matches `ROLLBACK CHANGE`.
    let topics = heads::topics().filter(|topic| topic.is_named(name));
    let usages: Vec<String> = topics
        .map(|topic| match topic.example {
            Some(example) if name.contains(' ') || name == topic.name => {
                format!("{} (example: {example})", topic.syntax)
            }
            _ => topic.syntax,
        })
        .collect();
    format!("usage: {}", usages.join(" or "))
}

/// Suggests the supported statements that start with the same verb, unless this is one of them.
fn related(words: &Words) -> Option<String> {
    let names = heads::topics().map(|topic| topic.name);
    let names: Vec<&str> = names.filter(|name| name.split(' ').next() == Some(words.get(0))).collect();
    match names[..] {
        [] => None,
        _ if names.iter().any(|name| words.matches(0, name)) => None,
        [name] => Some(usage(name)),
        // List the statements without recommending one, because some of them delete data.
        _ => Some(format!("Unum has {}; run other statements on the database itself", names.join(", "))),
    }
}

fn unknown_statement(message: &str, words: &Words) -> String {
    let verb = words.get(0);
    let related = related(words);
    let remedy = misspelled(words).unwrap_or_else(|| match verb {
        "SHOW" => format!("SHOW accepts {}", heads::shows()),
        "INSERT" | "DELETE" | "LOAD" => {
            "only an operator table can be written; other rows change when nodes push them, as with `unum push`"
                .to_owned()
        }
        _ if let Some(related) = &related => related.clone(),
        _ => format!("start a query with SELECT (in `unum sql`, \\h and \\? list the commands); {IF_FOR_DATABASE}"),
    });
    // The parser would list the keywords of all its dialects.
    match message.split_once(", found: ") {
        Some((_, found)) if related.is_some() => {
            format!("syntax error: Expected: a supported {verb} statement, found: {found}; {remedy}")
        }
        _ => format!("{message}; {remedy}"),
    }
}

/// Suggests the longest statement name that the first words match with typos. Returns `None` if they exactly match a
/// name at least as long.
fn misspelled(words: &Words) -> Option<String> {
    // These are not typos of SET and USE.
    if words.matches(0, "GET|USER") {
        return None;
    }
    let is_similar = |spelling: &&str| {
        spelling.split(' ').enumerate().all(|(at, word)| word == words.get(at) || is_typo(words.get(at), word))
    };
    let similar = HEADS.iter().flat_map(|head| head.words).copied().filter(is_similar);
    let best = similar.max_by_key(|spelling| (spelling.split(' ').count(), words.matches(0, spelling)))?;
    (!words.matches(0, best)).then(|| format!("did you mean {best}?"))
}

#[cfg(test)]
mod tests {
    use unum_dialect::syntax::Tokens;

    use super::*;

    #[test]
    fn any_syntax_error_gets_a_remedy_without_literals() {
        let mut words = heads::keywords();
        words.retain(|word| !REFUSED.split('|').any(|refused| refused == *word));
        words.extend(
            ["'Hush_1'", "\"Hush_1\"", "N'Hush_1'", "(", ")", ",", ";", "1", "é", "`a b`", "/* Hush_1 */"].repeat(8),
        );
        for seed in 0..3000_u64 {
            let random = |index: u8| xxhash_rust::xxh3::xxh3_64_with_seed(&[index], seed) as usize;
            let sql: Vec<&str> = (0..(seed % 6) as u8).map(|index| words[random(index) % words.len()]).collect();
            let tokens = Tokens::parse(&sql.join(" ")).unwrap();
            let error = Error::Syntax(format!("syntax error: at Line: 1, Column: {}", random(6) % 30));
            let message = explain(error, tokens.all()).to_string();
            assert!(message.contains("; ") && !message.to_lowercase().contains("hush"), "{sql:?}: {message}");
        }
    }
}
