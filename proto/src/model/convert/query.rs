//! Wire conversions for queries and results.

use std::num::NonZeroU64;
use std::time::Duration;

use crate::model::invalid::at_most;
use crate::model::limits::{CHANGE_KEY_CHARS_MAX, DESCRIPTION_CHARS_MAX, PARAMETERS_MAX};
use crate::model::{
    Consistency, Diagnostic, DiagnosticCode, DiagnosticLevel, Invalid, Query, ResultFooter, ResultHeader, SqlSession,
    WrittenRows,
};
use crate::wire;

impl TryFrom<wire::QueryRequest> for Query {
    type Error = Invalid;

    fn try_from(wire: wire::QueryRequest) -> Result<Self, Invalid> {
        let consistency = match wire::Consistency::try_from(wire.consistency) {
            Ok(wire::Consistency::Unspecified | wire::Consistency::Linearizable) => Consistency::Linearizable,
            Ok(wire::Consistency::Bounded) => Consistency::Bounded(Duration::from_millis(wire.staleness_ms_max.into())),
            Ok(wire::Consistency::Stale) => Consistency::Stale,
            Err(_) => {
                return Err(Invalid::new(
                    format!("the consistency {} is unknown", wire.consistency),
                    "use a value of unum.v1.Consistency, or upgrade the replicas first",
                ));
            }
        };
        let query = Self::new(wire.sql, wire.timeout_ms)?;
        let session = wire.session.map(SqlSession::try_from).transpose()?.unwrap_or_default();
        at_most("the user name", wire.user.chars().count(), DESCRIPTION_CHARS_MAX, "characters")?;
        at_most("the change key", wire.change_key.chars().count(), CHANGE_KEY_CHARS_MAX, "characters")?;
        at_most("the statement", wire.parameters.len(), PARAMETERS_MAX, "parameters")?;
        let query = Self { retry_age: Duration::from_millis(wire.retry_age_ms.into()), ..query };
        let wire::QueryRequest { user, change_key, min_revision, parameters, memory_bytes_max, .. } = wire;
        let parameters = parameters.into_iter().map(Into::into).collect();
        let memory_bytes_max = NonZeroU64::new(memory_bytes_max);
        Ok(Self { consistency, min_revision, session, user, change_key, parameters, memory_bytes_max, ..query })
    }
}

impl TryFrom<wire::SqlSession> for SqlSession {
    type Error = Invalid;

    fn try_from(wire: wire::SqlSession) -> Result<Self, Invalid> {
        let mut codes = wire.warning_codes.iter().map(|name| DiagnosticCode::named(name));
        let warning = |text| Diagnostic::new(codes.next().flatten().unwrap_or(DiagnosticCode::Other), text);
        let warnings = wire.warnings.into_iter().map(warning).collect();
        Self::new(wire.schema, wire.variables.into_iter().collect(), warnings)
    }
}

impl From<SqlSession> for wire::SqlSession {
    fn from(session: SqlSession) -> Self {
        let SqlSession { schema, variables, warnings } = session;
        Self {
            schema,
            variables: variables.into_iter().collect(),
            warning_codes: warnings.iter().map(|warning| warning.code.as_str().to_owned()).collect(),
            warnings: warnings.into_iter().map(|warning| warning.message).collect(),
        }
    }
}

impl From<&Query> for wire::QueryRequest {
    fn from(query: &Query) -> Self {
        let ms = |duration: Duration| u32::try_from(duration.as_millis()).unwrap_or(u32::MAX);
        let (consistency, staleness_ms_max) = match query.consistency {
            Consistency::Linearizable => (wire::Consistency::Linearizable, 0),
            Consistency::Bounded(staleness) => (wire::Consistency::Bounded, ms(staleness)),
            Consistency::Stale => (wire::Consistency::Stale, 0),
        };
        Self {
            sql: query.sql.clone(),
            timeout_ms: ms(query.timeout).max(1),
            consistency: consistency.into(),
            staleness_ms_max,
            min_revision: query.min_revision,
            session: Some(query.session.clone().into()),
            user: query.user.clone(),
            change_key: query.change_key.clone(),
            memory_bytes_max: query.memory_bytes_max.map_or(0, NonZeroU64::get),
            retry_age_ms: ms(query.retry_age),
            parameters: query.parameters.iter().map(Into::into).collect(),
        }
    }
}

impl From<wire::QueryHeader> for ResultHeader {
    fn from(wire: wire::QueryHeader) -> Self {
        Self {
            revision: wire.revision,
            replica: wire.replica.into(),
            nodes_up: wire.nodes_up,
            nodes_total: wire.nodes_total,
        }
    }
}

impl From<ResultHeader> for wire::QueryHeader {
    fn from(header: ResultHeader) -> Self {
        Self {
            revision: header.revision,
            replica: header.replica.into(),
            nodes_up: header.nodes_up,
            nodes_total: header.nodes_total,
        }
    }
}

impl TryFrom<wire::QueryFooter> for ResultFooter {
    type Error = Invalid;

    fn try_from(wire: wire::QueryFooter) -> Result<Self, Invalid> {
        if wire.diagnostics.len() != wire.warnings.len() {
            return Err(Invalid::new("the result's warnings have no codes", "upgrade the replicas"));
        }
        Ok(Self {
            rows: wire.rows,
            elapsed: Duration::from_micros(wire.elapsed_us),
            warnings: wire.diagnostics.into_iter().map(Into::into).collect(),
            session: wire.session.map(SqlSession::try_from).transpose()?,
            written: wire.written.map(|wire::WrittenRows { affected, matched }| WrittenRows { affected, matched }),
        })
    }
}

impl From<ResultFooter> for wire::QueryFooter {
    fn from(footer: ResultFooter) -> Self {
        Self {
            rows: footer.rows,
            elapsed_us: footer.elapsed.as_micros().try_into().unwrap_or(u64::MAX),
            warnings: footer.warnings.iter().map(Diagnostic::to_string).collect(),
            session: footer.session.map(Into::into),
            written: footer.written.map(|WrittenRows { affected, matched }| wire::WrittenRows { affected, matched }),
            diagnostics: footer.warnings.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<Diagnostic> for wire::Diagnostic {
    fn from(diagnostic: Diagnostic) -> Self {
        let Diagnostic { code, level, message, hint, position, node, table } = diagnostic;
        let level = match level {
            DiagnosticLevel::Error => wire::DiagnosticLevel::Error,
            DiagnosticLevel::Warning => wire::DiagnosticLevel::Warning,
            DiagnosticLevel::Note => wire::DiagnosticLevel::Note,
        };
        let (line, column) = position.unwrap_or_default();
        let [hint, node, table] = [hint, node, table].map(Option::unwrap_or_default);
        Self { code: code.as_str().to_owned(), level: level.into(), message, hint, line, column, node, table }
    }
}

/// A code of a later release becomes the general one of its level.
impl From<wire::Diagnostic> for Diagnostic {
    fn from(sent: wire::Diagnostic) -> Self {
        let (level, general) = match sent.level() {
            wire::DiagnosticLevel::Error => (DiagnosticLevel::Error, DiagnosticCode::Failed),
            wire::DiagnosticLevel::Note => (DiagnosticLevel::Note, DiagnosticCode::Other),
            _ => (DiagnosticLevel::Warning, DiagnosticCode::Other),
        };
        let code = DiagnosticCode::named(&sent.code).unwrap_or(general);
        let position = (sent.line > 0).then_some((sent.line, sent.column));
        let [hint, node, table] = [sent.hint, sent.node, sent.table].map(|text| (!text.is_empty()).then_some(text));
        Self { code, level, message: sent.message, hint, position, node, table }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_of_a_later_release_becomes_the_general_one() {
        let known = Diagnostic::new(DiagnosticCode::SampleRead, "a").with_hint("b").with_node("c/d").with_table("e");
        assert_eq!(Diagnostic::from(wire::Diagnostic::from(known.clone())), known);
        let unknown = wire::Diagnostic { code: "added_later".to_owned(), ..wire::Diagnostic::from(known.clone()) };
        assert_eq!(Diagnostic::from(unknown), Diagnostic { code: DiagnosticCode::Other, ..known });
    }

    #[test]
    fn a_session_keeps_the_codes_of_its_warnings_and_may_omit_them() {
        let warnings = vec![Diagnostic::new(DiagnosticCode::DivisionByZero, "Division by 0")];
        let session = SqlSession { warnings, ..SqlSession::default() };
        let sent = wire::SqlSession::from(session.clone());
        assert_eq!(SqlSession::try_from(sent.clone()).unwrap(), session);
        let without_codes = wire::SqlSession { warning_codes: Vec::new(), ..sent };
        assert_eq!(SqlSession::try_from(without_codes).unwrap().warnings, [Diagnostic::other("Division by 0")]);
    }
}
