//! Reduces the text or JSON output of `auto_explain` to its tree of operations, tables and indexes.
//!
//! Conditions, costs and row counts are omitted. They contain values, and differ between executions of one plan.

use serde_json::Value as Json;

use crate::engines::postgres::session::is_own_query;
use crate::readers::evidence::Plan;
use crate::readers::redact::{Dialect, without_literals};

/// `session_digest` is used if the output has no query ID, which needs `auto_explain.log_verbose`.
pub(super) fn parse(explained: &str, session_digest: Option<String>) -> Option<Plan> {
    let Explained { statement, query_id, nodes } = match explained.strip_prefix("Query Text: ") {
        Some(text) => from_text(text)?,
        None => from_json(&serde_json::from_str(explained).ok()?)?,
    };
    let digest = query_id.map(|id| id.to_string()).or(session_digest);
    // The statements of a batch share one text, so their plans would look like changes.
    let is_batch = || without_literals(&statement, Dialect::Postgres).trim_end().trim_end_matches(';').contains(';');
    if is_own_query(&statement) || (digest.is_none() && is_batch()) {
        return None;
    }
    let lines: Vec<_> = nodes.into_iter().map(|(depth, node)| "  ".repeat(depth) + &node).collect();
    Some(Plan { digest, statement: Some(statement), plan: lines.join("\n"), ..Plan::default() })
}

struct Explained {
    statement: String,
    query_id: Option<i64>,
    /// The depth and description of each node, in preorder.
    nodes: Vec<(usize, String)>,
}

/// Parses text-format `auto_explain` output. Nothing separates the statement from the plan, and a literal can look like
/// a plan, so all literals are removed first.
fn from_text(text: &str) -> Option<Explained> {
    // The end of a literal that contains `\'` is ambiguous, so redaction might remove plan nodes too.
    if text.contains("\\'") {
        return None;
    }
    let redacted = without_literals(text, Dialect::Postgres);
    let (statement, tree) = redacted.split_at(redacted[..redacted.find("  (cost=?")?].rfind('\n')?);
    let (mut nodes, mut parent_indents) = (Vec::new(), Vec::new());
    for (line, _) in tree.lines().filter_map(|line| line.split_once("  (cost=?")) {
        let node = line.trim_start().trim_start_matches("->  ");
        let indent = line.len() - node.len();
        parent_indents.retain(|parent| *parent < indent);
        nodes.push((parent_indents.len(), node.to_owned()));
        parent_indents.push(indent);
    }
    // Only the text after the last literal is certain to be the server's.
    let trailer = text.rsplit("  (cost=").next()?.rsplit('\'').next()?;
    let query_id = trailer.lines().find_map(|line| line.strip_prefix("Query Identifier: ")?.parse().ok());
    Some(Explained { statement: statement.split("\nQuery Parameters: ").next()?.to_owned(), query_id, nodes })
}

fn from_json(explained: &Json) -> Option<Explained> {
    let (mut nodes, mut unvisited) = (Vec::new(), vec![(0, &explained["Plan"])]);
    while let Some((depth, node)) = unvisited.pop() {
        nodes.push((depth, describe(node)?));
        unvisited.extend(node["Plans"].as_array().into_iter().flatten().rev().map(|child| (depth + 1, child)));
    }
    let statement = explained["Query Text"].as_str()?.to_owned();
    Some(Explained { statement, query_id: explained["Query Identifier"].as_i64(), nodes })
}

/// A node in the notation of the text format.
fn describe(node: &Json) -> Option<String> {
    let field = |name: &str| node[name].as_str();
    let kind = match (field("Node Type")?, field("Strategy")) {
        ("ModifyTable", _) => field("Operation")?,
        ("Aggregate", Some("Sorted")) => "GroupAggregate",
        ("Aggregate", Some("Hashed")) => "HashAggregate",
        ("Aggregate", Some("Mixed")) => "MixedAggregate",
        ("SetOp", Some("Hashed")) => "HashSetOp",
        (kind, _) => kind,
    };
    let mut words = Vec::from_iter(field("Partial Mode").filter(|mode| *mode != "Simple"));
    words.extend((node["Parallel Aware"] == true).then_some("Parallel"));
    match field("Join Type").filter(|join| *join != "Inner") {
        Some(join) => words.extend([kind.trim_end_matches(" Join"), join, "Join"]),
        None => words.push(kind),
    }
    words.extend(field("Command"));
    words.extend(field("Scan Direction").filter(|direction| *direction == "Backward"));
    let object = ["Relation Name", "Function Name", "CTE Name", "Alias"].into_iter().find_map(field);
    if let Some(index) = field("Index Name") {
        words.extend([if object.is_some() { "using" } else { "on" }, index]);
    }
    let qualified = field("Schema").into_iter().chain(object).collect::<Vec<_>>().join(".");
    if let Some(object) = object {
        words.extend(["on", qualified.as_str()]);
        words.extend(field("Alias").filter(|alias| *alias != object));
    }
    Some(words.join(" "))
}
