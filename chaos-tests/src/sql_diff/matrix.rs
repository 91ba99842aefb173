//! Type matrix runner: exhaustively compares the argument types that each function accepts in Unum and MariaDB.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use futures::stream::{self, StreamExt, TryStreamExt};

use super::campaign::judge_all;
use super::compare::Verdict;
use super::differences;
use super::generate::functions::{Class, FUNCTIONS};
use super::generate::matrix::{Cell, cells};
use super::generate::slots::{self, TYPES};
use super::runner::{IN_FLIGHT, Runner};

/// The results of the function-by-type matrix.
#[derive(Debug)]
pub struct Matrix {
    /// One line per argument, with a symbol for each type.
    pub text: String,
    /// Cell counts by symbol.
    pub counts: BTreeMap<char, usize>,
}

/// Explains the symbols in the matrix.
const LEGEND: &str = "= same  2 both refuse  x refused by Unum only  + answered by Unum only  ~ another shape  W wrong  \
                      ! broken  t late  ? undecided  L listed";

fn sign(cell: &Cell, verdict: &Verdict) -> char {
    if differences::listed(&cell.case, verdict).is_some() {
        return 'L';
    }
    match verdict {
        Verdict::Same | Verdict::MatchesMySql => '=',
        Verdict::BothRefuse => '2',
        Verdict::UnumRefuses(_) => 'x',
        Verdict::UnumOnly(_) => '+',
        Verdict::Shape(_) => '~',
        Verdict::Wrong(_) => 'W',
        Verdict::Broken(_) => '!',
        Verdict::TimedOut => 't',
        Verdict::Undecided => '?',
    }
}

/// Runs every cell on both databases.
pub async fn run(runner: &Runner, seed: u64) -> anyhow::Result<Matrix> {
    let judged = |cell: Cell| async move {
        let verdict = runner.judge(&cell.case).await?;
        anyhow::Ok((sign(&cell, &verdict), cell))
    };
    let judged: Vec<(char, Cell)> = stream::iter(cells(seed)).map(judged).buffered(IN_FLIGHT).try_collect().await?;
    let mut counts = BTreeMap::new();
    let mut lines: Vec<(String, BTreeMap<char, char>)> = Vec::new();
    for (sign, cell) in &judged {
        *counts.entry(*sign).or_default() += 1;
        let form = cell.function.forms[cell.form];
        let line = match cell.argument {
            Some(argument) => format!("{form}  argument {}", argument + 1),
            None => form.to_owned(),
        };
        match lines.last_mut().filter(|(last, _)| *last == line) {
            Some((_, signs)) => signs.insert(cell.letter, *sign),
            None => {
                lines.push((line, BTreeMap::from([(cell.letter, *sign)])));
                None
            }
        };
    }
    let mut text = format!("{LEGEND}\n");
    let names: Vec<String> = TYPES.iter().map(|letter| format!("{letter} {}", slots::of(*letter).name)).collect();
    let _ = writeln!(text, "{}\n{}", names.join(", "), TYPES.iter().collect::<String>());
    for (line, signs) in &lines {
        let shown: String = match signs.len() {
            1 => signs.values().collect(),
            _ => TYPES.iter().map(|letter| signs.get(letter).copied().unwrap_or(' ')).collect(),
        };
        let _ = writeln!(text, "{shown:width$}  {line}", width = TYPES.len());
    }
    // Append a detailed report of the mismatched cells.
    let is_same = |sign: &char| matches!(sign, '=' | '2');
    let failing = judged.into_iter().filter(|(sign, _)| !is_same(sign)).map(|(_, cell)| vec![cell.case]).collect();
    let report = judge_all(runner, failing).await?;
    let _ = writeln!(text, "\nof the cells that are not the same: {}", report.text());
    let _ = writeln!(text, "not compared:");
    for function in FUNCTIONS {
        if let Class::Out(why) = function.class {
            let _ = writeln!(text, "  {}: {why}", function.name);
        }
    }
    Ok(Matrix { text, counts })
}

impl Matrix {
    /// A one-line summary of the counts.
    pub fn summary(&self) -> String {
        let total: usize = self.counts.values().sum();
        let each: Vec<String> = self.counts.iter().map(|(sign, count)| format!("{count} {sign}")).collect();
        format!("{total} cells: {}, 0 empty   ({LEGEND})", each.join(", "))
    }

    /// The number of cells with a wrong result or an internal error.
    pub fn broken(&self) -> usize {
        ['W', '!'].iter().filter_map(|sign| self.counts.get(sign)).sum()
    }
}
