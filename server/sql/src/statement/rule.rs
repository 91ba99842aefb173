//! Parsers for `CREATE RULE`, `DROP RULE`, `ALTER RULE`, `ACKNOWLEDGE FINDING` and `RESTORE DEFAULT RULES`.

use sqlparser::tokenizer::Token;
use unum_dialect::syntax::Tokens;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::NodeDescription;
use unum_proto::schemas::measures::Measure;
use unum_proto::stored::rule_change::Kind as Change;
use unum_proto::stored::{CreateRule, DropRule, EnableRule, RuleDefinition, RuleDefinitions, Severity};

use super::history::{DURATIONS, quantity};
use super::{event, view};
use crate::Application;
use crate::Error;

pub(super) type Grammar = fn(&mut Cursor<'_>) -> Result<Change, Error>;

const BUILTIN: &str = include_str!("../rules/builtin.sql");

const SEVERITIES: [(&str, Severity); 3] =
    [("INFO", Severity::Info), ("WARNING", Severity::Warning), ("CRITICAL", Severity::Critical)];

pub(super) fn create(statement: &mut Cursor<'_>) -> Result<Change, Error> {
    Ok(Change::Create(CreateRule { definition: Some(definition(statement)?), or_replace: false }))
}

pub(super) fn replace(statement: &mut Cursor<'_>) -> Result<Change, Error> {
    Ok(Change::Create(CreateRule { definition: Some(definition(statement)?), or_replace: true }))
}

/// Parses what follows `CREATE RULE`. The schema and the tables are filled in when the rule is validated.
fn definition(statement: &mut Cursor<'_>) -> Result<RuleDefinition, Error> {
    let name = statement.lowercase_name("a rule name")?;
    let node_type = match statement.take("ON") {
        true if statement.take("TYPE") => event::node_type(statement)?,
        true => return statement.expected("TYPE"),
        false => String::new(),
    };
    let severity = statement.take("SEVERITY").then(|| SEVERITIES.into_iter().find(|(word, _)| statement.take(word)));
    let Some((_, severity)) = severity.flatten() else {
        return statement.expected("SEVERITY INFO, SEVERITY WARNING or SEVERITY CRITICAL");
    };
    let for_s = statement.take("FOR").then(|| seconds(statement)).transpose()?.unwrap_or(0);
    let hint = statement.take("HINT").then(|| statement.text("a hint in quotes")).transpose()?.unwrap_or_default();
    if !statement.take("AS") {
        return statement.expected("[FOR '5m'] [HINT 'text'] AS SELECT");
    }
    if !view::is_next(statement, &["SELECT", "WITH"]) && statement.peek().token != Token::LParen {
        return statement.expected("a SELECT");
    }
    let select = view::definition(statement, "rule")?;
    Ok(RuleDefinition { name, node_type, severity: severity.into(), for_s, hint, select, ..RuleDefinition::default() })
}

/// A duration such as `'1h 30m'` or `5 MINUTE`, rounded up to seconds.
fn seconds(statement: &mut Cursor<'_>) -> Result<u64, Error> {
    if statement.take("INTERVAL") || matches!(statement.peek().token, Token::Number(..)) {
        return quantity(statement, DURATIONS);
    }
    let text = statement.text("a duration such as '5m'")?;
    let duration = humantime::parse_duration(&text)
        .map_err(|_| Error::Invalid(format!("'{text:.64}' is not a valid duration; use '30s', '5m' or '1h'")))?;
    Ok(duration.as_secs().saturating_add((duration.subsec_nanos() > 0).into()))
}

pub(super) fn drop(statement: &mut Cursor<'_>) -> Result<Change, Error> {
    let if_exists = statement.take("IF");
    if if_exists && !statement.take("EXISTS") {
        return statement.expected("EXISTS");
    }
    Ok(Change::Drop(DropRule { name: statement.lowercase_name("a rule name")?, if_exists }))
}

pub(super) fn alter(statement: &mut Cursor<'_>) -> Result<Change, Error> {
    let name = statement.lowercase_name("a rule name")?;
    let is_enabled = statement.take("ENABLE");
    if !is_enabled && !statement.take("DISABLE") {
        return statement.expected("ENABLE or DISABLE (use CREATE OR REPLACE RULE for other changes)");
    }
    Ok(Change::Enable(EnableRule { name, is_enabled }))
}

pub(super) fn acknowledge(statement: &mut Cursor<'_>) -> Result<Change, Error> {
    statement.number("a finding ID").map(Change::Acknowledge)
}

/// The rules are added when the statement is checked.
pub(super) fn restore(_: &mut Cursor<'_>) -> Result<Change, Error> {
    Ok(Change::Restore(RuleDefinitions::default()))
}

/// The built-in rules as the catalog stores them.
///
/// # Errors
/// Never, unless their text does not parse.
pub fn builtin_definitions(application: &dyn Application) -> Result<Vec<RuleDefinition>, Error> {
    let mut text =
        [BUILTIN, application.rules()].join("\n").replace("{expects_pushes}", &NodeDescription::expects_pushes_sql());
    // A replica of the previous release may evaluate the stored text, and it lacks `IS_MEASURE`.
    for measure in [Measure::Connections, Measure::ConnectionLimit, Measure::ReservedConnections] {
        text = text.replace(&format!("{{{}}}", measure.name()), &measure.sql_list());
    }
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with("--")).collect();
    let parse = |lines: &[&str]| {
        let mut statement = Cursor::new(Tokens::parse(&lines.join("\n"))?.all().to_vec());
        if !(statement.take("CREATE") && statement.take("RULE")) {
            return statement.expected("CREATE RULE");
        }
        Ok(RuleDefinition { default_schema: DEFAULT_SCHEMA.to_owned(), ..definition(&mut statement)? })
    };
    let statements = lines.split_inclusive(|line| line.ends_with(';'));
    statements.filter(|lines| lines.iter().any(|line| !line.is_empty())).map(parse).collect()
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;
    use rand::{Rng, SeedableRng};

    use super::*;

    fn parse(sql: &str) -> Result<RuleDefinition, Error> {
        definition(&mut Cursor::of(sql)?)
    }

    #[test]
    fn generated_rule_definitions_parse_back_and_truncated_ones_are_rejected() {
        let mut random = StdRng::seed_from_u64(60);
        let durations =
            [("", 0), ("FOR '1h 30s'", 3630), ("for 2 minutes", 120), ("FOR INTERVAL 1 DAY", 86_400), ("FOR '1ms'", 1)];
        for _ in 0..500 {
            let (word, severity) = SEVERITIES.choose(&mut random).unwrap();
            let (duration, for_s) = durations.choose(&mut random).unwrap();
            let pieces = ["'", "\\", "\"", ";", "--", " AS ", "é", "\n", "/*"];
            let hint: String = (0..random.random_range(0..6)).map(|_| *pieces.choose(&mut random).unwrap()).collect();
            let quoted = hint.replace('\\', "\\\\").replace('\'', "''");
            let head = format!("Disk_1 SEVERITY {word} {duration} HINT '{quoted}' AS ");
            let select = format!("SELECT '{quoted}' AS item");
            let (name, severity, for_s) = ("disk_1".to_owned(), (*severity).into(), *for_s);
            let parsed = parse(&format!("{head}{select};")).unwrap();
            assert_eq!(parsed, RuleDefinition { name, severity, for_s, hint, select, ..RuleDefinition::default() });
            let prefix: String = head.chars().take(random.random_range(0..head.len())).collect();
            assert!(parse(&prefix).is_err(), "{prefix}");
        }
    }
}
