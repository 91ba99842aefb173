//! Remedies for syntax errors in a SELECT.

use super::names::pasted_character;
use super::words::{Words, is_typo};

/// Patterns at the position of an error, and their remedies. The first match applies.
#[rustfmt::skip]
const IDIOMS: &[(&str, &str)] = &[
    ("EVERY", "to repeat a query in `unum sql`, start with the interval: WATCH EVERY 5s SELECT …"),
    (", ,", "remove the extra comma"),
    ("SELECT|WHERE|HAVING|BY ,", "remove the comma after the keyword"),
    ("FILL (", "Unum does not fill gaps: remove FILL, and LEFT JOIN the result to buckets from WITH RECURSIVE, or in Grafana use $__timeGroup(time, '1m', 0)"),
    ("=|IN {|[", LIST),
    ("IN ( {", LIST),
    ("~ /", "match a regular expression with REGEXP 'pattern' or NOT REGEXP 'pattern', without slashes"),
    ("BY ASC|DESC", "put the direction after the column, as in ORDER BY a DESC"),
    ("WHERE|AND|OR AND|OR", "remove the extra AND or OR"),
    ("SELECT TOP", "use LIMIT n at the end of the query"),
    ("_ AS OF _", AS_OF),
    ("ON|FOR|AT NODE|NODES|TYPE|CLUSTER", "a cluster_ table has the rows of all nodes: choose some with WHERE node_id = '…' or node_type = '…'"),
    ("FOR SYSTEM_TIME", AS_OF),
    ("INTERVAL _", INTERVAL),
    ("INTERVAL ( _ )", INTERVAL),
    ("INTERVAL ( <number> _", INTERVAL),
    ("IN <string>|<number>", "put the list in parentheses, as in IN ('a', 'b')"),
    ("FILTER (", "use a conditional aggregate, such as SUM(IF(condition, 1, 0))"),
    ("INTO OUTFILE|DUMPFILE", "save a result with `unum sql --format csv -o FILE`"),
    (") , SELECT _", "remove the comma before SELECT, or put a subquery in parentheses"),
    (", FROM|WHERE|GROUP|ORDER|LIMIT|)|<end>", "remove the trailing comma"),
    ("SELECT FROM|<end>", "list the columns after SELECT, or use *"),
    ("=>|=<|===", "compare with =, <>, >= or <="),
    ("IS <string>|<number>", IS),
    ("IS NOT <string>|<number>", IS),
    ("BETWEEN _ TO|,|OR", "write BETWEEN low AND high"),
    ("CONTAINS|STARTS|STARTSWITH|MATCHES", "use LIKE '%text%' or REGEXP 'pattern'"),
    ("DESCENDING|ASCENDING", "use DESC or ASC"),
    ("( + )", "use LEFT JOIN … ON"),
    ("IN ( )", "list at least one value"),
    ("/ /", "start a comment with -- and a space"),
    ("TABLESAMPLE", "use ORDER BY RAND() LIMIT n"),
    ("GO SELECT|SHOW|<end>", "replace GO with a semicolon"),
    ("SORT BY", "use ORDER BY"),
    ("MINUS SELECT", "use EXCEPT"),
    ("CONNECT BY", "use WITH RECURSIVE"),
    ("<number> - <number> - <number>", QUOTE_TIME),
    (": <number>", QUOTE_TIME),
    ("<number> SECOND|SECONDS|MINUTE|MINUTES|HOUR|HOURS|DAY|DAYS", "write NOW() - INTERVAL 5 MINUTE, or a plain number in the column's unit"),
    ("<number> KB|MB|GB|TB|MS|S|SEC|MIN", "write a plain number in the column's unit (see SHOW FULL COLUMNS)"),
    (">|>=|<|<= <number> , <number>", "write a number without thousands separators, and with . before its fraction"),
    ("AND|OR =|<>|<|>|<=|>=|LIKE", "repeat the column in each condition, as in a > 1 AND a < 5"),
    ("OVER ORDER|PARTITION BY", "put the window in parentheses, as in OVER (ORDER BY a)"),
    ("COUNT DISTINCT", "write COUNT(DISTINCT column)"),
    ("<number> * *", "use POWER(base, exponent)"),
    ("OPTION ( _", "omit the query hint"),
    ("<number> <number>", "put a string or an address in single quotes, and a comma between numbers"),
    ("FROM|JOIN CLUSTER -", "write the table's name with underscores, as in cluster_processlist"),
    ("FROM _ >|>>", "a statement cannot redirect its result: in `unum sql`, run \\o FILE first, or pass -o FILE"),
    ("FROM|JOIN _ -|/", "use a table from SHOW TABLES, and choose a node with WHERE node_id = '…'"),
    ("$ {", "replace the template variable with its value, or define it in the Grafana dashboard"),
    (". <string>", "quote a name with backticks, because double quotes make a string"),
    ("WITH _ (|SELECT _", "write WITH name AS (SELECT …)"),
    ("LIMIT <number> %|PERCENT", "give LIMIT a number of rows"),
    ("PIVOT|UNPIVOT", "use GROUP BY with MAX(IF(name = 'x', value, NULL)) for each column"),
    ("[|{", "use JSON_EXTRACT(column, '$.name') for JSON, parentheses for a list, and backticks to quote a name"),
    ("%", "write a pattern in single quotes, a percentage as a plain number, and a parameter as ?"),
    ("\\", "backslash commands work only in a shell such as `unum sql`"),
];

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

pub(super) const PIPE: &str = "pipes work only in the operating system's shell, as in unum sql -e 'SQL' | grep";
const INTERVAL: &str = "write an interval as INTERVAL 5 MINUTE, without quotes and with a singular unit";
const LIST: &str =
    "write a string in single quotes and a list as IN ('a', 'b'); check that template variables expand to that";
const EXPANDED_STAR: &str = "if these are file names, the shell has expanded *: quote the statement, as in echo \"$sql\"; \
                             otherwise, put commas between columns";
const QUOTE_TIME: &str = "quote the time, as in '2026-03-01 12:00:00'";
const IS: &str = "compare values with = or <>, and use IS only with NULL, TRUE or FALSE";
const AS_OF: &str = "directly after the table, write AS OF TIMESTAMP NOW() - INTERVAL 1 HOUR, or AS OF SAMPLE id";

const KEYWORDS: [&str; 12] =
    ["SELECT", "FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "JOIN", "DISTINCT", "BETWEEN", "LIKE", "DESC"];

pub(super) fn remedy(words: &Words<'_>) -> String {
    let at = words.failed_at;
    if let Some(remedy) = rule_clause(words) {
        return remedy.to_owned();
    }
    // The quotes of ''a'' make an empty string, and those of '%'a'%' end the pattern early.
    let closes_early =
        |at| words.string(at).is_some_and(|text| matches!(text, "" | "%" | "^")) && words.is_attached(at + 1);
    let is_value = |at| words.name(at).is_some() || words.number(at).is_some();
    if at > 0 && closes_early(at - 1) && is_value(at) {
        return "the value is quoted twice: remove the quotes around its template variable or parameter, as in \
                IN ($node) or = %s"
            .to_owned();
    }
    // Such a word is read as a name, and the next one as its alias.
    let mut recent = at.saturating_sub(2)..=at;
    if let Some(remedy) = recent.find_map(|at| pasted_character(words.get(at)).or_else(|| missing_space(words, at))) {
        return remedy;
    }
    let is_extension = |at| words.matches(at, ". LOG|TOML|CSV|JSON|SQL|TXT|MD|SH|PY|CONF|YML|YAML");
    if !words.has_passed("FROM|INTO|>|>>") && (is_extension(at) || (words.name(at).is_some() && is_extension(at + 1))) {
        return EXPANDED_STAR.to_owned();
    }
    // The patterns for durations would match a valid interval that ends just before the error.
    let follows_interval = at >= 3 && words.matches(at - 3, "INTERVAL <number> SECOND|MINUTE|HOUR|DAY");
    let applies = |pattern: &str| words.failed_in(pattern) && !(follows_interval && words.matches(at - 2, pattern));
    if let Some((_, remedy)) = IDIOMS.iter().find(|(pattern, _)| applies(pattern)) {
        return (*remedy).to_owned();
    }
    // A misspelled keyword is often read as an alias, so parsing fails one word later.
    let mut suspects = [words.get(at), words.get(at.saturating_sub(1))].into_iter();
    if let Some(keyword) = suspects.find_map(|word| KEYWORDS.into_iter().find(|keyword| is_typo(word, keyword))) {
        return format!("did you mean {keyword}?");
    }
    let count = |symbol: &str| words.all.iter().filter(|word| *word == symbol).count();
    let construct = failed_construct(words);
    let form = construct.and_then(|start| form_at(words, start));
    let is_clause = construct
        .is_some_and(|start| words.matches(start, "SELECT|FROM|JOIN|USING|WHERE|HAVING|ON|GROUP|ORDER|LIMIT|OFFSET"));
    match words.get(at) {
        _ if count("(") > count(")") => "add the missing )",
        _ if count("(") < count(")") => "remove the extra ), or add the missing (",
        _ if count("CASE") > count("END") => "close each CASE with END",
        _ if let Some(form) = form.filter(|_| !is_clause) => return format!("write {form}"),
        // The parser reports no position for this mistake.
        "<end>" if lacks_join(words) => "write LEFT JOIN or RIGHT JOIN",
        "<end>" if let Some(form) = form => return format!("the statement is incomplete: write {form}"),
        "<end>" => "the statement is incomplete: finish its last clause",
        "GROUP" | "ORDER" if words.get(at + 1) != "BY" => {
            "write GROUP BY or ORDER BY, or put a reserved name in backticks"
        }
        "EXPLAIN" | "WATCH" => "move it before SELECT, or end the previous statement with a semicolon",
        "," if words.has_passed("WHERE") => "combine conditions with AND or OR, and list values with IN (a, b)",
        "JOIN" if words.get(at.saturating_sub(1)) == "OUTER" => "write LEFT JOIN or RIGHT JOIN",
        "ASC" | "DESC" if !words.has_passed("ORDER BY") => {
            "a direction belongs to ORDER BY, as in GROUP BY a ORDER BY a DESC"
        }
        "|" => PIPE,
        "UNION" | "EXCEPT" | "INTERSECT" => "move ORDER BY and LIMIT to the end, or put each SELECT in parentheses",
        "SELECT" | "SHOW" => "end the previous statement with a semicolon, or put a subquery in parentheses",
        "FROM" | "JOIN" | "WHERE" | "GROUP" | "HAVING" | "ORDER" | "LIMIT" | "BY" | "AND" => {
            "write each clause once, in the order SELECT, FROM, JOIN, WHERE, GROUP BY, HAVING, ORDER BY, LIMIT"
        }
        "-" | "." | "/" if words.get(at.saturating_sub(2)) == "AS" => "put an alias with punctuation in backticks",
        _ if words.get(at.saturating_sub(2)) == "AS" => {
            "add a comma before it, or put an alias of several words in backticks"
        }
        _ if let Some(form) = form => return format!("write {form}"),
        _ => "write a query as SELECT a, b FROM t WHERE condition (Unum uses MySQL's syntax, see docs/SQL.md)",
    }
    .to_owned()
}

/// The remedy for a keyword that is attached to another word, as when a program concatenates a query's lines.
fn missing_space(words: &Words<'_>, at: usize) -> Option<String> {
    if words.matches(at, "ORDERBY|GROUPBY") {
        return Some("add a space before BY".to_owned());
    }
    let typed = words.name(at).filter(|_| !words.matches(at, "<string>|<name>"))?;
    // The change of case tells `idAND` from `command`.
    let ends_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let mut keywords = KEYWORDS.into_iter().chain(["AND", "OR", "LEFT", "INNER", "UNION"]);
    let keyword = keywords.find(|keyword| typed.strip_suffix(keyword).is_some_and(|name| name.ends_with(ends_name)))?;
    Some(format!("add a space before {keyword}"))
}

/// The remedy for a clause of `CREATE RULE` that follows the rule's query.
fn rule_clause(words: &Words<'_>) -> Option<&'static str> {
    let is_rule = words.matches(0, "CREATE RULE") || words.matches(0, "CREATE OR REPLACE RULE");
    let clauses = ["FOR|EVERY", "HINT <string>", "SEVERITY INFO|WARNING|CRITICAL"];
    (is_rule && clauses.iter().any(|clause| words.failed_in(clause))).then_some(
        "the query must come last: move the rule's clauses before AS, as in CREATE RULE r SEVERITY WARNING FOR '5m' \
         HINT 'text' AS SELECT …",
    )
}

fn lacks_join(words: &Words<'_>) -> bool {
    (0..words.failed_at).any(|at| words.matches(at, "LEFT|RIGHT") && !words.matches(at + 1, "JOIN|OUTER|("))
}

fn form_at(words: &Words<'_>, at: usize) -> Option<&'static str> {
    let is_other_syntax =
        ["WITH ROLLUP|TIES|TIME|CHECK|(", "IF NOT|EXISTS"].iter().any(|other| words.matches(at, other));
    FORMS.iter().find(|(start, _)| !is_other_syntax && words.matches(at, start)).map(|(_, form)| *form)
}

/// The start of the misplaced construct at which parsing failed, or else of the innermost one that is still open.
fn failed_construct(words: &Words<'_>) -> Option<usize> {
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
