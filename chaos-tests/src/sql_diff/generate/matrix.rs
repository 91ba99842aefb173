//! Generator of the type matrix: every type in every argument position of every function.

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::expression::{Scope, filled, leaf, letters};
use super::functions::{Class, FUNCTIONS, Function};
use super::slots;
use crate::sql_diff::case::{Case, Frame};
use crate::sql_diff::tables;

/// One combination of function, argument position and argument type.
#[derive(Debug)]
pub struct Cell {
    pub function: &'static Function,
    /// The index of the function's form.
    pub form: usize,
    /// The index of the varied argument, or `None` if the form has no arguments.
    pub argument: Option<usize>,
    /// The slot type of the varied argument.
    pub letter: char,
    /// The generated case.
    pub case: Case,
}

/// Generates all cells, ordered by function.
pub fn cells(seed: u64) -> Vec<Cell> {
    let mut random = StdRng::seed_from_u64(seed);
    let scope = Scope::of(tables::MAIN, None);
    let mut cells = Vec::new();
    for function in FUNCTIONS.iter().filter(|function| !matches!(function.class, Class::Out(_) | Class::Statement)) {
        let frame = if function.class == Class::Aggregate { Frame::Groups } else { Frame::Rows };
        for (form, text) in function.forms.iter().enumerate() {
            let wanted = letters(text);
            let mut add = |argument: Option<usize>, letter: char| {
                let values = wanted.iter().enumerate().map(|(position, own)| match Some(position) == argument {
                    true => scope.column(letter, &mut random).unwrap_or_else(|| leaf(letter, &scope, &mut random)),
                    false => leaf(*own, &scope, &mut random),
                });
                let tree = filled(function.name, text, values.collect());
                cells.push(Cell {
                    function,
                    form,
                    argument,
                    letter,
                    case: Case::Expression { tree, frame, key: None },
                });
            };
            match wanted.is_empty() {
                true => add(None, '0'),
                false => {
                    for argument in 0..wanted.len() {
                        slots::TYPES.iter().for_each(|letter| add(Some(argument), *letter));
                    }
                }
            }
        }
    }
    cells
}
