//! The statement tree, which is built by the generator, rendered for each database and reduced by the shrinker.
//!
//! It models only which parts of a statement are values, optional or lists.

use std::borrow::Cow;

/// The SQL dialect to render.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// MySQL syntax, which Unum accepts.
    Unum,
    /// MariaDB's equivalent, where it lacks the MySQL syntax.
    MariaDb,
}

/// How the shrinker may reduce a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeKind {
    /// An expression, replaceable by another.
    Value,
    /// A removable part.
    Optional,
    /// A list with this separator and minimum length.
    List(&'static str, usize),
    /// A SELECT, replaceable by another.
    Query,
    /// Only its parts may change.
    Plain,
}

/// A statement, or a part of one.
#[derive(Debug, Clone)]
pub enum Tree {
    /// SQL text that is the same in both dialects.
    Words(Cow<'static, str>),
    /// SQL text for Unum and for MariaDB.
    Dialects(Cow<'static, str>, Cow<'static, str>),
    /// A literal and its slot type.
    Literal(Cow<'static, str>, char),
    /// A column reference as written, and its unqualified name.
    Column(String, &'static str),
    /// A named construct, such as a function, operator or clause, and its children.
    Node(&'static str, NodeKind, Vec<Tree>),
}

impl Tree {
    /// SQL text that is the same in both dialects.
    pub fn words(words: impl Into<Cow<'static, str>>) -> Self {
        Self::Words(words.into())
    }

    /// Renders the tree as SQL.
    pub fn render(&self, dialect: Dialect) -> String {
        let mut out = String::new();
        self.write(dialect, &mut out);
        out
    }

    fn write(&self, dialect: Dialect, out: &mut String) {
        match self {
            Self::Words(words) => out.push_str(words),
            Self::Dialects(unum, mariadb) => out.push_str(if dialect == Dialect::Unum { unum } else { mariadb }),
            // MySQL treats `x'…'` and `0x…` alike. MariaDB reads only `0x…` as a number in numeric contexts.
            Self::Literal(text, _) if dialect == Dialect::MariaDb && text.starts_with("x'") && text.len() > 3 => {
                out.push_str(&text.replacen("x'", "0x", 1).replace('\'', ""));
            }
            Self::Literal(text, _) => out.push_str(text),
            Self::Column(text, _) => out.push_str(text),
            Self::Node(_, sort, parts) => {
                for (position, part) in parts.iter().enumerate() {
                    if let (NodeKind::List(separator, _), true) = (sort, position > 0) {
                        out.push_str(separator);
                    }
                    part.write(dialect, out);
                }
            }
        }
    }

    /// Whether the tree is an expression.
    pub fn is_value(&self) -> bool {
        matches!(self, Self::Literal(..) | Self::Column(..) | Self::Node(_, NodeKind::Value, _))
    }

    /// The size measure that shrinking minimizes.
    pub fn weight(&self) -> usize {
        match self {
            Self::Words(words) => usize::from(!words.is_empty()),
            Self::Dialects(..) => 1,
            Self::Literal(text, _) => 1 + text.len().min(40),
            // Prefer literals, because a failure that needs no table is easier to diagnose.
            Self::Column(..) => 60,
            Self::Node(_, _, parts) => 3 + parts.iter().map(Self::weight).sum::<usize>(),
        }
    }

    /// The distinct constructs, in preorder.
    pub fn constructs(&self) -> Vec<&'static str> {
        fn collect(tree: &Tree, found: &mut Vec<&'static str>) {
            if let Tree::Node(construct, _, parts) = tree {
                if !construct.is_empty() && !found.contains(construct) {
                    found.push(construct);
                }
                parts.iter().for_each(|part| collect(part, found));
            }
        }
        let mut found = Vec::new();
        collect(self, &mut found);
        found
    }

    /// Counts the occurrences of constructs that match `predicate`.
    pub fn count(&self, predicate: &impl Fn(&str) -> bool) -> usize {
        match self {
            Self::Node(construct, _, parts) => {
                let inside: usize = parts.iter().map(|part| part.count(predicate)).sum();
                inside + usize::from(!construct.is_empty() && predicate(construct))
            }
            _ => 0,
        }
    }

    /// Whether any literal matches `predicate`.
    pub fn any_literal(&self, predicate: &impl Fn(&str) -> bool) -> bool {
        match self {
            Self::Literal(text, _) => predicate(text),
            Self::Node(_, _, parts) => parts.iter().any(|part| part.any_literal(predicate)),
            _ => false,
        }
    }

    /// Whether the tree references `column`.
    pub fn names(&self, column: &str) -> bool {
        match self {
            Self::Column(_, name) => *name == column,
            Self::Node(_, _, parts) => parts.iter().any(|part| part.names(column)),
            _ => false,
        }
    }

    /// Whether the tree references any column.
    pub fn has_columns(&self) -> bool {
        match self {
            Self::Column(..) => true,
            Self::Node(_, _, parts) => parts.iter().any(Self::has_columns),
            _ => false,
        }
    }

    /// A copy with each literal replaced by the result of `other`.
    #[must_use]
    pub fn with_literals(&self, other: &mut impl FnMut(&str, char) -> Cow<'static, str>) -> Self {
        match self {
            Self::Literal(text, slot) => Self::Literal(other(text, *slot), *slot),
            Self::Node(construct, sort, parts) => {
                Self::Node(construct, *sort, parts.iter().map(|part| part.with_literals(other)).collect())
            }
            other => other.clone(),
        }
    }
}
