// Active sessions over time, against the number of CPUs.

import { isMissingData } from '../api/query';
import { Segmented } from '../components/inputs';
import { Panel } from '../components/Panel';
import { TimeChart } from '../components/TimeChart';
import { formatLoad } from '../lib/format';
import { nodeCondition, rowsOf } from '../sql/nodes';
import { clusterTable } from '../sql/pushed';
import { onlyIf, sql, type Sql } from '../sql/template';
import { SPLITS, useLoad } from '../state/load';
import { href, useChoice } from '../state/route';
import { describeDelay } from '../state/sampleRange';
import { useScope } from '../state/scope';
import { selectRange } from '../state/selection';
import { useTime } from '../state/time';
import { useQuery } from '../state/useQuery';

const EMPTY = 'No database reported its load in this range.';

/** Counts a host once, however many databases it has. The count is NULL unless it is known for all hosts. */
function useCpus(nodes: string) {
  const time = useTime();
  return useQuery<{ cpus: number | null }>(
    sql`
SELECT IF(COUNT(*) = COUNT(cpus), SUM(cpus), NULL) AS cpus FROM (
  SELECT LEAST(SUM(COALESCE(cpu_limit, cores * 1e0)), MAX(cores)) AS cpus
  FROM ${time.table('node_info', rowsOf(nodes))} i
  JOIN (SELECT DISTINCT node_type, node_id FROM ${time.table('sources', rowsOf(nodes))}
    WHERE ${nodeCondition(nodes)} AND kind IN ('mysql', 'postgres') AND node_type <> 'tidb_cluster') s
    ON s.node_type = i.node_type AND s.node_id = i.node_id
  GROUP BY COALESCE(hostname, i.node_id), ip
) hosts`,
    { pollMs: 60_000 },
  );
}

/** An optional chart is left out unless it has data or an error to show. */
export function LoadChart({ statement, isOptional }: { statement?: Sql; isOptional?: boolean }) {
  const { nodes } = useScope();
  const { isPast } = useTime();
  const [split, setSplit] = useChoice('split', SPLITS, 'wait');
  const { range, spanMs, data, isUnsampled, query, extras } = useLoad(nodes, split, statement);
  const hosts = useCpus(nodes);
  const cpus = hosts.answer?.rows[0]?.cpus;
  const current = useQuery<{ sessions: number | null }>(
    onlyIf(
      !isPast && !statement && !isUnsampled,
      sql`SELECT SUM(db_time_per_second) AS sessions FROM ${clusterTable('session_samples', 'running')}
WHERE ${nodeCondition(nodes)} AND status = 'up'`,
    ),
  );
  const sessions = current.error ? null : current.answer?.rows[0]?.sessions;
  const isEmpty = query.error ? isMissingData(query.error) : !query.answer?.rows.length;
  if (isOptional && isEmpty && split === 'wait') return null;
  return (
    <Panel
      title="Database load"
      subtitle={
        <>
          Average active sessions{describeDelay(range, range.spanMs[1])}
          {sessions != null && <b class="now"> · {formatLoad(sessions)} now</b>}
        </>
      }
      tools={!isUnsampled && <Segmented label="Split by" options={SPLITS} value={split} onChange={setSplit} />}
      table="session_samples"
      query={query}
      extras={[...extras, hosts, current]}
      empty={EMPTY}
      missing={split === 'wait' || isUnsampled ? EMPTY : 'No agent has published session details in this range.'}
    >
      {() => (
        <>
          <TimeChart
            label="Database load"
            data={data}
            isStacked
            spanMs={spanMs}
            format={formatLoad}
            max={1}
            limit={cpus ? { name: 'CPUs', value: cpus } : undefined}
            onSelect={selectRange}
          />
          <p class="footnote spread">
            <span>
              {isUnsampled &&
                'These nodes have no session samples of running statements, so one counts only when it ends. '}
              {range.isCoarse &&
                `A step averages ${range.step.text} samples; its pale top is a lower bound of their peak. `}
              Drag across the chart to select a period.
            </span>
            <a href={href('incident', { nodes })}>Diagnose this period</a>
          </p>
        </>
      )}
    </Panel>
  );
}
