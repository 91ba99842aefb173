// All nodes as tiles, colored by utilization. The least healthy nodes come first.

import { Segmented } from '../../components/inputs';
import { Panel } from '../../components/Panel';
import { formatNumber, formatPercent } from '../../lib/format';
import { nodeName } from '../../sql/nodes';
import { isHealthy, NODES_MAX, useNodes, type FleetNode } from '../../state/nodes';
import { href, useChoice } from '../../state/route';
import { isSettled } from '../../state/useQuery';
import { CRITICAL_PERCENT, health, healthRank, HIGH_PERCENT, METRICS, type Metric } from '../nodes/health';

/** With more nodes, only the most notable ones have a label. */
const LABELLED_MAX = 30;
const LABELLED_IN_LARGE_FLEET = 10;
const TILES_MAX = 1000;

/** The lower end of each color. */
const LEVELS = [0, 25, 50, HIGH_PERCENT, CRITICAL_PERCENT];

function Tile({ node, metric, isLabelled }: { node: FleetNode; metric: Metric; isLabelled: boolean }) {
  const percent = node[metric];
  const { label, tone } = health(node);
  const level = LEVELS.findLastIndex((least) => percent !== null && percent >= least);
  const color = isHealthy(node) ? `level-${level}` : `unhealthy ${tone}`;
  const problem = node.status === 'up' && percent !== null ? `${label} · ${formatPercent(percent)}` : label;
  const value = isHealthy(node) ? formatPercent(percent) : problem;
  const title = `${nodeName(node)}: ${node.failure ?? node.findings?.titles ?? value}`;
  const link = href(`nodes/${nodeName(node)}`);
  // Hundreds of tab stops would trap keyboard users, who have the Nodes page.
  if (!isLabelled) return <a class={`tile ${color}`} href={link} title={title} tabIndex={-1} />;
  return (
    <a class={`tile ${color}`} href={link} title={title}>
      <b>{node.node_id}</b>
      <span>
        <span>{node.node_type}</span> <b>{value}</b>
      </span>
    </a>
  );
}

function Tiles({ nodes, metric }: { nodes: FleetNode[]; metric: Metric }) {
  const isLarge = nodes.length > LABELLED_MAX;
  const load = (node: FleetNode) => (isLarge ? (node[metric] ?? -1) : 0);
  const sorted = nodes.toSorted((a, b) => healthRank(a) - healthRank(b) || load(b) - load(a));
  const labelled = isLarge ? LABELLED_IN_LARGE_FLEET : nodes.length;
  const tiles = (start: number, end: number) =>
    sorted
      .slice(start, end)
      .map((node) => <Tile key={nodeName(node)} node={node} metric={metric} isLabelled={start === 0} />);
  return (
    <>
      <div class="tiles">{tiles(0, labelled)}</div>
      {isLarge && <div class="tiles compact">{tiles(labelled, TILES_MAX)}</div>}
      <p class="footnote scale">
        {LEVELS.map((least, level) => (
          <span key={least}>
            <i class={`level-${level}`} />
            {least}%+
          </span>
        ))}
        <a href={href('nodes')}>
          {nodes.length > TILES_MAX ? `${formatNumber(nodes.length - TILES_MAX)} more nodes` : 'All nodes'}
        </a>
      </p>
    </>
  );
}

function counts(nodes: FleetNode[]): string {
  const critical = nodes.filter((node) => health(node).tone === 'critical').length;
  const healthy = `${formatNumber(nodes.filter(isHealthy).length)} of ${formatNumber(nodes.length)} healthy`;
  return critical > 0 ? `${healthy} · ${formatNumber(critical)} critical` : healthy;
}

export function HeatMap() {
  const { query, sources, findings, nodes: all } = useNodes();
  const nodes = all.filter((node) => !node.isRetired);
  const [metric, setMetric] = useChoice('color', METRICS, 'cpu');
  return (
    <Panel
      title="Nodes"
      subtitle={isSettled(findings) && counts(nodes)}
      tools={<Segmented label="Color by" options={METRICS} value={metric} onChange={setMetric} />}
      query={query}
      extras={[sources, findings]}
      limit={NODES_MAX}
      empty="No node has pushed yet. Start one with unum agent."
    >
      {() => <Tiles nodes={nodes} metric={metric} />}
    </Panel>
  );
}
