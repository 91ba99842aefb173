// What monitoring costs one node's database, by collector.

import { Badge } from '../../components/Badge';
import { DataTable, numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { formatRatio, formatSeconds, ratio } from '../../lib/format';
import { nodeCondition } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

interface Cost {
  source: string | null;
  collector: string | null;
  runs: string | null;
  server_time_s: number | null;
  last_time_s: number | null;
  interval_s: number | null;
  is_slowed: boolean | null;
}

const share = (row: Cost) => ratio(row.last_time_s, row.interval_s);

const COLUMNS: Column<Cost>[] = [
  textColumn('Source', (row) => row.source),
  {
    ...textColumn('Collector', (row) => row.collector, 'wide'),
    cell: (row) => (
      <>
        {row.collector} {row.is_slowed && <Badge tone="warning">slowed</Badge>}
      </>
    ),
  },
  numberColumn('Share of a core', share, formatRatio),
  numberColumn('Last run', (row) => row.last_time_s, formatSeconds),
  numberColumn('Interval', (row) => row.interval_s, formatSeconds),
  numberColumn('Runs', (row) => row.runs),
  numberColumn('Total time', (row) => row.server_time_s, formatSeconds),
];

const EMPTY = 'The agent has reported no costs at the selected time.';

export function SourceCosts({ node }: { node: string }) {
  const query = useQuery<Cost>(
    sql`SELECT * FROM ${useTime().table('source_costs', 'lastKnown')} WHERE ${nodeCondition(node)}`,
  );
  const costs = (query.answer?.rows ?? []).toSorted((a, b) => (share(b) ?? 0) - (share(a) ?? 0));
  const total = costs.reduce((sum, row) => sum + (share(row) ?? 0), 0);
  return (
    <Panel
      title="Cost of monitoring"
      subtitle={costs.length > 0 && `${formatRatio(total)} of a core on the database server, by the last runs`}
      footnote={costs.some((row) => row.is_slowed) && 'A slowed collector runs less often to stay within cost_budget.'}
      query={query}
      empty={EMPTY}
      missing={EMPTY}
    >
      {() => <DataTable label="Cost of monitoring" columns={COLUMNS} rows={costs} />}
    </Panel>
  );
}
