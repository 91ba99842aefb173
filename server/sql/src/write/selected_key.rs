//! Finds the only key that a condition admits, so that a write to one row need not read the others.
//!
//! The whole condition is still evaluated on that row.

use sqlparser::tokenizer::Token;
use unum_catalog::tables::operator::{Key, data_type};
use unum_dialect::functions::zone::Zone;
use unum_dialect::syntax::is_word;
use unum_dialect::value::Value as SqlValue;
use unum_dialect::value::stored::{leading_literal, store};
use unum_proto::model::{DataType, Value};
use unum_proto::stored::{OperatorColumn, OperatorTable};

use crate::statement::write::Selection;

/// The key, if the condition is a conjunction that equates each of the columns at `key` with a constant.
pub(super) fn selected_key(table: &OperatorTable, key: &[usize], selection: &Selection) -> Option<Key> {
    let tokens = Vec::from_iter(selection.condition.as_ref()?.iter().map(|token| &token.token));
    let conjuncts = conjuncts(&tokens)?;

    let mut row = vec![Value::Null; table.columns.len()];
    for position in key {
        let column = &table.columns[*position];
        row[*position] = conjuncts.iter().find_map(|conjunct| equated(conjunct, &selection.alias, column))?;
    }
    Some(Key::of(&row, key))
}

/// Splits a condition at each `AND` outside parentheses. Returns `None` if one might not be its outermost operator.
fn conjuncts<'a>(tokens: &'a [&'a Token]) -> Option<Vec<&'a [&'a Token]>> {
    let (mut conjuncts, mut start, mut depth) = (Vec::new(), 0, 0_i32);
    for (at, token) in tokens.iter().enumerate() {
        match token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ if depth > 0 => {}
            Token::StringConcat | Token::Assignment => return None,
            _ if is_word(token, &["OR", "XOR", "BETWEEN", "CASE"]) => return None,
            _ if is_word(token, &["AND"]) => {
                conjuncts.push(&tokens[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    conjuncts.push(&tokens[start..]);
    Some(conjuncts)
}

/// The value in `column = constant`, if the comparison converts neither side.
fn equated(conjunct: &[&Token], table: &str, column: &OperatorColumn) -> Option<Value> {
    let is_name =
        |token: &Token, name: &str| matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(name));
    let unqualified = match conjunct {
        [qualifier, Token::Period, rest @ ..] if is_name(qualifier, table) => rest,
        _ => conjunct,
    };
    let [name, Token::Eq, constant @ ..] = unqualified else { return None };
    let (value, count) = leading_literal(constant)?;
    if !is_name(name, &column.name) || leading_literal(&[name]).is_some() || count != constant.len() {
        return None;
    }

    match (data_type(column), &value) {
        (DataType::Int64 | DataType::UInt64, SqlValue::Decimal(_)) | (DataType::Text, SqlValue::Text(_)) => {
            store(&value, column, Zone::Fixed(0)).ok()
        }
        _ => None,
    }
}
