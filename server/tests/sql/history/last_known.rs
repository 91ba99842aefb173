//! Tables omit the rows of processes that have ended, now and in history. Schema `last_known` has them.

use unum_catalog::access::ActiveRoles;
use unum_catalog::{Command, LivenessChange, NodeStatus, StampedPush};
use unum_proto::model::{
    ALL_TABLES_LABEL, Evidence, FeatureLevel, Instance, NodeDescription, NodeKey, Push, Registration, Value,
};
use unum_proto::stored::Stop;
use unum_proto::stored::presence_step::Kind as Step;

use super::{LIMITS, Replica};

const QUEUES: &str = "queues(depth int)";
const TASKS: &str = "tasks(status text)";

fn key(id: &str) -> NodeKey {
    NodeKey::parse("app", id).unwrap()
}

impl Replica {
    /// Registers and pushes as a `Node` does.
    fn start(&mut self, id: &str, depth: u32) {
        let instance = Instance::new(id, Evidence::default()).unwrap();
        let registration = Registration { node: key(id), instance, take_over: true, after: None };
        self.apply(Command::Register { at_us: self.now_us(), registration });

        let mut node = NodeDescription::new(key(id));
        node.labels.insert(ALL_TABLES_LABEL.into(), "true".into());
        let tables = vec![self.table(QUEUES, &depth.to_string()), self.table(TASKS, "down")];
        let push = Push::new(node, self.fixture.state.last_epoch(&key(id)), 1, tables).unwrap();
        self.apply(Command::Pushes { received_at_us: self.now_us(), pushes: vec![StampedPush::new(push)] });
    }

    fn stop(&mut self, id: &str) {
        let epoch = self.fixture.state.last_epoch(&key(id));
        self.apply(Command::StepPresence { at_us: self.now_us(), node: key(id), epoch, step: Step::Stop(Stop {}) });
    }

    fn fall_silent(&mut self, id: &str, status: NodeStatus) {
        let node = &self.fixture.state.nodes[&key(id)];
        let silences = vec![LivenessChange { node: key(id), epoch: node.epoch, sequence: node.sequence, status }];
        self.apply(Command::Silences { at_us: self.now_us(), silences });
    }

    async fn check_counts(&mut self, sql: &str, expected: (u32, u32)) {
        assert_eq!(self.fixture.answer(sql).await.unwrap().unwrap().nodes, expected, "{sql}");
    }
}

/// Each node has a depth of another power of ten. Sample 1 has all up, and sample 2 has them as they are named.
fn fleet() -> Replica {
    let mut replica = Replica::new();
    for (id, depth) in [("up", 1), ("stale", 10), ("stopped", 100), ("down", 1000), ("removed", 10_000)] {
        replica.start(id, depth);
    }
    replica.sample();

    replica.fall_silent("stale", NodeStatus::Stale);
    replica.stop("stopped");
    replica.fall_silent("down", NodeStatus::Down);
    replica.apply(Command::RemoveNode { at_us: replica.now_us(), node: key("removed") });
    replica.sample();
    replica
}

#[tokio::test]
async fn tables_have_only_running_nodes_and_last_known_has_the_rest() {
    let mut replica = fleet();
    for (table, sum) in [
        ("cluster_queues", "11"),
        ("cluster_queues WHERE node_type = 'app'", "11"),
        ("last_known.queues", "1111"),
        ("last_known.cluster_queues WHERE node_type = 'app'", "1111"),
        ("last_known.queues WHERE node_id NOT IN (SELECT node_id FROM cluster_queues)", "1100"),
    ] {
        replica.check(&format!("SELECT SUM(depth) FROM {table}"), sum).await;
    }
    replica.check("SELECT COUNT(*) FROM cluster_queues", "2").await;
    replica.check("SELECT depth FROM cluster_queues WHERE node_id = 'stopped'", "").await;
    replica.check("SELECT depth FROM cluster_queues WHERE node_type = 'app' LIMIT 1", "10").await;
    replica.check("SELECT depth FROM last_known.queues WHERE node_id = 'stopped'", "100").await;
    assert_eq!(replica.fixture.lookups, 2);

    replica.check("SELECT COUNT(*) FROM nodes", "4").await;
    replica.check("SELECT id FROM last_known.nodes WHERE status = 'removed'", "removed").await;
    replica.check("SHOW TABLES FROM last_known", "nodes; queues; tasks").await;
    let rows = "SELECT table_rows FROM information_schema.tables WHERE table_name LIKE '%queues' AND table_rows > 0";
    replica.check(rows, "2; 4").await;
    replica.check("SELECT nodes, stale_nodes, row_count FROM information_schema.pushed_tables", "3,2,2; 3,2,2").await;

    replica.query("SET last_known = 1").await;
    replica.check("SELECT COUNT(*) FROM cluster_queues", "4").await;
    replica.check("SELECT COUNT(*) FROM nodes", "5").await;
    replica.query("SET last_known = 0").await;
    replica.start("stopped", 500);
    replica.check("SELECT SUM(depth) FROM cluster_queues", "511").await;
}

#[tokio::test]
async fn rows_of_a_single_push_stay() {
    let mut replica = Replica::new();
    replica.push("app/file", QUEUES, "5");
    replica.fall_silent("file", NodeStatus::Down);
    replica.sample();
    replica.sample();
    replica.check("SELECT depth, status FROM cluster_queues", "5,down").await;
    replica.check_warnings(&["app/file is down; its rows may be out of date"]);
    replica.check("SELECT SUM(depth) FROM history.queues", "10").await;
    replica.check("SELECT depth FROM cluster_queues AS OF SAMPLE 2", "5").await;
}

#[tokio::test]
async fn a_crash_has_a_warning_and_a_clean_stop_has_none() {
    let mut replica = fleet();
    for _ in ["stopped", "down after three TTLs"] {
        for tables in ["cluster_queues", "cluster_queues JOIN cluster_tasks USING (node_id)"] {
            let sql = format!("SELECT depth FROM {tables}");
            replica.query(&sql).await;
            replica
                .check_warnings(&["app/down is down; its rows are omitted", "app/stale is stale; its rows may be out"]);
            replica.check_counts(&sql, (1, 3)).await;
        }
        replica.check_counts("SELECT id FROM nodes", (1, 3)).await;
        replica.query("SELECT depth FROM last_known.queues").await;
        replica.check_warnings(&["app/down is down; its rows may be out", "app/stale", "app/stopped"]);
        replica.check_counts("SELECT depth FROM last_known.queues", (1, 4)).await;
        replica.fall_silent("stopped", NodeStatus::Down);
    }
}

#[tokio::test]
async fn warnings_concern_only_the_nodes_that_equalities_admit() {
    let mut replica = fleet();
    let cases: [(&str, &[&str]); 9] = [
        ("cluster_queues WHERE node_id = 'up'", &[]),
        ("cluster_queues WHERE node_id = 'down'", &["app/down"]),
        ("cluster_queues WHERE status = 'up'", &[]),
        ("cluster_queues WHERE node_type = 'web' AND depth > 0", &[]),
        ("cluster_queues WHERE node_id = 'up' OR depth > 0", &["app/down", "app/stale"]),
        ("cluster_queues JOIN cluster_tasks USING (node_id) WHERE node_id = 'stale'", &["app/stale"]),
        ("cluster_queues a, cluster_queues b WHERE a.node_id = 'up'", &["app/down", "app/stale"]),
        ("cluster_tasks WHERE status = 'up'", &["app/down", "app/stale"]),
        ("nodes WHERE id = 'stale'", &["app/stale"]),
    ];
    for (from, expected) in cases {
        replica.query(&format!("SELECT 1 FROM {from}")).await;
        replica.check_warnings(expected);
    }
}

#[tokio::test]
async fn looking_for_an_omitted_status_is_an_error() {
    let mut replica = fleet();
    replica.query("CREATE VIEW states AS SELECT node_id, status AS state FROM cluster_queues").await;
    let parameter = "SELECT node_id FROM cluster_queues WHERE status = ?";
    assert_eq!(replica.try_query(parameter, &[Value::from("stale")]).await.unwrap(), "stale");
    assert!(replica.try_query(parameter, &[Value::from("down")]).await.unwrap_err().to_string().contains("last_known"));

    for sql in [
        "SELECT 1 FROM cluster_queues WHERE status = 'down'",
        "SELECT 1 FROM cluster_queues q WHERE 'stopped' <=> q.status",
        "SELECT 1 FROM cluster_queues WHERE status IN ('stale', 'down')",
        "SELECT SUM(status = 'down') FROM cluster_queues",
        "SELECT CASE status WHEN 'down' THEN 1 END FROM cluster_queues",
        "SELECT 1 FROM nodes WHERE id IN (SELECT node_id FROM cluster_queues WHERE status = 'down')",
        "SELECT status FROM cluster_queues GROUP BY status HAVING status = 'down'",
        "SELECT 1 FROM states WHERE state = 'down'",
        "SELECT 1 FROM cluster_queues AS OF SAMPLE 2 WHERE status = 'down'",
    ] {
        replica.fails(sql, "read last_known.queues instead").await;
    }
    replica.fails("SELECT 1 FROM cluster_tasks WHERE node_status = 'down'", "read last_known.tasks instead").await;
    replica.fails("SELECT 1 FROM nodes WHERE status = 'removed'", "read last_known.nodes instead").await;

    for (from, count) in [
        ("cluster_queues WHERE status <> 'down'", "2"),
        ("cluster_queues WHERE status NOT IN ('down', 'stopped')", "2"),
        ("cluster_tasks WHERE status = 'down'", "2"),
        ("cluster_tasks WHERE node_status = 'up'", "1"),
        ("history.tasks WHERE node_status = 'stale'", "1"),
        ("nodes WHERE status = 'down'", "1"),
        ("nodes n LEFT JOIN cluster_queues q ON node_id = id WHERE COALESCE(q.status, 'down') = 'down'", "2"),
        ("(SELECT status FROM cluster_queues UNION ALL SELECT status FROM nodes) u WHERE status = 'down'", "1"),
    ] {
        replica.check(&format!("SELECT COUNT(*) FROM {from}"), count).await;
    }
}

#[tokio::test]
async fn history_has_the_last_rows_of_an_ended_process_once() {
    const SUMS: &str = "SELECT SUM(depth) FROM history.queues GROUP BY sample_id ORDER BY sample_id";
    let mut replica = fleet();
    replica.start("brief", 70_000);
    replica.stop("brief");
    replica.sample();
    replica.sample();

    replica.check(SUMS, "11111; 11; 70011; 11").await;
    replica.check("SELECT SUM(depth) FROM cluster_queues AS OF SAMPLE 3", "11").await;
    replica.check("SELECT SUM(depth) FROM last_known.queues AS OF SAMPLE 3", "71111").await;
    replica.check("SELECT COUNT(*) FROM nodes AS OF SAMPLE 2", "4").await;
    replica.check("SELECT COUNT(*) FROM last_known.nodes AS OF SAMPLE 2", "5").await;
    replica.check("SELECT COUNT(*) FROM history.nodes WHERE status = 'stopped'", "5").await;
    replica.check("SELECT COUNT(*) FROM readings('queues', 4, 4)", "5").await;
    replica.query("SET last_known = 1").await;
    replica.check(SUMS, "11111; 1111; 71111; 71111").await;
}

#[tokio::test]
async fn earlier_levels_and_their_views_keep_all_rows() {
    let mut replica = Replica::at(FeatureLevel::V5, LIMITS);
    const DOWN: &str = "SELECT node_id FROM cluster_queues WHERE status = 'down'";
    replica.start("a", 1);
    replica.fall_silent("a", NodeStatus::Down);
    replica.check(DOWN, "a").await;
    replica.query(&format!("CREATE VIEW old AS {DOWN}")).await;

    std::sync::Arc::make_mut(&mut replica.fixture.state).raise_level_offline(FeatureLevel::V6, 0);
    replica.fails(DOWN, "last_known").await;
    replica.query("CREATE VIEW recent AS SELECT node_id FROM cluster_queues").await;
    replica.check("SELECT (SELECT COUNT(*) FROM old), (SELECT COUNT(*) FROM recent)", "1,0").await;
}

#[tokio::test]
async fn last_known_needs_the_tables_privilege() {
    let mut replica = fleet();
    replica.fixture.change("CREATE USER ann");
    replica.fixture.change("GRANT SELECT ON cluster_queues TO ann");
    replica.fixture.ask_as("ann", &ActiveRoles::All);
    replica.check("SELECT COUNT(*) FROM last_known.queues", "4").await;
    replica.check("SHOW TABLES FROM last_known", "queues").await;
    for table in ["tasks", "cluster_tasks", "nodes", "cluster_agents"] {
        let error = replica.fails(&format!("SELECT * FROM last_known.{table}"), "SELECT").await;
        assert!(matches!(error, unum_sql::Error::Denied(_)), "{error}");
    }
}
