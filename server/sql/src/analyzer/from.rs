//! Binds a FROM clause: collects its tables and columns, and turns NATURAL and USING joins into ON conditions.
//!
//! NATURAL JOIN ignores the provenance columns that the catalog adds to every table.

use sqlparser::ast::{
    Expr, Join, JoinConstraint, JoinOperator, ObjectName, TableAlias, TableFactor, TableWithJoins, Value,
};
use unum_dialect::error_messages::RENAMED;
use unum_dialect::expr;
use unum_dialect::json_table::column_names;
use unum_dialect::operator::{Binary, Operator};
use unum_dialect::query_rewrites::select::name;

use super::Columns;
use super::bind::Binder;
use super::scope::{Column, Scope, Table, qualified, renamed};
use super::walk::{alias_of, lower};
use crate::Error;

/// The name of a derived table that has no alias.
const UNNAMED: &str = "derived";

impl Binder<'_> {
    /// Returns the scope of a SELECT with this FROM clause.
    pub(super) fn from(&mut self, from: &mut [TableWithJoins]) -> Result<Scope, Error> {
        let enclosing = self.tables.len();
        let mut scope = Scope::default();
        for table in from {
            let joined = self.joins(table, enclosing, &mut scope)?;
            scope.extend(joined);
        }
        Ok(scope)
    }

    /// `enclosing` is the number of entries in `self.tables` that belong to enclosing queries. `preceding` has the
    /// tables before the last comma.
    fn joins(&mut self, table: &mut TableWithJoins, enclosing: usize, preceding: &mut Scope) -> Result<Scope, Error> {
        self.document(&mut table.relation, preceding, &mut Scope::default())?;
        let mut scope = self.factor(&mut table.relation, enclosing)?;
        for join in &mut table.joins {
            self.document(&mut join.relation, preceding, &mut scope)?;
            let mut right = self.factor(&mut join.relation, enclosing)?;
            if let Some(names) = shared_names(join, &scope.columns, &right.columns) {
                share(join, &names, &mut scope, &mut right)?;
                scope.extend(right);
                continue;
            }
            scope.extend(right);
            if let Some(JoinConstraint::On(condition)) = expr::constraint(&mut join.join_operator) {
                scope = self.within(scope, |binder| binder.bind(condition))?;
            }
        }
        Ok(scope)
    }

    /// Binds the document of a `JSON_TABLE`, which can read all tables to its left.
    fn document(&mut self, factor: &mut TableFactor, preceding: &mut Scope, joined: &mut Scope) -> Result<(), Error> {
        let TableFactor::JsonTable { json_expr, .. } = factor else { return Ok(()) };
        *preceding = self.within(std::mem::take(preceding), |binder| {
            *joined = binder.within(std::mem::take(joined), |binder| binder.bind(json_expr))?;
            Ok(())
        })?;
        Ok(())
    }

    fn factor(&mut self, factor: &mut TableFactor, enclosing: usize) -> Result<Scope, Error> {
        let typed = alias_of(factor);
        let (columns, schema, alias) = match factor {
            TableFactor::Table { name, alias, .. } => {
                let (columns, schema) = self.table(name, alias);
                (columns, schema, alias)
            }
            TableFactor::Derived { subquery, alias, .. } => (self.query(subquery, None)?, None, alias),
            TableFactor::JsonTable { columns, alias, .. } => {
                (Some(column_names(columns).into_iter().map(|name| (lower(name), false)).collect()), None, alias)
            }
            TableFactor::NestedJoin { table_with_joins, alias: None } => {
                return self.joins(table_with_joins, enclosing, &mut Scope::default());
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                self.joins(table_with_joins, enclosing, &mut Scope::default())?;
                (None, None, alias)
            }
            _ => return Ok(Scope { is_incomplete: true, ..Scope::default() }),
        };
        let columns = renamed(columns, alias.as_ref());
        let mut unique = typed.clone().unwrap_or_else(|| format!("{UNNAMED}{RENAMED}"));
        // Two tables in one FROM clause may share a name only if their schemas differ. Duplicates within a schema are
        // not renamed, so that DataFusion reports the error.
        let conflicts = |candidate: &str| {
            self.tables.iter().enumerate().any(|(at, (taken, its_schema))| {
                taken == candidate && (at < enclosing || typed.is_none() || *its_schema != schema)
            })
        };
        while conflicts(&unique) {
            unique.push(RENAMED);
        }
        match alias {
            Some(alias) => alias.name = name(&unique),
            None if typed.as_ref() == Some(&unique) => {}
            None => *alias = Some(TableAlias { explicit: true, name: name(&unique), columns: Vec::new(), at: None }),
        }
        self.tables.push((unique.clone(), schema.clone()));
        let column = |(name, is_provenance): (String, bool)| {
            let expr = qualified(&unique, &name);
            Column { name, expr, is_provenance }
        };
        let columns: Option<Vec<Column>> = columns.map(|columns| columns.into_iter().map(column).collect());
        Ok(Scope {
            columns: columns.clone().unwrap_or_default(),
            is_incomplete: columns.is_none(),
            tables: vec![Table { name: typed.unwrap_or_default(), schema, alias: unique, columns }],
            ..Scope::default()
        })
    }

    /// The columns and schema of a table or CTE. A reference to a renamed CTE gets its new name, and the old as an alias.
    fn table(&self, table: &mut ObjectName, alias: &mut Option<TableAlias>) -> (Option<Columns>, Option<String>) {
        let parts: Vec<String> = table.0.iter().filter_map(|part| part.as_ident()).map(lower).collect();
        let schema = match parts.as_slice() {
            [only] => match self.ctes.iter().rfind(|cte| cte.name == *only) {
                Some(cte) => {
                    if cte.unique != *only {
                        *table = ObjectName::from(vec![name(&cte.unique)]);
                        alias.get_or_insert(TableAlias {
                            explicit: true,
                            name: name(only),
                            columns: Vec::new(),
                            at: None,
                        });
                    }
                    return (cte.columns.clone(), None);
                }
                None => self.catalog.schema,
            },
            [.., schema, _] => schema,
            [] => return (None, None),
        };
        ((self.catalog.columns_of)(table), Some(schema.to_owned()))
    }
}

/// The join columns of a NATURAL or USING join; `None` for any other join.
fn shared_names(join: &mut Join, left: &[Column], right: &[Column]) -> Option<Vec<String>> {
    match expr::constraint(&mut join.join_operator)? {
        JoinConstraint::Using(names) => {
            Some(names.iter().filter_map(|name| name.0.last()?.as_ident()).map(lower).collect())
        }
        JoinConstraint::Natural => {
            let in_right =
                |column: &Column| right.iter().any(|other| other.name == column.name && !other.is_provenance);
            let shared = left.iter().filter(|column| !column.is_provenance && in_right(column));
            Some(shared.map(|column| column.name.clone()).collect())
        }
        _ => None,
    }
}

/// Joins on equality of the columns `names`, and lists each of them once, before all other columns.
fn share(join: &mut Join, names: &[String], left: &mut Scope, right: &mut Scope) -> Result<(), Error> {
    let (mut conditions, mut shared) = (Vec::new(), Vec::new());
    for name in names {
        let find = |scope: &Scope| scope.columns.iter().find(|column| column.name == *name).cloned();
        let (Some(left), Some(right)) = (find(left), find(right)) else {
            return Err(Error::Invalid(format!("USING column {name} must exist in both tables; use ON a.x = b.y")));
        };
        conditions.push(expr::operate(left.expr.clone(), Binary::Equal, right.expr.clone()));
        let expr = match join.join_operator {
            JoinOperator::Right(_) | JoinOperator::RightOuter(_) => right.expr,
            JoinOperator::FullOuter(_) => expr::operator(Operator::Coalesce, vec![left.expr, right.expr]),
            _ => left.expr,
        };
        shared.push(Column { name: name.clone(), expr, is_provenance: left.is_provenance });
    }
    for columns in [&mut left.columns, &mut right.columns] {
        columns.retain(|column| !names.contains(&column.name));
    }
    left.columns.splice(..0, shared);
    left.shares_columns = true;
    let condition = match conditions.len() {
        0 => Expr::Value(Value::Boolean(true).into()),
        1 => conditions.remove(0),
        _ => expr::operator(Operator::And, conditions),
    };
    if let Some(constraint) = expr::constraint(&mut join.join_operator) {
        *constraint = JoinConstraint::On(expr::condition(condition));
    }
    Ok(())
}
