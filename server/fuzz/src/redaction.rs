//! Fuzz target for the agent's statement redaction. No part of a literal or of a TiDB argument may survive.

// The agent does not export this module.
#[path = "../../../client/agent/src/sources/redact/statement.rs"]
mod statement;

use self::statement::{Dialect, without_literals};

pub fn run(input: &[u8]) {
    let value = String::from_utf8_lossy(input);
    for dialect in [Dialect::MySql, Dialect::Postgres] {
        without_literals(&value, dialect);
        for escaped in [value.replace('\'', "''"), value.replace('\\', "\\\\").replace('\'', "\\'")] {
            for sql in [format!("('{escaped}','{escaped}')"), format!("('{escaped}")] {
                let redacted = without_literals(&sql, dialect);
                assert!("(?,?)".starts_with(&redacted) || redacted == "(?)", "{sql:?} became {redacted:?}");
            }
        }
    }
    assert_eq!(without_literals(&format!("SELECT ? [arguments: {value}"), Dialect::MySql), "SELECT ?");
}

pub fn seeds() -> Vec<Vec<u8>> {
    [
        r#""{"name":"ann"}"]"#,
        r#"(7, "a [arguments: b")]"#,
        r"SELECT /*+ A(1) */ E'it\'s', $a$b$a$, `c` /*!50000 '*/' */ -- d",
    ]
    .map(Vec::from)
    .to_vec()
}
