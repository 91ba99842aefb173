// A statement's time by wait, caller and node.

import { LongText, Meter, NodeLink } from '../../components/cells';
import { numberColumn, textColumn, type Column } from '../../components/DataTable';
import { TablePanel } from '../../components/TablePanel';
import { formatSeconds, ratio } from '../../lib/format';
import { waitClass } from '../../lib/load';
import { nodeCondition, nodeName, type NodeKey } from '../../sql/nodes';
import { DATABASE_STATEMENTS, historyOf } from '../../sql/pushed';
import { sql, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useScope } from '../../state/scope';
import { useQuery } from '../../state/useQuery';

const ROWS_MAX = 200;

interface Props {
  statement: Sql;
}

type Share = Record<'wait_class' | 'wait_event' | 'user' | 'application' | 'client', string | null> & {
  time_s: number;
  percent: number;
};

const SHARE: Column<Share> = {
  ...numberColumn('Sampled time', (row) => row.time_s),
  cell: (row) => <Meter percent={row.percent} label={formatSeconds(row.time_s)} />,
};

function Shares({ title, by, columns, statement }: Props & { title: string; by: Sql; columns: Column<Share>[] }) {
  const { first, last } = useSampleRange();
  const query = useQuery<Share>(sql`
SELECT *, 100 * time_s / SUM(time_s) OVER () AS percent FROM (
  SELECT ${by}, SUM(db_time_s) AS time_s FROM totals(${historyOf('session_activity')}, ${first}, ${last})
  WHERE ${nodeCondition(useScope().nodes)} AND ${statement} AND db_time_s > 0 GROUP BY ${by}
) s ORDER BY time_s DESC LIMIT ${ROWS_MAX}`);
  return (
    <TablePanel
      title={title}
      query={query}
      limit={ROWS_MAX}
      columns={[...columns, SHARE]}
      pageSize={5}
      empty="No session sample caught this statement running."
    />
  );
}

export function Waits({ statement }: Props) {
  const columns: Column<Share>[] = [
    textColumn('Class', (row) => waitClass(row.wait_class ?? 'unknown').name),
    textColumn('Event', (row) => row.wait_event, 'wide'),
  ];
  return <Shares title="Waits" by={sql`wait_class, wait_event`} columns={columns} statement={statement} />;
}

export function Callers({ statement }: Props) {
  const columns: Column<Share>[] = [
    { label: 'User', cell: (row) => <LongText text={row.user ?? 'unknown'} /> },
    textColumn('Application', (row) => row.application),
    textColumn('Client', (row) => row.client),
  ];
  return <Shares title="Users" by={sql`user, application, client`} columns={columns} statement={statement} />;
}

type NodeRow = NodeKey &
  Record<
    'schema_name' | 'sample_user' | 'executions' | 'errors' | 'examined' | 'returned' | 'blocks',
    string | null
  > & {
    time_s: number | null;
  };

const NODE_COLUMNS: Column<NodeRow>[] = [
  { label: 'Node', kind: 'wide', cell: (row) => <NodeLink name={nodeName(row)} />, sortBy: nodeName },
  textColumn('Schema', (row) => row.schema_name),
  textColumn('User', (row) => row.sample_user),
  numberColumn('Completed', (row) => row.executions),
  numberColumn('Total time', (row) => row.time_s, formatSeconds),
  numberColumn('Average', (row) => ratio(row.time_s, row.executions), formatSeconds),
  numberColumn('Rows returned', (row) => ratio(row.returned, row.executions)),
  numberColumn('Rows examined', (row) => ratio(row.examined, row.executions)),
  numberColumn('Blocks', (row) => ratio(row.blocks, row.executions)),
  numberColumn('Errors', (row) => row.errors),
];

export function Nodes({ statement }: Props) {
  const { first, last } = useSampleRange();
  const query = useQuery<NodeRow>(sql`
SELECT node_type, node_id, schema_name, sample_user, SUM(exec_count) AS executions, SUM(sum_latency / 1e9) AS time_s,
  SUM(sum_errors) AS errors, SUM(sum_rows_examined) AS examined, SUM(sum_result_rows) AS returned,
  SUM(sum_blocks_hit) + SUM(sum_blocks_read) AS blocks
FROM totals(${DATABASE_STATEMENTS}, ${first}, ${last})
WHERE ${nodeCondition(useScope().nodes)} AND ${statement} AND is_top_level IS NOT FALSE
GROUP BY node_type, node_id, schema_name, sample_user ORDER BY time_s DESC LIMIT ${ROWS_MAX}`);
  return (
    <TablePanel
      title="Nodes"
      subtitle="Rows and blocks are per execution"
      table="statements_summary"
      query={query}
      limit={ROWS_MAX}
      columns={NODE_COLUMNS}
      empty="No completed execution was reported."
    />
  );
}
