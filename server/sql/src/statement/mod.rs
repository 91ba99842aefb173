//! Statement parsing and classification.
//!
//! A statement with quoted identifiers is parsed twice: as written, for the result column names, and lowercased, for
//! planning.

mod account;
pub mod alter_table;
mod change_key;
pub mod collector;
mod column_names;
pub mod configure;
pub(crate) mod define_table;
mod describe;
mod drop_node;
mod drop_table;
mod event;
pub mod heads;
pub mod history;
mod kill;
mod reset_config;
mod revoke_certificates;
pub(crate) mod rule;
mod select;
mod set;
mod show;
mod text;
pub mod transaction;
pub(crate) mod view;
pub(crate) mod write;

use std::sync::Arc;

use sqlparser::ast::{AnalyzeFormat, AnalyzeFormatKind, Expr, LimitClause, Statement as Ast, Value};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use unum_catalog::change::CatalogChange;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::{Fingerprint, Tokens, as_of, complexity};
use unum_dialect::variables::Context;
use unum_proto::model::{Change, QueryId, SqlSession};
use unum_proto::stored::{RecordEvent, rule_change};

pub use self::column_names::ColumnNames;
pub use self::configure::Configure;
use self::heads::{Grammar, Head};
pub use self::kill::KillSession;
pub use self::select::{PlanKey, ResultKind, Select};
pub use self::set::{NewSession, with_values};
pub use self::text::StatementText;
pub use self::view::{NewView, ViewChange};
use crate::Error;
use crate::hints::IF_FOR_DATABASE;

/// A parsed statement.
#[derive(Debug)]
pub enum Statement {
    /// A query that returns rows.
    Select(Box<Select>),
    /// A statement that needs no query plan.
    Command(Command),
}

/// A statement that the server executes without a query plan.
#[derive(Debug)]
pub enum Command {
    /// Replaces the session state.
    SetSession(Box<NewSession>),
    /// A statement that is accepted but has no effect on data.
    Nothing {
        /// An explanation for the client.
        why: Option<&'static str>,
        /// The updated session, if the state that clients see has changed.
        session: Option<Box<SqlSession>>,
    },
    /// Cancels a running query on any replica.
    Kill {
        /// Its id in `processlist`.
        id: QueryId,
        /// Whether to also close the connection with this id.
        connection: bool,
    },
    /// Changes the configuration of nodes.
    Configure(Box<Configure>),
    /// Returns a service's setting to its default.
    RestoreDefault(configure::Reset),
    /// Changes replicated state other than node configuration.
    Change {
        /// The change to propose.
        change: CatalogChange,
        /// The statement's `CHANGE KEY`, which deduplicates retries.
        change_key: Option<String>,
        /// Whether to revoke certificates even if the cluster loses quorum.
        force: bool,
    },
    /// Administers the cluster, for example by changing its membership.
    Administer(Change),
    /// Kills a session of a monitored database.
    KillSession(KillSession),
    /// Records a user's event.
    RecordEvent {
        /// The event to record. The serving replica is not filled in yet.
        event: RecordEvent,
        /// The statement's `CHANGE KEY`.
        change_key: Option<String>,
    },
    /// Creates, alters or drops an operator table.
    DefineTable(Box<define_table::TableDefinition>),
    /// Changes the rows of an operator table.
    Write(Box<write::Write>),
    /// Creates or drops views.
    View(ViewChange),
    /// Creates or drops a collector.
    Collector(collector::CollectorChange),
    /// Sets a table's key or reservation.
    TableOptions(alter_table::OptionsChange),
    /// Takes a sample, or changes the history's policy, baselines or purges.
    History(history::HistoryStatement),
    /// Changes rules, or acknowledges a finding.
    Rule(rule_change::Kind),
    /// Begins a snapshot transaction. The caller pins a revision and stores it in this session.
    BeginSnapshot(Box<SqlSession>),
}

impl Command {
    /// Whether it changes anything but the session.
    pub fn changes(&self) -> bool {
        match self {
            Self::Configure(configure) => !configure.options.dry_run,
            Self::SetSession(_) | Self::Nothing { .. } | Self::BeginSnapshot(_) => false,
            _ => true,
        }
    }
}

/// Parses one statement. A query that does not depend on session state gets `fingerprint` as its plan cache key.
pub fn parse(tokens: &Tokens, fingerprint: Option<Fingerprint>, context: &Context<'_>) -> Result<Statement, Error> {
    if as_of::is_in(tokens.all()) {
        return parse_as_of(tokens, context);
    }
    let mut statement = parse_any(tokens, context)?;
    if let Statement::Select(select) = &mut statement
        && matches!(*select.statement, Ast::Query(_))
        && select.kind == ResultKind::NodeRows
        && !context.was_asked()
    {
        select.kept_under = fingerprint.map(|fingerprint| PlanKey { fingerprint, digest: Arc::new(tokens.digest()) });
    }
    Ok(statement)
}

/// A statement with `AS OF` clauses. Its plan is never cached.
fn parse_as_of(tokens: &Tokens, context: &Context<'_>) -> Result<Statement, Error> {
    match heads::find(tokens.all()).map(|(head, _)| &head.grammar) {
        Some(Grammar::CreateView | Grammar::Write) => parse_any(tokens, context),
        None | Some(Grammar::Sql | Grammar::Describe) => {
            let (statement, column_names) = tree(tokens)?;
            classify(statement, column_names, context)
        }
        Some(_) => Err(Error::Invalid(
            "AS OF is supported only in SELECT, EXPLAIN, INSERT … SELECT and views; elsewhere, use the tables of schema history".into(),
        )),
    }
}

/// The AST of a statement in standard syntax, with its `AS OF` clauses, and the names of its result columns.
fn tree(tokens: &Tokens) -> Result<(Ast, ColumnNames), Error> {
    let split = as_of::split(tokens)?;
    let tokens = split.as_ref().map_or(tokens, |split| &split.tokens);
    let typed = tokens.tree()?;
    complexity::check_reads(&typed)?;
    let column_names = ColumnNames::of(&typed, &tokens.items());
    let mut statement = tokens.tree_in_lower_case().unwrap_or(Ok(typed))?;
    if let Some(split) = split {
        split.attach(&mut statement)?;
    }
    Ok((statement, column_names))
}

/// Reports a syntax error in the query of a view or rule at its position in the statement, not in the stored text.
fn check_stored_query(tokens: &Tokens) -> Result<(), Error> {
    let mut statement = Cursor::new(tokens.all().to_vec());
    while statement.peek().token != Token::EOF {
        if !statement.take("AS") {
            statement.skip(1);
        } else if view::is_next(&statement, &["SELECT", "WITH"]) || statement.peek().token == Token::LParen {
            return tree(&tokens.with_tokens(tokens.all()[statement.position()..].to_vec())).map(drop);
        }
    }
    Ok(())
}

/// Parses a statement that names an operator table. Other kinds of tables share the leading keywords.
fn parse_for_operator_table(head: &Head, tokens: &Tokens, context: &Context<'_>) -> Result<Option<Command>, Error> {
    Ok(match head.grammar {
        Grammar::Write | Grammar::Configure(configure::Verb::Update) => {
            write::parse(tokens, context)?.map(|write| Command::Write(Box::new(write)))
        }
        Grammar::CreateTable | Grammar::AlterTable | Grammar::DropTable => {
            define_table::parse(tokens, context)?.map(|definition| Command::DefineTable(Box::new(definition)))
        }
        _ => None,
    })
}

fn parse_any(tokens: &Tokens, context: &Context<'_>) -> Result<Statement, Error> {
    let head = heads::find(tokens.all());
    if let Some((head, _)) = head
        && let Some(command) = parse_for_operator_table(head, tokens, context)?
    {
        return Ok(Statement::Command(command));
    }

    match head {
        Some((Head { grammar: Grammar::Show(show), .. }, words)) => {
            let select = show::parse(show, tokens.in_lower_case(), words, context)?;
            complexity::check_reads(&select.statement)?;
            return Ok(boxed(select));
        }
        Some((Head { grammar: Grammar::ShowSlow, .. }, words)) => {
            let mut statement = Cursor::new(tokens.in_lower_case());
            statement.skip(words);
            return show::slow::parse(&mut statement, context).map(boxed);
        }
        Some((Head { grammar: Grammar::Describe, .. }, words)) => {
            if let Some(select) = describe::parse(tokens.in_lower_case(), words, context)? {
                return Ok(boxed(select));
            }
        }
        Some((Head { grammar: Grammar::Configure(verb), .. }, words)) => {
            if let Some(command) = configure::parse(*verb, tokens.all(), words, context)? {
                return Ok(Statement::Command(command));
            }
        }
        Some((Head { grammar: Grammar::Change(parse), .. }, words)) => {
            return change(tokens.in_lower_case(), words, |statement| parse(statement, context));
        }
        Some((Head { grammar: Grammar::DropTable, .. }, words)) => {
            return change(tokens.in_lower_case(), words, |statement| drop_table::parse(statement, context));
        }
        Some((Head { grammar: Grammar::AlterTable, .. }, words)) => {
            let mut statement = Cursor::new(tokens.in_lower_case());
            statement.skip(words);
            return alter_table::parse(&mut statement, context).map(Statement::Command);
        }
        Some((Head { grammar: Grammar::Account(parse), .. }, words)) => {
            // User names are case-sensitive.
            let parse = |statement: &mut Cursor<'_>| parse(statement, context).map(CatalogChange::Account);
            return change(tokens.all().to_vec(), words, parse);
        }
        Some((Head { grammar: Grammar::Role, .. }, words)) => {
            let mut statement = Cursor::new(tokens.all().to_vec());
            statement.skip(words);
            let session = account::set_role(&mut statement, context)?;
            statement.end("end of statement or another role")?;
            return Ok(set_session(session));
        }
        Some((Head { grammar: Grammar::Do, .. }, _)) => {
            let unchanged = set::parse_do(tokens.in_lower_case(), context)?;
            return Ok(Statement::Command(Command::SetSession(Box::new(unchanged))));
        }
        Some((Head { grammar: Grammar::Prepare, .. }, _)) => {
            let why = "PREPARE and EXECUTE are not supported in SQL; use the prepared statements of your driver";
            return Err(Error::Syntax(why.to_owned()));
        }
        Some((Head { grammar: Grammar::Set, .. }, _)) => {
            let session = set::parse(tokens.in_lower_case(), context)?;
            return Ok(Statement::Command(Command::SetSession(Box::new(session))));
        }
        Some((Head { grammar: Grammar::Transaction, .. }, words)) => {
            let mut statement = Cursor::new(tokens.all().to_vec());
            statement.skip(words);
            return transaction::start(&mut statement, context);
        }
        Some((Head { grammar: Grammar::Kill, .. }, _)) => {
            let mut statement = Cursor::new(tokens.in_lower_case());
            statement.skip(1);
            return kill::parse(&mut statement).map(Statement::Command);
        }
        Some((Head { grammar: Grammar::RecordEvent, .. }, words)) => {
            let mut statement = Cursor::new(tokens.all().to_vec());
            statement.skip(words);
            return event::parse(&mut statement).map(Statement::Command);
        }
        Some((Head { grammar: Grammar::CreateView, .. }, _)) => {
            if let Some(change) = view::create(tokens, context)? {
                check_stored_query(tokens)?;
                return Ok(Statement::Command(Command::View(change)));
            }
        }
        Some((Head { grammar: Grammar::DropView, .. }, words)) => {
            let mut statement = Cursor::new(tokens.all().to_vec());
            statement.skip(words);
            return Ok(Statement::Command(Command::View(view::drop(&mut statement, context)?)));
        }
        Some((Head { grammar: Grammar::History(grammar), .. }, words)) => {
            let mut statement = Cursor::new(tokens.in_lower_case());
            statement.skip(words);
            return Ok(Statement::Command(Command::History(history::parse(*grammar, &mut statement, context)?)));
        }
        Some((Head { grammar: Grammar::Rule(parse), .. }, words)) => {
            let mut statement = Cursor::new(tokens.all().to_vec());
            statement.skip(words);
            let change = parse(&mut statement)?;
            statement.end("end of statement")?;
            if matches!(change, rule_change::Kind::Create(_)) {
                check_stored_query(tokens)?;
            }
            return Ok(Statement::Command(Command::Rule(change)));
        }
        Some((Head { grammar: Grammar::Collector(parse), .. }, words)) => {
            let mut statement = Cursor::new(tokens.all().to_vec());
            statement.skip(words);
            return Ok(Statement::Command(Command::Collector(parse(&mut statement)?)));
        }
        Some((Head { grammar: Grammar::Watch, .. }, _)) => {
            let why = "WATCH is not supported on this interface; use `unum sql`, Client::watch in the SDK, or /v1/watch \
                       over HTTP (see docs/reference/WATCH.md)";
            return Err(Error::Syntax(why.to_owned()));
        }
        Some((Head { grammar: Grammar::Administer(parse), .. }, words)) => {
            let mut statement = Cursor::new(tokens.in_lower_case());
            statement.skip(words);
            let change = parse(&mut statement)?;
            statement.end("end of statement")?;
            return Ok(Statement::Command(Command::Administer(change)));
        }
        Some((Head { grammar: Grammar::Sql | Grammar::Write | Grammar::CreateTable, .. }, _)) => {}
        // `SHOW COUNT(*)` has no head, because a head consists of keywords.
        None => {
            if let Some(select) = show::count::parse(tokens.all().to_vec(), context)? {
                return Ok(boxed(select));
            }
        }
    }
    if tokens.is_comment() {
        return Ok(Statement::Command(Command::Nothing { why: None, session: None }));
    }
    let (statement, column_names) = tree(tokens)?;
    classify(statement, column_names, context)
}

/// Parses a catalog change and its optional `CHANGE KEY`, after skipping `words` leading keywords.
fn change(
    tokens: Vec<TokenWithSpan>,
    words: usize,
    parse: impl FnOnce(&mut Cursor<'_>) -> Result<CatalogChange, Error>,
) -> Result<Statement, Error> {
    let mut statement = Cursor::new(tokens);
    statement.skip(words);
    let change = parse(&mut statement)?;
    let force = matches!(change, CatalogChange::RevokeCertificates { .. }) && statement.take("FORCE");
    Ok(Statement::Command(Command::Change { change, change_key: change_key::at_end(&mut statement)?, force }))
}

/// Classifies a sqlparser AST as a query or a command, or rejects it as unsupported.
fn classify(mut statement: Ast, column_names: ColumnNames, context: &Context<'_>) -> Result<Statement, Error> {
    if let Ast::Query(query) = &mut statement
        && let (Some(limit), None, None) = (context.select_limit(), &query.limit_clause, &query.fetch)
    {
        let limit = Some(Expr::Value(Value::Number(limit.to_string(), false).into()));
        query.limit_clause = Some(LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() });
    }
    if let Ast::Explain { format, .. } = &mut statement
        && let Some(AnalyzeFormatKind::Keyword(asked) | AnalyzeFormatKind::Assignment(asked)) = format.take()
        && matches!(asked, AnalyzeFormat::JSON | AnalyzeFormat::GRAPHVIZ)
    {
        return Err(Error::Invalid(format!("EXPLAIN FORMAT={asked} is not supported; omit FORMAT or use FORMAT=TREE")));
    }
    match statement {
        Ast::Query(_) => Select::new(statement, column_names, context).map(boxed),
        Ast::Explain { statement: ref explained, .. } => match explained.as_ref() {
            Ast::Query(_) => Select::new(statement, ColumnNames::default(), context).map(boxed),
            other => Err(refused(other)),
        },
        Ast::StartTransaction { .. } => Ok(transaction::other(Some(true), context)),
        Ast::Commit { chain, .. } | Ast::Rollback { chain, savepoint: None } => {
            Ok(transaction::other(Some(chain), context))
        }
        Ast::Rollback { .. }
        | Ast::Savepoint { .. }
        | Ast::ReleaseSavepoint { .. }
        | Ast::LockTables { .. }
        | Ast::UnlockTables => Ok(transaction::other(None, context)),
        Ast::Use(target) => Ok(set_session(set::use_schema(&target, context)?)),
        Ast::ShowVariable { .. } => Err(Error::Syntax(format!("{statement} is not supported"))),
        other => Err(refused(&other)),
    }
}

fn set_session(session: SqlSession) -> Statement {
    Statement::Command(Command::SetSession(Box::new(NewSession { session, evaluated: None })))
}

fn boxed(select: Select) -> Statement {
    Statement::Select(Box::new(select))
}

fn refused(statement: &Ast) -> Error {
    let text = statement.to_string();
    let words: Vec<&str> = text.split_whitespace().take(2).collect();
    let words = words.join(" ");
    match statement {
        Ast::Insert(_) | Ast::Update(_) | Ast::Delete(_) => Error::ReadsOnly(format!(
            "{words} is not supported here: it writes one operator table, as made by CREATE TABLE; other rows change \
             only when nodes push them, as with `unum push`; {IF_FOR_DATABASE}"
        )),
        Ast::Merge(_) | Ast::Truncate(_) | Ast::LoadData { .. } | Ast::Copy { .. } => Error::ReadsOnly(format!(
            "{words} is not supported; use INSERT, DELETE or `unum load` for an operator table, and `unum push` for \
             a pushed one; {IF_FOR_DATABASE}"
        )),
        Ast::AlterView { .. } => Error::ReadsOnly("ALTER VIEW is not supported; use CREATE OR REPLACE VIEW".into()),
        _ if words.to_uppercase().starts_with("SHOW") => Error::Syntax(format!("{words} is not supported")),
        _ if words.to_uppercase().starts_with("CREATE") || words.to_uppercase().starts_with("ALTER") => {
            Error::ReadsOnly(format!(
                "{words} is not supported; CREATE TABLE and `unum push` create tables, and CREATE VIEW saves a query; \
                 {IF_FOR_DATABASE}"
            ))
        }
        _ => Error::ReadsOnly(format!(
            "{words} is not supported; see docs/reference/SQL.md for the supported statements, or run it on the \
             database itself"
        )),
    }
}

/// Guesses from its first keywords whether unparsable SQL was meant as a write.
pub fn would_change(sql: &str) -> bool {
    const CHANGES: [&str; 20] = [
        "ACKNOWLEDGE",
        "ALTER",
        "CANCEL",
        "CREATE",
        "DELETE",
        "DROP",
        "GRANT",
        "INSERT",
        "KILL",
        "LOAD",
        "PURGE",
        "RECORD",
        "RENAME",
        "REPLACE",
        "RESET",
        "RESTORE",
        "RESUME",
        "REVOKE",
        "TRUNCATE",
        "UPDATE",
    ];
    let mut words = sql.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_uppercase);
    let first = words.next().unwrap_or_default();
    CHANGES.contains(&first.as_str()) || (first == "SET" && words.next().is_some_and(|word| word == "CONFIG"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::Limits;

    #[test]
    fn table_limit_applies_to_show_and_update_conditions() {
        let session = SqlSession::new(String::new(), BTreeMap::new(), Vec::new()).expect("an empty session");
        let limits = Limits { memory_bytes: 0, rows: 0, bytes: 0 };
        let next = |level: usize| format!(", c{} AS (SELECT 1 FROM c{level} a, c{level} b)", level + 1);
        let doubled = |levels: usize| {
            let rest: String = (0..levels).map(next).collect();
            format!("1 IN (WITH c0 AS (SELECT 1 FROM nodes){rest} SELECT * FROM c{levels})")
        };
        for head in ["SHOW TABLES", "SHOW CONFIG", "SELECT * FROM nodes"] {
            let refused = |levels: usize| {
                let tokens = Tokens::parse(&format!("{head} WHERE {}", doubled(levels))).expect("tokens");
                let context = Context::new(&session, &limits, "unum/unum_1", "u", 1.into());
                parse(&tokens, None, &context).err().map(|error| error.to_string())
            };
            assert_eq!(refused(3), None, "{head}");
            assert!(refused(25).is_some_and(|why| why.contains("tables")), "{head}");
        }
        let condition = |levels: usize| {
            let tokens = Tokens::parse(&format!("SELECT 1 WHERE {}", doubled(levels))).expect("tokens");
            let Ast::Query(query) = tokens.tree().expect("a query") else { panic!("no query") };
            let select = query.body.as_select().expect("a SELECT").clone();
            configure::settings_read(select.selection.as_ref()).is_ok()
        };
        assert!(condition(3) && !condition(25));
    }
}
