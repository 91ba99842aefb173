// The databases, commands and files that one node's agent polls.

import { Badge } from '../../components/Badge';
import { LongText } from '../../components/cells';
import { DataTable, numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { formatTime } from '../../lib/format';
import { nodeCondition, nodeName, type NodeKey } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useScope } from '../../state/scope';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

interface Source extends NodeKey {
  source: string | null;
  address: string | null;
  state: string | null;
  message: string | null;
  last_success: string | null;
  failures: string | null;
  status: string;
}

function Unavailable({ row }: { row: Source }) {
  const remedies = useScope().remedies.filter(
    ({ node, source, isOptional }) => isOptional && node === nodeName(row) && source === row.source,
  );
  return (
    <>
      {remedies.map(({ table, text }) => (
        <small key={table + text}>
          <b>{table}</b>: {text}
        </small>
      ))}
    </>
  );
}

const COLUMNS: Column<Source>[] = [
  textColumn('Source', (row) => row.source),
  // An agent that has stopped pushing leaves its last state behind.
  {
    label: 'State',
    cell: (row) => <Badge>{row.status !== 'up' && row.state === 'ok' ? 'unknown' : (row.state ?? 'unknown')}</Badge>,
  },
  textColumn('Address', (row) => row.address),
  { label: 'Last success', cell: (row) => <span class="nowrap">{formatTime(row.last_success)}</span> },
  numberColumn('Failures', (row) => row.failures),
  {
    label: 'Message',
    kind: 'wide',
    cell: (row) => (
      <>
        <LongText text={row.message} />
        <Unavailable row={row} />
      </>
    ),
  },
];

const EMPTY = 'This node has no sources.';

export function Sources({ node }: { node: string }) {
  const query = useQuery<Source>(sql`
SELECT * FROM ${useTime().table(sql`cluster_sources`)}
WHERE ${nodeCondition(node)} ORDER BY source`);
  return (
    <Panel title="Sources" query={query} empty={EMPTY} missing={EMPTY}>
      {(rows) => <DataTable label="Sources" columns={COLUMNS} rows={rows} />}
    </Panel>
  );
}
