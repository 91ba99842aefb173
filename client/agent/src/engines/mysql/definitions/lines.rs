//! Writes the rows of `information_schema` as the lines of a definition.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use unum_proto::schemas::definition::{self, COLUMN_ORDER, IGNORED, INVALID, INVISIBLE, OMITTED};

use super::Described;
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::session::{identifier, integer};
use crate::readers::definitions::{Lines, Name, line};
use crate::readers::redact::Dialect;
use crate::readers::rows::{Named, text_ref};

/// In MySQL's `EXTRA`, marks a default that is an expression.
const DEFAULT_GENERATED: &str = "DEFAULT_GENERATED";

/// `None` if the rows are incomplete, as after concurrent DDL.
pub(super) fn of((schema, table): &Name, described: &Described, flavor: Flavor) -> Option<Lines> {
    let first_column = described.columns.first()?;
    // `SHOW GRANTS` lists a new global privilege before this connection has it.
    if flavor == Flavor::Mariadb && !cell(first_column, "privileges").contains("references") {
        return None;
    }
    let mut lines = Vec::new();
    let mut add = |kind: &str, name: &str, text: String| lines.push(line(kind, name, &text, Dialect::MySql));
    let storage = described.storage.first()?;
    let engine = text_ref(storage, "engine")?;
    let versioning = if cell(storage, "table_type") == "SYSTEM VERSIONED" { " WITH SYSTEM VERSIONING" } else { "" };
    add("storage", "", format!("ENGINE={engine}{versioning}"));
    for row in &described.columns {
        add("column", cell(row, "name"), column(row, flavor));
    }
    for (name, parts) in by_name(&described.indexes) {
        let key = index(name, &parts, engine, &unlisted(name, &parts, described, flavor));
        add("index", name, format!("ALTER TABLE {}.{} ADD {key}", identifier(schema), identifier(table)));
    }
    let keys = by_name(&described.key_columns);
    for row in &described.foreign_keys {
        add("constraint", cell(row, "name"), foreign_key(row, keys.get(cell(row, "name"))?));
    }
    for row in &described.checks {
        let suffix = if cell(row, "enforced") == "NO" { " NOT ENFORCED" } else { "" };
        add(
            "constraint",
            cell(row, "name"),
            format!("CHECK ({}){suffix}", expression(cell(row, "check_clause"), flavor)),
        );
    }
    // Row replication matches columns by their position.
    let mut columns = Vec::from_iter(&described.columns);
    columns.sort_by_key(|row| integer(row, "ordinal"));
    let order = columns.iter().map(|row| identifier(cell(row, "name"))).collect::<Vec<_>>().join(", ");
    let details = [
        (COLUMN_ORDER, order.as_str()),
        ("default collation", cell(storage, "table_collation")),
        ("row format", cell(storage, "row_format")),
    ];
    Some(Lines { definition: lines, details: details.map(|(kind, text)| definition::line(kind, "", text)).into() })
}

/// The part of an index that `information_schema` lacks.
enum Unlisted {
    Nothing,
    /// The period that stands for the last two columns, quoted.
    Period(String),
    Clause(String),
}

/// Whether an index may have such a part.
pub(super) fn needs_statement(described: &Described, flavor: Flavor) -> bool {
    by_name(&described.indexes).values().any(|parts| hidden_clause(parts, described, flavor).is_some())
}

/// The clause that an index may have without showing it.
fn hidden_clause(parts: &[&Named], described: &Described, flavor: Flavor) -> Option<&'static str> {
    let is_time = |part: &&Named| {
        let column = described.columns.iter().find(|row| cell(row, "name") == cell(part, "column_name"));
        column.is_some_and(|row| ["date", "timestamp"].iter().any(|start| cell(row, "column_type").starts_with(start)))
    };
    let is_unique = flavor == Flavor::Mariadb && cell(parts[0], "non_unique") == "0";
    match cell(parts[0], "index_type") {
        "FULLTEXT" => Some("WITH PARSER"),
        _ if is_unique && parts.len() >= 2 && parts[parts.len() - 2..].iter().all(is_time) => Some("WITHOUT OVERLAPS"),
        _ => None,
    }
}

fn unlisted(name: &str, parts: &[&Named], described: &Described, flavor: Flavor) -> Unlisted {
    static CLAUSES: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?:WITH PARSER (`(?:[^`]|``)+`))|(?:(`(?:[^`]|``)+`) WITHOUT OVERLAPS\))")
            .expect("a valid pattern")
    });
    if cell(parts[0], "index_type") == "VECTOR" {
        return Unlisted::Clause(format!("/* any DISTANCE or M{OMITTED}"));
    }
    let Some(clause) = hidden_clause(parts, described, flavor) else { return Unlisted::Nothing };
    let head = if name == "PRIMARY" { "  PRIMARY KEY (".to_owned() } else { format!(" KEY {} (", identifier(name)) };
    let mut lines = described.statement.iter().flat_map(|statement| statement.lines());
    let Some(line) = lines.find(|line| !line.starts_with("  `") && line.contains(&head)) else {
        return Unlisted::Clause(format!("/* any {clause}{OMITTED}"));
    };
    match CLAUSES.captures(line).map(|found| [1, 2].map(|at| found.get(at).map(|name| name.as_str()))) {
        Some([Some(parser), _]) => Unlisted::Clause(format!("WITH PARSER {parser}")),
        Some([_, Some(period)]) => Unlisted::Period(period.to_owned()),
        _ => Unlisted::Nothing,
    }
}

fn cell<'a>(row: &'a Named, column: &str) -> &'a str {
    text_ref(row, column).unwrap_or_default()
}

/// The parts of each index or key, in order.
fn by_name(rows: &[Named]) -> BTreeMap<&str, Vec<&Named>> {
    let mut groups: BTreeMap<&str, Vec<&Named>> = BTreeMap::new();
    for row in rows {
        groups.entry(cell(row, "name")).or_default().push(row);
    }
    groups.values_mut().for_each(|parts| parts.sort_by_key(|part| integer(part, "ordinal")));
    groups
}

/// MySQL escapes an expression as if it were within a string, and returns each byte of its UTF-8 as a character.
fn decoded(text: &str) -> String {
    let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    let text = bytes.as_deref().and_then(|bytes| str::from_utf8(bytes).ok()).unwrap_or(text);
    text.split(r"\\").map(|part| part.replace(r"\'", "'")).collect::<Vec<_>>().join(r"\")
}

/// Omits the character sets of ASCII constants, which MySQL changes when it rebuilds the table.
fn expression(text: &str, flavor: Flavor) -> String {
    static QUOTED: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?s)`[^`]*`|(?:\b_\w+)?('(?:[^'\\]|\\.)*')").expect("a valid pattern"));
    if flavor == Flavor::Mariadb {
        return text.to_owned();
    }
    let bare = |found: &Captures<'_>| match found.get(1).map(|constant| constant.as_str()) {
        Some(constant) if constant.is_ascii() && !found[0].starts_with("_binary") => constant.to_owned(),
        _ => found[0].to_owned(),
    };
    QUOTED.replace_all(&decoded(text), bare).into_owned()
}

fn column(row: &Named, flavor: Flavor) -> String {
    let (extra, generated) = (cell(row, "extra"), cell(row, "generation_expression"));
    let default = text_ref(row, "column_default").map(|value| {
        // Only MariaDB quotes a constant itself.
        if flavor == Flavor::Mariadb || extra.contains(DEFAULT_GENERATED) {
            format!("DEFAULT {}", expression(value, flavor))
        } else {
            format!("DEFAULT '{}'", value.replace('\\', r"\\").replace('\'', "''"))
        }
    });
    let clauses = [
        Some(cell(row, "column_type").to_owned()),
        text_ref(row, "collation_name").map(|name| format!("COLLATE {name}")),
        (cell(row, "is_nullable") == "NO").then(|| "NOT NULL".to_owned()),
        default,
        (!generated.is_empty()).then(|| format!("AS ({})", expression(generated, flavor))),
        Some(extra.trim_start_matches(DEFAULT_GENERATED).trim().to_owned()),
    ];
    clauses.into_iter().flatten().filter(|clause| !clause.is_empty()).collect::<Vec<_>>().join(" ")
}

fn index(name: &str, parts: &[&Named], engine: &str, unlisted: &Unlisted) -> String {
    let (first, method) = (parts[0], cell(parts[0], "index_type"));
    let head = match method {
        _ if name == "PRIMARY" => "PRIMARY KEY".to_owned(),
        "FULLTEXT" | "SPATIAL" | "VECTOR" => format!("{method} KEY {}", identifier(name)),
        _ if cell(first, "non_unique") == "0" => format!("UNIQUE KEY {}", identifier(name)),
        _ => format!("KEY {}", identifier(name)),
    };
    let part = |row: &&Named| {
        let key = match (text_ref(row, "column_name"), text_ref(row, "sub_part")) {
            (None, _) => format!("({})", decoded(cell(row, "expression"))),
            (Some(column), Some(length)) if method != "SPATIAL" => format!("{}({length})", identifier(column)),
            (Some(column), _) => identifier(column),
        };
        if cell(row, "collation") == "D" { format!("{key} DESC") } else { key }
    };
    let (mut keys, mut clause) = (parts.iter().map(part).collect::<Vec<_>>(), String::new());
    match unlisted {
        Unlisted::Nothing => {}
        Unlisted::Period(period) => drop(keys.splice(keys.len() - 2.., [format!("{period} WITHOUT OVERLAPS")])),
        Unlisted::Clause(text) => clause = format!(" {text}"),
    }
    let options = [
        (method == "HASH", " USING HASH"),
        (method == "BTREE" && engine == "MEMORY", " USING BTREE"),
        (true, clause.as_str()),
        (cell(first, "is_visible") == "NO", INVISIBLE),
        (cell(first, "ignored") == "YES", IGNORED),
        (cell(first, "comment") == "disabled", INVALID),
    ];
    let options: String = options.into_iter().filter_map(|(applies, option)| applies.then_some(option)).collect();
    format!("{head} ({}){options}", keys.join(", "))
}

fn foreign_key(rules: &Named, parts: &[&Named]) -> String {
    let list = |column: &str| parts.iter().map(|part| identifier(cell(part, column))).collect::<Vec<_>>().join(", ");
    // InnoDB treats the two alike, and a rebuild or a restore can turn one into the other.
    let rule = |column: &str| cell(rules, column).replace("NO ACTION", "RESTRICT");
    format!(
        "FOREIGN KEY ({}) REFERENCES {}.{} ({}) ON DELETE {} ON UPDATE {}",
        list("column_name"),
        identifier(cell(parts[0], "referenced_table_schema")),
        identifier(cell(parts[0], "referenced_table_name")),
        list("referenced_column_name"),
        rule("delete_rule"),
        rule("update_rule")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines::mysql::session::named;

    #[test]
    fn index_keeps_its_order_prefixes_expressions_and_visibility() {
        let row = |cells: &str| {
            named(cells.split(' ').filter_map(|cell| cell.split_once('=')).map(|(name, value)| (name, value.into())))
        };
        let rows = [
            row(r"name=i ordinal=2 expression=concat(`b`,\'x\')"),
            row("name=i ordinal=1 column_name=a sub_part=8 collation=D non_unique=0 is_visible=NO"),
        ];
        assert_eq!(
            index("i", &by_name(&rows)["i"], "InnoDB", &Unlisted::Nothing),
            "UNIQUE KEY `i` (`a`(8) DESC, (concat(`b`,'x'))) INVISIBLE"
        );
    }
}
