// The members of the Unum cluster and their alarms.

import { Badge } from '../../components/Badge';
import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { sql } from '../../sql/template';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

interface Replica {
  id: string;
  addr: string;
  role: string;
  term: string;
  lag: string | null;
  status: string | null;
}

interface Alarm {
  replica: string;
  alarm: string;
  message: string;
}

const COLUMNS: Column<Replica>[] = [
  { label: 'ID', cell: (row) => <b>{row.id}</b> },
  { label: 'Address', kind: 'wide', cell: (row) => row.addr },
  { label: 'Role', cell: (row) => <Badge>{row.role}</Badge> },
  { label: 'Status', cell: (row) => <Badge>{row.status ?? 'unknown'}</Badge> },
  numberColumn('Lag', (row) => row.lag),
];

export function Replicas() {
  // Stale reads work without a quorum, which is when this panel matters most.
  const replicas = useQuery<Replica>(
    sql`
SELECT r.id, r.addr, r.role, r.term, r.lag, n.status
FROM replicas r LEFT JOIN nodes n ON n.node_type = 'unum' AND n.id = CONCAT('unum_', r.id)
ORDER BY r.id`,
    { consistency: 'stale' },
  );
  const alarms = useQuery<Alarm>(sql`SELECT replica, alarm, message FROM alarms ORDER BY replica, alarm`, {
    consistency: 'stale',
  });
  // Each election starts a new term.
  const term = replicas.answer?.rows[0]?.term;
  const facts = [term && `Term ${term}`, alarms.answer?.rows.length === 0 && 'No alarms'];
  return (
    <Panel
      title="Unum replicas"
      subtitle={facts.filter(Boolean).join(' · ')}
      query={replicas}
      extras={[alarms]}
      note={useTime().isPast && 'Replica health has no history. This panel shows the present.'}
      empty="The cluster has not been bootstrapped. Run unum init."
    >
      {(rows) => (
        <>
          {alarms.answer?.rows.map(({ replica, alarm, message }) => (
            <Notice key={`${replica} ${alarm}`} tone="warning">
              <b>
                Replica {replica}, {alarm}:
              </b>{' '}
              {message}
            </Notice>
          ))}
          <DataTable label="Replicas" columns={COLUMNS} rows={rows} />
        </>
      )}
    </Panel>
  );
}
