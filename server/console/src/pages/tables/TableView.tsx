// One pushed table: its rows and their history, on one node or on all, with the state of each.

import { isDenied, isNumeric, type AnyRow } from '../../api/query';
import { LongText } from '../../components/cells';
import { DataTable, type Column } from '../../components/DataTable';
import { Panel } from '../../components/Panel';
import { rolesOf } from '../../lib/measure';
import { describeOptions, ownColumns, type NodeTable, type TableOptions } from '../../lib/tables';
import { nodeName, rowsOf } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useNodesOfTable, useTableOptions, type NodeTables } from '../../state/tables';
import { useTime } from '../../state/time';
import { isSettled, useQuery, type QueryState } from '../../state/useQuery';
import { FRESHNESS_COLUMNS, nodeTableHref } from './freshness';
import { TableHistory } from './TableHistory';
import { TableRows } from './TableRows';

const COLUMNS: Column<NodeTable>[] = [
  {
    label: 'Node',
    sortBy: nodeName,
    cell: (row) => (
      <a class="node-link" href={nodeTableHref(nodeName(row), row.table_name)}>
        {nodeName(row)}
      </a>
    ),
  },
  ...FRESHNESS_COLUMNS,
];

function Nodes({ nodes }: { nodes: NodeTables }) {
  return (
    <Panel
      title="Nodes"
      query={nodes.query}
      extras={[nodes.problems]}
      empty="No node has this table at the selected time."
    >
      {(rows) => <DataTable label="Nodes" columns={COLUMNS} rows={rows} />}
    </Panel>
  );
}

/** Shows nothing for a table without options. */
function Options({ query }: { query: QueryState<TableOptions> }) {
  const { isPast } = useTime();
  if (!query.answer?.rows.length) return null;
  return (
    <Panel title="Options" subtitle={isPast && 'At present'} query={query} empty="This table has no options.">
      {(rows) => (
        <dl class="facts">
          {rows.flatMap(describeOptions).map(([label, text]) => (
            <div key={label}>
              <dt>{label}</dt>
              <dd>
                <LongText text={text} />
              </dd>
            </div>
          ))}
        </dl>
      )}
    </Panel>
  );
}

export function TableView({ table, node }: { table: string; node?: string }) {
  const time = useTime();
  // The columns that the user may read at the selected time.
  const schema = useQuery<AnyRow>(sql`SELECT * FROM ${time.table(table, rowsOf(node ?? ''))} LIMIT 0`);
  const nodes = useNodesOfTable(table, node);
  const columns = ownColumns(schema.answer?.columns ?? []);
  const options = useTableOptions(table);
  const roles = rolesOf(columns, options.answer?.rows[0]);
  // Waiting for the options spares the queries of a chart that they would replace.
  const hasChart = columns.some(isNumeric) && isSettled(options);
  const history = hasChart && <TableHistory table={table} node={node} columns={columns} roles={roles} />;
  return (
    <>
      <Options query={options} />
      {!node && history}
      <TableRows table={table} node={node} schema={schema} nodes={nodes} />
      {node && history}
      {!node && !(schema.error && isDenied(schema.error)) && <Nodes nodes={nodes} />}
    </>
  );
}
