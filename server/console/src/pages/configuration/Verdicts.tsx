// Whether a rollout has helped: the effect of each stage on failures and time, with its interval.

import type { Column } from '../../components/DataTable';
import { TablePanel } from '../../components/TablePanel';
import { describeEffect, MEASURES, type Effect } from '../../lib/effects';
import { integer, sql } from '../../sql/template';
import { useQuery } from '../../state/useQuery';
import { RolloutState } from './RolloutState';

interface Row extends Effect {
  stage: string;
  node_type: string;
  role: string;
  verdict: string;
  is_decisive: boolean;
  changed_nodes: string;
  comparison_nodes: string;
}

function Size({ row }: { row: Row }) {
  const described = describeEffect(row);
  if (!described) return <span class="muted">Too few nodes with traffic to compare</span>;
  return (
    <>
      <b>{described.size}</b>
      <small>95% interval: {described.interval}</small>
    </>
  );
}

function Values({ row }: { row: Row }) {
  const { format } = MEASURES[row.measure];
  return <>{`${format(row.before_value)} → ${format(row.after_value)}`}</>;
}

const COLUMNS: Column<Row>[] = [
  {
    label: 'Stage',
    cell: (row) => (
      <>
        {row.stage}
        {row.is_decisive && <small>decisive</small>}
      </>
    ),
  },
  { label: 'Measure', cell: (row) => MEASURES[row.measure].name },
  { label: 'Verdict', cell: (row) => <RolloutState state={row.verdict} /> },
  { label: 'Effect', kind: 'wide', cell: (row) => <Size row={row} /> },
  { label: 'Changed nodes', cell: (row) => <Values row={row} /> },
  {
    label: 'Compared',
    cell: (row) => (
      <>
        {row.changed_nodes} changed, {row.comparison_nodes} unchanged
        <small>{row.role === 'standby' ? `${row.node_type} standbys` : row.node_type}</small>
      </>
    ),
  },
];

export function Verdicts({ id, pollMs }: { id: string; pollMs: number }) {
  const query = useQuery<Row>(
    sql`
SELECT stage, node_type, role, measure, verdict, is_decisive, effect, low, high, before_value, after_value,
  changed_nodes, comparison_nodes
FROM inspection.rollout_verdicts WHERE change_id = ${integer(id)}
ORDER BY is_decisive DESC, stage, node_type, role, measure`,
    { pollMs },
  );
  return (
    <TablePanel
      title="Effects"
      subtitle="How the changed nodes have moved, relative to the unchanged ones"
      query={query}
      columns={COLUMNS}
      footnote="Each measure counts for the verdict from its decisive stage, which has the most precise comparison."
      empty="No effect has been measured. A stage is judged once it has baked without harm, if its nodes count requests."
    />
  );
}
