// One node's sessions.

import { Code } from '../../components/cells';
import { DataTable, numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { formatSeconds } from '../../lib/format';
import { KillButtons, type Target } from '../../panels/KillButtons';
import { nodeCondition } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const SESSIONS_MAX = 2000;

interface Session extends Target {
  db: string | null;
  state: string | null;
  time: string | null;
}

const COLUMNS: Column<Session>[] = [
  textColumn('ID', (row) => row.id),
  {
    label: 'User',
    sortBy: (row) => row.user,
    cell: (row) => (
      <>
        {row.user}
        <small>{row.host}</small>
      </>
    ),
  },
  textColumn('Schema', (row) => row.db),
  textColumn('State', (row) => row.state),
  numberColumn('Time', (row) => row.time, formatSeconds),
  { label: 'Statement', kind: 'wide', cell: (row) => <Code text={row.info} /> },
  { label: 'Actions', kind: 'actions', cell: (row) => <KillButtons target={row} /> },
];

const EMPTY = 'This node reports no sessions.';

export function Sessions({ node }: { node: string }) {
  const query = useQuery<Session>(sql`
SELECT node_type, node_id, status, id, user, host, db, COALESCE(NULLIF(state, ''), command) AS state, time, info
FROM ${useTime().table(sql`cluster_processlist`)}
WHERE ${nodeCondition(node)} AND id IS NOT NULL
ORDER BY info IS NULL, time DESC, id
LIMIT ${SESSIONS_MAX}`);
  return (
    <Panel title="Sessions" query={query} limit={SESSIONS_MAX} empty={EMPTY} missing={EMPTY}>
      {(rows) => <DataTable label="Sessions" columns={COLUMNS} rows={rows} rowKey={(row) => row.id} />}
    </Panel>
  );
}
