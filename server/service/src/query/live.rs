//! Live replica state for system tables: members, alarms, running queries and status.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;
use unum_proto::model::{ReplicaId, Row};
use unum_raft::{Alarm, Group, Member};
use unum_sql::analysis::Analyzer;
use unum_sql::{AlarmRow, Live, OverdueNodes, ReplicaRow};

use crate::builtin_tables;
use crate::cluster::peer_monitor;
use crate::history::HistoryService;
use crate::query_registry::QueryRegistry;

/// How long a query waits for a sample that is still being written.
const SAMPLE_WAIT_MAX: Duration = Duration::from_secs(10);

/// The local replica, as seen by queries.
#[derive(Clone)]
pub(super) struct LiveReplica {
    pub(super) group: Group,
    pub(super) log: QueryRegistry,
    pub(super) history: Arc<HistoryService>,
    pub(super) analyzer: Option<Arc<dyn Analyzer>>,
    pub(super) overdue: Arc<OverdueNodes>,
}

impl fmt::Debug for LiveReplica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveReplica").field("replica", &self.group.replica()).finish_non_exhaustive()
    }
}

impl Live for LiveReplica {
    fn replicas(&self) -> Vec<ReplicaRow> {
        let members = self.group.members();
        let row = |member: Member| ReplicaRow {
            id: member.id,
            addr: member.addr,
            role: member.role.as_str(),
            term: members.term,
            last_log: member.last_log,
            applied: member.applied,
            lag: member.lag,
            state_hash: member.state_hash,
        };
        members.members.into_iter().map(row).collect()
    }

    fn built_in_comment(&self, table: &str, column: &str) -> Option<&'static str> {
        builtin_tables::comment(table, column)
    }

    fn is_built_in(&self, table: &str) -> bool {
        builtin_tables::exists(table)
    }

    fn alarms(&self) -> Vec<AlarmRow> {
        let row = |(replica, alarm): (ReplicaId, Alarm)| AlarmRow {
            replica,
            name: alarm.kind.as_str(),
            value: alarm.value,
            message: self.group.alarm_message(alarm),
        };
        self.group.all_alarms().into_iter().map(row).collect()
    }

    fn history(&self) -> Option<unum_history::Store> {
        Some(self.history.store().clone())
    }

    fn hides_history_schemas(&self) -> bool {
        self.history.hides_schemas
    }

    fn analyzer(&self) -> Option<&dyn Analyzer> {
        self.analyzer.as_deref()
    }

    fn overdue_nodes(&self) -> Option<(&OverdueNodes, i64)> {
        Some((self.overdue.as_ref(), peer_monitor::slowest_clock_us()))
    }

    fn delayed_sample(&self) -> Option<u64> {
        self.history.delayed_sample()
    }

    fn lacks_totals(&self) -> BoxFuture<'_, bool> {
        Box::pin(self.history.lacks_totals())
    }

    fn wait_for_history(&self, revision: u64) -> BoxFuture<'_, ()> {
        Box::pin(self.history.wait_for_writes(revision, Instant::now() + SAMPLE_WAIT_MAX))
    }

    fn queries(&self) -> Vec<Row> {
        self.log.running()
    }

    fn status(&self) -> Vec<(&'static str, String)> {
        let members = self.group.members();
        let state = self.group.state_reader().newest();
        let mut status = vec![
            ("Unum_leader", members.leader.map_or_else(String::new, |leader| leader.to_string())),
            ("Unum_replica", self.group.replica().to_string()),
            ("Unum_revision", state.revision.to_string()),
            ("Unum_term", members.term.to_string()),
            ("Unum_nodes", state.nodes.len().to_string()),
            ("Unum_tables", state.tables.len().to_string()),
            // Unlike MySQL, Unum does not open and close tables.
            ("Open_tables", state.tables.len().to_string()),
            ("Opened_tables", state.tables.len().to_string()),
            ("Flush_commands", "0".to_owned()),
        ];
        status.extend(self.log.status());
        status
    }
}
