//! Tests of redaction.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::Dialect::{MySql, Postgres};
use super::*;

#[test]
fn literals_and_comments_are_removed() {
    for (dialect, sql, expected) in [
        (MySql, "SELECT * FROM t WHERE a = 'it''s' AND b=1.5e-3", "SELECT * FROM t WHERE a = ? AND b=?"),
        (MySql, r"SELECT 'a\'b', 2", "SELECT ?"),
        (MySql, "SELECT `a 1`, t1.c2 FROM t1", "SELECT `a 1`, t1.c2 FROM t1"),
        (MySql, "INSERT INTO t VALUES (0xff, x'00', N'x', -7)", "INSERT INTO t VALUES (?, ?, ?, -?)"),
        (MySql, "SELECT 'cut in the mid", "SELECT ?"),
        (MySql, "SELECT \"cut, 'too", "SELECT ?"),
        (MySql, "SELECT 1 -- of 'Anna'\n, /* 5 */ 2 # x", "SELECT ? \n,  ? "),
        (MySql, "SELECT 5--1, 'a\nb'", "SELECT ?--?, ?"),
        (MySql, "SELECT /*+ MAX_EXECUTION_TIME(5) */ ü FROM größe", "SELECT /*+ MAX_EXECUTION_TIME(?) */ ü FROM größe"),
        (Postgres, "SELECT $1, $$a$b$$, $x$it's$x$, 3", "SELECT $1, ?, ?, ?"),
        // The meaning of the backslash depends on the session.
        (Postgres, r"SELECT 'C:\', 'secret'", "SELECT ?"),
        (MySql, r"SELECT 'C:\', 'secret', 3", "SELECT ?"),
        (Postgres, r"SELECT E'it\'s', 'secret'", "SELECT ?, ?"),
        (Postgres, r#"SELECT "user 1", data #> '{a}' FROM "T""#, r#"SELECT "user 1", data #> ? FROM "T""#),
        (Postgres, "SELECT /* a /* b */ 'c' */ 1 /* cut", "SELECT  ? "),
        (Postgres, "", ""),
        (Postgres, "SELECT 4111_2222_3333", "SELECT ?"),
        (MySql, "SELECT /*+ SET_VAR(time_zone='+01:00') */ 1", "SELECT /*+ SET_VAR(time_zone=?) */ ?"),
        (MySql, "SELECT /*!50000 'a*/ secret' */ b", "SELECT "),
        (MySql, "SELECT /*!40001 SQL_NO_CACHE */ a FROM t", "SELECT  a FROM t"),
        (MySql, "SELECT $a$, 'x $a$ secret'", "SELECT ?"),
        (Postgres, "SELECT doc@@$$secret$$, @5", "SELECT doc@@?, @?"),
        (Postgres, "SELECT a -- b\r, 'c\nsecret'", "SELECT a \r, ?"),
        (Postgres, "SELECT a[arguments:2] FROM t", "SELECT a[arguments:?] FROM t"),
    ] {
        assert_eq!(without_literals(sql, dialect), expected, "{sql}");
    }
}

#[test]
fn parameter_values_written_as_identifiers_are_removed() {
    for (sql, expected) in [
        ("SET app.token = abc", "SET app.token = ?"),
        (r#"SET app.jwt TO "abc""#, "SET app.jwt TO ?"),
        (r#"BEGIN; set/**/local "app".a=b, c; SELECT d"#, r#"BEGIN; setlocal "app".a=?, ?; SELECT d"#),
        ("SET local.session TO abc", "SET local.session TO ?"),
        ("ALTER ROLE a IN DATABASE b SET app.token = abc", "ALTER ROLE a IN DATABASE b SET app.token = ?"),
        ("CREATE FUNCTION f() RETURNS int SET a.b = c RETURN 1", "CREATE FUNCTION f() RETURNS int SET a.b = ? ? ?"),
    ] {
        assert_eq!(without_literals(sql, Postgres), expected);
    }
    for sql in [
        "UPDATE t SET a = b",
        "SET work_mem TO DEFAULT",
        "SET app.token = $1",
        "SET TRANSACTION READ ONLY",
        "ALTER TABLE t SET TABLESPACE a, OWNER TO b",
        "CREATE RULE r AS ON INSERT TO t DO UPDATE u SET a = b",
    ] {
        assert_eq!(without_literals(sql, Postgres), sql);
    }
}

#[test]
fn tidb_arguments_are_dropped() {
    for (sql, expected) in [
        // From the slow log and the statement summary of TiDB 8.5.
        (r#"SELECT SLEEP(0.4), ? AS n, ? AS t [arguments: (7, "ann")];"#, "SELECT SLEEP(?), ? AS n, ? AS t"),
        (r#"SELECT SLEEP(0.4), ? AS document [arguments: "{"name":"ann"}"]"#, "SELECT SLEEP(?), ? AS document"),
        // TiDB does not quote binary arguments.
        ("SELECT ? [arguments: ann]", "SELECT ?"),
        (r#"SELECT ? [arguments: "a"] ann [arguments: "b"]"#, "SELECT ?"),
        ("SELECT ? -- note [arguments: \"a\nann\"]", "SELECT ? "),
        (r#"SELECT ? [arguments: "{"na(len:5000)"#, "SELECT ?"),
        ("SELECT 'ann [arguments: ann', ? [arguments: ann]", "SELECT ?"),
    ] {
        assert_eq!(without_literals(sql, MySql), expected, "{sql}");
        assert_eq!(digest(sql, MySql), digest(expected, MySql), "{sql}");
    }
}

/// The forms are those of `parser.Normalize` and `redact.String` in TiDB 8.5.
#[test]
fn values_between_tidb_markers_are_removed() {
    for (sql, expected) in [
        ("insert into `t` values ( ‹1› , ‹new york› )", "insert into `t` values ( ? , ? )"),
        ("select ‹a ›› b ‹‹ c› , ‹d›", "select ? , ?"),
        ("select ‹it's› , ‹o'clock› from `t`", "select ? from `t`"),
        ("select ‹new yo(len:5000)", "select ?"),
        ("select ‹a› , ?‹ [arguments: b]›", "select ? , ?"),
        ("‹SELECT 'a ›› b' FROM t›;", "SELECT ? FROM t"),
        ("‹SELECT ? [arguments: b]›;", "SELECT ?"),
        // MySQL allows the characters in identifiers.
        ("SELECT ‹a, 'b › secret'", "SELECT ?"),
    ] {
        assert_eq!(without_literals(sql, MySql), expected, "{sql}");
    }
}

#[test]
fn replication_errors_keep_names_but_no_values() {
    // The formats are those of the servers' message files.
    for (error, expected) in [
        (
            "Error 'Duplicate entry 'it's' for key 'PRIMARY'' on query. Default database: 'app'. Query: 'insert into r values ('a')'",
            "Error 'Duplicate entry '?' for key 'PRIMARY'' on query. Default database: 'app'. ",
        ),
        (
            "Duplicate entry 'a' for key 'ann' for key 't.v', Error_code: 1062",
            "Duplicate entry '?' for key 't.v', Error_code: 1062",
        ),
        (
            "Incorrect integer value: 'ann' for column 'n' at row 1",
            "Incorrect integer value: '?' for column 'n' at row 1",
        ),
        ("Truncated incorrect DOUBLE value: 'a' for ann'", "Truncated incorrect DOUBLE value: '?"),
        ("the right syntax to use near 'ann')' at line 1", "the right syntax to use near '?"),
        ("BIGINT UNSIGNED value is out of range in '(`t`.`n` - 4111)'", "BIGINT UNSIGNED value is out of range in '?"),
        ("Invalid utf8mb4 character string: 'ann'", "Invalid utf8mb4 character string: '?"),
        (
            "Foreign key constraint for table 't', record 'ann' would lead to a duplicate entry in a child table",
            "Foreign key constraint for table 't', record '?",
        ),
        ("Table has no partition for value 4111, Error_code: 1526", "Table has no partition for value ?"),
    ] {
        assert_eq!(without_values(error), expected);
    }
    for error in [
        "Can't create database 'own'; database exists",
        "Can't find record in 't', Error_code: 1032",
        "Error 'Unknown column 'c' in 'field list'' on query. Default database: 'app'. ",
        "Column 1 of table 'app.t' cannot be converted from type 'int' to type 'bigint'",
    ] {
        assert_eq!(without_values(error), error);
    }
}

#[test]
fn statements_that_differ_in_literals_have_one_digest() {
    assert_eq!(digest("SELECT  a FROM t WHERE b = 1;", MySql), digest("select a\nfrom t where b = 'x'", Postgres));
    assert_ne!(digest("SELECT a", MySql), digest("SELECT b", MySql));
}

/// Occurs only in values.
const SECRET: &str = "Z";

/// A value made of text that could end a literal or a comment, or start another one.
fn value() -> impl Strategy<Value = String> {
    const PIECES: &[&str] = &[
        "'",
        "\"",
        "`",
        "\\",
        "$",
        "$$",
        "$a$",
        "/*",
        "/*!",
        "/*+",
        "*/",
        "-- ",
        "#",
        "\n",
        "\r",
        " ",
        ",",
        "]",
        ")",
        "ü",
        " [arguments: ",
        SECRET,
        SECRET,
        SECRET,
        SECRET,
        SECRET,
    ];
    prop::collection::vec(select(PIECES), 0..8).prop_map(|pieces| pieces.concat())
}

/// The settings of the session that sends a statement.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Mode {
    Default,
    AnsiQuotes,
    NoBackslashEscapes,
    Postgres,
    PostgresWithEscapes,
}

/// One of the ways to write `value` in a statement, by the lexical rules in the servers' manuals.
fn token(mode: Mode, form: u8, value: &str) -> String {
    let doubled = |quote: &str| format!("{quote}{}{quote}", value.replace(quote, &quote.repeat(2)));
    let escaped =
        |quote: &str| format!("{quote}{}{quote}", value.replace('\\', "\\\\").replace(quote, &format!("\\{quote}")));
    let has_escapes = !matches!(mode, Mode::NoBackslashEscapes | Mode::Postgres);
    let string = |quote: &str| if has_escapes { escaped(quote) } else { doubled(quote) };
    let identifier = |quote: &str| doubled(quote).replace(SECRET, "a");
    let is_postgres = matches!(mode, Mode::Postgres | Mode::PostgresWithEscapes);
    match (form, is_postgres) {
        (0, _) if is_postgres || mode == Mode::AnsiQuotes => identifier("\""),
        (0, _) => string("\""),
        (1, true) => format!("E{}", escaped("'")),
        (1, false) => identifier("`"),
        (2, true) => format!("a@@$t${value}$t$"),
        (2, false) => format!("/*!50000 {} */", string("'")),
        (3, _) => format!("a -- {}\n", value.replace(['\n', '\r'], "")),
        (4, _) => format!("a /* {} */", value.replace('*', "")),
        (5, false) => "$a$".to_owned(),
        _ => string("'"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4000, rng_seed: RngSeed::Fixed(71), failure_persistence: None, ..Default::default() })]

    #[test]
    fn literals_are_redacted_wherever_a_statement_is_truncated(
        mode in select(vec![Mode::Default, Mode::AnsiQuotes, Mode::NoBackslashEscapes, Mode::Postgres, Mode::PostgresWithEscapes]),
        tokens in prop::collection::vec((0..8u8, value()), 0..5),
        arguments in prop::collection::vec((any::<bool>(), value()), 0..4),
        cut in any::<prop::sample::Index>(),
    ) {
        let dialect = if matches!(mode, Mode::Postgres | Mode::PostgresWithEscapes) { Postgres } else { MySql };
        let tokens: Vec<_> = tokens.iter().map(|(form, value)| token(mode, *form, value)).collect();
        let mut sql = format!("SELECT {}", tokens.join(", "));
        // As in TiDB's `DatumsToString`.
        let arguments: Vec<_> = arguments.into_iter().map(|(is_string, value)| if is_string { format!("\"{value}\"") } else { value }).collect();
        match &arguments[..] {
            [one] if dialect == MySql => sql += &format!(" [arguments: {one}]"),
            [_, _, ..] if dialect == MySql => sql += &format!(" [arguments: ({})]", arguments.join(", ")),
            _ => {}
        }
        let truncated = format!("{}(len:{})", &sql[..sql.floor_char_boundary(cut.index(sql.len()))], sql.len());
        for text in [&sql, &truncated] {
            let redacted = without_literals(text, dialect);
            prop_assert!(!redacted.contains(SECRET), "{text:?} became {redacted:?}");
        }
    }

    #[test]
    fn arbitrary_text_does_not_panic(pieces in prop::collection::vec(prop_oneof![value(), any::<char>().prop_map(String::from)], 0..6)) {
        let text = pieces.concat();
        without_literals(&text, MySql);
        without_literals(&text, Postgres);
        without_values(&text);
    }
}
