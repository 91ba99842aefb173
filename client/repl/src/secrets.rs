//! Decides which statements the shell must neither echo nor store.

use unum_proto::model::secrets::is_secret_statement;

/// Whether `sql` may contain a secret. Anything after the name in `CREATE USER` may be a misplaced password.
pub(crate) fn may_contain_secret(sql: &str) -> bool {
    let lowercase = sql.to_lowercase();
    let words: Vec<_> =
        lowercase.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty()).collect();
    is_secret_statement(sql)
        || words.windows(4).any(|words| matches!(words, ["create" | "alter" | "add" | "replace", "user" | "login", ..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_after_a_new_user_name_is_secret() {
        for (sql, expected) in [
            ("CREATE USER a 'x'", true),
            ("/* b */ alter user a x", true),
            ("CREATE USER a_b;", false),
            ("SELECT user FORM t", false),
        ] {
            assert_eq!(may_contain_secret(sql), expected, "{sql}");
        }
    }
}
