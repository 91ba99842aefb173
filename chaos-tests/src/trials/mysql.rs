//! Differential SQL trial against MySQL, MariaDB and DuckDB; see `sql_diff`.
//!
//! CI runs 1,000 statements of each kind, some of them twice. `unum-trial judge` runs any number and reports failures
//! by construct.

use super::trial::{Trial, cannot_run, case};
use crate::harness::host::print_line;
use crate::sql_diff;
use crate::sql_diff::generate::Kind;
use crate::sql_diff::runner::{Reference, Runner};
use crate::sql_diff::{Options, mariadb};
use crate::violation::Violation;

pub(super) const TRIAL: Trial = Trial {
    name: "mysql",
    about: "SQL results match MySQL's (mysqld, mariadbd)",
    cases: &[
        case!(Area 280 expressions_on_one_node),
        case!(Area 280 selects_on_three_nodes),
        case!(Area 280 patterns_on_three_nodes),
        case!(Area 280 extensions_on_three_nodes),
        case!(Manual 1200 expressions_on_three_nodes),
        case!(Manual 1200 selects_on_one_node),
        case!(Manual 36000 many_expressions),
        case!(Manual 36000 many_selects),
    ],
};

const SLICE: usize = 1000;
const MANY: usize = 100_000;

/// The maximum number of statements per thousand that only Unum rejects, excluding `sql_diff::differences`.
const REFUSED_MAX: usize = 10;

async fn agree(kind: Kind, cases: usize, nodes: usize, seed: u64) -> anyhow::Result<()> {
    cannot_run(mariadb::unavailable())?;
    let mut runner = Runner::open("unumd", nodes).await?;
    match kind {
        Kind::Expression | Kind::Select => runner.start_mysql(Reference::MariaDb, nodes).await?,
        Kind::Pattern => runner.start_mysql(Reference::MySql, nodes).await?,
        Kind::Extension => runner.start_duckdb().await?,
    }
    let report = sql_diff::run(&runner, &Options { cases, seed, kind }).await?;
    let counts = &report.counts;
    print_line(&counts.to_string());
    let is_at_most = |count: usize, of_a_thousand: usize| count * 1000 <= of_a_thousand * counts.total();
    let refused = counts.unum_refuses + counts.late;
    let is_kept = counts.wrong + counts.broken == 0
        && match kind {
            Kind::Pattern => refused + counts.shape + counts.listed == 0,
            Kind::Extension => counts.same == counts.total(),
            Kind::Expression | Kind::Select => is_at_most(refused, REFUSED_MAX),
        };
    Violation::WrongRows.ensure(is_kept, || report.text())
}

async fn expressions_on_one_node(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Expression, SLICE, 1, seed).await
}

async fn selects_on_three_nodes(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Select, SLICE, 3, seed).await
}

async fn patterns_on_three_nodes(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Pattern, SLICE, 3, seed).await
}

async fn extensions_on_three_nodes(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Extension, SLICE, 3, seed).await
}

async fn expressions_on_three_nodes(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Expression, SLICE, 3, seed).await
}

async fn selects_on_one_node(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Select, SLICE, 1, seed).await
}

async fn many_expressions(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Expression, MANY, 3, seed).await
}

async fn many_selects(seed: u64) -> anyhow::Result<()> {
    agree(Kind::Select, MANY, 3, seed).await
}
