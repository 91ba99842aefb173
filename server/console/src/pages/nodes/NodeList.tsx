// The filterable list of nodes.

import { useMemo, useState } from 'preact/hooks';
import { Badge } from '../../components/Badge';
import { LongText, Meter, NodeLink, When } from '../../components/cells';
import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { FilterInput, Segmented } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { formatLoad, formatNumber, formatPercent, formatSeconds } from '../../lib/format';
import { nodeName } from '../../sql/nodes';
import { isHealthy, NODES_MAX, type Fleet, type FleetNode } from '../../state/nodes';
import { setParams } from '../../state/route';
import { useWorkloads, type Workload } from '../../state/workloads';
import { health, healthRank, METRICS, utilizationTone, type Metric } from './health';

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
        {node.failure && (
          <div class="error-text">
            <LongText text={node.failure} />
          </div>
        )}
      </>
    ),
  },
];

export function NodeList({ params, fleet }: { params: URLSearchParams; fleet: Fleet }) {
  const { query, sources, findings } = fleet;
  const { queries, workloadOf } = useWorkloads();
  const nodes = useMemo(
    () =>
      fleet.nodes
        .map((node): Row => (node.status === 'up' ? { ...node, ...workloadOf(nodeName(node)) } : node))
        .sort((a, b) => healthRank(a) - healthRank(b)),
    [fleet.nodes, workloadOf],
  );
  const columns = useMemo(
    () => COLUMNS.filter((own) => !WORKLOAD_COLUMNS.includes(own) || nodes.some((node) => own.sortBy?.(node) != null)),
    [nodes],
  );
  const [filter, setFilter] = useState(params.get('filter') ?? '');
  const show = params.get('show') === 'unhealthy' ? 'unhealthy' : 'all';
  const matches = useMemo(() => {
    const words = filter.toLowerCase().split(/\s+/);
    return nodes.filter(
      (node) =>
        (show === 'all' || !(isHealthy(node) || node.isRetired)) &&
        words.every((word) => node.searchText.includes(word)),
    );
  }, [nodes, filter, show]);
  return (
    <Panel
      title="All nodes"
      subtitle={
        <span role="status">
          {formatNumber(matches.length)} of {formatNumber(nodes.length)} nodes
        </span>
      }
      tools={
        <>
          {/* The URL follows when the user leaves the input, not on every key. */}
          <span onChange={() => setParams({ filter })}>
            <FilterInput label="Filter by name, version or label" value={filter} onChange={setFilter} />
          </span>
          <Segmented
            label="Nodes to show"
            options={{ all: 'All', unhealthy: 'Unhealthy' }}
            value={show}
            onChange={(value) => setParams({ show: value })}
          />
        </>
      }
      query={query}
      extras={[sources, findings, ...queries]}
      footnote={columns.some((own) => own.label === 'Load') && 'Load is the average number of active sessions.'}
      limit={NODES_MAX}
      empty="No node has pushed yet. Start one with unum agent."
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
