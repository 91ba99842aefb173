// The filterable list of nodes.

import { useMemo } from 'preact/hooks';
import { Badge } from '../../components/Badge';
import { LongText, Meter, NodeLink, When } from '../../components/cells';
import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { Chip, FilterInput, Segmented } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { formatLoad, formatNumber, formatPercent, formatSeconds } from '../../lib/format';
import { health, healthRank, isHealthy, isPresent } from '../../lib/health';
import { nodeName } from '../../sql/nodes';
import { NODES_MAX, type Fleet, type FleetNode } from '../../state/nodes';
import { setParams, useParam } from '../../state/route';
import { useWorkloads, type Workload } from '../../state/workloads';
import { NO_NODES, NO_VERSION } from './typeFacts';
import { METRICS, utilizationTone, type Metric } from './utilization';

const PAGE_SIZE = 25;

type Row = FleetNode & Partial<Workload>;

/** The last reading of a node that is not up is not its utilization. */
const utilization = (node: FleetNode, metric: Metric) => (node.status === 'up' ? node[metric] : null);

const metricColumn = (metric: Metric): Column<Row> => ({
  label: METRICS[metric],
  kind: 'number',
  sortBy: (node) => utilization(node, metric),
  cell(node) {
    const percent = utilization(node, metric);
    return <Meter percent={percent} label={formatPercent(percent)} tone={utilizationTone(percent)} />;
  },
});

/** Each appears only if a node has its figure. */
const WORKLOAD_COLUMNS: Column<Row>[] = [
  numberColumn('Load', (node) => node.sessions, formatLoad),
  numberColumn('Requests/s', (node) => node.requestsPerSecond),
  {
    label: 'Lag',
    kind: 'number',
    sortBy: (node) => (node.isReplicationStopped ? Number.MAX_SAFE_INTEGER : node.lagS),
    cell: (node) => (node.isReplicationStopped ? <Badge tone="critical">stopped</Badge> : formatSeconds(node.lagS)),
  },
];

const COLUMNS: Column<Row>[] = [
  {
    label: 'Node',
    cell: (node) => (
      <>
        <NodeLink name={nodeName(node)} />
        <small>{node.ip}</small>
      </>
    ),
    sortBy: nodeName,
  },
  {
    label: 'Health',
    cell: (node) => <Badge tone={health(node).tone}>{health(node).label}</Badge>,
    sortBy: (node) => `${healthRank(node)} ${health(node).label}`,
  },
  { label: 'Since', cell: (node) => node.since && <When time={node.since} />, sortBy: (node) => node.since },
  ...WORKLOAD_COLUMNS,
  metricColumn('cpu'),
  metricColumn('memory'),
  metricColumn('disk'),
  {
    label: 'Version',
    cell: (node) => (
      <span class="clipped" title={node.version ?? ''}>
        {node.version}
      </span>
    ),
    sortBy: (node) => node.version,
  },

  {
    label: 'Labels and problems',
    kind: 'wide',
    cell: (node) => (
      <>
        <span class="muted">
          <LongText text={node.labelList.join(', ')} />
        </span>
        {node.findings && (
          <div class="error-text">
            <LongText text={node.findings.titles} />
          </div>
        )}
        {(node.failure ?? node.tableProblem) && (
          <div class="error-text">
            <LongText text={node.failure ?? node.tableProblem ?? null} />
          </div>
        )}
      </>
    ),
  },
];

const VIEWS = { all: 'Current', unhealthy: 'Unhealthy', removed: 'Removed' };

/** Parameters that select the nodes with exactly one value. The summaries of node types link to them. */
const FACETS = Object.entries({
  type: (node: FleetNode) => node.node_type,
  version: (node: FleetNode) => (node.version === null || node.version === '' ? NO_VERSION : node.version),
  health: (node: FleetNode) => health(node).label,
});

export function NodeList({ params, fleet }: { params: URLSearchParams; fleet: Fleet }) {
  const { query, sources, findings, tables } = fleet;
  const { queries, workloadOf } = useWorkloads();
  const show = (['unhealthy', 'removed'] as const).find((view) => view === params.get('show')) ?? 'all';
  const showsRemoved = show === 'removed';
  const nodes = useMemo(
    () =>
      fleet.nodes
        .filter((node) => (node.status === 'removed') === showsRemoved)
        .map((node): Row => (node.status === 'up' ? { ...node, ...workloadOf(nodeName(node)) } : node))
        .sort((a, b) => (showsRemoved ? b.status_since.localeCompare(a.status_since) : healthRank(a) - healthRank(b))),
    [fleet.nodes, workloadOf, showsRemoved],
  );
  const columns = useMemo(
    () => COLUMNS.filter((own) => !WORKLOAD_COLUMNS.includes(own) || nodes.some((node) => own.sortBy?.(node) != null)),
    [nodes],
  );
  const [filter, setFilter] = useParam('filter');
  const matches = useMemo(() => {
    const words = filter.toLowerCase().split(/\s+/);
    const facets = FACETS.filter(([name]) => params.has(name));
    return nodes.filter(
      (node) =>
        (show !== 'unhealthy' || (isPresent(node) && !isHealthy(node))) &&
        facets.every(([name, valueOf]) => valueOf(node) === params.get(name)) &&
        words.every((word) => node.searchText.includes(word)),
    );
  }, [nodes, filter, show, params]);
  return (
    <Panel
      title="All nodes"
      subtitle={
        <span role="status">
          {formatNumber(matches.length)} of {formatNumber(nodes.length)} {showsRemoved && 'removed '}nodes
          {!showsRemoved &&
            fleet.nodes.length > nodes.length &&
            ` · ${formatNumber(fleet.nodes.length - nodes.length)} removed`}
        </span>
      }
      tools={
        <>
          {FACETS.filter(([name]) => params.has(name)).map(([name]) => (
            <Chip key={name} name={`${name} ${params.get(name) ?? ''}`} onRemove={() => setParams({ [name]: null })} />
          ))}
          <FilterInput label="Filter by name, version or label" value={filter} onChange={setFilter} />
          <Segmented
            label="Nodes to show"
            options={VIEWS}
            value={show}
            onChange={(value) => setParams({ show: value, health: null })}
          />
        </>
      }
      query={query}
      extras={[sources, findings, tables, ...queries]}
      footnote={columns.some((own) => own.label === 'Load') && 'Load is the average number of active sessions.'}
      limit={NODES_MAX}
      empty={NO_NODES}
    >
      {() =>
        matches.length > 0 ? (
          <DataTable label="Nodes" columns={columns} rows={matches} rowKey={nodeName} pageSize={PAGE_SIZE} />
        ) : (
          <Empty>No node matches the filter.</Empty>
        )
      }
    </Panel>
  );
}
