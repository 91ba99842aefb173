//! Warnings about statements that succeed with a surprising result.

use unum_catalog::rbac::ActiveRoles;
use unum_sql::result_hint;

use super::fixture::{Fixture, LIMITS};

#[test]
fn mistaken_conditions_are_explained() {
    let view = Fixture::new(LIMITS).view();
    for (sql, rows, expected) in [
        ("SELECT * FROM nodes WHERE id = 'tikv/tikv_2'", 0, "did you mean 'tikv_2'?"),
        ("SELECT * FROM cluster_node_info n WHERE n.node_type = 'TiDB'", 0, "did you mean 'tidb'?"),
        ("SELECT * FROM cluster_node_info WHERE node_id = 'shop'", 0, "use one of: pd_1, tidb_1"),
        ("SELECT * FROM nodes WHERE status = 'healthy'", 0, "down, removed, stale, up"),
        ("SELECT * FROM nodes WHERE id != NULL", 0, "IS NOT NULL"),
        ("SELECT * FROM nodes WHERE id = 'tikv%'", 0, "use LIKE"),
        ("SELECT * FROM nodes WHERE id =~ 'tikv.*'", 0, "use REGEXP"),
        ("SELECT * FROM cluster_node_info WHERE memory_total < '1 GB'", 0, "plain number"),
        ("SELECT * FROM nodes WHERE \"id\" = 'pd_1'", 0, "write `id`"),
        ("SELECT \"status\" FROM nodes", 5, "write `status`"),
        ("SHOW TABLES LIKE 'cluster*'", 0, "use %"),
        ("SHOW VARIABLES LIKE 'work_mem'", 0, "SHOW CONFIG"),
        ("SHOW GLOBAL STATUS LIKE 'Innodb%'", 0, "cluster_status"),
    ] {
        let hint = result_hint(sql, rows, &view).unwrap_or_default();
        assert!(hint.contains(expected), "{sql}: {hint}");
    }
}

#[test]
fn plausible_queries_get_no_hint() {
    let view = Fixture::new(LIMITS).view();
    for sql in [
        "SELECT * FROM nodes WHERE id = 'pd_1' AND status = 'down'",
        "SELECT * FROM nodes WHERE id = 'pd' || '_1' AND ip <=> NULL",
        "SELECT * FROM nodes AS OF SAMPLE 1 WHERE id = 'gone'",
        "SELECT * FROM history.status WHERE node_id = 'gone'",
        "SELECT * FROM nodes n, cluster_jobs j WHERE j.id = 'backup'",
        "SELECT * FROM cluster_config WHERE value = '80%' OR value = '*' OR value = '%' OR value > '2026-01-01'",
        "SELECT \"id\" AS item, \"text\" FROM nodes WHERE version = \"id\"",
    ] {
        assert_eq!(result_hint(sql, 0, &view), None, "{sql}");
    }
}

#[test]
fn hints_name_no_nodes_that_the_user_cannot_list() {
    let mut fixture = Fixture::new(LIMITS);
    fixture.change("CREATE USER u");
    fixture.change("GRANT SELECT ON cluster_node_info TO u");
    fixture.ask_as("u", &ActiveRoles::All);
    assert_eq!(result_hint("SELECT * FROM cluster_node_info WHERE node_id = 'x'", 0, &fixture.view()), None);
}
