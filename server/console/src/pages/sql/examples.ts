// Statements to start from.

import { historyTable } from '../../sql/pushed';
import { sql } from '../../sql/template';
import type { TimeWindow } from '../../state/time';

export function examples(time: TimeWindow): Record<string, string> {
  const all = {
    'Busiest nodes': sql`
SELECT node_id, cpu, memory, disk, status
FROM ${time.table('node_info', 'running')}
ORDER BY cpu DESC LIMIT 20`,
    'CPU over time': sql`
SELECT sampled_at, node_type, AVG(cpu) AS cpu
FROM ${historyTable('node_info')}
WHERE status = 'up' AND sampled_at BETWEEN ${time.from} AND ${time.to}
GROUP BY sampled_at, node_type ORDER BY sampled_at`,
    'Longest-running sessions': sql`
SELECT node_id, id, user, time, state, info
FROM ${time.table('processlist', 'running')}
ORDER BY time DESC LIMIT 20`,
    Rules: sql`SELECT name, severity, enabled, status, hint FROM inspection.rules ORDER BY name`,
    Tables: sql`SHOW TABLES`,
  };
  return Object.fromEntries(
    Object.entries(all).flatMap(([name, { text, obstacle }]) => (obstacle ? [] : [[name, text]])),
  );
}
