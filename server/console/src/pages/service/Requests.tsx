// A service's requests, failures and latency by version, from its counters with roles.

import { Card } from '../../components/Card';
import { LongText } from '../../components/cells';
import { numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Segmented } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { SERIES_MAX } from '../../components/plot';
import { TablePanel } from '../../components/TablePanel';
import { formatNumber, formatRatio, formatSeconds, formatTime, ratio } from '../../lib/format';
import { recentVersions, versionBuckets, type Counts, type VersionBucket, type VersionRate } from '../../lib/versions';
import { HistoryChart } from '../../panels/HistoryChart';
import { historyName } from '../../sql/measure';
import { historyOf } from '../../sql/pushed';
import { identifier, sql } from '../../sql/template';
import { useRoles, type Roles } from '../../state/roles';
import { href, tablePath, useChoice } from '../../state/route';
import { useSampleRange } from '../../state/sampleRange';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';
import { NO_VERSION } from '../nodes/typeFacts';

const TITLE = 'Requests by version';
const VERSIONS_MAX = 100;
const NO_REQUESTS = 'No requests were counted in this range.';
const NO_ROLES = 'No table of this type names its counters of requests, failures and seconds.';

const VERSION = sql`COALESCE(NULLIF(t.version, ''), ${NO_VERSION})`;

/** The columns of {@link Counts}. */
function counts({ requests_column, failures_column, seconds_column }: Roles) {
  const sum = (column: string | null) =>
    column ? sql`SUM(t.${identifier(historyName(column, [], true))})` : sql`NULL`;
  return sql`${VERSION} AS version, ${sum(requests_column)} AS requests, ${sum(failures_column)} AS failures,
  ${sum(seconds_column)} AS seconds, MAX(t.is_lower_bound) AS is_lower_bound`;
}

const failedShare = (row?: Counts) => ratio(row?.failures, row?.requests);
const meanSeconds = (row?: Counts) => ratio(row?.seconds, row?.requests);

type Total = Counts & { nodes: string };

const countColumn = (label: string, name: 'requests' | 'failures'): Column<Total> => ({
  ...numberColumn(label, (row) => row[name]),
  cell: (row) => (row.is_lower_bound === '1' ? '≥ ' : '') + formatNumber(row[name]),
});

const COLUMNS: Column<Total>[] = [
  { ...textColumn('Version', (row) => row.version, 'wide'), cell: (row) => <LongText text={row.version} /> },
  numberColumn('Nodes', (row) => row.nodes),
  countColumn('Requests', 'requests'),
  countColumn('Failures', 'failures'),
  numberColumn('Failed', failedShare, formatRatio),
  numberColumn('Mean latency', meanSeconds, formatSeconds),
];

function Charts({ type, roles }: { type: string; roles: Roles }) {
  const { first, last, step } = useSampleRange();
  const rates = useQuery<VersionRate>(sql`
SELECT t.sample_id AS bucket, MAX(t.sampled_at) AS time, ${counts(roles)}
FROM rates_by_version(${historyOf(roles.table_name)}, ${first}, ${last}, ${step}) t
WHERE t.node_type = ${type} AND t.sample_id IS NOT NULL GROUP BY t.sample_id, ${VERSION}`);
  const rows = rates.answer?.rows ?? [];
  const versions = recentVersions(rows);
  const drawn = versions.slice(0, SERIES_MAX).sort();
  const lines = (value: (row?: Counts) => Counts['requests'] | undefined) =>
    Object.fromEntries(drawn.map((name) => [name, (row: VersionBucket) => value(row.versions.get(name))]));
  const shared = {
    query: { ...rates, answer: rates.answer && { ...rates.answer, rows: versionBuckets(rows) } },
    isInexact: (row: VersionBucket, name: string) => row.versions.get(name)?.is_lower_bound === '1',
    inexact: { sign: '≈', name: 'Some counts are missing' },
    footnote: versions.length > SERIES_MAX && `Only the ${SERIES_MAX} latest of ${versions.length} versions are drawn.`,
    empty: 'No sample in this range has requests.',
  };
  return (
    <div class="charts three">
      <HistoryChart {...shared} title="Requests" subtitle="Per second" lines={lines((row) => row?.requests)} />
      {roles.failures_column && (
        <HistoryChart
          {...shared}
          title="Failures"
          subtitle="Of all requests"
          lines={lines(failedShare)}
          format={formatRatio}
        />
      )}
      {roles.seconds_column && (
        <HistoryChart {...shared} title="Latency" subtitle="Mean" lines={lines(meanSeconds)} format={formatSeconds} />
      )}
    </div>
  );
}

function ByVersion({ type, tables }: { type: string; tables: [Roles, ...Roles[]] }) {
  const time = useTime();
  const names = Object.fromEntries(tables.map(({ table_name }) => [table_name, table_name]));
  const [table, setTable] = useChoice('table', names, tables[0].table_name);
  const roles = tables.find(({ table_name }) => table_name === table) ?? tables[0];

  // While history is on, a range that ends now includes what the nodes have pushed since the latest sample.
  const policy = useQuery<{ is_enabled: boolean }>(sql`SELECT is_enabled FROM information_schema.history_policy`);
  const endsAtSample = time.isPast || policy.answer?.rows[0]?.is_enabled === false;
  const end = endsAtSample ? time.lastSample : { ...time.to, readsCurrent: true };
  const totals = useQuery<Total>(sql`
SELECT ${counts(roles)}, COUNT(DISTINCT t.node_id) AS nodes
FROM totals_by_version(${historyOf(table)}, ${time.firstSample}, ${end}) t WHERE t.node_type = ${type}
GROUP BY ${VERSION} ORDER BY MAX(t.last_sample_id) DESC, MIN(t.first_sample_id) DESC, 1 LIMIT ${VERSIONS_MAX}`);
  const until = endsAtSample ? formatTime(time.samples?.lastAt ?? null) : "each node's last push";
  return (
    <>
      <TablePanel
        title={TITLE}
        subtitle={`From ${formatTime(time.samples?.firstAt ?? null)} to ${until}`}
        tools={
          <>
            {tables.length > 1 && <Segmented label="Table" options={names} value={table} onChange={setTable} />}
            <a href={href(tablePath(table), { type })}>Table {table}</a>
          </>
        }
        query={totals}
        columns={COLUMNS}
        limit={VERSIONS_MAX}
        footnote={
          totals.answer?.rows.some((row) => row.is_lower_bound === '1') && '≥ marks a lower bound, as after a crash.'
        }
        empty={NO_REQUESTS}
        missing="No history sample has this table yet."
      />
      <Charts type={type} roles={roles} />
    </>
  );
}

export function Requests({ type }: { type: string }) {
  const { query, tables } = useRoles(type);
  const [first, ...others] = tables ?? [];
  if (first) return <ByVersion type={type} tables={[first, ...others]} />;
  if (tables) {
    return (
      <Card title={TITLE}>
        <Empty>{NO_ROLES}</Empty>
      </Card>
    );
  }
  return (
    <Panel title={TITLE} query={query} empty={NO_ROLES}>
      {() => null}
    </Panel>
  );
}
