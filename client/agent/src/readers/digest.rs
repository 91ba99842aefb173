//! Finds the `statements_summary` digest of a statement on servers that report only its text in the slow log and the
//! session list: MariaDB, and PostgreSQL 12 and 13.
//!
//! Statements are matched by database and normalized text. One without a unique match keeps the agent's own digest.

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;
use unum_proto::model::{Row, TableSnapshot, Value};

use super::redact::{Dialect, without_literals};

/// Keywords that MariaDB's digest text spells differently.
const SYNONYMS: [(&str, &str); 7] = [
    ("distinctrow", "distinct"),
    ("sql_tsi_", ""),
    ("<>", "!="),
    ("schema", "database"),
    ("integer", "int"),
    ("character", "char"),
    ("system_user", "user"),
];

/// The digests of a server's last `statements_summary`.
#[derive(Debug)]
pub(crate) struct Digests {
    dialect: Dialect,
    /// Digests, keyed by database and normalized text. `None` marks an ambiguous key.
    digests: HashMap<(String, String), Option<String>>,
    /// Two generations of normalized texts: those used since the last update, and those used before it. Normalizing is
    /// slow.
    cache: [HashMap<String, String>; 2],
}

impl Digests {
    pub(crate) fn new(dialect: Dialect) -> Self {
        Self { dialect, digests: HashMap::new(), cache: Default::default() }
    }

    /// Replaces the digests with those of the summary among `tables`.
    pub(crate) fn update(&mut self, tables: &[TableSnapshot]) {
        self.cache = [HashMap::new(), std::mem::take(&mut self.cache[0])];
        self.digests.clear();
        for summary in tables.iter().filter(|table| table.schema.name.as_str() == "statements_summary") {
            for row in &summary.rows {
                let key = self.key(cell(summary, row, "schema_name"), cell(summary, row, "digest_text"));
                let digest = Some(cell(summary, row, "digest").to_owned());
                let known = self.digests.entry(key).or_insert_with(|| digest.clone());
                known.take_if(|known| Some(&*known) != digest.as_ref());
            }
        }
    }

    /// The server's digest of a statement.
    pub(crate) fn find(&mut self, database: &str, sql: &str) -> Option<String> {
        if self.digests.is_empty() {
            return None;
        }
        let key = self.key(database, sql);
        self.digests.get(&key)?.clone()
    }

    /// Gives the slow queries among `tables` the server's digests.
    pub(crate) fn link(&mut self, tables: &mut [TableSnapshot]) {
        for slow in tables.iter_mut().filter(|table| table.schema.name.as_str() == "slow_query") {
            let Some(column) = slow.schema.position("digest") else { return };
            for at in 0..slow.rows.len() {
                let row = &slow.rows[at];
                if let Some(digest) = self.find(cell(slow, row, "db"), cell(slow, row, "query")) {
                    slow.rows[at][column] = digest.into();
                }
            }
        }
    }

    fn key(&mut self, database: &str, sql: &str) -> (String, String) {
        let [used, earlier] = &mut self.cache;
        if !used.contains_key(sql) {
            let (sql, text) = earlier.remove_entry(sql).unwrap_or_else(|| (sql.into(), normalized(sql, self.dialect)));
            used.insert(sql, text);
        }
        (database.to_owned(), used[sql].clone())
    }
}

fn cell<'a>(table: &TableSnapshot, row: &'a Row, column: &str) -> &'a str {
    match table.schema.position(column).map(|at| &row[at]) {
        Some(Value::Text(text)) => text,
        _ => "",
    }
}

/// The text without literals, quotes, case or white space. Lists of two or more values or rows are collapsed.
pub(super) fn normalized(sql: &str, dialect: Dialect) -> String {
    static RULES: LazyLock<[(Regex, &str); 5]> = LazyLock::new(|| {
        [
            (r"\$\d+|(?-u:\b)null(?-u:\b)", "?"),
            (r"[\s`;]+", ""),
            (r"([(,=<>])[-+]\?", "$1?"),
            (r"\?(,\?)+|\?,\.{3}", "..."),
            (r"(,\((\?|\.{3})\))+", ",rows"),
        ]
        .map(|(pattern, text)| (Regex::new(pattern).expect("a valid pattern"), text))
    });
    let text = without_literals(&sql.replace("/* , ... */", ",rows"), dialect).to_lowercase();
    let text = SYNONYMS.iter().fold(text, |text, (from, to)| text.replace(from, to));
    RULES.iter().fold(text, |text, (pattern, to)| pattern.replace_all(&text, *to).into_owned())
}
