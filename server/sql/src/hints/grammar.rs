//! Diagnoses syntax errors that any of Unum's own statements can have: unquoted names and misplaced clauses.

use super::words::Words;

const PUNCTUATION: &str = "-|.|/|:";
const OPTIONS: &str = "DRY|CANARY|ROLLOUT|ENFORCE|WAIT";

/// The likely mistake in a statement with `head_words` leading keywords and the documented `usage`.
pub(super) fn diagnose(words: &Words<'_>, head_words: usize, usage: &str) -> Option<String> {
    let found = name(words, head_words).or_else(|| option(words)).map(str::to_owned);
    found.or_else(|| misplaced_keyword(words, usage)).or_else(|| name_with_spaces(words).map(str::to_owned))
}

/// Does not quote the name, which could be a password.
fn name(words: &Words<'_>, head_words: usize) -> Option<&'static str> {
    let at = words.failed_at;
    // In an expression, the punctuation is an operator.
    let in_expression = (head_words == 1 && words.matches(0, "SET|DO|UPDATE|EXPLAIN")) || words.has_passed("WHERE");
    if in_expression {
        return None;
    }
    let splits_name = |at| words.matches(at, PUNCTUATION) && words.is_attached(at) && words.is_attached(at + 1);
    let start = if splits_name(at) {
        at - 1
    } else if words.matches(at.checked_sub(1)?, "NODE|OF|RULE|BASELINE|VIEW|USER|ROLE|KIND|EVENT|LIKE|FROM|TO")
        && splits_name(at + 1)
    {
        at
    } else {
        return None;
    };
    let is_identifier = words.matches(0, "DESC|DESCRIBE|USE|WITH")
        || words.has_passed("VIEW|TABLE|TABLES|COLUMNS|HISTORY")
        || words.get(start).starts_with("CLUSTER_");
    Some(if is_identifier {
        "names of tables, views and columns have only letters, digits and _, as in long_queries"
    } else {
        "a name or value that contains punctuation needs single quotes around all of it, as in 'my-name'"
    })
}

fn name_with_spaces(words: &Words<'_>) -> Option<&'static str> {
    let at = words.failed_at;
    let is_split = words.get(0) == "CREATE"
        && words.matches(at.checked_sub(2)?, "RULE|VIEW|BASELINE")
        && words.get(at).starts_with(char::is_alphanumeric)
        && !words.matches(at, "ON|WHEN|WHERE|WITH|LEVEL|BETWEEN|NOT")
        && (1..=3).any(|offset| words.matches(at + offset, "SEVERITY|AS|FROM"));
    is_split.then_some("the name must be one word, as in long_queries")
}

/// The place of a configuration option.
fn option(words: &Words<'_>) -> Option<&'static str> {
    let at = words.failed_at;
    if !words.matches(0, "SET CONFIG") && !words.matches(0, "UPDATE CLUSTER_CONFIG") {
        let has_no_preview = words.matches(at, "DRY RUN") && words.get(1) != "CHANGE";
        return has_no_preview.then_some("this statement has no DRY RUN, and takes effect at once without it");
    }
    if words.matches(at, "BAKE|GUARD") {
        return Some("BAKE and then GUARD directly follow the stages, as in ROLLOUT 1, 100% BAKE 10m GUARD rule");
    }
    let is_early = (words.matches(at, OPTIONS) && !words.has_passed("="))
        || (words.matches(at, "WHERE|SET") && words.has_passed(OPTIONS));
    is_early.then_some("move options such as DRY RUN and CANARY to the end of the statement")
}

fn misplaced_keyword(words: &Words<'_>, usage: &str) -> Option<String> {
    let found = words.get(words.failed_at);
    // An example's query has keywords that the statement itself does not.
    let keyword = usage
        .split("(example")
        .next()?
        .split([' ', '[', ']'])
        .find(|word| *word == found && word.starts_with(char::is_uppercase))?;
    Some(format!("{keyword} is out of place, or something is missing before it: write the parts in the order shown"))
}
