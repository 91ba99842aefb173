// The tables that one node pushes, and the problems that it reports with them.

import { LongText } from '../../components/cells';
import { DataTable, type Column } from '../../components/DataTable';
import { Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { plural } from '../../lib/format';
import { customFirst, type NodeTable } from '../../lib/tables';
import { href, tablePath, useParam } from '../../state/route';
import { NO_HISTORY, type NodeTables } from '../../state/tables';
import { useTime } from '../../state/time';
import { FRESHNESS_COLUMNS, nodeTableHref } from '../tables/freshness';
import { TableView } from '../tables/TableView';

interface Props {
  node: string;
  tables: NodeTables;
}

/** Notices for a node's summary. */
export function PushProblems({ node, tables }: Props) {
  const { isPast } = useTime();
  const failing = tables.rows.filter((row) => row.problem !== undefined);
  const others = tables.problems.answer?.rows.filter((row) => row.table_name === null) ?? [];
  if (isPast) return null;
  return (
    <>
      {failing[0] && (
        <Notice tone="warning">
          This node cannot push{' '}
          <a href={nodeTableHref(node, failing[0].table_name)}>{plural(failing.length, 'table')}</a>.
        </Notice>
      )}
      {others.length > 0 && (
        <Notice tone="warning">
          <LongText text={others.map((row) => row.message).join('; ')} />
        </Notice>
      )}
    </>
  );
}

export function PushedTables({ node, tables }: Props & { tables: { isSampled: boolean } }) {
  const { isPast } = useTime();
  const [wanted] = useParam('table');
  const rows = customFirst(tables.rows);
  // A table that the node no longer has may exist at the selected time.
  const table = wanted === '' ? rows[0]?.table_name : wanted;
  const nameColumn: Column<NodeTable> = {
    label: 'Table',
    sortBy: (row) => row.table_name,
    cell: ({ table_name: name }) => (
      <a href={nodeTableHref(node, name)} aria-current={name === table ? 'true' : undefined}>
        {name === table ? <b>{name}</b> : name}
      </a>
    ),
  };
  return (
    <>
      <Panel
        title="Pushed tables"
        subtitle={plural(rows.length, 'table')}
        tools={table && <a href={href(tablePath(table))}>This table on all nodes</a>}
        query={tables.query}
        extras={[tables.problems]}
        note={isPast && !tables.isSampled && NO_HISTORY}
        empty="This node has no table that you can read."
      >
        {() => <DataTable label="Pushed tables" columns={[nameColumn, ...FRESHNESS_COLUMNS]} rows={rows} />}
      </Panel>
      {table && <TableView key={table} table={table} node={node} />}
    </>
  );
}
