// Each node type with its health and versions, and its nodes as tiles that are colored by utilization.

import type { ComponentChildren } from 'preact';
import { Segmented } from '../../components/inputs';
import { Loading } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { formatNumber, formatPercent, plural } from '../../lib/format';
import { health, healthRank, isHealthy } from '../../lib/health';
import { describeCounts, describeFleet, isActive, type NodeType } from '../../lib/nodeTypes';
import { nodeName } from '../../sql/nodes';
import { NODES_MAX } from '../../state/nodes';
import {
  NOTABLE_IN_LARGE_TYPE,
  useConditions,
  useNodeTypes,
  useNotableNodes,
  type NotableNode,
} from '../../state/nodeTypes';
import { href, useChoice } from '../../state/route';
import { isSettled } from '../../state/useQuery';
import { NO_NODES, RemovedInRange, States, TypeLink, Versions } from '../nodes/typeFacts';
import { CRITICAL_PERCENT, HIGH_PERCENT, METRICS } from '../nodes/utilization';

const TYPES_SHOWN = 8;

/** In a type with more nodes, only the most notable ones have a label. */
const LABELLED_MAX = 12;

/** A longer ID, such as a pod's, gets a wide tile. */
const NARROW_ID_CHARS_MAX = 11;

/** The lower end of each color. */
const LEVELS = [0, 25, 50, HIGH_PERCENT, CRITICAL_PERCENT];

function Tile({ node, isLabelled }: { node: NotableNode; isLabelled: boolean }) {
  const { percent } = node;
  const { label, tone } = health(node);
  const level = LEVELS.findLastIndex((least) => percent !== null && percent >= least);
  const color = isHealthy(node) ? `level-${level}` : `unhealthy ${tone}`;
  const problem = node.status === 'up' && percent !== null ? `${label} · ${formatPercent(percent)}` : label;
  const value = isHealthy(node) ? formatPercent(percent) : problem;
  const title = `${nodeName(node)}: ${node.failure ?? node.tableProblem ?? node.titles ?? value}`;
  const link = href(`nodes/${nodeName(node)}`);
  // Hundreds of tab stops would trap keyboard users, who have the Nodes page.
  if (!isLabelled) return <a class={`tile ${color}`} href={link} title={title} tabIndex={-1} />;
  const isWide = !isHealthy(node) || node.node_id.length > NARROW_ID_CHARS_MAX;
  return (
    <a class={`tile ${color} ${isWide ? 'wide' : ''}`} href={link} title={title}>
      <b>{node.node_id}</b> <span>{value}</span>
    </a>
  );
}

/** `nodes` are the type's most notable ones, in order. */
function Tiles({ type, nodes }: { type: NodeType; nodes: NotableNode[] }) {
  const isLarge = type.nodes > LABELLED_MAX;
  // A few tiles keep their places while their utilization changes.
  const sorted = isLarge
    ? nodes
    : nodes.toSorted((a, b) => healthRank(a) - healthRank(b) || a.node_id.localeCompare(b.node_id));
  const labelled = isLarge ? NOTABLE_IN_LARGE_TYPE : nodes.length;
  const tiles = (start: number, end?: number) =>
    sorted.slice(start, end).map((node) => <Tile key={node.node_id} node={node} isLabelled={start === 0} />);
  return (
    <>
      <div class="tiles">{tiles(0, labelled)}</div>
      {nodes.length > labelled && <div class="tiles compact">{tiles(labelled)}</div>}
      {isLarge && type.nodes > nodes.length && (
        <small>
          The {formatNumber(nodes.length)} least healthy or busiest of {plural(type.nodes, 'node')}
        </small>
      )}
    </>
  );
}

function Section({ type, isCut, children }: { type: NodeType; isCut: boolean; children: ComponentChildren }) {
  const problems = type.states.filter(({ tone }) => tone !== 'good');
  return (
    <div class="node-type" role="group" aria-label={type.name}>
      <div class="counts">
        <TypeLink type={type} /> <span>{describeCounts(type)}</span>{' '}
        {problems.length > 0 && <States type={type} states={problems} />} <Versions type={type} />{' '}
        <RemovedInRange type={type} isCut={isCut} />
      </div>
      {children}
    </div>
  );
}

export function HeatMap() {
  const [metric, setMetric] = useChoice('color', METRICS, 'cpu');
  const conditions = useConditions();
  const { query, types, isRemovedCut } = useNodeTypes(conditions);
  const notable = useNotableNodes(conditions, metric);
  const active = types.filter(isActive);
  return (
    <Panel
      title="Nodes"
      subtitle={describeFleet(types)}
      tools={<Segmented label="Color by" options={METRICS} value={metric} onChange={setMetric} />}
      query={query}
      extras={[notable.query, ...conditions.probes]}
      limit={NODES_MAX}
      empty={NO_NODES}
    >
      {() => (
        <>
          {active.slice(0, TYPES_SHOWN).map((type) => {
            const nodes = notable.byType.get(type.name);
            return (
              <Section key={type.name} type={type} isCut={isRemovedCut}>
                {nodes && <Tiles type={type} nodes={nodes} />}
              </Section>
            );
          })}
          {!isSettled(notable.query) && <Loading />}
          <p class="footnote scale">
            {LEVELS.map((least, level) => (
              <span key={least}>
                <i class={`level-${level}`} />
                {least}%+
              </span>
            ))}
            <a href={href('nodes')}>
              {active.length > TYPES_SHOWN ? plural(active.length - TYPES_SHOWN, 'more node type') : 'All nodes'}
            </a>
          </p>
        </>
      )}
    </Panel>
  );
}
