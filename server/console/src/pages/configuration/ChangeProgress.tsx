// One change, node by node.

import { Badge } from '../../components/Badge';
import { LongText, NodeLink, SettingValue } from '../../components/cells';
import { DataTable, textColumn, type Column } from '../../components/DataTable';
import { Empty, Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { groupBy } from '../../lib/group';
import { CHANGES, type Outcome } from '../../sql/changes';
import { nodeName } from '../../sql/nodes';
import { integer, sql } from '../../sql/template';
import { href, setParams } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';
import { ChangeButtons } from './ChangeButtons';
import type { ChangedSetting } from './Preview';
import { toneOf } from './RolloutState';

/** The user is watching a rollout. */
const POLL_MS = 1000;

interface Progress extends ChangedSetting {
  actual: string | null;
  state: string;
  error: string | null;
}

/** A change without nodes has one row, whose `node_id` is NULL. */
type Row = (Progress | { node_id: null }) & Outcome & { rollback_of: string | null };

const COLUMNS: Column<Progress>[] = [
  { label: 'Node', cell: (row) => <NodeLink name={nodeName(row)} />, sortBy: nodeName },
  { label: 'State', cell: (row) => <Badge>{row.state}</Badge>, sortBy: (row) => row.state },
  textColumn('Setting', (row) => row.key),
  { label: 'Old', cell: (row) => <SettingValue value={row.old} /> },
  { label: 'Desired', cell: (row) => <SettingValue value={row.desired} /> },
  { label: 'Actual', cell: (row) => <SettingValue value={row.actual} /> },
  { label: 'Message', kind: 'wide', cell: (row) => <LongText text={row.error} /> },
];

export function ChangeProgress({ id }: { id: string }) {
  const query = useQuery<Row>(
    sql`
SELECT n.node_type, n.node_id, n.\`key\`, n.old, n.desired, n.actual, n.error, n.state,
  c.outcome, c.rollout_id, c.rollback_id, c.rollback_of
FROM ${CHANGES} c
LEFT JOIN (SELECT * FROM config_change_nodes WHERE change_id = ${integer(id)}) n ON n.change_id = c.id
WHERE c.id = ${integer(id)}
ORDER BY n.error IS NULL, n.state = 'waiting', n.node_type, n.node_id, n.\`key\``,
    { pollMs: POLL_MS },
  );
  const change = query.answer?.rows[0];
  const rows = query.answer?.rows.filter((row) => row.node_id !== null) ?? [];
  return (
    <Panel
      title={`Change ${id}`}
      subtitle={[...groupBy(rows, (row) => row.state)].map(([state, own]) => `${own.length} ${state}`).join(' · ')}
      tools={
        <>
          {change?.rollout_id === null && (
            <ChangeButtons
              id={id}
              state={change.outcome}
              rollbackOf={change.rollback_of}
              isOpen={rows.some((row) => row.state === 'waiting')}
            />
          )}
          <button type="button" class="quiet" onClick={() => setParams({ change: null })}>
            Close
          </button>
        </>
      }
      query={query}
      note={useTime().isPast && 'Progress has no history. This panel shows the present.'}
      empty="This change does not exist, is no longer retained, or affects nodes whose settings you cannot read."
    >
      {() => (
        <>
          {change?.rollback_id && change.rollout_id === null && (
            <Notice tone={toneOf(change.outcome)}>
              <strong>{`Change ${id}: ${change.outcome}.`}</strong>{' '}
              <a href={href('configuration', { change: change.rollback_id })}>See the rollback</a>
            </Notice>
          )}
          {rows.length === 0 ? (
            <Empty>This change has no nodes.</Empty>
          ) : (
            <DataTable label="Progress by node" columns={COLUMNS} rows={rows} />
          )}
        </>
      )}
    </Panel>
  );
}
