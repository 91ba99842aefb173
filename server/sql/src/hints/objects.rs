//! Remedies for a statement that names the wrong kind of object, such as a view in `DROP TABLE`.
//!
//! They name only objects that the reader can list.

use unum_catalog::rbac::{self, BUILT_IN};

use super::IF_FOR_DATABASE;
use super::words::Words;
use crate::ReadContext;
use crate::syntax::Tokens;
use crate::syntax::names::DEFAULT_SCHEMA;
use crate::tables::information_schema::grants;
use crate::tables::inspection;
use crate::tables::read_context::Source;

/// Longer statements are not tokenized a second time.
const SQL_BYTES_MAX: usize = 4096;

const ONE_NODE: &str = "DROP NODE takes one node, not a pattern or list; drop each by name, or all that are down with \
    `unum node remove --status down --older-than 1h --type TYPE`";

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Table,
    View,
    Rule,
    Baseline,
    User,
    Role,
    Node,
}

impl Kind {
    const ALL: [Self; 7] = [Self::Table, Self::View, Self::Rule, Self::Baseline, Self::User, Self::Role, Self::Node];

    fn noun(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::View => "view",
            Self::Rule => "rule",
            Self::Baseline => "baseline",
            Self::User => "user",
            Self::Role => "role",
            Self::Node => "node",
        }
    }

    /// The catalog's spelling of the name, if the reader can see such an object of this kind.
    fn find(self, view: &ReadContext, typed: &str) -> Option<String> {
        let is_account =
            |kind| grants::shown(view).any(|(name, account)| name.as_str() == typed && account.kind == kind);
        let name = match self {
            Self::User | Self::Role | Self::Node => typed.to_owned(),
            _ => typed.to_lowercase(),
        };
        let exists = match self {
            Self::Table => matches!(view.source(DEFAULT_SCHEMA, &name), Some(Source::Cluster(_))),
            Self::View => view.stored_view(DEFAULT_SCHEMA, &name).is_some_and(|own| view.may_see_view(own).is_ok()),
            Self::Rule => inspection::rule_names(view).contains(&name.as_str()),
            Self::Baseline => view.state.history().baseline(&name).is_some(),
            Self::User => is_account(rbac::Kind::User),
            Self::Role => is_account(rbac::Kind::Role),
            Self::Node => {
                let mut nodes = view.state.nodes.keys();
                view.has_table(DEFAULT_SCHEMA, "nodes")
                    && nodes.any(|node| node.id.as_str() == name || node.to_string() == name)
            }
        };
        exists.then_some(name)
    }

    /// The equivalent of `verb` for an object of this kind, or else how to read the object.
    fn remedy(self, verb: &str, name: &str) -> String {
        match (verb, self) {
            ("DROP", Self::Table) => format!("to delete it with all its rows, use DROP TABLE {name}"),
            ("DROP", Self::Node) => format!("to delete it with all its rows, use DROP NODE '{name}'"),
            ("DROP", Self::View) => format!("to drop it, use DROP VIEW {name}"),
            ("DROP", _) => format!("to drop it, use DROP {} '{name}'", self.noun().to_uppercase()),
            ("ALTER", Self::Table) => format!("change its columns with ALTER TABLE {name}"),
            ("ALTER", Self::View) => format!("change it with CREATE OR REPLACE VIEW {name} AS SELECT …"),
            ("ALTER", Self::Rule) => format!("use ALTER RULE '{name}' ENABLE | DISABLE, or CREATE OR REPLACE RULE"),
            ("ALTER", Self::User) => format!("use ALTER USER '{name}' IDENTIFIED BY 'password', GRANT or REVOKE"),
            ("ALTER", Self::Role) => "roles cannot log in or have a password: change it with GRANT or REVOKE".into(),
            ("GRANT", Self::User) => format!("the role or privilege comes first, as in GRANT role TO '{name}'"),
            ("REVOKE", Self::User) => format!("the role or privilege comes first, as in REVOKE role FROM '{name}'"),
            ("GRANT" | "REVOKE", Self::Table) => format!("write {verb} SELECT ON {name}"),
            ("GRANT" | "REVOKE" | "PURGE", Self::View) => {
                format!(
                    "it has no rows or privileges of its own: SHOW CREATE VIEW {name} shows the tables that it reads"
                )
            }
            (_, Self::Table | Self::View) => format!("see SHOW CREATE {} {name}", self.noun().to_uppercase()),
            (_, Self::Rule) => {
                format!(
                    "see SELECT * FROM inspection.rules WHERE name = '{name}', and its results in inspection.findings"
                )
            }
            (_, Self::Baseline) => "see its samples with SELECT * FROM information_schema.history_baselines".into(),
            (_, Self::User | Self::Role) => format!("see SHOW GRANTS FOR '{name}'"),
            (_, Self::Node) => {
                let id = name.split_once('/').map_or(name, |(_, id)| id);
                format!("read its rows from a cluster_ table with WHERE node_id = '{id}'")
            }
        }
    }
}

/// The cause and remedy for a failed statement, if its target is another kind of object or a set of nodes.
pub fn wrong_object_kind(view: &ReadContext, sql: &str) -> Option<String> {
    if sql.len() > SQL_BYTES_MAX {
        return None;
    }
    let tokens = Tokens::parse(sql).ok()?;
    let words = Words::new(tokens.all(), "");
    let (expected, name) = target(&words)?;
    if expected == Kind::Node && words.get(0) == "DROP" && name.contains(['%', '*', ',']) {
        return Some(ONE_NODE.to_owned());
    }
    let message = mismatch(view, words.get(0), expected, name)?;
    // A monitored database may have an object of the expected kind with the same name.
    let is_ambiguous = words.get(0) != "PURGE" && !matches!(expected, Kind::Rule | Kind::Baseline | Kind::Node);
    Some(if is_ambiguous { format!("{message}; {IF_FOR_DATABASE}") } else { message })
}

/// The remedy for a query that reads another kind of object as a table.
pub(super) fn instead_of_table(view: &ReadContext, name: &str) -> Option<String> {
    mismatch(view, "SELECT", Kind::Table, name).filter(|_| !view.has_table(DEFAULT_SCHEMA, name))
}

/// The kind and name of the first object that a statement applies to.
fn target<'a>(words: &'a Words<'_>) -> Option<(Kind, &'a str)> {
    let kind_at = |at| Kind::ALL.into_iter().find(|kind| kind.noun().eq_ignore_ascii_case(words.get(at)));
    let (kind, mut at) = match words.get(0) {
        "DROP" | "ALTER" => (kind_at(1)?, 2),
        "SHOW" if words.matches(1, "CREATE") => (kind_at(2)?, 3),
        "PURGE" if words.matches(1, "HISTORY OF") => (Kind::Table, 3),
        "GRANT" | "REVOKE" if words.matches(2, "TO|FROM") => (Kind::Role, 1),
        _ => return None,
    };
    for prefix in ["IF EXISTS", "UNUM ."] {
        at += if words.matches(at, prefix) { 2 } else { 0 };
    }
    let is_whole_name = !words.matches(at + 1, ".|-|/");
    Some((kind, words.name(at).filter(|_| is_whole_name)?))
}

fn mismatch(view: &ReadContext, verb: &str, expected: Kind, typed: &str) -> Option<String> {
    let is_built_in = match expected {
        Kind::Table => matches!(view.source(DEFAULT_SCHEMA, typed), Some(Source::System(_) | Source::Local(_))),
        Kind::Role => BUILT_IN.iter().any(|role| role.name == typed),
        _ => false,
    };
    if is_built_in || expected.find(view, typed).is_some() {
        return None;
    }
    let (kind, name) = Kind::ALL.into_iter().find_map(|kind| Some((kind, kind.find(view, typed)?)))?;
    Some(format!("{name} is a {}, not a {}; {}", kind.noun(), expected.noun(), kind.remedy(verb, &name)))
}
