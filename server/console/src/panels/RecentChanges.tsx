// Settings whose value changed in the range, whether through Unum or not.

import { NodeLink, SettingValue, When } from '../components/cells';
import { DataTable, type Column } from '../components/DataTable';
import { Panel } from '../components/Panel';
import { nodeCondition } from '../sql/nodes';
import { sql } from '../sql/template';
import { usePrivilege } from '../state/privileges';
import { href } from '../state/route';
import { useTime } from '../state/time';
import { useQuery } from '../state/useQuery';

const CHANGES_MAX = 200;

interface SettingChange {
  changed_at: string;
  key: string;
  old_value: string | null;
  new_value: string | null;
  node: string;
  nodes: string;
  change_id: string | null;
  who: string | null;
}

const COLUMNS: Column<SettingChange>[] = [
  { label: 'Time', cell: (row) => <When time={row.changed_at} /> },
  {
    label: 'Setting',
    kind: 'wide',
    cell: (row) => (
      <>
        <b>{row.key}</b> <SettingValue value={row.old_value} /> → <SettingValue value={row.new_value} />
        <small>
          on <NodeLink name={row.node} others={Number(row.nodes) - 1} />
        </small>
      </>
    ),
  },
  {
    label: 'Origin',
    cell: (row) => (
      <span class="nowrap">
        {row.change_id ? (
          <a href={href('configuration', { change: row.change_id })}>Change {row.change_id}</a>
        ) : (
          'Outside Unum'
        )}
        {row.who && <small>by {row.who}</small>}
      </span>
    ),
  },
];

export function RecentChanges({ node }: { node?: string }) {
  const time = useTime();
  const query = useQuery<SettingChange>(sql`
SELECT MAX(n.from_time) AS changed_at, n.\`key\`, o.value AS old_value, n.value AS new_value,
  MIN(CONCAT(n.node_type, '/', n.node_id)) AS node, COUNT(DISTINCT n.node_id) AS nodes, n.change_id, c.who
FROM (SELECT * FROM config_history WHERE ${node ? nodeCondition(node) : sql`TRUE`}) n
JOIN config_history o
  ON o.node_type = n.node_type AND o.node_id = n.node_id AND o.\`key\` = n.\`key\` AND o.until_revision = n.from_revision
LEFT JOIN config_changes c ON c.id = n.change_id
WHERE o.until_time BETWEEN ${time.from} AND ${time.to} AND n.from_time BETWEEN ${time.from} AND ${time.to}
GROUP BY n.node_type, n.\`key\`, o.value, n.value, n.change_id, c.who
ORDER BY changed_at DESC, n.\`key\`
LIMIT ${CHANGES_MAX}`);
  const empty = usePrivilege('CONFIG')
    ? 'No setting changed in this range.'
    : 'No setting that you can read changed in this range.';
  return (
    <Panel title="Recent changes" query={query} limit={CHANGES_MAX} empty={empty}>
      {(rows) => <DataTable label="Recent changes" columns={COLUMNS} rows={rows} pageSize={5} />}
    </Panel>
  );
}
