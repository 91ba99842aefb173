// A pushed table's rows. The server filters and sorts them, so both cover the rows beyond the limit.

import { useRef } from 'preact/hooks';
import { isTime, type AnyRow, type ResultColumn } from '../../api/query';
import { Badge } from '../../components/Badge';
import { LongText, When } from '../../components/cells';
import { DataTable, useSort, type Column } from '../../components/DataTable';
import { gridColumn } from '../../components/grid';
import { FilterInput } from '../../components/inputs';
import { Panel } from '../../components/Panel';
import { formatNumber, formatTime, plural } from '../../lib/format';
import { hasEnded } from '../../lib/health';
import { isOutdated, nodeStatus, ownColumns, stateOf, type NodeTable } from '../../lib/tables';
import { nodeCondition, nodeName, rowsOf } from '../../sql/nodes';
import { containsText, orderBy } from '../../sql/tables';
import { onlyIf, sql, type Sql } from '../../sql/template';
import { useParam } from '../../state/route';
import type { NodeTables } from '../../state/tables';
import { useTime } from '../../state/time';
import { isSettled, useQuery, type QueryState } from '../../state/useQuery';
import { useTyped } from '../../state/useTyped';
import { nodeTableHref } from './freshness';

/** This many rows of the maximum size, 64 KiB, fit into a response even in hexadecimal. */
const ROWS_MAX = 200;
const PAGE_SIZE = 20;
const LABEL = 'Rows';

/** The sort keys of the added columns. Their labels are capitalized, so no pushed column has the same one. */
const ADDED_KEYS = new Map([
  ['Node', ['node_type', 'node_id']],
  ['Received', ['received_at']],
]);

const nodeOf = (row: AnyRow) => `${String(row.node_type)}/${String(row.node_id)}`;

const RECEIVED: Column<AnyRow> = {
  label: 'Received',
  sortBy: (row) => row.received_at,
  cell: (row) => <When time={String(row.received_at)} />,
};

function originColumns(table: string, columns: ResultColumn[], nodes: NodeTable[]): Column<AnyRow>[] {
  const states = new Map(nodes.map((own) => [nodeName(own), stateOf(own)]));
  const state = (row: AnyRow) => states.get(nodeOf(row)) ?? nodeStatus(row, columns);
  return [
    { label: 'Node', sortBy: nodeOf, cell: (row) => <a href={nodeTableHref(nodeOf(row), table)}>{nodeOf(row)}</a> },
    { label: 'Freshness', cell: (row) => <Badge>{state(row)}</Badge> },
  ];
}

function Outdated({ row }: { row: NodeTable }) {
  return (
    <>
      <Badge>{stateOf(row)}</Badge>{' '}
      {row.received_at ? `This table was last received at ${formatTime(row.received_at)}.` : 'No rows were received.'}{' '}
      <LongText text={row.problem ?? null} />
    </>
  );
}

function noteOf({ rows, query }: NodeTables, isOneNode: boolean) {
  // The table of all nodes is complete without those that have stopped cleanly.
  const outdated = rows.filter(isOutdated).filter((row) => isOneNode || row.status !== 'stopped');
  if (!outdated[0]) return undefined;
  if (isOneNode) return <Outdated row={outdated[0]} />;
  return (
    <>
      <Badge tone="warning">not current</Badge> The rows of {query.answer?.isCut && 'at least '}
      {plural(outdated.length, 'node')} are out of date or missing. See the nodes below.
    </>
  );
}

function describeEmpty({ rows }: NodeTables, isOneNode: boolean): string {
  const hasLastRows = rows.some((row) => hasEnded(row.status) && Number(row.row_count) > 0);
  if (isOneNode || !hasLastRows) return 'This table has no rows.';
  return 'No running node has rows in this table. Choose a node below to see its last rows.';
}

/** Keeps the rows while only their order changes, so that the table keeps its focus and scroll position. */
function useSorted(select: Sql, order: Sql) {
  const latest = useQuery<AnyRow>(sql`${select}\n${order} LIMIT ${ROWS_MAX}`);
  const shown = useRef({ identity: select.identity, query: latest });
  if (isSettled(latest) || shown.current.identity !== select.identity) {
    shown.current = { identity: select.identity, query: latest };
  }
  return { query: shown.current.query, isSorting: !isSettled(latest) };
}

interface Props {
  table: string;
  /** Shows only this node's rows. */
  node?: string;
  /** A query that returns the table's columns. */
  schema: QueryState<AnyRow>;
  nodes: NodeTables;
}

export function TableRows({ table, node, schema, nodes }: Props) {
  const time = useTime();
  const [typed, setTyped] = useParam('filter');
  const filter = useTyped(typed).trim();
  const sort = useSort(LABEL);
  const columns = ownColumns(schema.answer?.columns ?? []);
  const keys =
    ADDED_KEYS.get(sort.label ?? '') ?? columns.map(({ name }) => name).filter((name) => name === sort.label);
  const source = sql`${time.table(table, rowsOf(node ?? ''))}
WHERE ${node ? nodeCondition(node) : sql`TRUE`}`;
  const select = sql`SELECT * FROM ${source} AND ${containsText(columns, filter, !node)}`;
  const { query, isSorting } = useSorted(onlyIf(Boolean(schema.answer), select), orderBy(keys, sort.direction));

  const count = query.answer?.rows.length ?? 0;
  const mayHaveMore = query.answer !== undefined && (filter !== '' || count === ROWS_MAX);
  const all = useQuery<{ total: string }>(onlyIf(mayHaveMore, sql`SELECT COUNT(*) AS total FROM ${source}`));
  const total = Number(all.answer?.rows[0]?.total ?? 0);
  const isPartial = total > count;
  const size = isPartial
    ? `${formatNumber(count)} of ${plural(total, 'row')}`
    : `${count === ROWS_MAX && total === 0 ? 'first ' : ''}${plural(count, 'row')}`;
  const shown = ownColumns(query.answer?.columns ?? []);
  return (
    <Panel
      title={LABEL}
      subtitle={
        <span role="status">
          {table} · {isSorting ? 'Sorting…' : size}
        </span>
      }
      tools={<FilterInput label="Filter rows" value={typed} onChange={setTyped} />}
      query={schema.answer ? query : schema}
      extras={[all, nodes.query]}
      limit={ROWS_MAX}
      note={noteOf(nodes, node !== undefined)}
      footnote={shown.some(isTime) && 'Pushed times are in UTC.'}
      empty={filter ? 'No row matches the filter.' : describeEmpty(nodes, node !== undefined)}
      missing="This table does not exist at the selected time."
    >
      {(rows) => (
        <div class="grid">
          <DataTable
            label={LABEL}
            columns={[...(node ? [] : originColumns(table, shown, nodes.rows)), ...shown.map(gridColumn), RECEIVED]}
            rows={rows}
            pageSize={PAGE_SIZE}
            sortedBy={sort}
          />
        </div>
      )}
    </Panel>
  );
}
