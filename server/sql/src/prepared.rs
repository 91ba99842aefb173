//! A prepared statement: its kind, the action it requests and the text that is safe to display.
//!
//! Callers classify a statement through this type, never by inspecting its text.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use unum_catalog::change::CatalogChange;

use crate::plan::{Found, Plan};
use crate::statement::{Command, Select, Statement, StatementText};
use crate::syntax::{Digest, Tokens};

/// A prepared statement.
#[derive(Debug)]
pub struct Prepared {
    /// What it asks for.
    pub action: Action,
    /// What it has in common with others.
    pub digest: Arc<Digest>,
    /// What is shown of it.
    pub text: StatementText,
}

/// What a prepared statement asks for.
#[derive(Debug)]
pub enum Action {
    /// Rows.
    Read(Read),
    /// Something else than rows.
    Command(Command),
}

/// A read, with a plan or to be planned.
#[derive(Debug)]
pub enum Read {
    /// It has no plan yet.
    New(Box<Select>),
    /// It has a plan.
    Kept(KeptRead),
}

/// A read whose plan was kept from an earlier statement.
#[derive(Debug)]
pub struct KeptRead {
    pub(super) plan: Arc<Plan>,
    pub(super) values: Vec<ScalarValue>,
    /// For when the plan is out of date.
    pub(super) tokens: Tokens,
}

impl Prepared {
    /// Whether it reads, and may take as much as a query may.
    pub fn is_query(&self) -> bool {
        match &self.action {
            Action::Read(read) => read.is_query(),
            Action::Command(Command::SetSession(new)) => new.evaluated.as_ref().is_some_and(|set| set.reads_tables),
            Action::Command(_) => false,
        }
    }

    /// Whether it changes more than its own session.
    pub fn changes(&self) -> bool {
        match &self.action {
            Action::Command(Command::Configure(configure)) => !configure.options.dry_run,
            Action::Command(command) => {
                !matches!(command, Command::SetSession(_) | Command::Nothing { .. } | Command::BeginSnapshot(_))
            }
            Action::Read(_) => false,
        }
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
                | Command::View(_)
                | Command::History(_)
                | Command::Rule(_)
                | Command::BeginSnapshot(_)
                | Command::Change { .. }
                | Command::Administer(_) => (Action::Command(command), Arc::new(tokens.digest()), typed()),
            },
        };
        Self { action, digest, text }
    }

    pub(super) fn kept(sql: &str, found: Found, tokens: Tokens) -> Self {
        metrics::counter!("unum_plans_total", "planned" => "before").increment(1);
        let Found { plan, values, digest } = found;
        let read = KeptRead { plan, values, tokens };
        Self { action: Action::Read(Read::Kept(read)), digest, text: StatementText::Text(sql.to_owned()) }
    }
}

/// A read that the server makes itself.
impl From<Select> for Read {
    fn from(select: Select) -> Self {
        Self::New(Box::new(select))
    }
}

impl Read {
    /// Whether it may take as much as a query may: it does more than show the replica.
    pub fn is_query(&self) -> bool {
        !matches!(self, Self::New(select) if select.is_status)
    }

    /// Whether it is so little that it may be answered where it came in ([`crate::tables::lookup`]).
    pub fn is_lookup(&self) -> bool {
        matches!(self, Self::Kept(kept) if kept.plan.lookup.is_some())
    }
}
