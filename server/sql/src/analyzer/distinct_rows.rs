//! Expands `COUNT(DISTINCT *)` and `COUNT(DISTINCT t.*)`, for which DataFusion would count the values of a constant.

use sqlparser::ast::{
    DuplicateTreatment, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, SelectItem,
    SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};
use unum_dialect::expr::{object_name, row_text};

use super::bind::Binder;
use crate::Error;

impl Binder<'_> {
    /// Replaces the wildcard of such a call with one value per row. Other expressions are unchanged.
    pub(super) fn distinct_rows(&mut self, expr: &mut Expr) -> Result<(), Error> {
        let Expr::Function(function) = expr else { return Ok(()) };
        let FunctionArguments::List(list) = &mut function.args else { return Ok(()) };
        if list.duplicate_treatment != Some(DuplicateTreatment::Distinct) || function.name != object_name("count") {
            return Ok(());
        }
        let [FunctionArg::Unnamed(argument)] = list.args.as_mut_slice() else { return Ok(()) };
        let options = WildcardAdditionalOptions::default();
        let mut item = match argument {
            FunctionArgExpr::Wildcard => SelectItem::Wildcard(options),
            FunctionArgExpr::QualifiedWildcard(table) => {
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(table.clone()), options)
            }
            _ => return Ok(()),
        };
        let Some(columns) = self.wildcard(&mut item) else {
            let why = format!("cannot expand DISTINCT {item}; list the columns, as in COUNT(DISTINCT a, b)");
            return Err(Error::Invalid(why));
        };
        let row = row_text(columns.into_iter().map(|column| column.expr).collect());
        *argument = FunctionArgExpr::Expr(self.expand(row)?);
        Ok(())
    }
}
