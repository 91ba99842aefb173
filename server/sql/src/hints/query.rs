//! Remedies for syntax errors in a SELECT.

use super::words::{Words, is_typo};

/// Keywords that start a clause or an expression, and its syntax.
#[rustfmt::skip]
const FORMS: &[(&str, &str)] = &[
    ("WITH", "WITH once, before the main SELECT, with commas between its queries: WITH a AS (SELECT …), b AS (SELECT …) SELECT …"),
    ("UNION|EXCEPT|INTERSECT", "a whole query on each side, as in SELECT a FROM t UNION [ALL] SELECT a FROM u"),
    ("BETWEEN", "a BETWEEN low AND high"),
    ("IN", "a IN ('x', 'y') or a IN (SELECT b FROM t)"),
    ("EXISTS", "EXISTS (SELECT 1 FROM t WHERE condition)"),
    ("SELECT", "SELECT a, b AS name FROM t, with commas between columns and quotes around strings"),
    ("FROM|JOIN", "FROM t [JOIN u ON t.a = u.b] [WHERE condition]"),
    ("USING", "USING (column)"),
    ("WHERE|HAVING|ON", "conditions such as a = 'x', a <> 1, a [NOT] IN (1, 2), a [NOT] LIKE 'x%' or a IS [NOT] NULL, joined by AND or OR"),
    ("OVER", "function(…) OVER (PARTITION BY a ORDER BY b [ROWS BETWEEN 2 PRECEDING AND CURRENT ROW])"),
    ("GROUP BY", "GROUP BY a, b [HAVING condition]"),
    ("ORDER BY", "ORDER BY a DESC, b [LIMIT 10]"),
    ("LIMIT|OFFSET", "LIMIT 10 [OFFSET 20]"),
    ("CASE|IF", "CASE WHEN condition THEN a ELSE b END, or IF(condition, a, b)"),
    ("CAST|CONVERT (", "CAST(value AS type)"),
    ("EXTRACT (", "EXTRACT(HOUR FROM time)"),
    ("GROUP_CONCAT (", "GROUP_CONCAT(a ORDER BY b SEPARATOR ',')"),
];

/// Keywords whose form applies only inside the parentheses that follow them.
const CALLS: &str = "OVER|IF|CAST|CONVERT|EXTRACT|GROUP_CONCAT|IN|EXISTS (";

const KEYWORDS: [&str; 12] =
    ["SELECT", "FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "JOIN", "DISTINCT", "BETWEEN", "LIKE", "DESC"];

/// Suggests a misspelled keyword, or shows the syntax of the construct in which parsing failed.
pub(super) fn remedy(words: &Words) -> String {
    let at = words.failed_at;
    // A misspelled keyword is often read as an alias, so parsing fails one word later.
    let mut suspects = [words.get(at), words.get(at.saturating_sub(1))].into_iter();
    if let Some(keyword) = suspects.find_map(|word| KEYWORDS.into_iter().find(|keyword| is_typo(word, keyword))) {
        return format!("did you mean {keyword}?");
    }
    match failed_construct(words).and_then(|start| form_at(words, start)) {
        Some(form) => format!("write {form}"),
        None => {
            "write a query as SELECT a, b FROM t WHERE condition (Unum uses MySQL's syntax, see docs/SQL.md)".into()
        }
    }
}

fn form_at(words: &Words, at: usize) -> Option<&'static str> {
    let is_other_syntax =
        ["WITH ROLLUP|TIES|TIME|CHECK|(", "IF NOT|EXISTS"].iter().any(|other| words.matches(at, other));
    FORMS.iter().find(|(start, _)| !is_other_syntax && words.matches(at, start)).map(|(_, form)| *form)
}

/// The start of the misplaced construct at which parsing failed, or else of the innermost one that is still open.
fn failed_construct(words: &Words) -> Option<usize> {
    let start = |at| form_at(words, at).map(|_| at);
    if words.matches(words.failed_at, "WITH|OVER") && start(words.failed_at).is_some() {
        return Some(words.failed_at);
    }
    // The construct at each level of nesting.
    let mut open = vec![None];
    for at in 0..words.failed_at {
        let is_in = |keywords| open.last().copied().flatten().is_some_and(|start| words.matches(start, keywords));
        match words.get(at) {
            "(" => open.push(at.checked_sub(1).and_then(start)),
            "CASE" => open.push(Some(at)),
            "BETWEEN" if !is_in("OVER") => open.push(Some(at)),
            "AND" if is_in("BETWEEN") => open.truncate(open.len() - 1),
            ")" | "END" if open.len() > 1 => open.truncate(open.len() - 1),
            // These calls have keywords of their own, such as ORDER BY and FROM.
            _ if is_in("OVER|EXTRACT|GROUP_CONCAT (") || words.matches(at, CALLS) => {}
            // Without parentheses, these end after one word, as in OVER w.
            "OVER" | "IN" | "EXISTS" if at + 1 < words.failed_at => {}
            _ if start(at).is_some() => *open.last_mut()? = Some(at),
            _ => {}
        }
    }
    open.into_iter().flatten().next_back()
}
