//! The SQL test fixture, loaded into one replica's state without a cluster.

use std::sync::Arc;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use sqllogictest::{AsyncDB, DBOutput, DefaultColumnType};
use tokio_util::sync::CancellationToken;
use unum_catalog::access::{ActiveRoles, Rights};
use unum_catalog::{Command, LivenessChange, NodeStatus, Outcome, StampedPush, State};
use unum_client::Table;
use unum_common::tunable::Tunable;
use unum_proto::model::{
    CONFIG_COLUMNS, CONFIG_TABLE, DataType, Diagnostic, FeatureLevel, NodeDescription, NodeKey, Principal, Push, Row,
    SqlSession, TableSnapshot, Value, Who,
};
use unum_server::test_support::conformed;
use unum_sql::{
    Action, AlarmRow, Command as SqlCommand, Digest, Engine, Error, Limits, Live, OverdueNodes, QueryMemory, Read,
    ReadContext, Reader, ReplicaRow, Request, RowStream, Rows, with_values,
};

use super::harness;

/// The same limits as the server's defaults.
pub(crate) const LIMITS: Limits = Limits { memory_bytes: 256 << 20, rows: 1_000_000, bytes: 256 << 20 };

#[derive(Debug)]
struct OneReplica {
    store: Option<unum_history::Store>,
    delayed_sample: Option<u64>,
    now_us: Option<i64>,
    overdue: Arc<OverdueNodes>,
}

impl Live for OneReplica {
    fn built_in_comment(&self, table: &str, column: &str) -> Option<&'static str> {
        unum_server::test_support::comment(table, column)
    }

    fn is_built_in(&self, table: &str) -> bool {
        unum_server::test_support::exists(table)
    }

    fn replicas(&self) -> Vec<ReplicaRow> {
        let replica = |id: u64, role| ReplicaRow {
            id: id.into(),
            addr: format!("127.0.0.1:{id}"),
            role,
            term: 3,
            last_log: Some(4),
            applied: Some(4),
            lag: Some(0),
            state_hash: Some(0xfeed),
        };
        vec![replica(1, "leader"), replica(2, "follower"), replica(3, "follower")]
    }

    fn history(&self) -> Option<unum_history::Store> {
        self.store.clone()
    }

    fn delayed_sample(&self) -> Option<u64> {
        self.delayed_sample
    }

    fn overdue_nodes(&self) -> Option<(&OverdueNodes, i64)> {
        self.now_us.map(|now_us| (self.overdue.as_ref(), now_us))
    }

    fn alarms(&self) -> Vec<AlarmRow> {
        Vec::new()
    }

    fn queries(&self) -> Vec<Row> {
        vec![vec![Value::Null; 17]]
    }

    fn status(&self) -> Vec<(&'static str, String)> {
        vec![("Queries", "1".into())]
    }
}

/// A session on the state of the fixture.
pub(crate) struct Fixture {
    pub state: Arc<State>,
    /// The history files of the replica.
    pub store: Option<unum_history::Store>,
    /// The sample that the replica is slow to write.
    pub delayed_sample: Option<u64>,
    /// The replica's clock. Without it, no node is overdue.
    pub now_us: Option<i64>,
    overdue: Arc<OverdueNodes>,
    engine: Engine,
    session: SqlSession,
    /// The current user, whose permissions are in `rights`.
    user: String,
    rights: Rights,
    /// The number of statements executed as lookups.
    pub lookups: usize,
}

impl Fixture {
    pub(crate) fn new(limits: Limits) -> Self {
        let mut nodes = harness::nodes();
        // The answering replica is a node, too.
        let mut own = nodes.iter().find(|(node, _)| node.key.id.as_str() == "tikv_1").unwrap().clone();
        own.0.key = NodeKey::parse("unum", "unum_1").unwrap();
        own.1.retain(|table| table.schema.name.as_str() == "node_info");
        let position = |name: &str| own.1[0].schema.position(name).unwrap();
        let (node_type, id) = (position("node_type"), position("id"));
        (own.1[0].rows[0][node_type], own.1[0].rows[0][id]) = ("unum".into(), "unum_1".into());
        nodes.push(own);
        let push = |(node, tables)| StampedPush::new(conformed(Push::new(node, EPOCH, 1, tables).unwrap()));
        let pushes = nodes.into_iter().map(push).collect();
        let mut state = empty_state();
        state.apply(state.revision + 1, Command::Pushes { received_at_us: EPOCH as i64 + 100_000_000, pushes });
        Self::of(state, limits)
    }

    /// A session on another state.
    pub(crate) fn of(state: State, limits: Limits) -> Self {
        let engine = Engine::new(Tunable::new(limits));
        Self {
            state: Arc::new(state),
            store: None,
            delayed_sample: None,
            now_us: None,
            overdue: Arc::default(),
            engine,
            session: SqlSession::default(),
            user: "tester".into(),
            rights: Rights::EVERYTHING,
            lookups: 0,
        }
    }

    /// Applies a statement to the catalog with full permissions.
    pub(crate) fn change(&mut self, sql: &str) {
        let outcome = self.try_change(sql);
        assert!(matches!(outcome, Outcome::Changed(Ok(_))), "{sql}: {outcome:?}");
    }

    pub(crate) fn try_change(&mut self, sql: &str) -> Outcome {
        let own = "unum/unum_1";
        let request = Request { sql, parameters: &[], session: &self.session, own, user: "root", query_id: 7.into() };
        let prepared = self.engine.prepare(&request).unwrap_or_else(|e| panic!("{sql}: {e}"));
        let (mut state, at) = (State::clone(&self.state), self.state.revision + 1);
        let change_key = at.to_string();
        let change = match prepared.action {
            Action::Command(SqlCommand::Change { change, .. }) => Command::Change { at_us: 0, change_key, change },
            Action::Command(SqlCommand::TableOptions(options)) => {
                Command::StoredChange { at_us: 0, change_key, change: options.change }
            }
            _ => panic!("{sql} is not a catalog change"),
        };
        let outcome = state.apply(at, change).outcome;
        self.state = Arc::new(state);
        outcome
    }

    /// Runs later statements as `user` with the given active roles.
    pub(crate) fn ask_as(&mut self, user: &str, roles: &ActiveRoles) {
        let who = Principal::Known(Who::User(user.parse().unwrap()));
        self.rights = self.state.rights(&who, roles).unwrap();
        user.clone_into(&mut self.user);
    }

    /// Marks a node as down.
    pub(crate) fn silence(&mut self, node_type: &str, id: &str) {
        let node = NodeKey::parse(node_type, id).unwrap();
        let silences = vec![LivenessChange { node, epoch: EPOCH, sequence: 1, status: NodeStatus::Down }];
        let mut state = State::clone(&self.state);
        state.apply(state.revision + 1, Command::Silences { at_us: EPOCH as i64 + 200_000_000, silences });
        self.state = Arc::new(state);
    }

    /// Adds a column to a table by pushing it from a new node.
    pub(crate) fn grow(&mut self, table: &str, column: &str) {
        let rows = Table::new(table, &[(column, DataType::Int64, "")]).unwrap().row([1i64.into()]).snapshot();
        self.push("tikv", "tikv_new", rows);
    }

    /// Publishes a setting from a new node.
    pub(crate) fn configure(&mut self, node_type: &str, key: &str, value: &str) {
        let row = [key.into(), value.into(), "text".into(), Value::Null, true.into(), false.into(), "".into()];
        self.push(node_type, "configured", Table::new(CONFIG_TABLE, CONFIG_COLUMNS).unwrap().row(row).snapshot());
    }

    /// The warnings from the last statement.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.diagnostics().iter().map(Diagnostic::to_string).collect()
    }

    pub(crate) fn diagnostics(&self) -> &[Diagnostic] {
        &self.session.warnings
    }

    /// Pushes a table as a node.
    pub(crate) fn push(&mut self, node_type: &str, id: &str, table: TableSnapshot) {
        let node = NodeDescription::new(NodeKey::parse(node_type, id).unwrap());
        let sequence = self.state.nodes.get(&node.key).map_or(1, |known| known.sequence + 1);
        let push = StampedPush::new(Push::new(node, EPOCH, sequence, vec![table]).unwrap());
        let (mut state, at) = (State::clone(&self.state), self.state.revision + 1);
        state.apply(at, Command::Pushes { received_at_us: EPOCH as i64 + 300_000_000, pushes: vec![push] });
        self.state = Arc::new(state);
    }

    /// Executes a statement, returning `None` if it has no result set. A newly planned statement runs again to check
    /// that its cached plan gives the same result.
    pub(crate) async fn answer(&mut self, sql: &str) -> Result<Option<Answer>, Error> {
        self.answer_with(sql, &[]).await
    }

    /// Like `answer`, with bound parameters.
    pub(crate) async fn answer_with(&mut self, sql: &str, parameters: &[Value]) -> Result<Option<Answer>, Error> {
        let Some(answer) = self.answer_once(sql, parameters).await? else { return Ok(None) };
        if !answer.was_kept
            && let Some(again) = self.answer_once(sql, parameters).await?
            && again.was_kept
        {
            let is_random = ["rand", "uuid"].iter().any(|name| sql.to_lowercase().contains(name));
            assert!(
                is_random || again.lines() == answer.lines(),
                "{sql}: {:?}, not {:?}",
                again.lines(),
                answer.lines()
            );
            assert_eq!(again.nodes, answer.nodes, "{sql}");
            assert_eq!(again.digest, answer.digest, "{sql}");
            assert_eq!(again.batches[0].schema(), answer.batches[0].schema(), "{sql}");
        }
        Ok(Some(answer))
    }

    pub(crate) fn view(&self) -> Arc<ReadContext> {
        Arc::new(ReadContext {
            application: &unum_databases::Databases,
            state: Arc::clone(&self.state),
            own: NodeKey::parse("unum", "unum_1").unwrap(),
            live: Arc::new(OneReplica {
                store: self.store.clone(),
                delayed_sample: self.delayed_sample,
                now_us: self.now_us,
                overdue: Arc::clone(&self.overdue),
            }),
            session: self.session.clone(),
            user: self.user.clone(),
            query_id: 7.into(),
            limits: self.engine.limits(&self.session),
            reader: Reader::new(self.rights.clone()),
        })
    }

    /// Starts a query that uses `memory`.
    pub(crate) async fn stream(&self, sql: &str, memory: &Arc<QueryMemory>) -> Result<RowStream, Error> {
        let own = "unum/unum_1";
        let request =
            Request { sql, parameters: &[], session: &self.session, own, user: &self.user, query_id: 7.into() };
        let Action::Read(read) = self.engine.prepare(&request)?.action else { panic!("{sql} is not a query") };
        let Rows::Stream(rows) = self.engine.execute(&read, self.view(), memory).await?.rows else {
            panic!("{sql} is a lookup")
        };
        Ok(rows)
    }

    /// Evaluates the expressions of a `SET` statement.
    async fn values(&self, read: Read) -> Result<Vec<RecordBatch>, Error> {
        let memory = &QueryMemory::new(LIMITS.memory_bytes, CancellationToken::new());
        let Rows::Stream(mut rows) = self.engine.execute(&read, self.view(), memory).await?.rows else {
            return Ok(Vec::new());
        };
        let mut batches = Vec::new();
        while let Some(batch) = rows.next().await? {
            batches.push(batch);
        }
        Ok(batches)
    }

    /// Prepares and executes a statement once. If it qualifies as a lookup, checks that the lookup agrees.
    pub(crate) async fn answer_once(&mut self, sql: &str, parameters: &[Value]) -> Result<Option<Answer>, Error> {
        let own = "unum/unum_1";
        let request = Request { sql, parameters, session: &self.session, own, user: &self.user, query_id: 7.into() };
        let was_kept = self.engine.kept(sql, parameters, &self.session).is_some();
        let prepared = self.engine.prepare(&request)?;
        let digest = prepared.digest;
        let read = match prepared.action {
            Action::Read(read) => read,
            Action::Command(SqlCommand::SetSession(new)) => {
                self.session = match new.evaluated {
                    None => new.session,
                    Some(evaluated) => {
                        let (names, select) = evaluated.into_parts();
                        let values = self.values(select.into()).await?;
                        with_values(new.session, &names, &values)?
                    }
                };
                return Ok(None);
            }
            Action::Command(SqlCommand::Nothing { why, session }) => {
                if let Some(session) = session {
                    self.session = *session;
                }
                self.session.warnings = why.into_iter().map(Diagnostic::other).collect();
                return Ok(None);
            }
            Action::Command(SqlCommand::Kill { id, .. }) => {
                let what = format!("no running query has ID {id}; see SELECT id FROM cluster_processlist");
                return Err(Error::Invalid(what));
            }
            Action::Command(SqlCommand::History(statement)) => {
                return Err(Error::Invalid(format!("{:?} requires a cluster", statement.action)));
            }
            Action::Command(SqlCommand::Rule(change)) => {
                return Err(Error::Invalid(format!("{change:?} requires a cluster")));
            }
            Action::Command(SqlCommand::RecordEvent { event, .. }) => {
                return Err(Error::Invalid(format!("{event:?} requires a cluster")));
            }
            Action::Command(SqlCommand::KillSession(kill)) => {
                return Err(Error::Invalid(format!("{kill:?} requires a cluster")));
            }
            Action::Command(SqlCommand::DefineTable(definition)) => {
                unum_sql::check_definition(&definition, &self.view())?;
                return Err(Error::Invalid("an operator table requires a cluster".into()));
            }
            Action::Command(SqlCommand::Write(write)) => {
                let memory = &QueryMemory::new(LIMITS.memory_bytes, CancellationToken::new());
                self.engine.evaluate_write(&write, Arc::into_inner(self.view()).unwrap(), memory).await?;
                return Err(Error::Invalid("a write requires a cluster".into()));
            }
            Action::Command(SqlCommand::BeginSnapshot(session)) => {
                self.session = *session;
                return Ok(None);
            }
            Action::Command(SqlCommand::View(change)) => {
                let memory = &QueryMemory::new(LIMITS.memory_bytes, CancellationToken::new());
                let (change, warnings) = self.engine.check_view_change(&change, self.view(), memory).await?;
                let (mut state, at) = (State::clone(&self.state), self.state.revision + 1);
                let change = Command::StoredChange { at_us: 0, change_key: at.to_string(), change };
                let Outcome::Changed(changed) = state.apply(at, change).outcome else { panic!("{sql}") };
                changed.map_err(Error::Invalid)?;
                self.state = Arc::new(state);
                self.session.warnings = warnings.into_iter().map(Diagnostic::other).collect();
                return Ok(None);
            }
            Action::Command(SqlCommand::Change { change, .. }) => {
                return Err(Error::Invalid(format!("{change:?} wants a group; chaos-tests have one")));
            }
            Action::Command(
                command @ (SqlCommand::Collector(_) | SqlCommand::TableOptions(_) | SqlCommand::RestoreDefault(_)),
            ) => {
                return Err(Error::Invalid(format!("{command:?} requires a cluster")));
            }
            Action::Command(SqlCommand::Administer(change)) => {
                return Err(Error::Invalid(format!("{change} wants a group; chaos-tests have one")));
            }
            Action::Command(SqlCommand::Configure(configure)) => {
                return Err(Error::Invalid(format!("{} wants a group; chaos-tests have one", configure.shown)));
            }
        };
        let view = self.view();
        let looked_up = self.engine.look_up(&read, &view)?;
        let memory = &QueryMemory::new(view.limits.memory_bytes, CancellationToken::new());
        let execution = self.engine.execute(&read, view, memory).await?;
        let Rows::Stream(mut rows) = execution.rows else { panic!("{sql}: the rows of a plan are a stream") };
        let (head, mut batches) = (execution.head, Vec::new());
        while let Some(batch) = rows.next().await? {
            batches.push(batch);
        }
        self.session.warnings.clone_from(&head.coverage.warnings);
        if batches.is_empty() {
            batches.push(RecordBatch::new_empty(Arc::clone(&head.schema)));
        }
        let nodes = (head.coverage.nodes_up, head.coverage.nodes_total);
        let answer = Answer { batches, nodes, was_kept, digest };
        if let Some(found) = looked_up {
            self.lookups += 1;
            assert_eq!((&found.head.schema, &found.head.coverage), (&head.schema, &head.coverage), "{sql}");
            let Rows::Ready(batches) = found.rows else { panic!("{sql}: a lookup must not stream its rows") };
            assert_eq!(Answer { batches, ..answer.clone() }.lines(), answer.lines(), "{sql}, looked up");
        }
        Ok(Some(answer))
    }
}

/// A statement's result.
#[derive(Clone)]
pub(crate) struct Answer {
    /// The result rows. There is always at least one batch.
    pub batches: Vec<RecordBatch>,
    /// The number of nodes that are up, and the total.
    pub nodes: (u32, u32),
    /// Whether the plan came from the cache.
    pub was_kept: bool,
    /// Identifies statements that differ only in their values.
    pub digest: Arc<Digest>,
}

impl Answer {
    /// Its rows as text, in the order in which they came.
    pub(crate) fn lines(&self) -> String {
        let mut csv = Vec::new();
        let mut writer = arrow::csv::WriterBuilder::new().with_header(false).build(&mut csv);
        self.batches.iter().for_each(|batch| writer.write(batch).unwrap());
        drop(writer);
        String::from_utf8(csv).unwrap()
    }
}

/// The epoch of all nodes, microseconds.
const EPOCH: u64 = 1_700_000_000_000_000;

#[async_trait]
impl AsyncDB for Fixture {
    type Error = Error;
    type ColumnType = DefaultColumnType;

    async fn run(&mut self, sql: &str) -> Result<DBOutput<DefaultColumnType>, Error> {
        Ok(match self.answer(sql).await? {
            Some(answer) => harness::output(&answer.batches[0].schema(), &answer.batches),
            None => DBOutput::StatementComplete(0),
        })
    }

    async fn shutdown(&mut self) {}
}

/// The state of a new cluster.
pub(crate) fn empty_state() -> State {
    let mut state = State::default();
    state.raise_level_offline(FeatureLevel::NEWEST, 0);
    state
}
