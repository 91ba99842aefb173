//! Which lowered expressions can raise an error for some rows and not for others.
//!
//! `optimizer::guards` evaluates only these in order. All other conditions run on whole batches, as early as possible.

use std::any::Any;

use datafusion::common::tree_node::TreeNode;
use datafusion::logical_expr::{Expr, ScalarUDF};

use super::arithmetic::Arithmetic;
use super::scalar_udf::Evaluated;
use super::types::Type;

/// The names of functions that pass on the errors of other expressions start with this.
pub const RAISES: &str = "#raises";

/// Whether evaluating `expr` can fail. Subqueries are not examined.
pub fn can_fail(expr: &Expr) -> bool {
    let fails = |part: &Expr| match part {
        Expr::ScalarFunction(call) => {
            call_can_fail(&call.func, call.args.iter().skip(1).all(|arg| matches!(arg, Expr::Literal(..))))
        }
        _ => false,
    };
    expr.exists(|part| Ok(fails(part))).unwrap_or(true)
}

/// `has_constant_options` is whether all arguments after the first are literals.
pub fn call_can_fail(function: &ScalarUDF, has_constant_options: bool) -> bool {
    let own: &dyn Any = function.inner().as_ref();
    if let Some(arithmetic) = own.downcast_ref::<Arithmetic>() {
        return arithmetic.can_fail();
    }
    if let Some(evaluated) = own.downcast_ref::<Evaluated>() {
        return rejects_values(function.name(), evaluated.returns())
            || (rejects_options(function.name()) && !has_constant_options);
    }
    // DataFusion's functions fail where MySQL's would return NULL.
    [RAISES, "to_", "make_", "regexp_"].iter().any(|prefix| function.name().starts_with(prefix))
        || ["arrow_cast", "chr", "decode", "factorial", "gcd", "lcm", "split_part"].contains(&function.name())
}

/// Whether a function fails for some values of its first argument.
pub(super) fn rejects_values(name: &str, returns: Type) -> bool {
    match name {
        "abs" | "ceil" | "ceiling" | "floor" | "negate" | "round" | "truncate" => {
            matches!(returns, Type::Int | Type::UInt)
        }
        "cot" | "degrees" | "exp" | "pow" | "power" | "to_float" | "total" => true,
        "regexp_instr" | "regexp_replace" | "regexp_substr" => true,
        "bin_to_uuid" | "repeat" | "space" | "to_json" | "uuid_to_bin" => true,
        _ => false,
    }
}

/// Whether a function fails for an invalid pattern, path or length. A constant one fails for all rows alike.
fn rejects_options(name: &str) -> bool {
    name.starts_with("json_") || ["is_measure", "lpad", "regexp_like", "rpad", "similar_to"].contains(&name)
}
