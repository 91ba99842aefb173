//! The table of supported statements, identified by their leading keywords ("heads").
//!
//! It drives the parser, the remedies of syntax errors, the shell's help and completion, and
//! the statement table in docs/reference/SQL.md.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_catalog::access::AccountChange;
use unum_catalog::change::CatalogChange;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;

use super::configure::Verb;
use super::show::{self, Show};
use super::{account, collector, drop_node, history, reset_config, revoke_certificates, rule};
use crate::Error;

/// A kind of statement, identified by its leading keywords.
#[derive(Debug)]
pub struct Head {
    /// The leading keywords: the canonical spelling, then its aliases.
    pub words: &'static [&'static str],
    /// The documented syntax. Empty for a variant of the previous entry.
    pub usage: &'static str,
    /// The description in the statement reference.
    pub about: &'static str,
    /// Selects the parser for the rest of the statement.
    pub(super) grammar: Grammar,
}

/// Selects the parser for the rest of the statement.
#[derive(Debug, Clone, Copy)]
pub(super) enum Grammar {
    /// Standard SQL, parsed by sqlparser.
    Sql,
    /// A table to describe, or a query to explain.
    Describe,
    /// `SHOW words [FROM x] [LIKE | WHERE]`.
    Show(&'static Show),
    /// `ADMIN SHOW SLOW`.
    ShowSlow,
    /// A node configuration change.
    Configure(Verb),
    /// Another change to replicated state, with its parser.
    Change(ChangeGrammar),
    /// A change to the rows of an operator table.
    Write,
    /// `CREATE TABLE`.
    CreateTable,
    /// `ALTER TABLE`.
    AlterTable,
    /// `DROP TABLE`.
    DropTable,
    /// A change to users or roles.
    Account(AccountGrammar),
    /// A change to session variables.
    Set,
    /// Expressions whose results are discarded.
    Do,
    /// SQL-level prepared statements, which are rejected.
    Prepare,
    /// `START TRANSACTION`.
    Transaction,
    /// `KILL`.
    Kill,
    /// `CREATE VIEW`, with any of the options that may precede `VIEW`.
    CreateView,
    /// `RECORD EVENT`.
    RecordEvent,
    /// `DROP VIEW`.
    DropView,
    /// Statements that change the history.
    History(history::Grammar),
    /// Statements that change rules or findings.
    Rule(rule::Grammar),
    /// Statements that change collectors.
    Collector(collector::Grammar),
    /// `WATCH`, which has its own interfaces.
    Watch,
    /// A change to the session's active roles.
    Role,
    /// A cluster administration statement.
    Administer(AdministerGrammar),
}

type AdministerGrammar = fn(&mut Cursor<'_>) -> Result<unum_proto::model::Change, Error>;
type AccountGrammar = fn(&mut Cursor<'_>, &Context<'_>) -> Result<AccountChange, Error>;
type ChangeGrammar = fn(&mut Cursor<'_>, &Context<'_>) -> Result<CatalogChange, Error>;

const fn sql(words: &'static [&'static str], usage: &'static str, about: &'static str) -> Head {
    Head { words, usage, about, grammar: Grammar::Sql }
}

const fn show(words: &'static [&'static str], usage: &'static str, about: &'static str, show: &'static Show) -> Head {
    Head { words, usage, about, grammar: Grammar::Show(show) }
}

const fn configure(words: &'static [&'static str], usage: &'static str, about: &'static str, verb: Verb) -> Head {
    Head { words, usage, about, grammar: Grammar::Configure(verb) }
}

const fn change(
    words: &'static [&'static str],
    usage: &'static str,
    about: &'static str,
    parse: ChangeGrammar,
) -> Head {
    Head { words, usage, about, grammar: Grammar::Change(parse) }
}

const fn access(
    words: &'static [&'static str],
    usage: &'static str,
    about: &'static str,
    parse: AccountGrammar,
) -> Head {
    Head { words, usage, about, grammar: Grammar::Account(parse) }
}

/// All supported statements.
#[rustfmt::skip]
pub static HEADS: &[Head] = &[
    sql(&["SELECT", "WITH"], "SELECT …", "Runs a query. Supports joins, subqueries, CTEs (including recursive ones), window functions, `UNION`, `GROUP BY … WITH ROLLUP`, aliases in `HAVING`, `LIMIT a, b` and `FROM dual`."),
    Head { words: &["EXPLAIN"], usage: "EXPLAIN [ANALYZE] SELECT …", about: "Shows the DataFusion query plan. `ANALYZE` also runs the query and reports metrics.", grammar: Grammar::Describe },
    Head { words: &["WATCH"], usage: "WATCH [EVERY 5s] SELECT …", about: "In `unum sql`, streams the changes of a query's result. See [WATCH](WATCH.md).", grammar: Grammar::Watch },
    Head { words: &["DESC", "DESCRIBE"], usage: "DESC t [column]", about: "Lists the columns of a table. `column` is a `LIKE` pattern.", grammar: Grammar::Describe },
    show(&["SHOW DATABASES", "SHOW SCHEMAS"], "SHOW DATABASES", "Lists schemas.", &show::DATABASES),
    show(&["SHOW TABLES"], "SHOW [FULL] TABLES [FROM s]", "Lists the tables in a schema.", &show::TABLES),
    show(&["SHOW FULL TABLES"], "", "", &show::FULL_TABLES),
    show(&["SHOW TABLE STATUS"], "SHOW TABLE STATUS [FROM s]", "Shows the row count and size of each table in a schema.", &show::TABLE_STATUS),
    show(&["SHOW COLUMNS", "SHOW FIELDS"], "SHOW [FULL] COLUMNS FROM t", "Lists the columns of a table.", &show::COLUMNS),
    show(&["SHOW FULL COLUMNS", "SHOW FULL FIELDS"], "", "", &show::FULL_COLUMNS),
    show(&["SHOW CREATE TABLE", "SHOW CREATE VIEW"], "SHOW CREATE TABLE t, SHOW CREATE VIEW v", "Shows the definition of a table or view as a `CREATE` statement.", &show::CREATE_TABLE),
    show(&["SHOW VARIABLES", "SHOW SESSION VARIABLES", "SHOW GLOBAL VARIABLES"], "SHOW VARIABLES", "Lists session variables.", &show::VARIABLES),
    show(&["SHOW STATUS", "SHOW SESSION STATUS", "SHOW GLOBAL STATUS"], "SHOW STATUS", "Shows the status counters of the serving replica.", &show::STATUS),
    show(&["SHOW WARNINGS", "SHOW ERRORS"], "SHOW WARNINGS", "Shows the warnings from the previous statement.", &show::WARNINGS),
    show(&["SHOW PROCESSLIST"], "SHOW [FULL] PROCESSLIST", "Lists the queries running on the serving replica.", &show::PROCESSLIST),
    show(&["SHOW FULL PROCESSLIST"], "", "", &show::FULL_PROCESSLIST),
    show(&["SHOW INDEX", "SHOW INDEXES", "SHOW KEYS"], "SHOW INDEX FROM t", "Shows the primary key of an operator table. There are no other indexes.", &show::INDEX),
    show(&["SHOW CHARSET", "SHOW CHARACTER SET"], "SHOW CHARSET, SHOW COLLATION", "Lists the supported character set and collation.", &show::CHARACTER_SETS),
    show(&["SHOW COLLATION"], "", "", &show::COLLATIONS),
    show(&["SHOW ENGINES", "SHOW STORAGE ENGINES"], "SHOW ENGINES", "Lists the storage engine.", &show::ENGINES),
    show(&["SHOW TRIGGERS"], "SHOW TRIGGERS, SHOW EVENTS, SHOW PROCEDURE STATUS, SHOW FUNCTION STATUS, SHOW PLUGINS", "Returns no rows. Accepted for MySQL compatibility, as are `SHOW REPLICA STATUS`, `SHOW SLAVE STATUS` and `SHOW MASTER STATUS`.", &show::TRIGGERS),
    show(&["SHOW EVENTS"], "", "", &show::EVENTS),
    show(&["SHOW PROCEDURE STATUS", "SHOW FUNCTION STATUS", "SHOW PACKAGE STATUS", "SHOW PACKAGE BODY STATUS"], "", "", &show::ROUTINES),
    show(&["SHOW PLUGINS"], "", "", &show::PLUGINS),
    show(&["SHOW OPEN TABLES"], "", "", &show::OPEN_TABLES),
    show(&["SHOW REPLICA STATUS"], "", "", &show::REPLICA_STATUS),
    show(&["SHOW SLAVE STATUS", "SHOW ALL SLAVES STATUS"], "", "", &show::SLAVE_STATUS),
    show(&["SHOW MASTER STATUS", "SHOW BINARY LOG STATUS"], "", "", &show::LOG_STATUS),
    show(&["SHOW CREATE DATABASE", "SHOW CREATE SCHEMA"], "SHOW CREATE DATABASE s", "Shows a schema definition as a `CREATE DATABASE` statement.", &show::CREATE_DATABASE),
    show(&["SHOW CONFIG"], "SHOW CONFIG", "Shows the configuration of all nodes in TiDB's format. `LIKE` matches the setting name.", &show::CONFIG),
    Head { words: &["ADMIN SHOW SLOW"], usage: "ADMIN SHOW SLOW RECENT n, ADMIN SHOW SLOW TOP [INTERNAL \\| ALL] n", about: "Lists the latest or slowest queries of all nodes in TiDB's format.", grammar: Grammar::ShowSlow },
    sql(&["USE"], "USE s", "Sets the default schema. The Unum client preserves it across failover."),
    Head { words: &["SET"], usage: "SET name = value, SET @name = value, SET NAMES …", about: "Sets session or user variables. The Unum client preserves them across failover. To change server settings, use `SET CONFIG` instead of `SET GLOBAL`.", grammar: Grammar::Set },
    Head { words: &["PREPARE", "EXECUTE", "DEALLOCATE PREPARE"], usage: "", about: "", grammar: Grammar::Prepare },
    Head { words: &["DO"], usage: "DO expression", about: "Evaluates expressions and discards the results.", grammar: Grammar::Do },
    Head { words: &["START TRANSACTION"], usage: "START TRANSACTION WITH CONSISTENT SNAPSHOT", about: "On a MySQL connection, reads one revision until the transaction ends. See [Snapshot transactions](#snapshot-transactions).", grammar: Grammar::Transaction },
    sql(&["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE SAVEPOINT"], "BEGIN, COMMIT, ROLLBACK", "Begins or ends a [transaction](#transactions), which undoes nothing."),
    sql(&["LOCK TABLES", "UNLOCK TABLES"], "", ""),
    Head { words: &["CREATE TABLE"], usage: "CREATE TABLE [IF NOT EXISTS] t (c type [NOT NULL] [DEFAULT value],… PRIMARY KEY (columns))", about: "Creates an [operator table](OPERATOR-TABLES.md), whose rows SQL writes.", grammar: Grammar::CreateTable },
    Head { words: &["INSERT"], usage: "INSERT [IGNORE \\| OVERWRITE] INTO t [(columns)] VALUES (…) \\| SELECT … [ON DUPLICATE KEY UPDATE c = value]", about: "Adds rows to an operator table. `OVERWRITE` deletes all other rows.", grammar: Grammar::Write },
    Head { words: &["REPLACE"], usage: "REPLACE INTO t [(columns)] VALUES (…) \\| SELECT …", about: "Adds rows to an operator table, in place of those with the same keys.", grammar: Grammar::Write },
    Head { words: &["DELETE"], usage: "DELETE FROM t [WHERE …] [ORDER BY …] [LIMIT n]", about: "Deletes rows of an operator table.", grammar: Grammar::Write },
    configure(&["SET CONFIG"], "SET CONFIG ALL \\| type \\| 'node' key = value [options]", "Changes node configuration. Options include `DRY RUN`, `CANARY n`, `ROLLOUT 1, 25%, 100% [BAKE 10m] [GUARD rule] [EXPERIMENT]`, `ENFORCE` and `WAIT 10s`. See [Fleet configuration](FLEET-CONFIG.md).", Verb::Set),
    configure(&["UPDATE"], "UPDATE t SET c = value [WHERE …] [ORDER BY …] [LIMIT n], UPDATE cluster_config …", "Changes rows of an operator table, or one setting on the nodes that match the `WHERE` condition.", Verb::Update),
    configure(&["PAUSE CHANGE"], "PAUSE CHANGE id", "Keeps a [rollout](ROLLOUTS.md) from advancing.", Verb::Pause),
    configure(&["RESUME CHANGE"], "RESUME CHANGE id [FORCE]", "Continues a canary change or a paused rollout. `FORCE` overrides a failed canary or an untested stage.", Verb::Resume),
    configure(&["CANCEL CHANGE"], "CANCEL CHANGE id", "Cancels a change that is in progress.", Verb::Cancel),
    configure(&["ROLLBACK CHANGE"], "ROLLBACK CHANGE id", "Restores the values that a change replaced.", Verb::Rollback),
    Head { words: &["DROP TABLE"], usage: "DROP TABLE [IF EXISTS] t \\| cluster_t [CHANGE KEY 'text']", about: "Drops an operator table, or a pushed table for all nodes. A later push creates a pushed table again.", grammar: Grammar::DropTable },
    Head { words: &["ALTER TABLE"], usage: "ALTER TABLE t ADD COLUMN c type \\| DROP COLUMN c", about: "Adds a column to an operator table, or drops one.", grammar: Grammar::AlterTable },
    Head { words: &["ALTER TABLE"], usage: "ALTER TABLE cluster_t DROP COLUMN [IF EXISTS] c \\| MODIFY c type \\| SET KEY (columns) [COUNTERS (columns)] \\| SET KEY DEFAULT \\| RESERVE FOR types [FORCE] \\| UNRESERVE [CHANGE KEY 'text']", about: "Drops a pushed column, or changes its type if every value converts without loss. Also names a table's [key and counters](HISTORY.md#declared-counters), or [reserves it](PUSH.md#reserve-a-table) for some node types.", grammar: Grammar::AlterTable },
    Head { words: &["CREATE VIEW", "CREATE OR REPLACE", "CREATE ALGORITHM", "CREATE DEFINER", "CREATE SQL SECURITY"], usage: "CREATE [OR REPLACE] VIEW v [(columns)] AS SELECT …", about: "Stores a query under a name. See [Views](VIEWS.md).", grammar: Grammar::CreateView },
    Head { words: &["DROP VIEW"], usage: "DROP VIEW [IF EXISTS] v", about: "Drops one or more views.", grammar: Grammar::DropView },
    Head { words: &["CREATE COLLECTOR"], usage: "CREATE [OR REPLACE] COLLECTOR c ON TYPE t \\| ON NODE 'type/id' [DATABASE d] [PRIMARY ONLY] [EVERY '1m'] [TIMEOUT '2s'] AS 'query' [WAIT]", about: "Runs a query on monitored databases, and publishes its results as `cluster_c`. See [Collectors](../databases/COLLECTORS.md).", grammar: Grammar::Collector(collector::create) },
    Head { words: &["CREATE OR REPLACE COLLECTOR"], usage: "", about: "", grammar: Grammar::Collector(collector::replace) },
    Head { words: &["DROP COLLECTOR"], usage: "DROP COLLECTOR [IF EXISTS] c", about: "Stops a collector, and drops its table.", grammar: Grammar::Collector(collector::drop) },
    Head { words: &["RECORD EVENT"], usage: "RECORD EVENT 'text' [KIND 'deploy'] [ON TYPE type \\| ON NODE 'type/id'] [CHANGE KEY 'text']", about: "Adds an event to `cluster_database_events`. See [Record an event](../databases/EVIDENCE.md#record-an-event).", grammar: Grammar::RecordEvent },
    Head { words: &["CREATE SAMPLE"], usage: "CREATE SAMPLE [CHANGE KEY 'text']", about: "Takes a history sample now, and returns its ID and time. See [History](HISTORY.md).", grammar: Grammar::History(history::create_sample) },
    Head { words: &["ALTER HISTORY"], usage: "ALTER HISTORY [ON \\| OFF] [INTERVAL n unit] [RETENTION n unit] [SIZE n unit] [EXCLUDE cluster_t,… \\| EXCLUDE NONE] [FORCE]", about: "Sets how often samples are taken, how long they are kept and which tables they leave out.", grammar: Grammar::History(history::alter) },
    Head { words: &["PURGE HISTORY"], usage: "PURGE HISTORY OF cluster_t", about: "Deletes a table from all samples, including those of baselines.", grammar: Grammar::History(history::purge) },
    Head { words: &["CREATE BASELINE"], usage: "CREATE BASELINE b FROM 'time' \\| SAMPLE id TO 'time' \\| SAMPLE id", about: "Names a range of samples and keeps it from expiring.", grammar: Grammar::History(history::create_baseline) },
    Head { words: &["DROP BASELINE"], usage: "DROP BASELINE [IF EXISTS] b", about: "Drops a baseline. Its samples expire like any others.", grammar: Grammar::History(history::drop_baseline) },
    Head { words: &["CREATE RULE"], usage: "CREATE [OR REPLACE] RULE r [ON TYPE type] SEVERITY INFO \\| WARNING \\| CRITICAL [FOR '5m'] [HINT 'text'] AS SELECT …", about: "Stores a query whose rows are findings. See [Rules](RULES.md).", grammar: Grammar::Rule(rule::create) },
    Head { words: &["CREATE OR REPLACE RULE"], usage: "", about: "", grammar: Grammar::Rule(rule::replace) },
    Head { words: &["ALTER RULE"], usage: "ALTER RULE r ENABLE \\| DISABLE", about: "Starts or stops evaluating a rule. Disabling it resolves its findings.", grammar: Grammar::Rule(rule::alter) },
    Head { words: &["DROP RULE"], usage: "DROP RULE [IF EXISTS] r", about: "Drops a rule and resolves its findings.", grammar: Grammar::Rule(rule::drop) },
    Head { words: &["RESTORE DEFAULT RULES"], usage: "RESTORE DEFAULT RULES", about: "Creates this version's built-in rules, replacing rules that have their names.", grammar: Grammar::Rule(rule::restore) },
    Head { words: &["ACKNOWLEDGE FINDING"], usage: "ACKNOWLEDGE FINDING id", about: "Records that a finding is being handled.", grammar: Grammar::Rule(rule::acknowledge) },
    change(&["DROP NODE"], "DROP NODE [IF EXISTS] 'type/id' [CHANGE KEY 'text']", "Removes a node, its rows and its publisher registration. It returns if its agent restarts or lists it in agent.toml.", drop_node::node),
    change(&["RESET CONFIG"], "RESET CONFIG ALL \\| type \\| 'node' key [CHANGE KEY 'text']", "Clears the desired value set through SQL. Nodes keep their current value, unless it [lives in memory](FLEET-CONFIG.md#settings-in-memory). A replica reverts to its configuration file at the next restart.", reset_config::parse),
    Head { words: &["DROP REPLICA"], usage: "DROP REPLICA id", about: "Removes a replica from the cluster, like `unum member remove`.", grammar: Grammar::Administer(drop_node::replica) },
    access(&["CREATE USER"], "CREATE USER [IF NOT EXISTS] u [IDENTIFIED BY 'password']", "Creates a user with no privileges. See [Security](../operate/SECURITY.md).", account::create_user),
    access(&["ALTER USER"], "ALTER USER u IDENTIFIED BY 'password'", "Changes a password. Specify `CURRENT_USER` to change your own.", account::alter_user),
    access(&["DROP USER"], "DROP USER [IF EXISTS] u", "Drops a user.", account::drop_user),
    access(&["CREATE ROLE"], "CREATE ROLE [IF NOT EXISTS] r", "Creates a role: a named set of privileges.", account::create_role),
    access(&["DROP ROLE"], "DROP ROLE [IF EXISTS] r", "Drops a role. Its members lose the role's privileges.", account::drop_role),
    access(&["GRANT"], "GRANT privilege TO u", "Grants a role or a privilege listed by `SHOW PRIVILEGES`, such as `SELECT ON cluster_t`, `SELECT (a, b) ON cluster_t` or `CONFIG ON TYPE tikv`.", account::grant),
    access(&["REVOKE"], "REVOKE privilege FROM u", "Revokes a role or a privilege.", account::revoke),
    change(&["REVOKE CERTIFICATES"], "REVOKE CERTIFICATES OF 'identity' [FORCE]", "Revokes all certificates issued so far to `replica/ID`, `node/TYPE/ID` or `user/NAME`, and closes their connections. `FORCE` skips the quorum check for a replica.", revoke_certificates::parse),
    change(&["REVOKE TOKENS"], "REVOKE TOKENS", "Revokes all enrollment tokens created by `unum token create`.", revoke_certificates::tokens),
    Head { words: &["SET ROLE"], usage: "SET ROLE ALL \\| NONE \\| r", about: "Selects the active roles of the session. All granted roles are active by default.", grammar: Grammar::Role },
    show(&["SHOW GRANTS"], "SHOW GRANTS [FOR u]", "Lists the privileges and roles granted to a user or role.", &show::GRANTS),
    show(&["SHOW PRIVILEGES"], "SHOW PRIVILEGES", "Lists the privileges that can be granted.", &show::PRIVILEGES),
    Head { words: &["KILL", "KILL QUERY"], usage: "KILL [TIDB] [QUERY \\| CONNECTION] id", about: "Cancels a Unum query on any replica. Find the ID in `cluster_processlist` or `SHOW PROCESSLIST`.", grammar: Grammar::Kill },
    Head { words: &["KILL CONNECTION", "KILL QUERY"], usage: "KILL [QUERY \\| CONNECTION] id ON NODE 'type/id' [CHANGE KEY 'text']", about: "Kills a session of a monitored database. See [Killing database sessions](../databases/KILL.md).", grammar: Grammar::Kill },
];

/// Examples for help and syntax errors. Each belongs to the statement whose keywords it starts with.
const EXAMPLES: &[&str] = &[
    "SELECT node_type, id, status FROM nodes",
    "SHOW CONFIG LIKE 'max_connections'",
    "SET CONFIG postgres work_mem = '8MB' DRY RUN",
    "UPDATE cluster_config SET value = '8MB' WHERE `key` = 'work_mem' AND node_id LIKE 'eu%' DRY RUN",
    "CREATE TABLE drained (id VARCHAR(64) PRIMARY KEY, reason TEXT)",
    "INSERT INTO drained VALUES ('api3', 'disk')",
    "RESET CONFIG postgres work_mem",
    "CREATE COLLECTOR extensions ON TYPE postgres EVERY '1h' AS 'SELECT extname, extversion FROM pg_extension' WAIT",
    "RECORD EVENT 'checkout 4.2' KIND 'deploy'",
    "ALTER HISTORY INTERVAL 30 SECOND RETENTION 14 DAY",
    "CREATE BASELINE monday FROM '2026-03-02 09:00:00' TO '2026-03-02 10:00:00'",
    "CREATE RULE busy SEVERITY WARNING FOR '5m' AS SELECT node_type, node_id, 'cpu' AS item, cpu AS value, 90 AS reference \
     FROM cluster_node_infos WHERE cpu > 90",
    "DROP NODE 'postgres/pg_1'",
    "GRANT SELECT ON cluster_status TO grafana",
    "KILL CONNECTION 4711 ON NODE 'postgres/pg_1'",
];

/// The help for a statement, as plain text.
pub(crate) struct Topic {
    pub name: &'static str,
    /// The leading keywords of the statement and its variants.
    pub spellings: Vec<&'static str>,
    pub syntax: String,
    pub description: String,
    pub example: Option<&'static str>,
}

impl Topic {
    /// Whether one of the topic's spellings equals `name` or starts with the words in `name`.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.spellings.iter().any(|spelling| starts_with_words(spelling, name))
    }
}

fn starts_with_words(text: &str, words: &str) -> bool {
    text.strip_prefix(words).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
}

/// The help for all documented statements.
pub(crate) fn topics() -> impl Iterator<Item = Topic> {
    HEADS.chunk_by(|_, next| next.usage.is_empty()).map(|variants| {
        let (head, name) = (&variants[0], variants[0].words[0]);
        let supported = variants.iter().filter(|head| !matches!(head.grammar, Grammar::Prepare));
        let is_own = |example: &&str| {
            let names = HEADS.iter().map(|head| head.words[0]).filter(|name| starts_with_words(example, name));
            names.max_by_key(|name| name.len()) == Some(name)
        };
        Topic {
            name,
            spellings: supported.flat_map(|head| head.words).copied().collect(),
            syntax: head.usage.replace("\\|", "|"),
            description: plain_text(head.about),
            example: EXAMPLES.iter().copied().find(is_own),
        }
    })
}

/// Removes the marks of code from Markdown, and spells out its links.
fn plain_text(markdown: &str) -> String {
    let plain = |(index, part): (usize, &str)| match index % 2 {
        0 => {
            let linked = part.replace("](#", "](SQL.md#").replace("](../", " (docs/");
            linked.replace("](", " (docs/reference/").replace('[', "")
        }
        _ => part.to_owned(),
    };
    markdown.split('`').enumerate().map(plain).collect()
}

/// Keywords that occur inside statements, excluding function names.
#[rustfmt::skip]
const CLAUSES: &[&str] = &[
    "ALL", "ANALYZE", "AND", "AS", "ASC", "BETWEEN", "BY", "CANARY", "CASE", "CAST", "CROSS", "CURRENT_TIMESTAMP", "DISTINCT", "DIV",
    "DRY", "ELSE", "END", "ENFORCE", "EXCEPT", "EXISTS", "FALSE", "FROM", "GROUP", "HAVING", "IF", "IN", "INNER", "INTERSECT", "INTERVAL",
    "IS", "JOIN", "KEY", "LEFT", "LIKE", "LIMIT", "NOT", "NULL", "OFFSET", "ON", "OR", "ORDER", "OUTER", "OVER", "PARTITION", "RECURSIVE",
    "REGEXP", "REVISION", "RIGHT", "ROLLUP", "RUN", "THEN", "TRUE", "UNION", "USING", "VALUES", "WAIT", "WHEN", "WHERE", "XOR",
];

/// All keywords, sorted and deduplicated.
pub fn keywords() -> Vec<&'static str> {
    let heads = HEADS.iter().flat_map(|head| head.words).flat_map(|words| words.split(' '));
    let mut all: Vec<&str> = heads.chain(CLAUSES.iter().copied()).collect();
    all.sort_unstable();
    all.dedup();
    all
}

/// Finds the longest match for the statement's leading keywords, and returns it with its keyword count.
pub(crate) fn find(tokens: &[TokenWithSpan]) -> Option<(&'static Head, usize)> {
    const WORDS_MAX: usize = 4;
    let first: Vec<String> = tokens
        .iter()
        .filter_map(|token| match &token.token {
            Token::Whitespace(_) => None,
            Token::Word(word) if word.quote_style.is_none() => Some(word.value.to_uppercase()),
            _ => Some(String::new()),
        })
        .take(WORDS_MAX)
        .collect();
    let begins =
        |spelling: &&&str| spelling.split(' ').enumerate().all(|(at, word)| first.get(at).is_some_and(|w| w == word));
    let spelled = HEADS.iter().flat_map(|head| head.words.iter().filter(begins).map(move |spelling| (head, spelling)));
    spelled.map(|(head, spelling)| (head, spelling.split(' ').count())).max_by_key(|(_, words)| *words)
}

/// Lists the supported SHOW forms for an error message.
pub(crate) fn shows() -> String {
    let is_show = |head: &&Head| matches!(head.grammar, Grammar::Show(_)) && !head.usage.is_empty();
    let usages = HEADS.iter().filter(is_show).flat_map(|head| head.usage.split(", "));
    let usages: Vec<&str> = usages.map(|usage| usage.trim_start_matches("SHOW ")).collect();
    match usages.split_last() {
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => String::new(),
    }
}

/// Generates the statement table in docs/reference/SQL.md.
pub fn documentation() -> String {
    let mut table = "| Statement | Description |\n|---|---|\n".to_owned();
    for head in HEADS.iter().filter(|head| !head.usage.is_empty()) {
        let usages: Vec<String> = head.usage.split(", ").map(|usage| format!("`{usage}`")).collect();
        table.push_str(&format!("| {} | {} |\n", usages.join(", "), head.about));
    }
    table
}

#[cfg(test)]
mod tests {
    use sqlparser::tokenizer::Tokenizer;
    use unum_dialect::syntax::dialect::UnumDialect;

    use super::*;

    #[test]
    fn help_keeps_the_brackets_in_code() {
        assert_eq!(
            plain_text("Use `A [B]`. See [Views](VIEWS.md)."),
            "Use A [B]. See Views (docs/reference/VIEWS.md)."
        );
    }

    #[test]
    fn example_of_every_statement_is_shown_and_parses() {
        let (session, limits) = (Default::default(), crate::Limits { memory_bytes: 0, rows: 0, bytes: 0 });
        let context = Context::new(&session, &limits, "unum/unum_1", "u", 1.into());
        assert_eq!(topics().filter_map(|topic| topic.example).count(), EXAMPLES.len());
        for example in EXAMPLES {
            let tokens = unum_dialect::syntax::Tokens::parse(example).unwrap();
            assert_eq!(crate::statement::parse(&tokens, None, &context).err(), None, "{example}");
        }
    }

    #[test]
    fn longest_keyword_prefix_matches_ignoring_comments() {
        for (sql, expected) in [
            ("select 1", Some("SELECT …")),
            ("-- why\nSET /* x */ CONFIG tikv a = 1", Some("SET CONFIG ALL \\| type \\| 'node' key = value [options]")),
            ("SET x = 1", Some("SET name = value, SET @name = value, SET NAMES …")),
            ("show full tables", Some("")),
            ("SHOW `TABLES`", None),
            ("TRUNCATE t", None),
            ("", None),
        ] {
            let tokens = Tokenizer::new(&UnumDialect, sql).tokenize_with_location().expect("tokens");
            assert_eq!(find(&tokens).map(|(head, _)| head.usage), expected, "{sql}");
        }
    }
}
