//! Flight SQL server and data type metadata. Schema browsers show nothing without it.

use std::sync::LazyLock;

use arrow_flight::sql::metadata::{
    SqlInfoData, SqlInfoDataBuilder, XdbcTypeInfo, XdbcTypeInfoData, XdbcTypeInfoDataBuilder,
};
use arrow_flight::sql::{
    Nullable, Searchable, SqlInfo, SqlNullOrdering, SqlSupportedCaseSensitivity, SqlSupportedTransaction, XdbcDataType,
};
use unum_proto::model::limits::SQL_BYTES_MAX;

/// Server metadata for `GetSqlInfo`.
pub(super) fn of_server() -> &'static SqlInfoData {
    static FACTS: LazyLock<SqlInfoData> = LazyLock::new(|| {
        let mut facts = SqlInfoDataBuilder::new();
        facts.append(SqlInfo::FlightSqlServerName, "Unum");
        facts.append(SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION"));
        facts.append(SqlInfo::FlightSqlServerArrowVersion, "1.5");
        let (yes, no) = (true, false);
        facts.append(SqlInfo::FlightSqlServerReadOnly, no);
        facts.append(SqlInfo::FlightSqlServerSql, yes);
        facts.append(SqlInfo::FlightSqlServerSubstrait, no);
        facts.append(SqlInfo::FlightSqlServerTransaction, SqlSupportedTransaction::None as i32);
        facts.append(SqlInfo::FlightSqlServerCancel, yes);
        facts.append(SqlInfo::FlightSqlServerBulkIngestion, no);
        facts.append(SqlInfo::SqlDdlCatalog, no);
        facts.append(SqlInfo::SqlDdlSchema, no);
        facts.append(SqlInfo::SqlDdlTable, no);
        let any_case = SqlSupportedCaseSensitivity::SqlCaseSensitivityCaseInsensitive as i32;
        facts.append(SqlInfo::SqlIdentifierCase, any_case);
        facts.append(SqlInfo::SqlQuotedIdentifierCase, any_case);
        facts.append(SqlInfo::SqlIdentifierQuoteChar, "`");
        facts.append(SqlInfo::SqlNullOrdering, SqlNullOrdering::SqlNullsSortedLow as i32);
        facts.append(
            SqlInfo::SqlKeywords,
            unum_sql::heads::keywords().into_iter().map(str::to_owned).collect::<Vec<_>>(),
        );
        facts.append(SqlInfo::SqlSearchStringEscape, "\\");
        facts.append(SqlInfo::SqlSupportsColumnAliasing, yes);
        facts.append(SqlInfo::SqlNullPlusNullIsNull, yes);
        facts.append(SqlInfo::SqlSupportsExpressionsInOrderBy, yes);
        facts.append(SqlInfo::SqlSupportsOrderByUnrelated, yes);
        facts.append(SqlInfo::SqlSupportsLikeEscapeClause, yes);
        facts.append(SqlInfo::SqlSchemaTerm, "schema");
        facts.append(SqlInfo::SqlCatalogTerm, "catalog");
        facts.append(SqlInfo::SqlSelectForUpdateSupported, no);
        facts.append(SqlInfo::SqlStoredProceduresSupported, no);
        facts.append(SqlInfo::SqlCorrelatedSubqueriesSupported, yes);
        facts.append(SqlInfo::SqlMaxStatementLength, SQL_BYTES_MAX as i64);
        facts.append(SqlInfo::SqlSavepointsSupported, no);
        facts.append(SqlInfo::SqlNamedParametersSupported, no);
        facts.build().expect("each is of the type that it has")
    });
    &FACTS
}

/// Column type metadata for `GetXdbcTypeInfo`.
pub(super) fn of_types() -> &'static XdbcTypeInfoData {
    use XdbcDataType as T;
    const NUMBER: (Option<&str>, Searchable) = (None, Searchable::Basic);
    const TEXT: (Option<&str>, Searchable) = (Some("'"), Searchable::Full);
    static TYPES: LazyLock<XdbcTypeInfoData> = LazyLock::new(|| {
        let mut types = XdbcTypeInfoDataBuilder::new();
        for (name, data_type, size, (quote, searchable)) in [
            ("BIGINT", T::XdbcBigint, 19, NUMBER),
            ("BIGINT UNSIGNED", T::XdbcBigint, 20, NUMBER),
            ("BOOLEAN", T::XdbcBit, 1, NUMBER),
            ("DATE", T::XdbcDate, 10, TEXT),
            ("DATETIME", T::XdbcTimestamp, 26, TEXT),
            ("DECIMAL", T::XdbcDecimal, 65, NUMBER),
            ("DOUBLE", T::XdbcDouble, 53, NUMBER),
            ("TEXT", T::XdbcVarchar, i32::MAX, TEXT),
            ("TIME", T::XdbcTime, 17, TEXT),
            ("VARBINARY", T::XdbcVarbinary, i32::MAX, TEXT),
        ] {
            let is_number = quote.is_none() && data_type != T::XdbcBit;
            types.append(XdbcTypeInfo {
                type_name: name.into(),
                data_type,
                sql_data_type: data_type,
                column_size: Some(size),
                literal_prefix: quote.map(Into::into),
                literal_suffix: quote.map(Into::into),
                nullable: Nullable::NullabilityNullable,
                searchable,
                unsigned_attribute: is_number.then_some(name.ends_with("UNSIGNED")),
                num_prec_radix: is_number.then_some(if data_type == T::XdbcDouble { 2 } else { 10 }),
                ..XdbcTypeInfo::default()
            });
        }
        types.build().expect("each is of the type that it has")
    });
    &TYPES
}
