//! What each statement does to the rows, and how MySQL counts that.

use std::collections::BTreeSet;

use unum_dialect::value::Value;
use unum_proto::model::{PackedRows, Row};

use super::edit::{Edit, is_same};
use super::query::{Queries, Values};
use crate::statement::write::{Assignment, Fragment, NewRows, OnDuplicate, Operand, Selection};
use crate::tables::target::TargetRows;
use crate::{Error, ErrorKind};

/// A row's values, with `None` for `DEFAULT`.
type Cells = Vec<Option<Value<'static>>>;

fn expressions<'a>(operands: impl Iterator<Item = &'a Operand>) -> Vec<&'a Fragment> {
    operands.filter_map(|operand| if let Operand::Expression(tokens) = operand { Some(tokens) } else { None }).collect()
}

/// An operand's value. `computed` has those of the expressions, in order.
fn cell(operand: &Operand, computed: &mut impl Iterator<Item = Value<'static>>) -> Option<Value<'static>> {
    match operand {
        Operand::Default => None,
        Operand::Literal(value) => Some(value.clone()),
        Operand::Expression(_) => computed.next(),
    }
}

pub(super) async fn insert(
    edit: &mut Edit<'_>,
    queries: &mut Queries<'_>,
    columns: Option<&[String]>,
    rows: &NewRows,
    on_duplicate: &OnDuplicate,
) -> Result<(), Error> {
    let rows = new_rows(edit, queries, columns, rows).await?;
    match on_duplicate {
        OnDuplicate::Update(assignments) => return upsert(edit, queries, rows, assignments).await,
        OnDuplicate::Overwrite => edit.remove_all(),
        OnDuplicate::Fail | OnDuplicate::Ignore | OnDuplicate::Replace => {}
    }
    for row in rows {
        match (on_duplicate, edit.get(&edit.key_of(&row))) {
            (OnDuplicate::Ignore, Some(_)) => {}
            (OnDuplicate::Replace, Some(stored)) => {
                edit.count(if is_same(&stored, &row) { 1 } else { 2 });
                edit.put(row)?;
            }
            _ => {
                edit.count(1);
                edit.put_new(row)?;
            }
        }
    }
    if matches!(on_duplicate, OnDuplicate::Overwrite) {
        edit.count_differences();
    }
    Ok(())
}

/// Evaluates the rows of an `INSERT`, and completes them with the defaults.
async fn new_rows(
    edit: &Edit<'_>,
    queries: &mut Queries<'_>,
    columns: Option<&[String]>,
    rows: &NewRows,
) -> Result<Vec<Row>, Error> {
    let width = edit.definition.columns.len();
    let positions = columns.map_or_else(|| Ok((0..width).collect()), |names| edit.positions(names.iter()))?;
    let check_count = |values: usize| {
        if values == positions.len() {
            return Ok(());
        }
        let why = format!("a row has {values} values for {} columns of {}", positions.len(), edit.name);
        Err(Error::Wrong(ErrorKind::ValueCount, why))
    };

    let rows: Vec<Cells> = match rows {
        NewRows::Select(query) => {
            let (values, rows) = queries.run(query.clone(), None).await?;
            check_count(values)?;
            rows.into_iter().map(|row| row.into_iter().map(Some).collect()).collect()
        }
        NewRows::Values(rows) => {
            // `VALUES ()` is a row of defaults.
            if columns.is_some() || rows.iter().any(|row| !row.is_empty()) {
                rows.iter().try_for_each(|row| check_count(row.len()))?;
            }
            let mut computed = queries.constants(&expressions(rows.iter().flatten())).await?.into_iter();
            rows.iter().map(|row| row.iter().map(|operand| cell(operand, &mut computed)).collect()).collect()
        }
    };

    let sources = Vec::from_iter((0..width).map(|position| positions.iter().position(|own| *own == position)));
    let complete = |(index, cells): (usize, &Cells)| {
        let value = |position: usize| sources[position].and_then(|at| cells.get(at)?.as_ref());
        let row = (0..width).map(|position| edit.cell(position, value(position))).collect::<Result<Row, _>>();
        row.map_err(|error| match error {
            Error::Wrong(kind, why) if rows.len() > 1 => Error::Wrong(kind, format!("row {}: {why}", index + 1)),
            other => other,
        })
    };
    rows.iter().enumerate().map(complete).collect()
}

/// `ON DUPLICATE KEY UPDATE`. One query computes many updates, but a repeated key must see the one before it.
async fn upsert(
    edit: &mut Edit<'_>,
    queries: &mut Queries<'_>,
    rows: Vec<Row>,
    assignments: &[Assignment],
) -> Result<(), Error> {
    let (mut keys, mut stored, mut incoming) = (BTreeSet::new(), Vec::new(), Vec::new());
    for row in rows {
        let key = edit.key_of(&row);
        if keys.contains(&key) {
            update_duplicates(edit, queries, (std::mem::take(&mut stored), std::mem::take(&mut incoming)), assignments)
                .await?;
            keys.clear();
        }
        if let Some(duplicate) = edit.get(&key) {
            keys.insert(key);
            stored.push(duplicate);
            incoming.push(row);
        } else {
            edit.count(1);
            edit.put(row)?;
        }
    }
    // Run even without duplicates, so that a mistake in the clause does not wait for the first one.
    update_duplicates(edit, queries, (stored, incoming), assignments).await
}

async fn update_duplicates(
    edit: &mut Edit<'_>,
    queries: &mut Queries<'_>,
    (stored, incoming): (Vec<Row>, Vec<Row>),
    assignments: &[Assignment],
) -> Result<(), Error> {
    let positions = edit.positions(assignments.iter().map(|assignment| &assignment.column))?;
    let rows =
        TargetRows::Duplicates { stored: PackedRows::trimmed(&stored), incoming: PackedRows::trimmed(&incoming) };
    let expressions = expressions(assignments.iter().map(|assignment| &assignment.value));
    let selection = Selection { alias: edit.name.to_string(), ..Selection::default() };

    for (index, computed) in queries.selected(edit.target(rows), &expressions, &selection).await? {
        let row = assigned(edit, stored[index].clone(), &positions, assignments, computed)?;
        if edit.key_of(&row) != edit.key_of(&stored[index]) {
            return Err(Error::Invalid("ON DUPLICATE KEY UPDATE cannot change the primary key; use UPDATE".into()));
        }
        edit.count(if is_same(&stored[index], &row) { 0 } else { 2 });
        edit.put(row)?;
    }
    Ok(())
}

/// A row after the assignments to the columns at `positions`.
fn assigned(
    edit: &Edit<'_>,
    mut row: Row,
    positions: &[usize],
    assignments: &[Assignment],
    computed: Values,
) -> Result<Row, Error> {
    let mut computed = computed.into_iter();
    for (position, assignment) in positions.iter().zip(assignments) {
        row[*position] = edit.cell(*position, cell(&assignment.value, &mut computed).as_ref())?;
    }
    Ok(row)
}

pub(super) async fn update(
    edit: &mut Edit<'_>,
    queries: &mut Queries<'_>,
    assignments: &[Assignment],
    selection: &Selection,
) -> Result<(), Error> {
    let positions = edit.positions(assignments.iter().map(|assignment| &assignment.column))?;
    let expressions = expressions(assignments.iter().map(|assignment| &assignment.value));
    for (position, computed) in queries.selected(edit.stored_rows(selection), &expressions, selection).await? {
        let stored = edit.stored_row(position);
        let row = assigned(edit, stored.clone(), &positions, assignments, computed)?;
        edit.count((!is_same(&stored, &row)).into());
        edit.remove_stored(position);
        edit.put_new(row)?;
    }
    Ok(())
}

pub(super) async fn delete(edit: &mut Edit<'_>, queries: &mut Queries<'_>, selection: &Selection) -> Result<(), Error> {
    for (position, _) in queries.selected(edit.stored_rows(selection), &[], selection).await? {
        edit.count(1);
        edit.remove_stored(position);
    }
    Ok(())
}
