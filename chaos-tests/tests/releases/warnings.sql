-- Statements of operators that the SQL tests lack, one on each line. The next release records their warnings.
SELECT id, cpu, memory FROM cluster_node_infos ORDER BY cpu DESC LIMIT 10
SELECT node_type, COUNT(*), AVG(cpu) FROM cluster_node_infos GROUP BY node_type
SELECT id FROM cluster_node_infos WHERE cpu > 1000
SELECT id FROM nodes WHERE status <> 'up'
SELECT id FROM nodes WHERE id = 'absent'
SELECT n.id, l.name, l.value FROM nodes n LEFT JOIN cluster_load l ON l.node_id = n.id AND l.node_type = n.node_type
SELECT * FROM replicas
SELECT * FROM publishers
SELECT * FROM alarms
SELECT * FROM config_changes
CREATE SAMPLE
CREATE SAMPLE
CREATE SAMPLE
SELECT id, cpu FROM cluster_node_info AS OF SAMPLE 2
SELECT node_id, sampled_at, cpu FROM history.node_info WHERE sampled_at > NOW() - INTERVAL 1 HOUR ORDER BY sampled_at
SELECT node_id, AVG(cpu) OVER (PARTITION BY node_id ORDER BY sampled_at RANGE INTERVAL 5 MINUTE PRECEDING) FROM history.node_info
SELECT DATE_BIN(INTERVAL 20 MINUTE, sampled_at) AS bucket, MEDIAN(cpu) FROM history.node_info GROUP BY bucket
SELECT node_id, `key`, old_value, new_value FROM diff('config', 2, 3)
SELECT node_id, COUNT(*) FROM changes('slow_query', 2, 3) WHERE change_type = 'added' GROUP BY node_id
SELECT digest_text, SUM(exec_count) FROM totals('statements_summary', 2, 3) GROUP BY digest_text
SELECT * FROM rates('statements_summary', 2, 3)
SELECT * FROM deltas('statements_summary', 2, 3)
CREATE BASELINE normal FROM SAMPLE 2 TO SAMPLE 3
DROP BASELINE normal
CREATE OR REPLACE VIEW busy AS SELECT node_type, node_id, cpu FROM cluster_node_info WHERE cpu > 10
SELECT * FROM busy
SHOW CREATE VIEW busy
CREATE RULE hot SEVERITY WARNING FOR '5m' HINT 'Add nodes.' AS SELECT node_type, node_id, 'cpu' AS item, cpu AS value, 10 AS reference FROM busy
SELECT id, severity, rule, node_id FROM inspection.findings WHERE state IN ('firing', 'unknown')
ALTER RULE hot DISABLE
ALTER RULE hot ENABLE
DROP RULE hot
DROP VIEW busy
RECORD EVENT 'shop 4.2' KIND 'deploy' ON NODE 'tikv/tikv_1'
SHOW CONFIG WHERE name = 'sql.slow_query_threshold_ms'
SET CONFIG unum sql.slow_query_threshold_ms = 3000000 DRY RUN
SET CONFIG unum sql.slow_query_threshold_ms = 3000000 WAIT
RESET CONFIG unum sql.slow_query_threshold_ms
CREATE ROLE analysts
GRANT SELECT ON cluster_node_info TO analysts
SHOW GRANTS FOR analysts
REVOKE SELECT ON cluster_node_info FROM analysts
DROP ROLE analysts
DROP TABLE cluster_events
ALTER HISTORY INTERVAL 10 SECOND RETENTION 2 DAY
