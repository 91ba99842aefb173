CREATE RULE incident SEVERITY WARNING
HINT 'Open the incident in the console for its evidence and next steps, or run SELECT * FROM diagnose(id) with the ID of this finding.'
AS SELECT node_type, node_id, kind AS item, summary AS value, cause AS reference
FROM current_incidents()
WHERE status = 'incident';

-- A source retries with backoff, so this can outlast the outage by up to a minute.
CREATE RULE database_down SEVERITY CRITICAL
HINT 'The agent is running but cannot read the database. Check that the database is running and accepts connections, then the address and password in agent.toml.'
AS SELECT node_type, node_id, source AS item, COALESCE(message, state) AS value, 'reachable' AS reference
FROM cluster_sources
WHERE status = 'up' AND state = 'failing' AND kind NOT IN ('command', 'file', 'prometheus', 'pprof');

CREATE RULE logins_failing SEVERITY CRITICAL FOR '30s'
HINT 'The database serves open connections, but rejects a new login of the agent. If applications cannot connect either, check its access rules and connection limit. Otherwise check the account of the agent.'
AS SELECT node_type, node_id, source AS item, COALESCE(login_error, 'rejected') AS value, 'accepted' AS reference
FROM cluster_sources
WHERE status = 'up' AND state <> 'failing' AND login_failing_since IS NOT NULL;

-- Writes are attempted, and practically none succeeds. The leader also runs this rule between samples.
-- MySQL counts a statement when it starts, except one that read-only mode rejects, and does not tell whether a failed
-- prepared statement is a write. Its Handler_write includes temporary tables. MariaDB has no Innodb_rows_inserted.
-- PostgreSQL's tup_inserted, tup_updated and tup_deleted also show writes inside functions, and writes.rows_per_second
-- is their rate without single bursts. A failed write can have counted a row first. A server without rates has no
-- `succeeded`, and so no finding.
CREATE RULE writes_failing SEVERITY CRITICAL FOR '10s'
HINT 'Applications cannot write to this database. See cluster_lock_waits and cluster_processlist for what writes wait for, and cluster_database_errors for why they fail.'
AS WITH readings AS (
  SELECT node_type, node_id,
    SUM(IF(name LIKE 'Com%', per_second, NULL)) AS started,
    COALESCE(MAX(IF(name = 'Innodb_rows_inserted', per_second, NULL)), MAX(IF(name = 'Handler_write', per_second, NULL)))
      + SUM(IF(name IN ('Handler_update', 'Handler_delete'), per_second, 0)) AS changed,
    SUM(IF(name IN ('writes.failed', 'writes.logged_errors', 'statements.write_errors'), per_second, 0)) AS errors,
    SUM(IF(name = 'statements.prepared_errors', per_second, 0)) AS prepared_errors,
    SUM(IF(name = 'Access_denied_errors', per_second, 0)) AS denied,
    SUM(IF(name = 'writes.read_only', number, 0)) AS read_only,
    MAX(IF(name = 'writes.succeeded', per_second, NULL)) AS commands,
    MAX(IF(name = 'writes.attempted_per_second', number, NULL)) AS attempted,
    MAX(IF(name = 'writes.completed_per_second', number, NULL)) AS completed,
    COALESCE(MAX(IF(name = 'writes.rows_per_second', number, NULL)), SUM(IF(name LIKE '%.tup%', per_second, NULL))) AS tuples
  FROM cluster_status
  WHERE status = 'up' AND (name IN ('Com_insert', 'Com_insert_select', 'Com_update', 'Com_update_multi', 'Com_delete',
      'Com_delete_multi', 'Com_replace', 'Com_replace_select', 'Com_load', 'Innodb_rows_inserted', 'Handler_write',
      'Handler_update', 'Handler_delete', 'Access_denied_errors', 'statements.write_errors', 'statements.prepared_errors',
      'writes.read_only', 'writes.succeeded', 'writes.failed', 'writes.logged_errors', 'writes.attempted_per_second',
      'writes.completed_per_second', 'writes.rows_per_second')
    OR name LIKE '%.tup%ted')
  GROUP BY node_type, node_id
), failures AS (
  SELECT node_type, node_id, started, changed, commands, completed, tuples,
    GREATEST(errors + IF(read_only > 0, prepared_errors, LEAST(prepared_errors, COALESCE(started, 0))),
      LEAST(denied, COALESCE(started, 0)), COALESCE(attempted - completed, 0)) AS failed
  FROM readings
), outcomes AS (
  SELECT node_type, node_id, failed, COALESCE(started, 0) AS started,
    COALESCE(commands, GREATEST(tuples - failed, COALESCE(completed, 0)), LEAST(changed, GREATEST(started - failed, 0))) AS succeeded
  FROM failures
), queues AS (
  SELECT node_type, node_id, COUNT(*) AS waiting, MAX(`time`) AS seconds
  FROM cluster_processlist
  WHERE status = 'up' AND `time` >= 1 AND CASE
    WHEN state = 'blocked' THEN NOT REGEXP_LIKE(command, '^(b[lrz]|xread|wait)|[.]')
    WHEN wait = 'IPC: SyncRep' THEN command = 'client backend'
    WHEN wait = 'Lock: advisory' OR state = 'User lock' OR `user` = 'system user' THEN FALSE
    WHEN blocked_by <> '' OR wait LIKE 'Lock:%' OR LOWER(state) LIKE 'waiting%' OR LOWER(state) IN ('commit', 'query end')
      THEN REGEXP_LIKE(LOWER(info), '^[[:space:]]*(insert|update|delete|replace|merge|commit)([^a-z]|$)')
    END
  GROUP BY node_type, node_id
)
SELECT o.node_type, o.node_id, 'writes' AS item,
  CONCAT_WS(', ', IF(o.failed > 0, CONCAT(ROUND(o.failed, 1), ' writes a second fail'), NULL),
    CONCAT(q.waiting, ' writes wait for up to ', q.seconds, ' s'), CONCAT(ROUND(o.succeeded, 1), ' a second succeed')) AS value,
  'writes succeed' AS reference
FROM outcomes o
LEFT JOIN queues q ON q.node_type = o.node_type AND q.node_id = o.node_id
WHERE (q.waiting >= 2 OR (o.failed >= 1 AND o.failed >= 0.9 * o.started))
  AND o.succeeded <= 0.05 * (o.failed + COALESCE(q.waiting, 0));

CREATE RULE source_failing SEVERITY WARNING FOR '1m'
HINT 'A command, file or Prometheus source fails, so its table is out of date. Run unum agent --check on the host of the agent.'
AS SELECT node_type, node_id, source AS item, COALESCE(message, state) AS value, 'ok' AS reference
FROM cluster_sources
WHERE status = 'up' AND state = 'failing' AND kind IN ('command', 'file', 'prometheus', 'pprof');

-- The message can quote data, so alerts have only its code.
CREATE RULE collector_failing SEVERITY WARNING FOR '5m'
HINT 'The table of the collector is out of date, so rules on it miss this node. See the message in inspection.collector_nodes.'
AS SELECT node_type, node_id, collector AS item, code AS value, 'ok' AS reference
FROM cluster_collector_runs
WHERE status = 'up' AND state = 'failed' AND interval_s IS NOT NULL;

CREATE RULE source_incomplete SEVERITY INFO FOR '10m'
HINT 'The agent cannot read some tables, so rules that need them miss this node. Apply the remedy in the message, or remove those tables from the source in agent.toml.'
AS SELECT node_type, node_id, source AS item, COALESCE(message, state) AS value, 'ok' AS reference
FROM cluster_sources
WHERE status = 'up' AND state = 'partial';

-- The item is neither the channel nor the peer: PostgreSQL reports them only while it is connected.
CREATE RULE replication_stopped SEVERITY CRITICAL FOR '30s'
HINT 'This replica is not replicating. Check the error in cluster_replication, that its source is reachable, and that nobody stopped replication.'
AS SELECT node_type, node_id, 'replication' AS item,
  MAX(CONCAT_WS(': ', channel, COALESCE(error, 'stopped'))) AS value, 'running' AS reference
FROM cluster_replication
WHERE status = 'up' AND role = 'replica' AND NOT is_running
GROUP BY node_type, node_id;

-- A standby knows only the WAL that it has received, so the rows of its primary count too.
CREATE RULE replication_lag SEVERITY WARNING FOR '30s'
HINT 'A replica serves old data. In cluster_replication, find which one. Check it for slow disks and blocking queries, and its source for large transactions.'
AS SELECT node_type, node_id, IF(role = 'replica', 'own lag', 'lag of its replicas') AS item,
  CONCAT(ROUND(MAX(lag_s)), ' s') AS value, '< 60 s' AS reference
FROM cluster_replication
WHERE status = 'up' AND lag_s >= 60
GROUP BY node_type, node_id, IF(role = 'replica', 'own lag', 'lag of its replicas');

-- 1 GiB is the default max_wal_size. Below it, a slot costs no extra disk space.
CREATE RULE replication_slot_inactive SEVERITY WARNING FOR '30s'
HINT 'An unused slot retains WAL until the disk is full. Restart its consumer, or drop it with pg_drop_replication_slot().'
AS SELECT node_type, node_id, channel AS item, CONCAT(FORMAT_BYTES(lag_bytes), ' retained') AS value, '< 1 GiB' AS reference
FROM cluster_replication
WHERE status = 'up' AND state LIKE 'inactive % slot' AND lag_bytes >= 1073741824;

-- One finding per session at the head of a wait chain. There is no FOR, because InnoDB ends a wait after 50 s.
-- Applications wait for their own locks by design, as in leader election. The rule incident reports unusual waits.
CREATE RULE lock_wait SEVERITY WARNING
HINT 'This session holds a lock that others wait for. See cluster_lock_waits for the statements and, in TiDB, its server. Commit its transaction, or end it with KILL id ON NODE.'
AS WITH RECURSIVE waits AS (
  SELECT node_type, node_id, waiting_id, blocking_id, seconds, object, blocking_query
  FROM cluster_lock_waits
  WHERE status = 'up'
), chains AS (
  SELECT w.node_type, w.node_id, w.blocking_id AS head, w.waiting_id, w.seconds, w.object, w.blocking_query,
    COALESCE(w.object, '') IN ('advisory', 'USER LEVEL LOCK') AS is_advisory
  FROM waits w
  WHERE NOT EXISTS (
    SELECT 1 FROM waits b WHERE b.node_type = w.node_type AND b.node_id = w.node_id AND b.waiting_id = w.blocking_id
  )
  UNION
  SELECT c.node_type, c.node_id, c.head, w.waiting_id, w.seconds, c.object, c.blocking_query,
    COALESCE(w.object, '') IN ('advisory', 'USER LEVEL LOCK')
  FROM chains c
  JOIN waits w ON w.node_type = c.node_type AND w.node_id = c.node_id AND w.blocking_id = c.waiting_id
)
SELECT c.node_type, c.node_id,
  CASE WHEN c.head IS NULL THEN 'unknown session' WHEN c.head = 0 THEN 'prepared transaction'
    ELSE CONCAT('session ', c.head) END AS item,
  CONCAT_WS('', CONCAT(MAX(p.`user`), ' '), CONCAT('(', NULLIF(MAX(p.application), ''), ') '),
    'blocks ', COUNT(DISTINCT c.waiting_id), ' for up to ', ROUND(MAX(c.seconds)), ' s',
    CONCAT(' on ', MIN(c.object)), CONCAT(': ', MAX(c.blocking_query))) AS value,
  '< 10 s' AS reference
FROM chains c
LEFT JOIN cluster_processlist p ON p.node_type = c.node_type AND p.node_id = c.node_id AND p.id = c.head
GROUP BY c.node_type, c.node_id, c.head
HAVING MAX(IF(c.is_advisory, 0, c.seconds)) >= 10;

-- This and the next two rules report a node once, with its oldest session, so that a pile-up is one finding.
-- An active transaction without a user is PostgreSQL's autovacuum. One in pg_advisory_lock() is a standby worker.
-- A logical backup runs for long by design, so all three allow it six hours. If it blocks others, lock_wait reports it.
CREATE RULE long_transaction SEVERITY WARNING
HINT 'A long transaction holds locks and keeps old row versions from being removed. Find it in cluster_transactions, and commit it or end its session.'
AS SELECT node_type, node_id, 'transactions' AS item,
  CONCAT_WS('', ROUND(seconds), ' s in ', COALESCE(CONCAT('session ', NULLIF(session_id, 0)), CONCAT('transaction ', id)),
    CONCAT(' of ', `user`), IF(total > 1, CONCAT(', and ', total - 1, ' more'), ''), CONCAT(': ', NULLIF(query, ''))) AS value,
  '< 1800 s' AS reference, FALSE AS stale
FROM (
  SELECT t.node_type, t.node_id, t.id, t.session_id, t.`user`, t.query, t.seconds,
    COUNT(*) OVER (PARTITION BY t.node_type, t.node_id) AS total,
    ROW_NUMBER() OVER (PARTITION BY t.node_type, t.node_id ORDER BY t.seconds DESC, t.id) AS place
  FROM cluster_transactions t
  LEFT JOIN cluster_processlist p ON p.node_type = t.node_type AND p.node_id = t.node_id AND p.id = t.session_id
  WHERE t.status = 'up' AND t.seconds >= 1800 AND (t.`user` IS NOT NULL OR t.state <> 'active')
    AND NOT (t.state = 'active' AND LOWER(COALESCE(t.query, '')) LIKE 'select pg_advisory_lock%')
    AND (t.seconds >= 21600 OR COALESCE(p.application, '') NOT IN ('pg_dump', 'mysqldump', 'mariadb-dump', 'mydumper'))
) t
WHERE place = 1;

CREATE RULE idle_in_transaction SEVERITY WARNING
HINT 'A client left a transaction open. Find it in cluster_processlist and end it with KILL id ON NODE. Then fix the application, or set an idle transaction timeout.'
AS SELECT node_type, node_id, 'sessions' AS item,
  CONCAT_WS('', seconds, ' s in session ', id, CONCAT(' of ', `user`), CONCAT(' (', NULLIF(application, ''), ')'),
    IF(total > 1, CONCAT(', and ', total - 1, ' more'), ''), CONCAT(': ', NULLIF(info, ''))) AS value,
  '< 300 s' AS reference
FROM (
  SELECT p.node_type, p.node_id, p.id, p.`user`, p.application, p.info, p.`time` AS seconds,
    COUNT(*) OVER (PARTITION BY p.node_type, p.node_id) AS total,
    ROW_NUMBER() OVER (PARTITION BY p.node_type, p.node_id ORDER BY p.`time` DESC, p.id) AS place
  FROM cluster_transactions t
  JOIN cluster_processlist p ON p.node_type = t.node_type AND p.node_id = t.node_id AND p.id = t.session_id
  WHERE t.status = 'up' AND p.status = 'up' AND t.seconds >= 300 AND p.`time` >= 300
    AND (p.command = 'Sleep' OR p.state LIKE 'idle in transaction%')
    AND (p.`time` >= 21600 OR COALESCE(p.application, '') NOT IN ('pg_dump', 'mysqldump', 'mariadb-dump', 'mydumper'))
) s
WHERE place = 1;

-- Replication threads, background workers and Unum's own watches run for long by design. A blocked statement is left to
-- lock_wait, which names the cause.
CREATE RULE long_query SEVERITY WARNING
HINT 'A statement has been running for five minutes or more. See its text and wait in cluster_processlist. If it is not expected, end it with KILL QUERY id ON NODE.'
AS SELECT node_type, node_id, 'sessions' AS item,
  CONCAT_WS('', seconds, ' s in session ', id, CONCAT(' of ', `user`), CONCAT(' (', NULLIF(application, ''), ')'),
    IF(total > 1, CONCAT(', and ', total - 1, ' more'), ''), CONCAT(': ', NULLIF(info, ''))) AS value,
  '< 300 s' AS reference
FROM (
  SELECT node_type, node_id, id, `user`, application, info, `time` AS seconds,
    COUNT(*) OVER (PARTITION BY node_type, node_id) AS total,
    ROW_NUMBER() OVER (PARTITION BY node_type, node_id ORDER BY `time` DESC, id) AS place
  FROM cluster_processlist
  WHERE status = 'up' AND `time` >= 300 AND node_type <> 'unum' AND COALESCE(blocked_by, '') = ''
    AND COALESCE(state, '') <> 'User lock'
    AND (`time` >= 21600 OR COALESCE(application, '') NOT IN ('pg_dump', 'mysqldump', 'mariadb-dump', 'mydumper'))
    AND ((command IN ('Query', 'Execute') AND COALESCE(`user`, '') <> 'system user')
      OR (command = 'client backend' AND state = 'active'))
) s
WHERE place = 1;

-- The placeholders stand for the variables of a `Measure`.
-- TiDB's max_connections is 0 if there is no limit. PostgreSQL's includes slots that ordinary roles cannot use.
CREATE RULE connections_near_limit SEVERITY WARNING FOR '2m'
HINT 'New connections fail at the limit. Group cluster_processlist by user and host to find the client. Shrink its pool, or raise the limit.'
AS SELECT s.node_type, s.node_id, c.setting AS item,
  CONCAT(s.number, ' of ', c.usable, IF(s.number >= c.usable, ', none left', '')) AS value, '< 80%' AS reference
FROM cluster_status s
JOIN (
  SELECT node_type, node_id, MIN(`key`) AS setting, SUM(IF(`key` LIKE 'max%', 1, -1) * CAST(value AS DOUBLE)) AS usable
  FROM cluster_config
  WHERE status = 'up' AND `key` IN ({connection_limit}, {reserved_connections})
  GROUP BY node_type, node_id
) c ON c.node_type = s.node_type AND c.node_id = s.node_id
WHERE s.status = 'up' AND s.name IN ({connections})
  AND s.number / NULLIF(c.usable, 0) >= 0.8;

-- PostgreSQL refuses writes at about 2.1 billion. Autovacuum normally keeps the ages below 200 and 400 million.
-- CASE keeps the patterns from being matched against every row.
CREATE RULE transaction_id_age SEVERITY CRITICAL
HINT 'PostgreSQL stops accepting writes at an age of about 2.1 billion. End old transactions, drop unused replication slots, then VACUUM the tables with the highest xid_age in cluster_table_activity.'
AS SELECT node_type, node_id, name AS item, value, '< 1000000000' AS reference
FROM cluster_status
WHERE status = 'up' AND CASE WHEN number >= 1000000000 THEN name LIKE '%.xid_age' OR name LIKE '%.multixact_age' END;

CREATE RULE innodb_purge_lag SEVERITY WARNING FOR '10m'
HINT 'Undo logs are piling up, which slows reads and uses disk space. End the oldest transaction in cluster_transactions. If there is none, raise innodb_purge_threads.'
AS SELECT node_type, node_id, name AS item, value, '< 1000000' AS reference
FROM cluster_status
WHERE status = 'up' AND name = 'Innodb_history_list_length' AND number >= 1000000;

-- The archiver retries every minute. An older failure is from before archiving was switched off.
-- The times end with the server's offset, which CAST would ignore.
CREATE RULE wal_archiving_failing SEVERITY WARNING FOR '5m'
HINT 'WAL piles up, and point-in-time recovery ends at the last archived file. See the PostgreSQL log for the error of archive_command.'
AS SELECT node_type, node_id, 'archiver' AS item, CONCAT('cannot archive ', wal) AS value, 'archiving' AS reference
FROM (
  SELECT node_type, node_id, MAX(IF(name = 'archiver.last_failed_wal', value, NULL)) AS wal,
    MAX(IF(name = 'archiver.last_failed_time', utc, NULL)) AS failed_at,
    MAX(IF(name = 'archiver.last_archived_time', utc, NULL)) AS archived_at
  FROM (
    SELECT node_type, node_id, name, value,
      CONVERT_TZ(IF(name = 'archiver.last_failed_wal', NULL, LEFT(value, LENGTH(value) - 6)), RIGHT(value, 6), '+00:00') AS utc
    FROM cluster_status
    WHERE status = 'up' AND value <> ''
      AND name IN ('archiver.last_failed_wal', 'archiver.last_failed_time', 'archiver.last_archived_time')
  ) s
  GROUP BY node_type, node_id
) a
WHERE failed_at > NOW() - INTERVAL 5 MINUTE AND (archived_at IS NULL OR archived_at < failed_at);

CREATE RULE sequence_near_limit SEVERITY WARNING
HINT 'Inserts fail when the values run out. Change the column to a wider type, or raise the maximum of the sequence.'
AS SELECT node_type, node_id, CONCAT_WS('.', schema_name, COALESCE(sequence_name, CONCAT(table_name, '.', column_name))) AS item,
  CONCAT(ROUND(100 * MAX(used_ratio)), '% used, ', MIN(remaining), ' left') AS value, '< 85%' AS reference
FROM cluster_sequence_usage
WHERE status = 'up' AND used_ratio >= 0.85
GROUP BY node_type, node_id, CONCAT_WS('.', schema_name, COALESCE(sequence_name, CONCAT(table_name, '.', column_name)));

-- An index is also invalid while CREATE INDEX CONCURRENTLY builds it.
CREATE RULE index_invalid SEVERITY INFO FOR '1h'
HINT 'Queries cannot use this index. Unless it is still being built, rebuild or drop it. In MySQL, run ALTER TABLE with ENABLE KEYS.'
AS SELECT node_type, node_id, CONCAT_WS('.', schema_name, table_name, index_name) AS item, 'invalid' AS value, 'valid' AS reference
FROM cluster_index_usage
WHERE status = 'up' AND NOT is_valid;

-- With an eviction policy, a full cache is normal.
CREATE RULE redis_memory_near_limit SEVERITY WARNING FOR '2m'
HINT 'With the noeviction policy, Redis rejects writes at maxmemory. Delete keys, raise maxmemory or choose an eviction policy.'
AS SELECT node_type, node_id, 'maxmemory' AS item, CONCAT(FORMAT_BYTES(used), ' of ', FORMAT_BYTES(maximum)) AS value,
  '< 90%' AS reference
FROM (
  SELECT node_type, node_id, MAX(IF(name = 'used_memory', number, NULL)) AS used,
    MAX(IF(name = 'maxmemory', number, NULL)) AS maximum, MAX(IF(name = 'maxmemory_policy', value, NULL)) AS policy
  FROM cluster_status
  WHERE status = 'up' AND name IN ('used_memory', 'maxmemory', 'maxmemory_policy')
  GROUP BY node_type, node_id
) m
WHERE policy = 'noeviction' AND used / NULLIF(maximum, 0) >= 0.9;

CREATE RULE redis_persistence_failing SEVERITY CRITICAL
HINT 'Redis cannot save its data, and by default rejects writes until it can. See its log, and check the free space and permissions of its directory.'
AS SELECT node_type, node_id, name AS item, value, 'ok' AS reference
FROM cluster_status
WHERE status = 'up' AND name IN ('rdb_last_bgsave_status', 'aof_last_write_status') AND value = 'err';

-- A member that has not joined a cluster yet reports the same state, but knows of no slots.
CREATE RULE redis_cluster_down SEVERITY CRITICAL FOR '30s'
HINT 'This member of a Redis Cluster rejects commands, because a slot is not served or most primaries are unreachable. Run CLUSTER NODES and redis-cli --cluster check.'
AS SELECT node_type, node_id, 'cluster_state' AS item,
  CONCAT_WS(', ', 'fail', CONCAT(MAX(IF(name = 'cluster_slots_ok', value, NULL)), ' of 16384 slots served')) AS value,
  'ok' AS reference
FROM cluster_status
WHERE status = 'up' AND name IN ('cluster_state', 'cluster_slots_ok', 'cluster_slots_assigned')
GROUP BY node_type, node_id
HAVING SUM(IF(name = 'cluster_state' AND cluster_status.value = 'fail', 1, 0)) > 0
  AND SUM(IF(name = 'cluster_slots_assigned' AND cluster_status.value = '0', 1, 0)) = 0;

CREATE RULE tikv_store_down SEVERITY CRITICAL FOR '1m'
HINT 'PD receives no heartbeat from this store. Check its process, its host and the network.'
AS SELECT node_type, node_id, CONCAT('store ', store_id) AS item, CONCAT_WS(' at ', state, address) AS value, 'Up' AS reference
FROM cluster_pd_stores
WHERE status = 'up' AND state IN ('Disconnected', 'Down');

-- History tells a restart from a first start. Start times that are derived from an uptime vary by a few seconds.
CREATE RULE recent_restart SEVERITY INFO
HINT 'The database or agent restarted in the last ten minutes. If that was not planned, check its log and the kernel log for a crash or an out-of-memory kill.'
AS SELECT n.node_type, n.node_id, 'started_at' AS item, DATE_FORMAT(n.started_at, '%Y-%m-%d %H:%i:%s UTC') AS value,
  DATE_FORMAT(h.started_at, '%Y-%m-%d %H:%i:%s UTC') AS reference
FROM cluster_node_info n
JOIN (
  SELECT node_type, node_id, MIN(started_at) AS started_at FROM history.node_info
  WHERE sampled_at BETWEEN NOW() - INTERVAL 10 MINUTE AND NOW()
  GROUP BY node_type, node_id
) h ON h.node_type = n.node_type AND h.node_id = n.node_id
WHERE n.status = 'up' AND n.started_at > NOW() - INTERVAL 10 MINUTE AND n.started_at > h.started_at + INTERVAL 5 SECOND;

-- sync_binlog is left out: 0 is the default in MariaDB.
CREATE RULE unsafe_durability SEVERITY WARNING
HINT 'With this setting, a crash or power loss can lose committed transactions or corrupt data. Unless the data can be rebuilt, restore the reference value with SET CONFIG.'
AS SELECT node_type, node_id, `key` AS item, value, IF(`key` = 'innodb_flush_log_at_trx_commit', '1', 'on') AS reference
FROM cluster_config
WHERE status = 'up'
  AND `key` IN ('fsync', 'full_page_writes', 'synchronous_commit', 'innodb_doublewrite', 'innodb_flush_log_at_trx_commit')
  AND LOWER(value) IN ('off', 'false', '0', '2');

CREATE RULE autovacuum_disabled SEVERITY WARNING FOR '10m'
HINT 'Without autovacuum, tables bloat and planner statistics go out of date. Turn this setting on with SET CONFIG.'
AS SELECT node_type, node_id, `key` AS item, value, 'on' AS reference
FROM cluster_config
WHERE status = 'up' AND `key` IN ('autovacuum', 'track_counts') AND LOWER(value) IN ('off', 'false');

-- The hour lets a migration reach all servers.
CREATE RULE schema_drift SEVERITY WARNING FOR '1h'
HINT 'The table differs from that of the primary or of the schema_group. See inspection.schema_drift for each object. Finish the migration, or acknowledge the finding if the difference is intended.'
AS SELECT node_type, node_id, CONCAT(schema_name, '.', table_name) AS item,
  CONCAT(MIN(CONCAT(`object`, ': ', reason)), IF(COUNT(*) > 1, CONCAT(', and ', COUNT(*) - 1, ' more'), '')) AS value,
  COALESCE(MIN(reference_node), 'no majority') AS reference
FROM inspection.schema_drift
GROUP BY node_type, node_id, schema_name, table_name;

-- One finding per node type and setting. The exceptions are addresses, paths, identities, replication positions and
-- roles, and build details, which mixed_versions covers. CASE matches them only against the settings that differ.
CREATE RULE settings_differ SEVERITY INFO FOR '1h'
HINT 'Nodes of this type have different values. See config_drift for the nodes. Align them with SET CONFIG, or acknowledge the finding if the difference is intended.'
AS SELECT node_type, NULL AS node_id, `key` AS item,
  CONCAT(COUNT(*), ' values, from ', QUOTE(LEFT(MIN(value), 60)), ' to ', QUOTE(LEFT(MAX(value), 60))) AS value,
  '1 value' AS reference, SUM(is_current) < 2 AS stale
FROM (
  SELECT node_type, `key`, value, MAX(status = 'up') AS is_current FROM cluster_config
  WHERE value IS NOT NULL
  GROUP BY node_type, `key`, value
) v
GROUP BY node_type, `key`
HAVING CASE WHEN COUNT(*) > 1 THEN
  NOT REGEXP_LIKE(`key`, '(^|[._-])(ports?|addr|address|addresses|urls?|host|hostname|ip|bind|listen|endpoints|socket|path|file|filename|dir|directory|directories|basename|id|uid|uuid|name|nodename|labels)([.]|$)')
  AND NOT REGEXP_LIKE(`key`, '(dir|logfile|pidfile|dbfilename|unixsocket)$|^(gtid_(binlog|current|slave|executed$|owned|purged)|version|server_version|ssl_(ca|cert|key)$|wsrep_(start_position|provider_options))')
  AND `key` NOT IN ('log_error', 'log_bin_index', 'relay_log', 'relay_log_index', 'read_only', 'super_read_only', 'in_hot_standby',
    'transaction_read_only', 'primary_conninfo', 'replicaof', 'slaveof', 'initial-cluster', 'auto_increment_offset', 'tidb_config')
END;
