// The proxies that route to a service, from the table `routes` that they publish.

import { Badge } from '../../components/Badge';
import { LongText, NodeLink, When } from '../../components/cells';
import { numberColumn, type Column } from '../../components/DataTable';
import { TablePanel } from '../../components/TablePanel';
import { nodeName, type NodeKey } from '../../sql/nodes';
import { onlyIf, sql } from '../../sql/template';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const PROXIES_MAX = 1000;

interface Proxy extends NodeKey {
  status: string | null;
  backends: string;
  addresses: string | null;
  received_at: string;
}

const COLUMNS: Column<Proxy>[] = [
  { label: 'Proxy', sortBy: nodeName, cell: (row) => <NodeLink name={nodeName(row)} /> },
  { label: 'Status', cell: (row) => <Badge>{row.status ?? 'unknown'}</Badge> },
  numberColumn('Backends', (row) => row.backends),
  { label: 'Addresses', kind: 'wide', cell: (row) => <LongText text={row.addresses} /> },
  { label: 'Received', cell: (row) => <When time={row.received_at} /> },
];

export function Proxies({ type }: { type: string }) {
  const time = useTime();
  // A proxy keeps routing when its renderer dies.
  const routes = time.table('routes', 'lastKnown');
  const schema = useQuery(sql`SELECT * FROM ${routes} LIMIT 0`);
  const namesServices = schema.answer?.columns.some(({ name }) => name === 'service');
  const isOwn = namesServices
    ? sql`r.service = ${type}`
    : sql`r.address IN (SELECT address FROM ${time.table('checks', 'lastKnown')} WHERE node_type = ${type})`;
  const proxies = useQuery<Proxy>(
    onlyIf(
      schema.answer !== undefined,
      sql`
SELECT r.node_type, r.node_id, n.status, COUNT(*) AS backends, MAX(r.received_at) AS received_at,
  GROUP_CONCAT(r.address ORDER BY r.address SEPARATOR ', ') AS addresses
FROM (SELECT DISTINCT node_type, node_id, address, received_at FROM ${routes} r WHERE ${isOwn}) r
LEFT JOIN ${time.nodes} n ON n.node_type = r.node_type AND n.id = r.node_id
GROUP BY r.node_type, r.node_id, n.status ORDER BY n.status = 'up', r.node_type, r.node_id LIMIT ${PROXIES_MAX}`,
    ),
  );
  const hasLostReporter = proxies.answer?.rows.some((row) => row.status !== 'up');
  return (
    <TablePanel
      title="Proxies"
      subtitle="The backends of this service that each proxy may be using"
      query={schema.answer ? proxies : { ...schema, answer: undefined }}
      columns={COLUMNS}
      limit={PROXIES_MAX}
      footnote={hasLostReporter && 'A proxy whose node is not up may still route to its last backends.'}
      empty="No proxy routes to this service."
      missing="No proxy publishes its backends. Run unum render with --publish routes."
    />
  );
}
