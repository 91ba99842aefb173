//! Client-side meta commands, in psql syntax (`\d`) and in SQLite and DuckDB syntax (`.tables`).

use std::time::Duration;

use clap::ValueEnum;
use unum_proto::model::Value;
use unum_sdk::Error;

use crate::Format;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Meta {
    /// A shorthand for this SQL statement.
    Sql(String),
    /// Sets the output format.
    Show(Format),
    /// Turns expanded display (one line per column) on or off. `None` toggles it.
    Expanded(Option<bool>),
    /// Turns timing on or off. `None` toggles it.
    Timing(Option<bool>),
    /// Repeats the previous statement at this interval.
    Watch(Duration),
    /// Redirects results to a file. `None` restores the normal output.
    Output(Option<String>),
    /// Values for the parameters of the next statement.
    Bind(Vec<Value>),
    /// Opens the previous statement in an editor.
    Edit,
    /// Runs the statements in a file.
    Read(String),
    /// Sets the pager: a command, `off`, or `None` for the default.
    Pager(Option<String>),
    /// Shows the connection status.
    Status,
    Help,
    /// Shows the syntax of the statements that start with these words.
    StatementHelp(String),
    Quit,
}

/// The syntax and description of each command, for help and completion.
pub(crate) const COMMANDS: &[(&str, &str)] = &[
    ("\\d [TABLE|PATTERN]", "describe a table, or list tables; * and % are wildcards (also \\dt, .tables)"),
    ("\\l", "list schemas"),
    ("\\u SCHEMA", "change the current schema"),
    (".schema TABLE", "show the CREATE TABLE statement"),
    ("\\x", "toggle expanded display (one line per column)"),
    (
        "\\format NAME",
        "set the format: table, vertical, csv, csv-safe, csv-raw, tsv, tsv-raw, json, ndjson or markdown (also .mode)",
    ),
    ("\\timing [on|off]", "show or hide the query time (also .timer)"),
    ("\\watch [SECONDS]", "repeat the last statement until Ctrl-C (default: every 2 seconds)"),
    ("\\o [FILE]", "write results to FILE, or to the terminal if omitted (also .output)"),
    ("\\i FILE", "run the statements in a file (also .read)"),
    ("\\bind VALUE …", "set the ? parameters of the next statement: numbers, 'strings', NULL, TRUE, FALSE"),
    ("\\e", "edit the last statement in $VISUAL or $EDITOR, then run it"),
    ("\\pager [CMD|off]", "set the pager for long results (default: $PAGER or less)"),
    ("\\s", "show the connection status"),
    ("\\h [STATEMENT]", "show the syntax of an SQL statement, or list the statements"),
    ("\\q", "quit (also Ctrl-D, .quit)"),
    ("\\?", "show this help (also .help)"),
];

/// Aliases and the commands that they stand for.
const SPELLINGS: &[(&str, &str)] = &[
    ("\\dt", "\\d"),
    (".tables", "\\d"),
    (".databases", "\\l"),
    ("\\use", "\\u"),
    (".mode", "\\format"),
    (".timer", "\\timing"),
    (".output", "\\o"),
    (".read", "\\i"),
    ("\\help", "\\h"),
    ("\\d+", "\\d"),
    ("\\conninfo", "\\s"),
    (".help", "\\?"),
    (".quit", "\\q"),
    (".exit", "\\q"),
];

/// Commands of psql, mysql and SQLite that have no alias, and what to use instead.
const EQUIVALENTS: &[(&[&str], &str)] = &[
    (&["\\cd", ".cd"], "a path, as in \\i DIR/FILE, or start `unum sql` in that directory"),
    (&["\\c", "\\connect", "\\r", ".open"], "WHERE node_id = '…' to choose a database, or \\u to change the schema"),
    (&["\\du", "\\dg"], "SELECT * FROM information_schema.accounts"),
    (&["\\dp", "\\z"], "SHOW GRANTS"),
    (&["\\dv"], "SELECT * FROM information_schema.views"),
    (&["\\di", ".indexes"], "SELECT * FROM cluster_index_usage"),
    (&["\\df", "\\dx", "\\ds", "\\db"], "psql on the database itself, or \\d to list Unum's tables"),
    (&["\\dt+"], "SELECT * FROM cluster_table_sizes, or \\d to list Unum's tables"),
    (&["\\l+"], "SELECT * FROM cluster_database_sizes, or \\l to list Unum's schemas"),
    (&["\\!", ".shell"], "another terminal for system commands, or \\q to quit"),
    (&["\\dn", "\\list"], "\\l"),
    (&["\\dconfig"], "SHOW CONFIG"),
    (&["\\copy", ".import", ".dump"], "\\format csv and \\o FILE to export, or `unum push` to import"),
    (&["\\pset"], "\\format NAME, \\x, or \\pager off (scripts are never paged)"),
    (&["\\echo", ".print"], "SELECT 'text'"),
    (&["\\gx"], "\\G"),
    (&["\\a", "\\t", ".headers"], "\\format"),
    (&["\\set"], "SET @name = value for a variable; a script stops at its first error by default"),
    (&["\\password"], "ALTER USER CURRENT_USER IDENTIFIED BY 'password'"),
];

const WATCH_DEFAULT: Duration = Duration::from_secs(2);
/// The shortest `\watch` interval, which keeps it from overloading the cluster.
const WATCH_MIN: Duration = Duration::from_millis(100);

/// The names of all commands, other spellings included.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    let first_word = |(written, _): &(&'static str, &str)| written.split(' ').next().unwrap_or_default();
    COMMANDS.iter().map(first_word).chain(SPELLINGS.iter().map(|(name, _)| *name))
}

/// Parses a line as a shell command.
pub(crate) fn parse(line: &str) -> Result<Meta, Error> {
    let (typed, argument) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let argument = argument.trim();
    let some = || (!argument.is_empty()).then(|| argument.to_owned());
    let needed = |what: &str| {
        some().ok_or_else(|| Error::Refused(format!("{typed} requires {what}; write it after the command (see \\?)")))
    };
    let name = SPELLINGS.iter().find(|(spelling, _)| *spelling == typed).map_or(typed, |(_, name)| *name);
    Ok(match name {
        "\\d" => Meta::Sql(tables(typed, argument)?),
        "\\l" => Meta::Sql("SHOW DATABASES".into()),
        "\\u" => Meta::Sql(format!("USE {}", identifier(typed, &needed("a schema")?)?)),
        ".schema" => Meta::Sql(format!("SHOW CREATE TABLE {}", identifier(typed, &needed("a table")?)?)),
        "\\x" => Meta::Expanded(matches!(argument, "on" | "off").then_some(argument == "on")),
        "\\format" => Meta::Show(format(&needed("a format")?)?),
        "\\timing" => Meta::Timing(match argument {
            "" => None,
            "on" => Some(true),
            "off" => Some(false),
            other => return Err(Error::Refused(format!("invalid value {other:?} for {typed}; use on or off"))),
        }),
        "\\watch" => Meta::Watch(match some() {
            None => WATCH_DEFAULT,
            Some(seconds) => interval(&seconds)?,
        }),
        "\\o" => Meta::Output(some()),
        "\\i" => Meta::Read(needed("a file")?),
        "\\bind" => Meta::Bind(values(argument)?),
        "\\e" => Meta::Edit,
        "\\pager" => Meta::Pager(some()),
        "\\s" => Meta::Status,
        "\\?" => Meta::Help,
        "\\h" => Meta::StatementHelp(argument.to_owned()),
        "\\q" => Meta::Quit,
        _ => return Err(unknown(typed)),
    })
}

/// The statement for `\d`: list all tables, list those that match a pattern, or describe one.
fn tables(command: &str, argument: &str) -> Result<String, Error> {
    const WILDCARDS: [char; 3] = ['%', '*', '?'];
    let argument = argument.trim_end_matches([';', ' ']);
    if argument.is_empty() {
        return Ok("SHOW TABLES".to_owned());
    }
    let unquoted = argument.trim_matches(['\'', '"']);
    let (schema, pattern) = unquoted.rsplit_once('.').map_or((None, unquoted), |(schema, name)| (Some(schema), name));
    if !pattern.contains(WILDCARDS) || !pattern.chars().all(|c| is_name_char(c) || WILDCARDS.contains(&c)) {
        return Ok(describe(identifier(command, argument)?));
    }
    let from = match schema {
        Some(schema) => format!(" FROM {}", identifier(command, schema)?),
        None => String::new(),
    };
    Ok(format!("SHOW TABLES{from} LIKE '{}'", pattern.to_ascii_lowercase().replace('*', "%").replace('?', "_")))
}

fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Validates a name before it is put into SQL, so that errors do not refer to a statement that the user never typed.
fn identifier<'a>(command: &str, argument: &'a str) -> Result<&'a str, Error> {
    let name = argument.trim_end_matches([';', ' ']);
    let is_valid = |part: &str| {
        let part = part.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')).unwrap_or(part);
        !part.is_empty() && part.chars().all(is_name_char)
    };
    match name.split('.').all(is_valid) {
        true => Ok(name),
        false => Err(Error::Refused(format!(
            "invalid name {name:?} for {command}; specify one exact name (\\d lists tables, \\l lists schemas)"
        ))),
    }
}

fn format(name: &str) -> Result<Format, Error> {
    Format::from_str(name, true).map_err(|_| {
        let names: Vec<_> = Format::value_variants().iter().filter_map(|format| format.to_possible_value()).collect();
        let names: Vec<_> = names.iter().map(|value| value.get_name()).collect();
        Error::Refused(format!("unknown format {name:?}; use {}", names.join(", ")))
    })
}

/// Parses whitespace-separated values: bare words, or single-quoted strings in which `''` escapes a quote.
fn values(line: &str) -> Result<Vec<Value>, Error> {
    let mut values = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix('\'') {
            let (text, after) = quoted_text(quoted).ok_or_else(|| {
                Error::Refused(format!(
                    "\\bind {line}: unterminated string; close the quote, and use '' for a quote inside a string"
                ))
            })?;
            values.push(Value::Text(text));
            rest = after.trim_start();
        } else {
            let (word, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
            values.push(value(word));
            rest = after.trim_start();
        }
    }
    Ok(values)
}

/// Reads up to the closing quote. Returns the unescaped string and the remaining input.
fn quoted_text(quoted: &str) -> Option<(String, &str)> {
    let mut text = String::new();
    let mut rest = quoted;
    loop {
        let (part, after) = rest.split_once('\'')?;
        text.push_str(part);
        match after.strip_prefix('\'') {
            Some(after) => {
                text.push('\'');
                rest = after;
            }
            None => return Some((text, after)),
        }
    }
}

/// Infers the type of a bare word, defaulting to a string.
fn value(word: &str) -> Value {
    match word.to_ascii_uppercase().as_str() {
        "NULL" => return Value::Null,
        "TRUE" => return Value::Bool(true),
        "FALSE" => return Value::Bool(false),
        _ => {}
    }
    let integer = word.parse().map(Value::Int64).or_else(|_| word.parse().map(Value::UInt64)).ok();
    let number = || word.parse::<f64>().ok().filter(|number| number.is_finite()).map(Value::Float64);
    integer.or_else(number).unwrap_or_else(|| Value::Text(word.to_owned()))
}

fn interval(seconds: &str) -> Result<Duration, Error> {
    let parsed = seconds.parse::<f64>().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    parsed.filter(|interval| *interval >= WATCH_MIN).ok_or_else(|| {
        Error::Refused(format!(
            "invalid \\watch interval {seconds:?}; use a number of seconds, at least {}",
            WATCH_MIN.as_secs_f64()
        ))
    })
}

/// SQL that lists a table's columns with their roles and comments, and fails if the table does not exist.
fn describe(table: &str) -> String {
    let (schema, name) = table.rsplit_once('.').map_or((None, table), |(schema, name)| (Some(schema), name));
    let text = |name: &str| format!("LOWER('{}')", name.replace('`', "").replace('\\', "\\\\").replace('\'', "''"));
    let schema = schema.map_or_else(|| "SCHEMA()".to_owned(), text);
    format!(
        "SELECT column_name AS `Field`, column_type AS `Type`, \
           CASE WHEN column_key = 'PRI' OR FIND_IN_SET(column_name, key_columns) THEN 'key' \
             WHEN FIND_IN_SET(column_name, counter_columns) THEN 'counter' ELSE '' END AS `Role`, \
           column_comment AS `Comment` \
         FROM information_schema.columns c LEFT JOIN information_schema.table_options o \
           ON c.table_name IN (o.table_name, CONCAT('cluster_', o.table_name)) \
           AND table_schema IN ('unum', 'history', 'last_known') \
         WHERE table_schema = {schema} AND c.table_name = {} AND NOT EXISTS (SELECT 1 FROM {table} WHERE FALSE) \
         ORDER BY ordinal_position",
        text(name),
    )
}

fn unknown(typed: &str) -> Error {
    /// The minimum similarity for a command name to be suggested as a correction.
    const SIMILARITY_MIN: f64 = 0.6;
    if let Some((_, own)) = EQUIVALENTS.iter().find(|(names, _)| names.contains(&typed)) {
        return Error::Refused(format!("unknown command {typed}; use {own}"));
    }
    let similarity = |name: &str| strsim::normalized_damerau_levenshtein(typed, name);
    let near = names().max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
    match near.filter(|name| similarity(name) >= SIMILARITY_MIN) {
        Some(near) => Error::Refused(format!("unknown command {typed}; did you mean {near}?")),
        None => Error::Refused(format!("unknown command {typed}; type \\? for help")),
    }
}

/// The help text for `\?`.
pub(crate) fn help() -> String {
    let lines = COMMANDS.iter().map(|(written, what)| format!("  {written:<18} {what}"));
    let head = "End a statement with ; or \\g, or with \\G for expanded display. Tab completes, Ctrl-R searches the \
     history,\nand Ctrl-C cancels the running query. WATCH [EVERY 5s] SELECT … prints changes until Ctrl-C.";
    [head.to_owned()].into_iter().chain(lines).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_their_aliases_parse() {
        let sql = |text: &str| Ok(Meta::Sql(text.to_owned()));
        for (line, expected) in [
            ("\\d", sql("SHOW TABLES")),
            ("\\d  cluster_load", Ok(Meta::Sql(describe("cluster_load")))),
            ("\\d unum.`nodes`;", Ok(Meta::Sql(describe("unum.`nodes`")))),
            ("\\dt repl%", sql("SHOW TABLES LIKE 'repl%'")),
            (".tables 'Repl%'", sql("SHOW TABLES LIKE 'repl%'")),
            ("\\d unum.n?d*", sql("SHOW TABLES FROM unum LIKE 'n_d%'")),
            ("\\d a b", Err("invalid name \"a b\" for \\d")),
            ("\\d a'%", Err("invalid name")),
            ("\\dt *.*", Err("invalid name \"*\"")),
            (".schema repl%", Err("invalid name \"repl%\" for .schema")),
            ("\\u info*", Err("invalid name")),
            (".tables", sql("SHOW TABLES")),
            ("\\l", sql("SHOW DATABASES")),
            (".schema nodes", sql("SHOW CREATE TABLE nodes")),
            ("\\u information_schema", sql("USE information_schema")),
            ("\\x", Ok(Meta::Expanded(None))),
            ("\\x off", Ok(Meta::Expanded(Some(false)))),
            ("\\cd reports", Err("unknown command \\cd; use a path")),
            ("\\echo done", Err("unknown command \\echo; use SELECT 'text'")),
            (".mode csv", Ok(Meta::Show(Format::Csv))),
            ("\\format tsv-raw", Ok(Meta::Show(Format::TsvRaw))),
            (".timer off", Ok(Meta::Timing(Some(false)))),
            ("\\watch", Ok(Meta::Watch(Duration::from_secs(2)))),
            ("\\watch 0.5", Ok(Meta::Watch(Duration::from_millis(500)))),
            ("\\o", Ok(Meta::Output(None))),
            ("\\o a b.csv", Ok(Meta::Output(Some("a b.csv".into())))),
            (".exit", Ok(Meta::Quit)),
            ("\\bind", Ok(Meta::Bind(Vec::new()))),
            (
                "\\bind 5 -1.5 NULL true 'it''s a  text'  word",
                Ok(Meta::Bind(vec![
                    Value::Int64(5),
                    Value::Float64(-1.5),
                    Value::Null,
                    Value::Bool(true),
                    "it's a  text".into(),
                    "word".into(),
                ])),
            ),
            ("\\bind 'open", Err("unterminated string")),
            (".schema", Err(".schema requires a table")),
            ("\\watch soon", Err("invalid \\watch interval \"soon\"")),
            ("\\watch 0", Err("invalid \\watch interval \"0\"")),
            (".mode xml", Err("unknown format \"xml\"; use table, vertical, csv")),
            ("\\dx", Err("unknown command \\dx; use psql on the database itself, or \\d to list Unum's tables")),
            ("\\timin", Err("unknown command \\timin; did you mean \\timing?")),
            ("\\frobnicate", Err("unknown command \\frobnicate; type \\? for help")),
        ] {
            match (parse(line), expected) {
                (Ok(meta), Ok(expected)) => assert_eq!(meta, expected, "{line}"),
                (Err(error), Err(expected)) => assert!(error.to_string().contains(expected), "{line}: {error}"),
                (got, expected) => panic!("{line}: {got:?}, not {expected:?}"),
            }
        }
    }
}
