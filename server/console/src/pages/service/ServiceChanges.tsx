// A service's new versions, changed settings and recorded events in the range.

import { Badge } from '../../components/Badge';
import { Code, LongText, NodeLink, When } from '../../components/cells';
import type { Column } from '../../components/DataTable';
import { TablePanel } from '../../components/TablePanel';
import { sql } from '../../sql/template';
import { href } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const CHANGES_MAX = 200;

interface Change {
  time: string;
  node_type: string | null;
  kind: string;
  description: string;
  node_id: string | null;
  change_id: string | null;
  who: string | null;
}

function Description({ change: { node_type, node_id, kind, description, change_id } }: { change: Change }) {
  return (
    <>
      {change_id ? <Code text={description} /> : <LongText text={description} />}
      {node_type === null && <small>on all nodes of the cluster</small>}
      {node_type && node_id && (
        <small>
          {kind === 'version' ? 'first on' : 'on'} <NodeLink name={`${node_type}/${node_id}`} />
        </small>
      )}
    </>
  );
}

const COLUMNS: Column<Change>[] = [
  { label: 'Time', cell: (row) => <When time={row.time} /> },
  { label: 'Kind', cell: (row) => <Badge>{row.kind}</Badge> },
  { label: 'What', kind: 'wide', cell: (row) => <Description change={row} /> },
  {
    label: 'Origin',
    cell: ({ change_id, who }) =>
      (change_id ?? who) && (
        <>
          {change_id && <a href={href('configuration', { change: change_id })}>Change {change_id}</a>}
          {who && <small>by {who}</small>}
        </>
      ),
  },
];

export function ServiceChanges({ type }: { type: string }) {
  const { from, to } = useTime();
  const query = useQuery<Change>(sql`
SELECT time, node_type, kind, description, node_id, change_id, who FROM inspection.service_changes
WHERE (node_type = ${type} OR node_type IS NULL) AND time BETWEEN ${from} AND ${to}
ORDER BY time DESC LIMIT ${CHANGES_MAX}`);
  return (
    <TablePanel
      title="What changed"
      subtitle="Versions, settings changed through Unum, and recorded events"
      query={query}
      columns={COLUMNS}
      limit={CHANGES_MAX}
      pageSize={5}
      empty="Nothing that you can read changed in this range."
    />
  );
}
