// A guarded rollout: its verdict, its stages and its evidence. Other changes have no such view.

import { NodeLink, When } from '../../components/cells';
import { DataTable, textColumn, type Column } from '../../components/DataTable';
import { EditorLink } from '../../components/EditorLink';
import { Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { TablePanel } from '../../components/TablePanel';
import { formatSeconds } from '../../lib/format';
import { integer, sql } from '../../sql/template';
import { href } from '../../state/route';
import { useQuery } from '../../state/useQuery';
import { ChangeButtons } from './ChangeButtons';
import { RolloutCharts } from './RolloutCharts';
import { RolloutState, toneOf } from './RolloutState';
import { Verdicts } from './Verdicts';

const POLL_MS = 2000;

/** A stage, with the columns of its rollout. */
interface Stage {
  stage: string;
  stage_state: string;
  node: string;
  nodes: string;
  started_at: string | null;
  ended_at: string | null;
  state: string;
  current_stage: string;
  reason: string | null;
  bake_s: string;
  guards: string | null;
  rollback_id: string | null;
  verdict: string | null;
}

interface Evidence {
  stage: string;
  node: string | null;
  verdict: string;
  summary: string;
  query: string | null;
}

const STAGE_COLUMNS: Column<Stage>[] = [
  textColumn('Stage', (row) => row.stage),
  { label: 'State', cell: (row) => <RolloutState state={row.stage_state} /> },
  { label: 'Nodes', kind: 'wide', cell: (row) => <NodeLink name={row.node} others={Number(row.nodes) - 1} /> },
  { label: 'Started', cell: (row) => row.started_at && <When time={row.started_at} /> },
  { label: 'Ended', cell: (row) => row.ended_at && <When time={row.ended_at} /> },
];

const EVIDENCE_COLUMNS: Column<Evidence>[] = [
  textColumn('Stage', (row) => row.stage),
  { label: 'Verdict', cell: (row) => <RolloutState state={row.verdict} /> },
  { label: 'Node', cell: (row) => row.node && <NodeLink name={row.node} /> },
  { label: 'Observation', kind: 'wide', cell: (row) => row.summary },
  { label: 'Data', cell: (row) => row.query && <EditorLink statement={row.query}>SQL</EditorLink> },
];

function EvidencePanel({ id }: { id: string }) {
  const query = useQuery<Evidence>(
    sql`
SELECT stage, CONCAT(node_type, '/', node_id) AS node, verdict, summary, query
FROM inspection.rollout_evidence WHERE change_id = ${integer(id)} ORDER BY stage DESC, verdict DESC, node, summary`,
    { pollMs: POLL_MS },
  );
  return (
    <TablePanel
      title="Evidence"
      subtitle="Changed nodes against their own past and against other nodes"
      query={query}
      columns={EVIDENCE_COLUMNS}
      empty="The guard has recorded no evidence."
    />
  );
}

export function RolloutView({ id }: { id: string }) {
  const query = useQuery<Stage>(
    sql`
SELECT s.*, r.state, r.stage AS current_stage, r.reason, r.bake_s, r.guards, r.rollback_id, r.verdict
FROM inspection.rollouts r JOIN (
  SELECT change_id, stage, stage_state, started_at, ended_at, MIN(CONCAT(node_type, '/', node_id)) AS node, COUNT(*) AS nodes
  FROM inspection.rollout_nodes GROUP BY change_id, stage, stage_state, started_at, ended_at
) s ON s.change_id = r.change_id
WHERE r.change_id = ${integer(id)} ORDER BY s.stage`,
    { pollMs: POLL_MS },
  );
  const stages = query.answer?.rows ?? [];
  const rollout = stages[0];
  if (!rollout) return query.error ? <Notice tone="warning">{query.error.message}</Notice> : null;
  const guards = rollout.guards ? ` · Guard rules: ${rollout.guards}` : '';
  return (
    <>
      <Panel
        title={`Rollout ${id}`}
        subtitle={`Each stage is observed for ${formatSeconds(rollout.bake_s)}${guards}`}
        tools={<ChangeButtons id={id} state={rollout.state} />}
        query={query}
        empty="This rollout is no longer retained."
      >
        {() => (
          <>
            <Notice tone={toneOf(rollout.state)}>
              <strong>{`Stage ${rollout.current_stage} of ${stages.length}: ${rollout.state}.`}</strong>{' '}
              {rollout.reason && `${rollout.reason}. `}
              {rollout.state === 'experiment' && 'The changed nodes keep the value until you resume or roll back. '}
              {rollout.rollback_id && (
                <a href={href('configuration', { change: rollout.rollback_id })}>See the rollback</a>
              )}
            </Notice>
            {rollout.verdict && (
              <p class="card-body">
                Verdict: <RolloutState state={rollout.verdict} />
              </p>
            )}
            <DataTable label="Stages" columns={STAGE_COLUMNS} rows={stages} />
          </>
        )}
      </Panel>
      <Verdicts id={id} pollMs={POLL_MS} />
      <RolloutCharts id={id} stage={Math.max(1, Math.min(Number(rollout.current_stage), stages.length - 1))} />
      <EvidencePanel id={id} />
    </>
  );
}
