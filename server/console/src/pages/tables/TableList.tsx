// The filterable list of pushed tables.

import { Badge, type Tone } from '../../components/Badge';
import { LongText, When } from '../../components/cells';
import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { FilterInput } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { formatNumber, plural } from '../../lib/format';
import { summaryState, type TableSummary } from '../../lib/tables';
import { href, tablePath, useParam } from '../../state/route';
import { NO_HISTORY, type Tables } from '../../state/tables';
import { useTime } from '../../state/time';

const toneOf = (row: TableSummary): Tone | undefined => (Number(row.stale_nodes) > 0 ? 'warning' : undefined);

const timeColumn = (label: string, name: 'oldest_received_at' | 'newest_received_at'): Column<TableSummary> => ({
  label,
  sortBy: (row) => row[name],
  cell(row) {
    const time = row[name];
    return time && <When time={time} />;
  },
});

const COLUMNS: Column<TableSummary>[] = [
  {
    label: 'Table',
    sortBy: (row) => row.table_name,
    cell: (row) => (
      <>
        <a href={href(tablePath(row.table_name))}>{row.table_name}</a>
        {row.kind === 'built-in' && <small>built-in</small>}
      </>
    ),
  },
  { label: 'Status', sortBy: summaryState, cell: (row) => <Badge tone={toneOf(row)}>{summaryState(row)}</Badge> },
  numberColumn('Nodes', (row) => row.nodes),
  numberColumn('Rows', (row) => row.row_count),
  timeColumn('Newest push', 'newest_received_at'),
  timeColumn('Oldest push', 'oldest_received_at'),
  {
    label: 'Problem',
    kind: 'wide',
    cell: ({ problem, failing_nodes: nodes }) =>
      problem !== undefined && (
        <div class="error-text">
          <LongText text={problem} />
          {Number(nodes) > 1 && <small>One of {formatNumber(nodes)} problems</small>}
        </div>
      ),
  },
];

export function TableList({ title, tables, pageSize }: { title: string; tables: Tables; pageSize: number }) {
  const { isPast } = useTime();
  const [filter, setFilter] = useParam('filter');
  const all = tables.query.answer?.rows ?? [];
  const matches = all.filter((row) => row.table_name.includes(filter.trim().toLowerCase()));
  return (
    <Panel
      title={title}
      subtitle={
        <span role="status">
          {formatNumber(matches.length)} of {plural(all.length, 'table')}
        </span>
      }
      tools={<FilterInput label="Filter tables" value={filter} onChange={setFilter} />}
      query={tables.query}
      extras={[tables.problems]}
      note={isPast && NO_HISTORY}
      empty="No node has pushed a table that you can read."
    >
      {() =>
        matches.length > 0 ? (
          <DataTable label="Tables" columns={COLUMNS} rows={matches} pageSize={pageSize} />
        ) : (
          <Empty>No table matches the filter.</Empty>
        )
      }
    </Panel>
  );
}
