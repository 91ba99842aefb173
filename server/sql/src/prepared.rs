//! A prepared statement: its kind, the action it requests and the text that is safe to display.
//!
//! Callers classify a statement through this type, never by inspecting its text.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use unum_catalog::change::CatalogChange;
use unum_dialect::syntax::{Digest, Tokens};
use unum_proto::model::Value;

use crate::plan::{Found, Plan};
use crate::statement::{Command, ResultKind, Select, Statement, StatementText};

/// A prepared statement.
#[derive(Debug)]
pub struct Prepared {
    /// The operation to execute.
    pub action: Action,
    /// The normalized statement and its hash.
    pub digest: Arc<Digest>,
    /// The text shown in the process list and logs.
    pub text: StatementText,
}

/// The operation to execute.
#[derive(Debug)]
pub enum Action {
    /// A query that returns rows.
    Read(Read),
    /// Any statement other than a read.
    Command(Command),
}

/// A read, with a plan or to be planned.
#[derive(Debug)]
pub enum Read {
    /// A read that still needs planning.
    New(Box<Select>),
    /// A read with a cached plan.
    Kept(CachedRead),
}

/// A read with a cached plan.
#[derive(Debug)]
pub struct CachedRead {
    pub(super) plan: Arc<Plan>,
    pub(super) values: Vec<ScalarValue>,
    /// Used to plan the statement again if the cached plan is stale.
    pub(super) sql: String,
    pub(super) parameters: Vec<Value>,
}

impl Prepared {
    /// Whether the statement reads tables, and can therefore be as expensive as any query.
    pub fn is_query(&self) -> bool {
        match &self.action {
            Action::Read(read) => read.is_query(),
            Action::Command(Command::SetSession(new)) => new.evaluated.as_ref().is_some_and(|set| set.reads_tables),
            Action::Command(command) => matches!(command, Command::Write(_)),
        }
    }

    /// Whether the statement changes state outside its session.
    pub fn changes(&self) -> bool {
        matches!(&self.action, Action::Command(command) if command.changes())
    }

    /// Whether the statement reports the previous statement's warnings. Its footer repeats them, so that the session
    /// keeps them.
    pub fn repeats_warnings(&self) -> bool {
        matches!(&self.action, Action::Read(Read::New(select)) if select.kind == ResultKind::Warnings)
    }

    pub(super) fn new(sql: &str, tokens: &Tokens, statement: Statement) -> Self {
        let typed = || StatementText::Text(sql.to_owned());
        let (action, digest, text) = match statement {
            Statement::Select(select) => {
                let kept = select.kept_under.as_ref().map(|kept| Arc::clone(&kept.digest));
                let digest = kept.unwrap_or_else(|| Arc::new(tokens.digest()));
                (Action::Read(Read::New(select)), digest, typed())
            }
            Statement::Command(command) => match &command {
                Command::Configure(configure) => {
                    let masked = configure.masked.clone();
                    (Action::Command(command), Arc::new(Digest::of(&masked)), StatementText::Masked(masked))
                }
                Command::Change { change: CatalogChange::Account(change), .. } if change.has_password() => {
                    let digest = tokens.digest();
                    let masked = StatementText::Masked(digest.text.clone());
                    (Action::Command(command), Arc::new(digest), masked)
                }
                Command::SetSession(_)
                | Command::Nothing { .. }
                | Command::Kill { .. }
                | Command::KillSession(_)
                | Command::RecordEvent { .. }
                | Command::DefineTable(_)
                | Command::Write(_)
                | Command::View(_)
                | Command::Collector(_)
                | Command::TableOptions(_)
                | Command::RestoreDefault(_)
                | Command::History(_)
                | Command::Rule(_)
                | Command::BeginSnapshot(_)
                | Command::Change { .. }
                | Command::Administer(_) => (Action::Command(command), Arc::new(tokens.digest()), typed()),
            },
        };
        Self { action, digest, text }
    }

    pub(super) fn kept(sql: &str, parameters: &[Value], found: Found) -> Self {
        metrics::counter!("unum_plans_total", "planned" => "before").increment(1);
        let Found { plan, values, digest } = found;
        let read = CachedRead { plan, values, sql: sql.to_owned(), parameters: parameters.to_vec() };
        Self { action: Action::Read(Read::Kept(read)), digest, text: StatementText::Text(sql.to_owned()) }
    }
}

/// Wraps a query that the server generates internally.
impl From<Select> for Read {
    fn from(select: Select) -> Self {
        Self::New(Box::new(select))
    }
}

impl Read {
    /// Whether this is a potentially expensive query, as opposed to a status read of the local replica.
    pub fn is_query(&self) -> bool {
        !matches!(self, Self::New(select) if select.is_status)
    }

    /// Whether the read is a cached lookup, which may run directly in the request handler ([`crate::tables::lookup`]).
    pub fn is_lookup(&self) -> bool {
        matches!(self, Self::Kept(kept) if kept.plan.lookup.is_some())
    }
}
