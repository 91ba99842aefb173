// One database's replication links, including slots and replicas that Unum does not monitor.

import { isMissingData, type Numeric } from '../../api/query';
import { Badge } from '../../components/Badge';
import { numberColumn, textColumn, type Column } from '../../components/DataTable';
import { TablePanel } from '../../components/TablePanel';
import { formatBytes, formatSeconds } from '../../lib/format';
import { nodeCondition } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useScope } from '../../state/scope';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

type Link = Record<'role' | 'channel' | 'peer' | 'state' | 'error', string | null> & {
  status: string;
  is_running: boolean | null;
  lag_s: Numeric;
  lag_bytes: Numeric;
};

const COLUMNS: Column<Link>[] = [
  textColumn('Direction', (row) => (row.role === 'source' ? 'Sends to' : 'Receives from')),
  textColumn('Peer', (row) => row.peer),
  textColumn('Channel', (row) => row.channel),
  {
    label: 'State',
    kind: 'wide',
    cell: (row) => (
      <>
        {row.status !== 'up' && <Badge>stale</Badge>}{' '}
        {row.is_running === false && <Badge tone="critical">stopped</Badge>} {row.state}{' '}
        <div class="error-text">{row.error}</div>
      </>
    ),
  },
  numberColumn('Lag', (row) => row.lag_s, formatSeconds),
  numberColumn('Backlog', (row) => row.lag_bytes, formatBytes),
];

export function Replication() {
  const { nodes, remedies } = useScope();
  const query = useQuery<Link>(sql`
SELECT role, channel, peer, state, error, status, is_running, lag_s, lag_bytes
FROM ${useTime().table('replication', 'lastKnown')} WHERE ${nodeCondition(nodes)} ORDER BY role, channel, peer`);
  const isEmpty = query.error ? isMissingData(query.error) : !query.answer?.rows.length;
  if (isEmpty && !remedies.some(({ table }) => table === 'replication')) return null;
  return (
    <TablePanel title="Replication" table="replication" query={query} columns={COLUMNS} empty="No link was reported." />
  );
}
