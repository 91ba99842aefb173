//! Column declarations in MySQL's `CREATE TABLE` syntax: `a BIGINT NOT NULL, t TIMESTAMP COMMENT 'start time'`.

use std::str::FromStr;

use sqlparser::ast::{ColumnDef, ColumnOption, DataType as Sql};
use sqlparser::dialect::MySqlDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, Tokenizer};
use unum_proto::model::{Column, ColumnName, DataType, Invalid};

/// Columns with their types, in the table's order. Lengths and precisions do not count; MySQL's narrow types are
/// widened to the catalog's.
///
/// ```
/// # use unum_parsers::Columns;
/// let columns: Columns = "id BIGINT UNSIGNED NOT NULL, took DOUBLE COMMENT 'seconds', query TEXT".parse()?;
/// # Ok::<(), unum_sdk::Invalid>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Columns {
    pub(super) columns: Vec<Column>,
    /// The columns that were declared DECIMAL. They are DOUBLE, but accept only numbers that keep all their digits.
    pub(super) decimals: Vec<ColumnName>,
}

const LEGAL: &str = "use BOOL, BIGINT, BIGINT UNSIGNED, DOUBLE, TEXT, BLOB or TIMESTAMP";

impl FromStr for Columns {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let wrong = |why: String| {
            Invalid::new(
                format!("invalid schema {text:?}: {why}"),
                "use CREATE TABLE column syntax, for example: a BIGINT, b TEXT",
            )
        };
        let tokens = Tokenizer::new(&MySqlDialect {}, text).tokenize().map_err(|error| wrong(error.to_string()))?;
        if has_long_definition(&tokens) {
            return Err(wrong(format!("a column definition has more than {DEFINITION_TOKENS_MAX} tokens")));
        }
        let parse = || {
            let dialect = MySqlDialect {};
            let bracketed = format!("({text})");
            let mut parser = Parser::new(&dialect).try_with_sql(&bracketed)?;
            let (columns, constraints) = parser.parse_columns()?;
            parser.expect_token(&Token::EOF)?;
            Ok((columns, constraints))
        };
        let (columns, constraints) = parse().map_err(|e: sqlparser::parser::ParserError| wrong(e.to_string()))?;
        if let Some(constraint) = constraints.first() {
            return Err(Invalid::new(
                format!("unsupported constraint {constraint} in the schema"),
                "list only columns",
            ));
        }
        if columns.is_empty() {
            return Err(wrong("no columns are defined".to_owned()));
        }
        let mut declared = Self { columns: Vec::new(), decimals: Vec::new() };
        for definition in columns {
            let is_decimal = matches!(definition.data_type, Sql::Decimal(_) | Sql::Dec(_) | Sql::Numeric(_));
            let column = column(definition)?;
            declared.decimals.extend(is_decimal.then(|| column.name.clone()));
            declared.columns.push(column);
        }
        Ok(declared)
    }
}

/// The maximum number of tokens in a column definition. The SQL parser recurses on nested types and expressions, so a
/// long definition could overflow the stack.
const DEFINITION_TOKENS_MAX: usize = 32;

fn has_long_definition(tokens: &[Token]) -> bool {
    let (mut length, mut depth) = (0, 0_usize);
    tokens.iter().filter(|token| !matches!(token, Token::Whitespace(_))).any(|token| {
        match token {
            Token::Comma if depth == 0 => length = 0,
            // Only parentheses are valid, so after any other bracket the rest counts as one definition.
            Token::LParen | Token::LBracket | Token::LBrace | Token::Lt => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        length += 1;
        length > DEFINITION_TOKENS_MAX
    })
}

fn column(definition: ColumnDef) -> Result<Column, Invalid> {
    let name = definition.name.value.to_ascii_lowercase().parse()?;
    let data_type = data_type(&definition.data_type).ok_or_else(|| {
        Invalid::new(format!("column {name} has the unsupported type {}", definition.data_type), LEGAL)
    })?;
    let mut column = Column { name, data_type, nullable: true, comment: String::new() };
    for option in definition.options {
        match option.option {
            ColumnOption::Null => column.nullable = true,
            ColumnOption::NotNull => column.nullable = false,
            ColumnOption::Comment(comment) => column.comment = comment,
            other => {
                return Err(Invalid::new(
                    format!("column {} has the unsupported option {other}", column.name),
                    "use only NULL, NOT NULL and COMMENT",
                ));
            }
        }
    }
    Ok(column)
}

fn data_type(sql: &Sql) -> Option<DataType> {
    Some(match sql {
        Sql::Bool | Sql::Boolean => DataType::Bool,
        Sql::TinyInt(_) | Sql::SmallInt(_) | Sql::MediumInt(_) | Sql::Int(_) | Sql::Integer(_) | Sql::BigInt(_) => {
            DataType::Int64
        }
        Sql::TinyIntUnsigned(_)
        | Sql::SmallIntUnsigned(_)
        | Sql::MediumIntUnsigned(_)
        | Sql::IntUnsigned(_)
        | Sql::IntegerUnsigned(_)
        | Sql::BigIntUnsigned(_) => DataType::UInt64,
        Sql::Double(_) | Sql::DoublePrecision | Sql::Float(_) | Sql::Real => DataType::Float64,
        Sql::Decimal(_) | Sql::Dec(_) | Sql::Numeric(_) => DataType::Float64,
        Sql::Text | Sql::TinyText | Sql::MediumText | Sql::LongText | Sql::JSON => DataType::Text,
        Sql::Char(_) | Sql::Character(_) | Sql::Varchar(_) | Sql::CharacterVarying(_) => DataType::Text,
        Sql::Blob(_) | Sql::TinyBlob | Sql::MediumBlob | Sql::LongBlob => DataType::Bytes,
        Sql::Binary(_) | Sql::Varbinary(_) => DataType::Bytes,
        Sql::Timestamp(..) | Sql::Datetime(_) => DataType::Timestamp,
        _ => return None,
    })
}
