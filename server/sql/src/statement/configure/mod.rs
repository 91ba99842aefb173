//! SQL extensions that change node configuration.
//!
//! ```sql
//! SET CONFIG ALL | type | 'node' key = value [, key = value …] [options]
//! UPDATE cluster_config SET value = value WHERE condition [options]
//! PAUSE CHANGE id
//! RESUME CHANGE id [FORCE] [WAIT 10s]
//! CANCEL CHANGE id
//! ROLLBACK CHANGE id [DRY RUN] [WAIT 10s]
//! -- options, in any order: DRY RUN, CANARY 10%, CANARY 1, IF REVISION = n, ENFORCE, WAIT 10s, CHANGE KEY 'text',
//! -- ROLLOUT 1, 25%, 100% [BAKE 10m] [GUARD rule, …] [EXPERIMENT]
//! ```
//!
//! This module parses them; `unum_service::node_config` selects the nodes and applies the change.

mod change;
mod grammar;
#[cfg(test)]
mod rollout_tests;

use sqlparser::ast::{Expr, SetExpr, Statement as Ast};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::TokenWithSpan;
use unum_catalog::change::Nodes;
use unum_dialect::syntax::complexity;
use unum_dialect::syntax::dialect::UnumDialect;
use unum_dialect::variables::Context;
use unum_proto::model::ChangeId;
use unum_proto::model::secrets::{is_secret, is_secret_value};

pub use self::change::{Canary, ConfigOperation, Configure, NodeSelector, Options, Reset, RolloutClause};
use self::grammar::ConfigureParser;
use super::Command;
use super::select::Select;
use crate::Error;

/// The kind of configuration statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// SET CONFIG.
    Set,
    /// UPDATE cluster_config.
    Update,
    /// RESUME CHANGE.
    Resume,
    /// PAUSE CHANGE.
    Pause,
    /// CANCEL CHANGE.
    Cancel,
    /// ROLLBACK CHANGE.
    Rollback,
}

/// Parses the statement after its first `words` keywords. Returns `None` for an UPDATE of another table.
pub(super) fn parse(
    verb: Verb,
    tokens: &[TokenWithSpan],
    words: usize,
    context: &Context<'_>,
) -> Result<Option<Command>, Error> {
    // UPDATE is standard SQL, so sqlparser parses it from the first token.
    let mut statement = ConfigureParser::new(tokens, if verb == Verb::Update { 0 } else { words });
    let what = match verb {
        Verb::Set => statement.set()?,
        Verb::Update => match statement.update(context)? {
            Some(update) => update,
            None => return Ok(None),
        },
        Verb::Resume => ConfigOperation::Resume(statement.change()?),
        Verb::Pause => ConfigOperation::Pause(statement.change()?),
        Verb::Cancel => ConfigOperation::Cancel(statement.change()?),
        Verb::Rollback => ConfigOperation::Rollback(statement.change()?),
    };
    let options = statement.options()?;
    if statement.has_default {
        return reset(what, options).map(|reset| Some(Command::RestoreDefault(reset)));
    }
    check_options(&what, &options)?;
    let masked = statement.text(true);
    let has_secret = match &what {
        ConfigOperation::Set { assignments, .. } => {
            assignments.iter().any(|(key, value)| is_secret(key) || is_secret_value(value))
        }
        ConfigOperation::Update { value, .. } => is_secret_value(value),
        ConfigOperation::Resume(_)
        | ConfigOperation::Pause(_)
        | ConfigOperation::Cancel(_)
        | ConfigOperation::Rollback(_) => false,
    };
    let shown = if has_secret { masked.clone() } else { statement.text(false) };
    Ok(Some(Command::Configure(Box::new(Configure { what, options, shown, masked }))))
}

/// `SET CONFIG … = DEFAULT`.
fn reset(what: ConfigOperation, mut options: Options) -> Result<Reset, Error> {
    let change_key = options.change_key.take();
    match what {
        ConfigOperation::Set { chosen, mut assignments } if assignments.len() == 1 && options == Options::default() => {
            let nodes = match chosen {
                NodeSelector::All => Nodes::All,
                NodeSelector::Type(name) => Nodes::OfType(name),
                NodeSelector::Node(name) => Nodes::Named(name),
            };
            Ok(Reset { nodes, key: assignments.remove(0).0, change_key })
        }
        _ => Err(Error::Invalid(
            "DEFAULT resets one setting, and takes no options; give it a statement of its own, or write 'default' in \
             quotes to send that word"
                .into(),
        )),
    }
}

fn check_options(what: &ConfigOperation, options: &Options) -> Result<(), Error> {
    let Options { dry_run, canary, if_revision, enforce, wait, rollout, force, .. } = options;
    let sets = matches!(what, ConfigOperation::Set { .. } | ConfigOperation::Update { .. });
    let refused = [
        (
            "DRY RUN",
            *dry_run
                && matches!(what, ConfigOperation::Resume(_) | ConfigOperation::Pause(_) | ConfigOperation::Cancel(_)),
        ),
        ("CANARY", canary.is_some() && !sets),
        ("ROLLOUT", rollout.is_some() && !sets),
        ("ROLLOUT with CANARY", rollout.is_some() && canary.is_some()),
        ("FORCE", *force && !sets && !matches!(what, ConfigOperation::Resume(_))),
        ("IF REVISION", if_revision.is_some() && !sets),
        ("ENFORCE", *enforce && !sets),
        ("WAIT", wait.is_some() && matches!(what, ConfigOperation::Pause(_) | ConfigOperation::Cancel(_))),
        ("WAIT with DRY RUN", wait.is_some() && *dry_run),
    ];
    match refused.into_iter().find(|(_, refused)| *refused) {
        Some((option, _)) => Err(Error::Invalid(format!(
            "{option} is not allowed in this statement; remove {}",
            if option.contains(" with ") { "one of them" } else { "it" }
        ))),
        None => Ok(()),
    }
}

/// Builds the query for the node type, node ID and key of each setting that an UPDATE matches.
pub fn settings_read(condition: Option<&Expr>) -> Result<Select, Error> {
    let mut statement = parsed("SELECT node_type, node_id, `key` FROM cluster_config WHERE true")?;
    if let Ast::Query(query) = &mut statement
        && let SetExpr::Select(select) = query.body.as_mut()
    {
        select.selection = condition.cloned();
    }
    complexity::check_reads(&statement)?;
    Ok(Select { reads_last_known: true, ..Select::metadata(statement) })
}

/// Parses a query that the planning of a rollout has built.
pub fn planning_read(sql: &str) -> Result<Select, Error> {
    Ok(Select::metadata(parsed(sql)?))
}

/// Builds the query that reports a change's progress.
pub fn outcome_read(change: ChangeId, dry_run: bool) -> Result<Select, Error> {
    let columns = match dry_run {
        true => "node_type, node_id, `key`, old, desired, stage, persisted, desired_with_unit, pending_edits, verified",
        false => "change_id, node_type, node_id, `key`, old, desired, state, attempts, error, verified",
    };
    let order = "ORDER BY node_type, node_id, `key`";
    let statement =
        parsed(&format!("SELECT {columns} FROM unum.config_change_nodes WHERE change_id = {change} {order}"))?;
    Ok(Select::metadata(statement))
}

pub(super) fn parsed(sql: &str) -> Result<Ast, Error> {
    Ok(Parser::parse_sql(&UnumDialect, sql)?.remove(0))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use sqlparser::tokenizer::Tokenizer;
    use unum_proto::model::{MASK, SqlSession};

    use super::*;
    use crate::Limits;
    use crate::statement::heads;
    use crate::statement::heads::{Grammar, Head};

    pub(super) fn parsed(sql: &str) -> Result<Option<Configure>, Error> {
        let session = SqlSession::new(String::new(), BTreeMap::new(), Vec::new()).expect("an empty session");
        let limits = Limits { memory_bytes: 0, rows: 0, bytes: 0 };
        let context = Context::new(&session, &limits, "unum/unum_1", "u", 1.into());
        let tokens = Tokenizer::new(&UnumDialect, sql).tokenize_with_location().expect("tokens");
        match heads::find(&tokens) {
            Some((Head { grammar: Grammar::Configure(verb), .. }, words)) => {
                Ok(parse(*verb, &tokens, words, &context)?.map(|command| match command {
                    Command::Configure(configure) => *configure,
                    other => panic!("{other:?}"),
                }))
            }
            _ => Ok(None),
        }
    }

    #[test]
    fn node_types_named_like_keywords_can_be_configured() {
        for node_type in ["dry", "canary", "rollout", "wait", "node", "type"] {
            for key in ["run", "run.mode", "run-as", "run/a", "2pc", "2pc.enabled", "1"] {
                let operation = |sql: String| format!("{:?}", parsed(&sql).expect(&sql).unwrap().what);
                assert_eq!(
                    operation(format!("SET CONFIG {node_type} {key} = 1")),
                    operation(format!("SET CONFIG `{node_type}` '{key}' = 1"))
                );
            }
        }
    }

    #[test]
    fn rollout_clause_is_parsed_and_validated() {
        let options = |sql: &str| parsed(sql).map(|configure| configure.unwrap().options);
        let sizes = vec![Canary::Nodes(1), Canary::Percent(25), Canary::Percent(100)];
        let expected = RolloutClause {
            sizes,
            bake: Duration::from_secs(7200),
            guards: vec!["a".into(), "b".into()],
            is_experiment: false,
        };
        for start in ["SET CONFIG t k = 4", "UPDATE cluster_config SET value = 4 WHERE `key` = 'k'"] {
            let options = options(&format!("{start} ROLLOUT 1, 25%, 100% BAKE 2h GUARD A, `b` WAIT ENFORCE")).unwrap();
            assert_eq!((options.rollout.as_ref(), options.wait), (Some(&expected), Some(Duration::from_secs(3600))));
        }
        for (clause, part) in [
            ("ROLLOUT 1, 50%", "must be 100%"),
            ("ROLLOUT 50%, 3, 25%, 100%", "must increase"),
            ("ROLLOUT 100%, 100%", "must increase"),
            ("ROLLOUT 0, 100%", "ROLLOUT 0 is out of range"),
            ("ROLLOUT 1,2,3,4,5,6,7,8,9,10,100%", "at most 9"),
            ("ROLLOUT 100% BAKE 500ms", "at least 1s"),
            ("ROLLOUT 100% BAKE 25h", "BAKE 25h exceeds"),
            ("ROLLOUT 100% EXPERIMENT", "needs unchanged nodes"),
            ("ROLLOUT 100% GUARD", "a rule name"),
            ("ROLLOUT 100% CANARY 1", "ROLLOUT with CANARY"),
        ] {
            let error = options(&format!("SET CONFIG t k = 4 {clause}")).unwrap_err().to_string();
            assert!(error.contains(part), "{clause}: {error}");
        }
    }

    #[test]
    fn configuration_statements_are_parsed() {
        let set = |sql: &str| match parsed(sql).expect(sql).expect(sql) {
            Configure { what: ConfigOperation::Set { chosen, assignments }, options, shown, .. } => {
                (chosen, assignments, options, shown)
            }
            other => panic!("{other:?}"),
        };
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let (chosen, assignments, options, shown) = set("SET CONFIG tikv log.level = 'info';");
        assert_eq!((chosen, assignments), (NodeSelector::Type("tikv".into()), vec![pair("log.level", "info")]));
        assert_eq!((options, shown.as_str()), (Options::default(), "SET CONFIG tikv log.level = 'info'"));
        let (chosen, assignments, options, _) = set(
            "set config 'tikv_1' `raftstore.sync-log`=on, raftstore.store-pool-size = -2, a.b=64KiB canary 10% if revision = 7 \
             enforce wait 1m change key 'k'",
        );
        assert_eq!(chosen, NodeSelector::Node("tikv_1".into()));
        let expected =
            [pair("raftstore.sync-log", "on"), pair("raftstore.store-pool-size", "-2"), pair("a.b", "64KiB")];
        assert_eq!(assignments, expected);
        let expected = Options {
            dry_run: false,
            canary: Some(Canary::Percent(10)),
            if_revision: Some(7),
            enforce: true,
            wait: Some(Duration::from_secs(60)),
            change_key: Some("k".into()),
            ..Options::default()
        };
        assert_eq!(options, expected);
        assert_eq!(set("SET CONFIG ALL a = 1 DRY RUN").0, NodeSelector::All);
        assert_eq!(set("SET CONFIG ALL a = (-2) DRY RUN").1, [pair("a", "-2")], "as a negative number is bound");
        assert_eq!(set("SET CONFIG x tls.password = 'hush'").3, format!("SET CONFIG x tls.password = '{MASK}'"));
        let shown = set("-- hush\n/* hush */ SET CONFIG x tls.password = 12hush /* hush */").3;
        assert_eq!(shown, format!("SET CONFIG x tls.password = '{MASK}'"));
        let update =
            parsed("UPDATE cluster_config SET value = 'info' WHERE node_type = 'tikv' AND `key` = 'log.level' WAIT 2s");
        assert!(
            matches!(update, Ok(Some(Configure { what: ConfigOperation::Update { condition: Some(_), .. }, .. }))),
            "{update:?}"
        );
        for negative in ["-2", "(-2)"] {
            let update = parsed(&format!("UPDATE cluster_config SET value = {negative}")).expect(negative);
            assert!(
                matches!(&update, Some(Configure { what: ConfigOperation::Update { value, .. }, .. }) if value == "-2"),
                "{update:?}"
            );
        }
        assert!(parsed("UPDATE t SET value = 'info'").expect("another table").is_none());
        assert!(parsed("SET x = 1").expect("another SET").is_none());
        for (sql, part) in [
            ("SET CONFIG", "ALL, a node type"),
            ("SET CONFIG tikv = 1", "a config key"),
            ("SET CONFIG tikv a 1", "= and a value"),
            ("SET CONFIG tikv a = NULL", "a value"),
            ("SET CONFIG tikv a = (-2", ")"),
            ("SET CONFIG tikv a = ('x')", "a value"),
            ("SET CONFIG tikv a = 1 MAYBE", "end of statement, DRY RUN"),
            ("SET CONFIG tikv a = 1, a = 2", "set twice"),
            ("SET CONFIG tikv a = 1 CANARY 0", "CANARY 0"),
            ("SET CONFIG tikv a = 1 WAIT 5", "WAIT 5"),
            ("SET CONFIG tikv a = 1 WAIT 2h", "WAIT 2h exceeds the maximum of 1h"),
            ("CANCEL CHANGE 3 DRY RUN", "DRY RUN is not allowed"),
            ("CANCEL CHANGE x", "a change ID"),
            ("UPDATE cluster_config SET type = 'x'", "cannot be set"),
            ("UPDATE cluster_config SET value = 1 + 1", "requires a literal"),
        ] {
            let error = parsed(sql).expect_err(sql).to_string();
            assert!(error.contains(part), "{sql}: {error}");
        }
        let sealed = format!("unum_sealed_{}", "A".repeat(80));
        for sql in [format!("SET CONFIG tikv a = '{sealed}'"), format!("UPDATE cluster_config SET value = '{sealed}'")]
        {
            let error = parsed(&sql).expect_err(&sql).to_string();
            assert!(error.contains("specify the plaintext secret") && !error.contains(&sealed), "{sql}: {error}");
        }
    }
}
