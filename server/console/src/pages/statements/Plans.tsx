// A statement's plans, with the steps that differ between them highlighted.

import { allowCommands } from '../../components/AllowCommands';
import { Badge } from '../../components/Badge';
import { NodeLink } from '../../components/cells';
import { Panel } from '../../components/Panel';
import { formatTime } from '../../lib/format';
import { nodeCondition, nodeName, rowsOf, type NodeKey } from '../../sql/nodes';
import { clusterTable, historyOf } from '../../sql/pushed';
import { onlyIf, sql, type Sql } from '../../sql/template';
import { useLacking } from '../../state/capabilities';
import { useSampleRange } from '../../state/sampleRange';
import { useScope } from '../../state/scope';
import { useTime } from '../../state/time';
import { isSettled, useQuery } from '../../state/useQuery';

const PLANS_MAX = 20;
const RUNNERS_MAX = 1000;
const EMPTY = 'No plan was collected for this statement.';
const HINT = 'Plans need plans = true in the source.';

interface Plan {
  plan: string;
  node: string;
  nodes: string;
  first_seen: string | null;
  /** The number of rows in which the plan is current, at the selected time. */
  uses: string;
  /** The last sample in which it became current. */
  adopted_at: string | null;
}

const steps = ({ plan }: Plan) => plan.split('\n');

/** The commands that turn on plans for the nodes that ran the statement or, if none is known, for the selected nodes. */
function useCommands(statement: Sql, isNeeded: boolean) {
  const { nodes } = useScope();
  const lacking = useLacking('plans', nodes, isNeeded);
  const runners = useQuery<NodeKey>(
    onlyIf(
      lacking.nodes.size > 0,
      sql`SELECT DISTINCT node_type, node_id FROM ${clusterTable('statements_summary', rowsOf(nodes))}
WHERE ${nodeCondition(nodes)} AND ${statement} ORDER BY 1, 2 LIMIT ${RUNNERS_MAX}`,
    ),
    { pollMs: 30_000 },
  );
  const names = runners.answer?.rows.map(nodeName);
  return isSettled(runners) ? allowCommands(lacking, names?.length ? names : undefined) : null;
}

export function Plans({ statement }: { statement: Sql }) {
  const { nodes } = useScope();
  const { first, last } = useSampleRange();
  const columns = sql`plan, CONCAT(node_type, '/', node_id) AS node, first_seen`;
  const condition = sql`${nodeCondition(nodes)} AND plan IS NOT NULL AND ${statement}`;
  const query = useQuery<Plan>(
    sql`
SELECT plan, MIN(node) AS node, COUNT(DISTINCT node) AS nodes, MIN(first_seen) AS first_seen, SUM(uses) AS uses,
  MAX(adopted_at) AS adopted_at
FROM (
  SELECT ${columns}, 0 AS uses, IF(is_current AND change_type = 'added', sampled_at, NULL) AS adopted_at
  FROM changes(${historyOf('statement_plans')}, ${first}, ${last}) WHERE ${condition}
  UNION ALL
  SELECT ${columns}, IF(is_current, 1, 0), NULL FROM ${useTime().table('statement_plans', rowsOf(nodes))} WHERE ${condition}
) p GROUP BY plan ORDER BY uses DESC, first_seen DESC LIMIT ${PLANS_MAX}`,
    { pollMs: 30_000 },
  );
  const commands = useCommands(statement, isSettled(query) && !query.answer?.rows.length);
  const empty = commands ? EMPTY : `${EMPTY} ${HINT}`;
  return (
    <Panel
      title="Plans"
      table="statement_plans"
      note={commands}
      query={query}
      limit={PLANS_MAX}
      empty={empty}
      missing={empty}
    >
      {(plans) => {
        const sets = plans.map((plan) => new Set(steps(plan).map((step) => step.trim())));
        return (
          <div class="charts card-body">
            {plans.map((plan) => (
              <div key={plan.plan} class="stack">
                <p>
                  {Number(plan.uses) > 0 ? <Badge tone="info">current</Badge> : <Badge>earlier</Badge>}{' '}
                  <NodeLink name={plan.node} others={Number(plan.nodes) - 1} />
                  <small>
                    First seen at {formatTime(plan.first_seen)}
                    {plan.adopted_at && plans.length > 1 && `, last became current by ${formatTime(plan.adopted_at)}`}
                  </small>
                </p>
                <pre class="block">
                  {steps(plan).map((step, index) => (
                    <div key={index}>{sets.every((set) => set.has(step.trim())) ? step : <mark>{step}</mark>}</div>
                  ))}
                </pre>
              </div>
            ))}
          </div>
        );
      }}
    </Panel>
  );
}
