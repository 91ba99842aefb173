//! `inspection.outdated_definitions`: the views and rules whose text would mean something else if it were stored now.

use sqlparser::tokenizer::Token;
use unum_catalog::tables::pushed_rows;
use unum_dialect::Dialect;
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::names::{HISTORY, INSPECTION, cluster_table};
use unum_proto::typed_rows;

use super::inspection::visible_rules;
use super::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(kind: &str, name: &str, differences: &[&str]) {}
    "kind": Text, "view or rule" => kind;
    "name": Text, "Its name" => name;
    "difference": Text, "What it does, unlike a new definition with the same text" => differences.join("; ");
}

pub(super) static TABLE: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "outdated_definitions",
    comment: "Views and custom rules that keep a meaning that their text would not have if you created them again",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(super) fn rows(view: &ReadContext) -> RowIter<'_> {
    let views = view.stored_views().map(|(name, stored)| ("view", name, stored.dialect, &stored.definition));
    let rules = visible_rules(view).filter(|(rule, _)| !rule.is_builtin);
    let rules = rules.map(|(_, rule)| ("rule", rule.name.as_str(), rule.dialect, &rule.select));

    let old = views.chain(rules).filter(|(_, _, dialect, _)| Dialect::of(*dialect) == Dialect::Original);
    Box::new(old.filter_map(|(kind, name, _, text)| {
        let differences = differences(text, |table| pushed_rows::table(&view.state, table).is_some());
        (!differences.is_empty()).then(|| row(kind, name, &differences))
    }))
}

/// The features of [`Dialect::Original`] that a text may use. It is not planned, because its tables may be missing.
fn differences(text: &str, is_pushed: impl Fn(&str) -> bool) -> Vec<&'static str> {
    let Ok(tokens) = Tokens::parse(text) else { return vec!["it cannot be parsed"] };
    let of_table = |token: &Token| {
        let Token::Word(word) = token else { return None };
        match word.value.to_lowercase().as_str() {
            "nodes" => Some("it includes removed nodes"),
            name if name == HISTORY || cluster_table(name).is_some_and(&is_pushed) => {
                Some("it includes the rows of stopped and down nodes")
            }
            _ => None,
        }
    };

    let mut differences = Vec::new();
    for token in tokens.all() {
        if let Some(difference) = Dialect::original_meaning(&token.token).or_else(|| of_table(&token.token))
            && !differences.contains(&difference)
        {
            differences.push(difference);
        }
    }
    differences
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_names_and_operators_count_as_differences() {
        for (text, expected) in [
            ("SELECT * FROM `cluster_queues` a JOIN unum.CLUSTER_QUEUES b", &["stopped and down"][..]),
            ("SELECT ANY_VALUE(id) FROM nodes WHERE a = 1 || b = 2", &["ANY_VALUE", "removed nodes", "||"]),
            ("SELECT ROW_COUNT(), FOUND_ROWS()", &["ROW_COUNT", "FOUND_ROWS"]),
            ("SELECT depth FROM history.queues", &["stopped and down"]),
            ("SELECT cluster_id, 'nodes || cluster_queues' FROM replicas -- ANY_VALUE", &[]),
        ] {
            let found = super::differences(text, |table| table == "queues");
            let is_expected = found.len() == expected.len() && found.iter().zip(expected).all(|(a, b)| a.contains(b));
            assert!(is_expected, "{text}: {found:?}");
        }
    }
}
