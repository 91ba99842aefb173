-- Statements of operators that the SQL tests lack, one on each line. The next release records their
-- columns. Those that need a variable ID or a live node are in scripts/.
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
SELECT * FROM information_schema.pushed_tables
SELECT * FROM information_schema.node_tables
SELECT * FROM inspection.schema_drift
SELECT IS_APPLICATION(TRUE, FALSE, 'SELECT * FROM orders') AS application, IS_MEASURE('Questions', 'requests') AS requests
EXPLAIN SELECT id FROM nodes
EXPLAIN ANALYZE SELECT id FROM nodes
SHOW CREATE TABLE nodes
SHOW CREATE SCHEMA unum
SHOW FULL FIELDS FROM nodes
SHOW INDEXES FROM nodes
SHOW KEYS FROM nodes
SHOW GLOBAL VARIABLES
SHOW SESSION STATUS
SHOW GLOBAL STATUS
SHOW ERRORS
SHOW COUNT(*) WARNINGS
SHOW COUNT(*) ERRORS
SHOW PROCESSLIST
SHOW FULL PROCESSLIST
SHOW CHARSET
SHOW COLLATION
SHOW STORAGE ENGINES
SHOW EVENTS
SHOW FUNCTION STATUS
SHOW PACKAGE STATUS
SHOW PACKAGE BODY STATUS
SHOW PLUGINS
SHOW OPEN TABLES
SHOW REPLICA STATUS
SHOW SLAVE STATUS
SHOW ALL SLAVES STATUS
SHOW MASTER STATUS
SHOW BINARY LOG STATUS
SHOW GRANTS
ADMIN SHOW SLOW RECENT 3
ADMIN SHOW SLOW TOP ALL 3
START TRANSACTION
SAVEPOINT a
RELEASE SAVEPOINT a
ROLLBACK
START TRANSACTION WITH CONSISTENT SNAPSHOT
COMMIT
LOCK TABLES nodes READ
UNLOCK TABLES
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
SELECT * FROM totals('statements_summary', 2, 3)
SELECT * FROM node_totals('statements_summary', 2, 3)
SELECT * FROM readings('events', 2, 3)
SELECT * FROM diff('events', 2, 3)
SELECT * FROM changes('events', 2, 3)
SELECT * FROM information_schema.history_retention
CREATE BASELINE normal FROM SAMPLE 2 TO SAMPLE 3
DROP BASELINE normal
CREATE OR REPLACE VIEW busy AS SELECT node_type, node_id, cpu FROM cluster_node_info WHERE cpu > 10
SELECT * FROM busy
SHOW CREATE VIEW busy
CREATE RULE hot SEVERITY WARNING FOR '5m' HINT 'Add nodes.' AS SELECT node_type, node_id, 'cpu' AS item, cpu AS value, 10 AS reference FROM busy
SELECT id, severity, rule, node_id FROM inspection.findings WHERE state IN ('firing', 'unknown')
ALTER RULE hot DISABLE
ALTER RULE hot ENABLE
CREATE OR REPLACE RULE hot SEVERITY INFO AS SELECT node_type, node_id, 'cpu' AS item, cpu AS value, 20 AS reference FROM busy
DROP RULE hot
RESTORE DEFAULT RULES
DROP VIEW busy
CREATE VIEW ids (node) AS SELECT id FROM nodes
CREATE ALGORITHM = MERGE DEFINER = CURRENT_USER SQL SECURITY INVOKER VIEW dumped AS SELECT id FROM nodes
DROP VIEW IF EXISTS ids, dumped
CREATE COLLECTOR extensions ON TYPE postgres DATABASE shop PRIMARY ONLY EVERY '1h' TIMEOUT '5s' AS 'SELECT extname FROM pg_extension'
CREATE OR REPLACE COLLECTOR extensions ON NODE 'tikv/tikv_1' AS 'SELECT 1 AS n' WAIT '1s'
SELECT * FROM inspection.collectors
SELECT * FROM inspection.collector_nodes
DROP COLLECTOR extensions
DROP COLLECTOR IF EXISTS extensions
RECORD EVENT 'shop 4.2' KIND 'deploy' ON NODE 'tikv/tikv_1'
SHOW CONFIG WHERE name = 'sql.slow_query_threshold_ms'
SET CONFIG unum sql.slow_query_threshold_ms = 3000000 DRY RUN
SET CONFIG unum sql.slow_query_threshold_ms = 3000000 WAIT
UPDATE cluster_config SET value = 3100000 WHERE `key` = 'sql.slow_query_threshold_ms' DRY RUN
UPDATE cluster_config SET value = 3100000 WHERE `key` = 'sql.slow_query_threshold_ms' WAIT 30s
SET CONFIG ALL sql.slow_query_threshold_ms = 3200000 ENFORCE WAIT 30s CHANGE KEY 'enforced'
RESET CONFIG unum sql.slow_query_threshold_ms
CREATE ROLE analysts
GRANT SELECT ON cluster_node_info TO analysts
SHOW GRANTS FOR analysts
CREATE USER ann IDENTIFIED BY 'fixture password'
ALTER USER ann IDENTIFIED BY 'another password'
GRANT analysts TO ann
SET ROLE ALL
REVOKE CERTIFICATES OF 'user/ann'
REVOKE TOKENS
DROP USER ann
REVOKE SELECT ON cluster_node_info FROM analysts
DROP ROLE analysts
ALTER TABLE cluster_events RESERVE FOR tikv, pd, tidb
ALTER TABLE cluster_events SET KEY () COUNTERS (bytes)
SELECT * FROM information_schema.table_options
SELECT * FROM information_schema.service_config
ALTER TABLE cluster_events SET KEY DEFAULT
ALTER TABLE cluster_events UNRESERVE
ALTER TABLE cluster_events MODIFY ok TEXT
ALTER TABLE cluster_events DROP COLUMN ok
DROP TABLE cluster_events
PURGE HISTORY OF cluster_events
DROP NODE 'pd/pd_1'
ALTER HISTORY SIZE 1 GIB EXCLUDE cluster_hardware
ALTER HISTORY INTERVAL 10 SECOND RETENTION 2 DAY
