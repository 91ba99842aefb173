// The changes that were made through Unum, and their progress.

import { Code, Meter, When } from '../../components/cells';
import { DataTable, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { CHANGES, isUndone, type Outcome } from '../../sql/changes';
import { sql } from '../../sql/template';
import { href } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';
import { ChangeButtons } from './ChangeButtons';
import { RolloutState } from './RolloutState';

interface Change extends Outcome {
  id: string;
  rollback_of: string | null;
  statement: string;
  targets: string;
  applied: string;
  failed: string;
  open: string;
  who: string | null;
  created_at: string;
}

const COLUMNS: Column<Change>[] = [
  { label: 'Change', cell: (row) => <a href={href('configuration', { change: row.id })}>{row.id}</a> },
  { label: 'Time', cell: (row) => <When time={row.created_at} /> },
  {
    label: 'Statement',
    kind: 'wide',
    cell: (row) => (
      <>
        <Code text={row.statement} />
        {row.who && <small>by {row.who}</small>}
      </>
    ),
  },
  {
    label: 'State',
    cell: (row) => (
      <>
        <RolloutState state={row.outcome} />
        {row.verdict && <small>Verdict: {row.verdict}</small>}
      </>
    ),
  },
  {
    label: 'Applied',
    kind: 'number',
    cell: ({ applied, targets, failed, outcome }) =>
      targets === '0' || isUndone(outcome) ? (
        <span class="muted">{targets === '0' ? 'no nodes' : `was ${applied} of ${targets}`}</span>
      ) : (
        <Meter
          percent={(100 * Number(applied)) / Number(targets)}
          label={`${applied} of ${targets}${failed === '0' ? '' : `, ${failed} failed`}`}
          tone={failed === '0' ? undefined : 'critical'}
        />
      ),
  },
  {
    label: 'Actions',
    kind: 'actions',
    cell: (row) => (
      <ChangeButtons id={row.id} state={row.outcome} isOpen={row.open !== '0'} rollbackOf={row.rollback_of} />
    ),
  },
];

/** Lists the changes of all nodes, or of one type. */
export function Changes({ type }: { type?: string }) {
  const time = useTime();
  const isOfType = type
    ? sql`id IN (SELECT change_id FROM inspection.service_changes WHERE node_type = ${type})`
    : sql`TRUE`;
  const query = useQuery<Change>(sql`
SELECT id, outcome, verdict, rollback_of, statement, targets, applied, failed, c.open, who, created_at
FROM ${CHANGES} c
WHERE created_at <= ${time.to} AND ${isOfType} ORDER BY id DESC`);
  return (
    <Panel
      title="Rollouts"
      subtitle="Changes made through Unum"
      query={query}
      actionsNeed="CONFIG"
      note={
        time.isPast &&
        'These changes were started before the selected time. Their progress has no history and is current.'
      }
      empty="No change that you can read has been made through Unum."
    >
      {(rows) => <DataTable label="Rollouts" columns={COLUMNS} rows={rows} rowKey={(row) => row.id} pageSize={5} />}
    </Panel>
  );
}
