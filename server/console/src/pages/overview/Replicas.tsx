// The members of the Unum cluster and their alarms.

import { Badge } from '../../components/Badge';
import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { assess, type Member } from '../../lib/replicas';
import { sql } from '../../sql/template';
import { useConnection } from '../../state/connection';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

interface Replica extends Member {
  addr: string;
  term: string;
}

type Row = Pick<Replica, 'id' | 'addr'> & ReturnType<typeof assess>;

/** The HTTP status of a read that no quorum has confirmed. */
const UNAVAILABLE = 503;

interface Alarm {
  replica: string;
  alarm: string;
  message: string;
}

/** Stale reads work without a quorum, which is when this panel matters most. */
const OPTIONS = { consistency: 'stale', isUrgent: true, timeoutMs: 5000, pollMsMax: 5000 } as const;

const COLUMNS: Column<Row>[] = [
  { label: 'ID', cell: (row) => <b>{row.id}</b> },
  { label: 'Address', kind: 'wide', cell: (row) => row.addr },
  { label: 'Role', cell: (row) => (row.role ? <Badge>{row.role}</Badge> : '–') },
  { label: 'Status', cell: (row) => <Badge>{row.status}</Badge> },
  numberColumn('Lag', (row) => row.lag),
];

function QuorumAdvice({ serving, rows }: { serving: string; rows: Replica[] }) {
  const others = rows.filter(({ id, role }) => id !== serving && role !== 'learner');
  if (others.length === 0) return null;
  return (
    <Notice tone="warning">
      <b>Replica {serving} has no quorum.</b> Check {others.map(({ id, addr }) => `replica ${id} (${addr})`).join(', ')}
      , and restart or reconnect those that are down.
    </Notice>
  );
}

export function Replicas() {
  const connection = useConnection();
  const replicas = useQuery<Replica>(
    sql`
SELECT r.id, r.addr, r.role, r.term, r.lag, n.status
FROM replicas r LEFT JOIN nodes n ON n.node_type = 'unum' AND n.id = CONCAT('unum_', r.id)
ORDER BY r.id`,
    OPTIONS,
  );
  const alarms = useQuery<Alarm>(sql`SELECT replica, alarm, message FROM alarms ORDER BY replica, alarm`, OPTIONS);
  const raised = (name: string) =>
    alarms.answer?.rows.filter(({ alarm }) => alarm === name).map(({ replica }) => replica) ?? [];
  const serving = String(replicas.answer?.replica);
  const view = {
    serving,
    isAnswering: !replicas.error,
    hasQuorum: connection.error?.status !== UNAVAILABLE && !raised('no_leader').includes(serving),
    silent: raised('silent'),
  };

  // Each election starts a new term.
  const term = replicas.answer?.rows[0]?.term;
  const facts = [term && `Term ${term}`, !connection.error && alarms.answer?.rows.length === 0 && 'No alarms'];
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
          {view.isAnswering && !view.hasQuorum && <QuorumAdvice serving={serving} rows={rows} />}
          {alarms.answer?.rows.map(({ replica, alarm, message }) => (
            <Notice key={`${replica} ${alarm}`} tone="warning">
              <b>
                Replica {replica}, {alarm}:
              </b>{' '}
              {message}
            </Notice>
          ))}
          <DataTable label="Replicas" columns={COLUMNS} rows={rows.map((row) => ({ ...row, ...assess(row, view) }))} />
        </>
      )}
    </Panel>
  );
}
