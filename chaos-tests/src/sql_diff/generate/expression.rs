//! Random expression generator, with enough type awareness that most expressions are meaningful.

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};

use super::functions::{Class, FUNCTIONS, Function};
use super::slots;
use crate::sql_diff::tables::Column;
use crate::sql_diff::tree::{NodeKind, Tree};

/// The probability that an argument has an arbitrary type.
const WILD: f64 = 0.12;

/// The probability that a leaf is a column, if one fits.
const COLUMN: f64 = 0.55;

/// The probability that a value is a nested call, while depth remains.
const NESTED: f64 = 0.4;

/// A column in scope.
#[derive(Debug, Clone)]
pub struct Named {
    /// The column reference as written in SQL.
    pub text: String,
    /// The column's definition.
    pub column: Column,
}

/// The columns that an expression may reference.
#[derive(Debug, Clone, Default)]
pub struct Scope(pub Vec<Named>);

impl Scope {
    /// A table's columns, qualified by `alias` if given.
    pub fn of(columns: &'static [Column], alias: Option<&str>) -> Self {
        let named = |column: &Column| Named {
            text: alias.map_or_else(|| column.name.to_owned(), |alias| format!("{alias}.{}", column.name)),
            column: *column,
        };
        Self(columns.iter().map(named).collect())
    }

    /// The union of two scopes.
    #[must_use]
    pub fn and(&self, other: &Self) -> Self {
        Self(self.0.iter().chain(&other.0).cloned().collect())
    }

    /// Picks a random column that fits the slot type `letter`, if any.
    pub fn column(&self, letter: char, random: &mut StdRng) -> Option<Tree> {
        let fitting = self.0.iter().filter(|named| named.column.letters.contains(letter));
        fitting.choose(random).map(|named| Tree::Column(named.text.clone(), named.column.name))
    }
}

/// Resolves the wildcard slot `x` to a random type.
fn any(letter: char, random: &mut StdRng) -> char {
    if letter == 'x' { *slots::ANY.choose(random).expect("some letters") } else { letter }
}

/// Generates a value for a slot, with calls nested up to `depth`.
pub fn value(letter: char, scope: &Scope, depth: usize, random: &mut StdRng) -> Tree {
    let letter = any(letter, random);
    let slot = slots::of(letter);
    let letter = match !slot.takes.is_empty() && random.random_bool(WILD) {
        true => *slots::TYPES.choose(random).expect("some letters"),
        false => letter,
    };
    let slot = slots::of(letter);
    if depth > 0 && !slot.takes.is_empty() && random.random_bool(NESTED) {
        let fits = |function: &&Function| {
            function.class == Class::Scalar && (slot.takes.contains(function.gives) || function.gives == 'x')
        };
        if let Some(function) = FUNCTIONS.iter().filter(fits).choose(random) {
            return call(function, scope, depth - 1, random);
        }
    }
    leaf(letter, scope, random)
}

/// Generates a column reference or a literal of the slot type `letter`.
pub fn leaf(letter: char, scope: &Scope, random: &mut StdRng) -> Tree {
    let letter = any(letter, random);
    let column = if random.random_bool(COLUMN) { scope.column(letter, random) } else { None };
    column.unwrap_or_else(|| Tree::Literal(slots::of(letter).literal(random), letter))
}

/// Generates a call of `function` with random arguments.
pub fn call(function: &'static Function, scope: &Scope, depth: usize, random: &mut StdRng) -> Tree {
    let form = function.forms.choose(random).expect("a function has forms");
    let values = letters(form).into_iter().map(|letter| value(letter, scope, depth, random)).collect();
    filled(function.name, form, values)
}

/// The slot types of a template's placeholders, in order.
pub fn letters(form: &str) -> Vec<char> {
    let ours = form.split(" => ").next().unwrap_or_default();
    ours.split('{').skip(1).filter_map(|rest| rest.chars().next()).collect()
}

/// Substitutes `values` for a template's placeholders.
pub fn filled(construct: &'static str, form: &'static str, values: Vec<Tree>) -> Tree {
    let (ours, theirs) = form.split_once(" => ").unwrap_or((form, form));
    let (our_words, their_words) = (words(ours), words(theirs));
    let in_order = letters(ours) == letters(theirs);
    let mut parts = Vec::new();
    if in_order {
        let mut values = values.into_iter();
        for (ours, theirs) in our_words.into_iter().zip(their_words) {
            parts.push(match ours == theirs {
                true => Tree::words(ours),
                false => Tree::Dialects(ours.into(), theirs.into()),
            });
            parts.extend(values.next());
        }
    } else {
        // The dialects order the arguments differently, so render each to fixed text.
        let text = |words: Vec<&str>, values: Vec<&Tree>, dialect| {
            let mut out = String::new();
            for (position, word) in words.iter().enumerate() {
                out.push_str(word);
                out.push_str(&values.get(position).map(|value| value.render(dialect)).unwrap_or_default());
            }
            out
        };
        use crate::sql_diff::tree::Dialect;
        let reversed = values.iter().rev().collect();
        parts.push(Tree::Dialects(
            text(our_words, values.iter().collect(), Dialect::Unum).into(),
            text(their_words, reversed, Dialect::MariaDb).into(),
        ));
    }
    Tree::Node(construct, NodeKind::Value, parts)
}

/// The SQL fragments between a template's placeholders.
fn words(form: &'static str) -> Vec<&'static str> {
    let mut words = Vec::new();
    let mut rest = form;
    while let Some((before, after)) = rest.split_once('{') {
        words.push(before);
        rest = after.split_once('}').map_or("", |(_, rest)| rest);
    }
    words.push(rest);
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql_diff::tree::Dialect;

    #[test]
    fn expression_template_renders_in_the_unum_and_mariadb_dialects() {
        let values = || vec![Tree::words("j"), Tree::words("'$.a'")];
        let tree = filled("->", "({j} -> {p}) => JSON_EXTRACT({j}, {p})", values());
        assert_eq!(tree.render(Dialect::Unum), "(j -> '$.a')");
        assert_eq!(tree.render(Dialect::MariaDb), "JSON_EXTRACT(j, '$.a')");
        let tree = filled("MEMBER OF", "({n} MEMBER OF ({j})) => F({j}, {n})", values());
        assert_eq!(tree.render(Dialect::Unum), "(j MEMBER OF ('$.a'))");
        assert_eq!(tree.render(Dialect::MariaDb), "F('$.a', j)");
    }

    #[test]
    fn function_templates_use_only_known_placeholders() {
        for form in FUNCTIONS.iter().flat_map(|function| function.forms) {
            for letter in letters(form) {
                let known = letter == 'x' || slots::SLOTS.iter().any(|slot| slot.letter == letter);
                assert!(known, "{form}: {letter}");
            }
            assert!(form.split(" => ").count() <= 2, "{form}");
        }
    }
}
