//! Runs each kind of mutating statement, and describes its reply to the client.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::access::{AccountChange, Denied, Rights};
use unum_catalog::change::CatalogChange;
use unum_catalog::tables::views;
use unum_catalog::{Proposal, State, rules};
use unum_proto::model::{Change, ChangeRequest, Diagnostic, NodeKey, Principal};
use unum_proto::stored::{RecordEvent, RuleChange, change, rule_change};
use unum_raft::ProposeError;
use unum_sql::configure::{ConfigOperation, Configure, Reset, outcome_read};
use unum_sql::statement::history::{HistoryStatement, sample_read};
use unum_sql::{Engine, KillSession, Read, ReadContext, ViewChange};

use super::catalog::Start;
use super::config::ReadState;
use super::{Author, catalog, config, config_outcome, event, grant_warnings, history, kill, revocation, unaffected};
use crate::cluster::admin;
use crate::error::Error;
use crate::history::HistoryService;
use crate::query_registry::QueryHandle;

/// The warning for a security measure that is taken while authentication is disabled.
fn not_enforced(measure: &str) -> String {
    format!(
        "authentication is disabled on this cluster, so the {measure} has no effect and every client has full access; \
         start the replicas with --certs to enable authentication (see docs/operate/SECURITY.md)"
    )
}

/// The query task in which a mutating statement runs.
pub(crate) trait StatementTask: ReadState {
    /// The client's view of `state`.
    fn view(&self, state: Arc<State>) -> Result<ReadContext, Error>;

    fn extend_time_limit(&self, extra: Duration);

    /// Tells the client that a result will follow, so that it does not fail over during a long wait.
    fn acknowledge(&self) -> impl Future<Output = Result<(), Error>> + Send;
}

/// The result of a mutating statement.
pub(crate) struct Reply {
    pub revision: u64,
    pub warnings: Vec<Diagnostic>,
    /// The read that produces the result's rows, and its state.
    pub rows: Option<(Arc<State>, Read)>,
}

impl Reply {
    /// A reply without rows, whose warnings have no codes of their own.
    pub(super) fn done(state: &State, warnings: Vec<String>) -> Self {
        Self { revision: state.revision, warnings: warnings.into_iter().map(Diagnostic::other).collect(), rows: None }
    }
}

/// A mutating statement in progress.
pub(crate) struct Mutation<'a, T> {
    pub author: Author<'a>,
    pub engine: &'a Engine,
    pub history: &'a HistoryService,
    pub task: &'a T,
}

impl<T: StatementTask> Mutation<'_, T> {
    fn handle(&self) -> &QueryHandle {
        self.author.tries.handle
    }

    fn done(&self) -> Reply {
        Reply::done(&self.author.group.state_reader().newest(), Vec::new())
    }

    pub(crate) async fn change_catalog(
        &self,
        change: &CatalogChange,
        change_key: Option<&str>,
        force: bool,
    ) -> Result<Reply, Error> {
        self.handle().set_stage("changing the catalog");
        let changed = catalog::make(&self.author, change, change_key, force).await?;
        let sets_password = matches!(change, CatalogChange::Account(account) if account.has_password());
        let mut warnings = Vec::new();
        if sets_password && self.author.asker.who == Principal::Anybody {
            warnings.push(not_enforced("password"));
        }
        let revokes = matches!(
            change,
            CatalogChange::Account(AccountChange::Revoke { .. }) | CatalogChange::RevokeCertificates { .. }
        );
        if revokes && self.author.asker.who == Principal::Anybody {
            warnings.push(not_enforced("revocation"));
        }
        warnings.extend(self.rules_without_table(change)?);
        warnings.extend(unaffected::warning(change, &changed));
        warnings.extend(history::warning_after(change, &changed));
        if let CatalogChange::Account(account) = change {
            warnings.extend(grant_warnings::warnings(account, &changed));
        }
        if let CatalogChange::RevokeCertificates { of } = change {
            warnings.extend(revocation::unknown_identity(of, &changed));
            if self.author.asker.who != Principal::Anybody {
                warnings.extend(revocation::effect_on_publishers(of, &changed));
            }
        }
        Ok(Reply::done(&changed, warnings))
    }

    /// `SET CONFIG … = DEFAULT`, which is `RESET CONFIG` for nodes that then return to their default.
    pub(crate) async fn restore_default(&self, reset: Reset) -> Result<Reply, Error> {
        let Reset { nodes, key, change_key } = reset;
        let state = self.author.group.read_barrier(self.author.deadline).await?;
        let change = CatalogChange::ForgetSetting { nodes: nodes.clone(), key: key.clone() };
        // Authorize first, because the error reveals that a node has the setting.
        let proposal = Proposal::change(0, self.author.change_key(None), change.clone());
        state
            .draft(&proposal.by(&self.author.asker.who, &self.author.roles()))
            .map(drop)
            .map_err(unum_sql::Error::denied)?;

        let keeps_value = |node: &&NodeKey| !state.follows_type(node) && state.config_key(node, &key).is_some();
        if let Some(node) = state.nodes.keys().filter(|node| nodes.mean(node)).find(keeps_value) {
            return Err(Error::ChangeRefused(format!(
                "node {node} cannot return {key} to its default; set the value itself, run ROLLBACK CHANGE id, or \
                 write 'default' in quotes to send that word"
            )));
        }
        self.change_catalog(&change, change_key.as_deref(), false).await
    }

    pub(crate) async fn change_views(&self, change: &ViewChange) -> Result<Reply, Error> {
        let check = |view| self.engine.check_view_change(change, Arc::new(view), &self.handle().memory);
        let mut reply = self.change_checked(views::permit, check).await?;
        reply.warnings.extend(self.rules_without_views(change)?.into_iter().map(Diagnostic::other));
        Ok(reply)
    }

    pub(crate) async fn change_rules(&self, change: rule_change::Kind) -> Result<Reply, Error> {
        let check = |view| async move {
            let (change, warnings) = self.engine.check_rule_change(change, view, &self.handle().memory).await?;
            Ok((change::Kind::Rules(RuleChange { kind: Some(change) }), warnings))
        };
        self.change_checked(rules::permit, check).await
    }

    /// Commits the change that `check` derives from the current state, unless an earlier attempt has made it.
    async fn change_checked<F: Future<Output = Result<(change::Kind, Vec<String>), unum_sql::Error>>>(
        &self,
        permit: fn(&Rights) -> Result<(), Denied>,
        check: impl FnOnce(ReadContext) -> F,
    ) -> Result<Reply, Error> {
        self.handle().set_stage("changing the catalog");
        let change_key = self.author.change_key(None);
        let (state, warnings) = match catalog::start(&self.author, &change_key, permit).await? {
            Start::Made(state) => (state, Vec::new()),
            Start::New(state) => {
                let (change, warnings) = check(self.task.view(state)?).await?;
                (catalog::commit(&self.author, &change_key, &change).await?, warnings)
            }
        };
        Ok(Reply::done(&state, warnings))
    }

    pub(crate) async fn change_history(&self, statement: &HistoryStatement) -> Result<Reply, Error> {
        self.handle().set_stage("changing the history");
        let mut done = history::execute(&self.author, self.history, statement).await?;
        done.warnings.extend(self.rules_without_history(&statement.action)?);
        let Some(sample) = done.sample else { return Ok(Reply::done(&done.state, done.warnings)) };
        let read = Read::from(sample_read(sample)?);
        Ok(Reply { revision: done.state.revision, warnings: Vec::new(), rows: Some((done.state, read)) })
    }

    pub(crate) async fn record_event(&self, event: RecordEvent, key: Option<&str>) -> Result<Reply, Error> {
        self.handle().set_stage("changing the catalog");
        let state = event::record(&self.author, event, key).await?;
        Ok(Reply::done(&state, Vec::new()))
    }

    pub(crate) async fn kill_session(&self, kill: &KillSession) -> Result<Reply, Error> {
        self.handle().set_stage("killing a database session");
        let request = kill::request(&self.author, kill).await?;
        self.task.acknowledge().await?;
        kill::wait(&self.author, request).await?;
        Ok(self.done())
    }

    /// Applies an administrative change to the cluster.
    pub(crate) async fn administer(&self, change: Change) -> Result<Reply, Error> {
        let (author, handle) = (&self.author, self.handle());
        handle.set_stage("changing the group");
        handle.set_may_have_changed();
        let by = author.asker.who.clone();
        let request = ChangeRequest { change, user: author.query.user.clone(), forwarded: false, by };
        match admin::change(author.group, request, handle.address(), &author.roles()).await {
            Ok(_) => Ok(self.done()),
            Err(ProposeError::Refused(why)) => {
                handle.set_has_not_changed();
                Err(Error::ChangeRefused(why))
            }
            Err(ProposeError::Denied(denied)) => {
                handle.set_has_not_changed();
                Err(unum_sql::Error::denied(denied).into())
            }
            Err(error) => Err(Error::ChangeUnknown(error.to_string())),
        }
    }

    /// Commits a configuration change and returns its progress so far.
    pub(crate) async fn configure(&self, configure: &Configure) -> Result<Reply, Error> {
        self.handle().set_stage("changing configuration");
        let mut made = config::make(&self.author, configure, self.task).await?;
        if let Some(wait) = configure.options.wait {
            // The commit had to meet the original deadline. Only waiting for nodes gets extra time.
            self.task.extend_time_limit(wait);
            self.task.acknowledge().await?;
            config::wait_for_nodes(&self.author, &mut made, Instant::now() + wait).await;
            config_outcome::check_outcome(&made.state, made.change)?;
        }

        let mut warnings: Vec<_> = made.warnings.into_iter().map(Diagnostic::other).collect();
        warnings.extend(config_outcome::warnings(&made.state, made.change, configure));
        if matches!(configure.what, ConfigOperation::Set { .. }) || configure.options.dry_run {
            let idle = super::idle_services::warning(&made.state, made.change, configure.options.dry_run);
            warnings.extend(idle.map(Diagnostic::other));
        }
        let read = Read::from(outcome_read(made.change, configure.options.dry_run)?);
        let state = Arc::new(made.state.with_targets_of(made.change));
        Ok(Reply { revision: made.revision, warnings, rows: Some((state, read)) })
    }
}
