//! Fuzz target for the agent's redaction. No part of a literal, a TiDB argument or a command's password may survive.

// The agent does not export this module.
#[path = "../../../client/agent/src/readers/redact/statement.rs"]
mod statement;

use unum_proto::model::secrets::redacted;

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
    check_command(&value);
}

fn check_command(value: &str) {
    redacted(value, []);
    // POSIX shell quoting.
    let command = format!("sshpass -p 'hush{}hush' scp a b", value.replace('\'', r"'\''"));
    assert!(!redacted(&command, []).contains("hush"), "{command:?}");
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

#[test]
fn any_quoted_password_of_up_to_four_tokens_is_masked() {
    const TOKENS: [&str; 11] = ["", " ", "\n", ",", "'", "\"", "\\", "é", ";", "--password", "******"];
    for number in 0..TOKENS.len().pow(4) {
        check_command(&[0, 1, 2, 3].map(|digit| TOKENS[number / TOKENS.len().pow(digit) % TOKENS.len()]).concat());
    }
}
