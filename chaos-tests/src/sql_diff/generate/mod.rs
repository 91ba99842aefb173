//! Random statement generation. The seed and the case number alone determine a case.
//!
//! - `functions` and `slots` list MySQL's functions and their possible arguments.
//! - `expression` nests functions. Cases target each function in turn, so all are covered.
//! - `select` generates full queries with joins, subqueries, grouping, windows and set operations.
//! - `patterns` expands a grammar of ordinary queries, such as ratios, pages and guarded expressions.
//! - `matrix` puts every type in every argument position of every function.

pub mod expression;
pub mod functions;
pub mod matrix;
mod patterns;
pub mod select;
pub mod slots;

use functions::{Class, FUNCTIONS, Function};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::case::{Case, Frame};
use super::tables;

/// The probability of repeating a statement with other literals, to test the plan cache. Higher for whole SELECTs,
/// which take longest to plan.
const REPEAT_EXPRESSION: f64 = 0.3;
const REPEAT_SELECT: f64 = 0.7;

/// The kind of case to generate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A single expression.
    Expression,
    /// A complete SELECT.
    Select,
    /// An ordinary query whose answer depends on one detail. Only MySQL can be its reference.
    Pattern,
    /// A pattern in syntax that MySQL lacks. Only DuckDB can be its reference.
    Extension,
}

/// Generates case `number`, sometimes followed by a copy with other literals. Run them in order.
pub fn cases(kind: Kind, seed: u64, number: u64) -> Vec<Case> {
    let mut random = StdRng::seed_from_u64(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ number);
    let case = match kind {
        Kind::Expression => expression(number, &mut random),
        Kind::Select => select::case(&mut random),
        Kind::Pattern => patterns::case("families", number, &mut random),
        Kind::Extension => patterns::case("extensions", number, &mut random),
    };
    let mut cases = vec![case];
    let kept = match kind {
        Kind::Expression | Kind::Pattern | Kind::Extension => REPEAT_EXPRESSION,
        Kind::Select => REPEAT_SELECT,
    };
    if random.random_bool(kept) {
        let again = cases[0].with_literals(&mut |_, letter| slots::of(letter).literal(&mut random));
        cases.push(again);
    }
    cases
}

fn expression(number: u64, random: &mut StdRng) -> Case {
    let judged = |function: &&Function| !matches!(function.class, Class::Out(_) | Class::Statement);
    let all: Vec<&'static Function> = FUNCTIONS.iter().filter(judged).collect();
    let function = all[number as usize % all.len()];
    let scope = expression::Scope::of(tables::MAIN, None);
    let depth = *[0, 0, 1, 1, 2].choose(random).expect("some depths");
    let frame = match function.class {
        Class::Aggregate => *[Frame::Groups, Frame::Groups, Frame::All].choose(random).expect("frames"),
        Class::Window => Frame::Rows,
        _ if function.gives == 'b' && random.random_bool(0.3) => Frame::Condition,
        _ if random.random_bool(0.2) => Frame::Nothing,
        _ => Frame::Rows,
    };
    let scope = if frame == Frame::Nothing { expression::Scope::default() } else { scope };
    Case::Expression { tree: expression::call(function, &scope, depth, random), frame, key: None }
}
