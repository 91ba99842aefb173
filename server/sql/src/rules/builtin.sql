-- The placeholder stands for `NodeDescription::expects_pushes_sql`.
CREATE RULE node_down SEVERITY CRITICAL
HINT 'The node has stopped pushing. Check its host, its agent and the network. If it was retired, remove it with DROP NODE.'
AS SELECT node_type, id AS node_id, 'status' AS item,
  CONCAT('no push for ', TIMESTAMPDIFF(SECOND, received_at, NOW()), ' s') AS value, 'up' AS reference
FROM nodes
WHERE status = 'down' AND {expects_pushes};

-- Tables that an agent cannot read are left to the rules on sources.
CREATE RULE push_rejected SEVERITY WARNING FOR '5m'
HINT 'Unum rejects a table of this node, or two agents use the same node name. See cluster_agents and publishers.'
AS SELECT a.node_type, a.node_id, COALESCE(NULLIF(a.table_name, ''), a.problem) AS item, MAX(a.message) AS value,
  'accepted' AS reference, MAX(n.status) = 'down' AS stale
FROM cluster_agents a JOIN nodes n ON n.node_type = a.node_type AND n.id = a.node_id
WHERE a.problem IN ('table refused', 'two publishers') AND a.message NOT LIKE 'stale: %' AND n.status <> 'removed'
GROUP BY a.node_type, a.node_id, COALESCE(NULLIF(a.table_name, ''), a.problem);

-- `unum render` declares this table stale while it cannot put its result in force.
CREATE RULE render_failing SEVERITY CRITICAL FOR '30s'
HINT 'A program runs with an outdated file, so a proxy may send requests to backends that are gone. See the log of unum render on that host.'
AS SELECT a.node_type, a.node_id, 'file' AS item, SUBSTRING(a.message, 8) AS value, 'in force' AS reference,
  n.status <> 'up' AS stale
FROM cluster_agents a JOIN nodes n ON n.node_type = a.node_type AND n.id = a.node_id
WHERE a.table_name = 'rendered_file' AND a.message LIKE 'stale: %' AND n.status <> 'removed';

-- The label marks an SDK's node; an agent's sources have their own rules.
-- The message can quote data, so alerts omit it.
CREATE RULE table_failing SEVERITY WARNING FOR '1m'
HINT 'The program cannot read one of its tables, so queries return old rows. See the message in cluster_agents.'
AS SELECT a.node_type, a.node_id, a.table_name AS item, 'failing' AS value, 'ok' AS reference, n.status <> 'up' AS stale
FROM cluster_agents a JOIN nodes n ON n.node_type = a.node_type AND n.id = a.node_id
WHERE n.labels LIKE '%"unum.pushes_all_tables":%' AND n.status IN ('up', 'stale')
  AND a.message LIKE 'stale: %' AND a.message NOT LIKE '%last push did not update this table%';

CREATE RULE disk_nearly_full SEVERITY WARNING FOR '5m'
HINT 'Free or add disk space. Look for old logs and backups, retained WAL or binary logs, and the largest tables in cluster_table_sizes.'
AS SELECT node_type, node_id, 'disk' AS item, CONCAT(ROUND(disk, 1), '%') AS value, '< 90%' AS reference
FROM cluster_node_info
WHERE status = 'up' AND disk >= 90;

CREATE RULE disk_full SEVERITY CRITICAL FOR '1m'
HINT 'Writes are about to fail. Free or add disk space now. Never delete WAL or redo log files by hand.'
AS SELECT node_type, node_id, 'disk' AS item, CONCAT(ROUND(disk, 1), '%') AS value, '< 97%' AS reference
FROM cluster_node_info
WHERE status = 'up' AND disk >= 97;

-- node_info sums up all disks, which hides a full one among several. Only host nodes report each disk.
CREATE RULE filesystem_nearly_full SEVERITY WARNING FOR '5m'
HINT 'One of the disks of this host is nearly full. Find its mount point in cluster_hardware, and free or add space.'
AS SELECT node_type, node_id, device_name AS item, CONCAT(ROUND(100 * used), '%') AS value, '< 90%' AS reference
FROM (
  SELECT node_type, node_id, device_name, CAST(value AS DOUBLE) AS used, COUNT(*) OVER (PARTITION BY node_type, node_id) AS disks
  FROM cluster_load
  WHERE status = 'up' AND device_type = 'disk' AND name = 'used-percent'
) d
WHERE disks > 1 AND used >= 0.9;

-- Extrapolates the slower of two half hours, so that a single large file is no trend. Reading two short ranges of
-- samples keeps the rule cheap.
CREATE RULE disk_full_soon SEVERITY WARNING FOR '10m'
HINT 'At the rate of the last hour, the disk will be full within a day. Check for inactive replication slots, failing WAL archiving, growing logs and bulk loads.'
AS SELECT node_type, node_id, 'disk' AS item,
  CONCAT(ROUND(disk, 1), '%, full in ', ROUND((100 - disk) / per_hour, 1), ' h') AS value, '> 24 h' AS reference
FROM (
  SELECT n.node_type, n.node_id, n.disk, 2 * LEAST(n.disk - h.half_hour_ago, h.half_hour_ago - h.hour_ago) AS per_hour
  FROM cluster_node_info n
  JOIN (
    SELECT node_type, node_id, AVG(IF(sampled_at < NOW() - INTERVAL 45 MINUTE, disk, NULL)) AS hour_ago,
      AVG(IF(sampled_at > NOW() - INTERVAL 45 MINUTE, disk, NULL)) AS half_hour_ago
    FROM history.node_info
    WHERE status = 'up'
      AND (sampled_at BETWEEN NOW() - INTERVAL 3750 SECOND AND NOW() - INTERVAL 3450 SECOND
        OR sampled_at BETWEEN NOW() - INTERVAL 1950 SECOND AND NOW() - INTERVAL 1650 SECOND)
    GROUP BY node_type, node_id
  ) h ON h.node_type = n.node_type AND h.node_id = n.node_id
  WHERE n.status = 'up' AND n.disk >= 60
) d
WHERE per_hour > 0 AND 100 - disk <= 24 * per_hour;

CREATE RULE memory_high SEVERITY WARNING FOR '15m'
HINT 'The host may start swapping or killing processes. See cluster_processes for the largest ones, and check the buffer and per-session memory settings.'
AS SELECT node_type, node_id, 'memory' AS item, CONCAT(ROUND(memory, 1), '%') AS value, '< 90%' AS reference
FROM cluster_node_info
WHERE status = 'up' AND memory >= 90;

CREATE RULE cpu_high SEVERITY WARNING FOR '15m'
HINT 'See cluster_processes for the busiest processes, and cluster_statements_summary for the statements with the highest db_time_per_second.'
AS SELECT node_type, node_id, 'cpu' AS item, CONCAT(ROUND(cpu, 1), '%') AS value, '< 90%' AS reference
FROM cluster_node_info
WHERE status = 'up' AND cpu >= 90;

-- The difference includes the time that a push takes, so it cannot show small offsets.
CREATE RULE clock_offset SEVERITY WARNING FOR '10m'
HINT 'The clock of the agent differs from that of the Unum leader, or its pushes are delayed. Check time synchronization (NTP) on both hosts.'
AS SELECT node_type, node_id, 'clock' AS item,
  CONCAT(ABS(TIMESTAMPDIFF(SECOND, received_at, collected_at)), ' s ', IF(collected_at > received_at, 'ahead', 'behind')) AS value,
  '< 10 s' AS reference
FROM cluster_node_info
WHERE status = 'up' AND ABS(TIMESTAMPDIFF(SECOND, received_at, collected_at)) >= 10;

CREATE RULE config_drift SEVERITY WARNING FOR '5m'
HINT 'The setting no longer has the value that SET CONFIG gave it. Set it again, with ENFORCE to keep it, or accept the current value with RESET CONFIG.'
AS SELECT d.node_type, d.node_id, d.`key` AS item, d.actual AS value, d.expected AS reference, n.status <> 'up' AS stale
FROM config_drift d JOIN nodes n ON n.node_type = d.node_type AND n.id = d.node_id
WHERE d.reason = 'desired' AND d.state = 'applied' AND n.status <> 'removed';

-- Here and in the next rule, only the latest change of a setting counts.
CREATE RULE restart_pending SEVERITY INFO
HINT 'The new value takes effect when the node restarts. Plan a restart, or withdraw the change with ROLLBACK CHANGE.'
AS SELECT c.node_type, c.node_id, c.`key` AS item, c.actual AS value, CONCAT(c.desired, ' (change ', c.change_id, ')') AS reference,
  n.status <> 'up' AS stale
FROM (
  SELECT node_type, node_id, `key`, change_id, state, actual, desired,
    MAX(change_id) OVER (PARTITION BY node_type, node_id, `key`) AS latest
  FROM config_change_nodes
) c JOIN nodes n ON n.node_type = c.node_type AND n.id = c.node_id
WHERE c.change_id = c.latest AND c.state = 'needs restart' AND n.status <> 'removed';

CREATE RULE config_change_failed SEVERITY WARNING
HINT 'The node did not apply a change in the last 24 hours. Fix the cause and run SET CONFIG again, or withdraw the change with ROLLBACK CHANGE.'
AS SELECT c.node_type, c.node_id, c.`key` AS item, CONCAT_WS(': ', c.state, c.error) AS value,
  CONCAT(c.desired, ' (change ', c.change_id, ')') AS reference, n.status <> 'up' AS stale
FROM (
  SELECT node_type, node_id, `key`, change_id, state, error, desired, applied_at,
    MAX(change_id) OVER (PARTITION BY node_type, node_id, `key`) AS latest
  FROM config_change_nodes
) c JOIN nodes n ON n.node_type = c.node_type AND n.id = c.node_id
WHERE c.change_id = c.latest AND c.state IN ('failed', 'rejected') AND c.applied_at > NOW() - INTERVAL 1 DAY
  AND n.status <> 'removed';

-- A rollback has its own item, so that it is announced even if the rollout was paused before.
CREATE RULE rollout_stopped SEVERITY WARNING
HINT 'The guard has paused or rolled back a rollout. Run unum rollout with its change ID, or see inspection.rollout_evidence.'
AS SELECT NULL AS node_type, NULL AS node_id, CONCAT(IF(rollback_id IS NULL, 'change ', 'rollback of change '), change_id) AS item,
  CONCAT_WS(': ', state, reason) AS value, 'completed' AS reference
FROM inspection.rollouts
WHERE (reason IS NOT NULL AND state IN ('paused', 'untested', 'rolling back'))
  OR (reason IS NOT NULL AND state = 'rolled back' AND updated_at > NOW() - INTERVAL 1 HOUR)
  OR (state = 'rollback failed' AND updated_at > NOW() - INTERVAL 1 DAY);

CREATE RULE mixed_versions SEVERITY INFO FOR '1h'
HINT 'Nodes of this type run different versions. See the nodes table, and finish or roll back the upgrade.'
AS SELECT node_type, NULL AS node_id, 'version' AS item,
  LEFT(GROUP_CONCAT(CONCAT(version, ' (', total, ')') ORDER BY version SEPARATOR ', '), 200) AS value,
  '1 version' AS reference, SUM(is_current) < 2 AS stale
FROM (
  SELECT node_type, version, COUNT(*) AS total, MAX(status = 'up') AS is_current FROM nodes
  WHERE status <> 'removed' AND version <> ''
  GROUP BY node_type, version
) v
GROUP BY node_type
HAVING COUNT(*) > 1;
