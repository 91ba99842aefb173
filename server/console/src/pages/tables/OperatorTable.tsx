// The rows of an operator table, with buttons that add, edit and delete one.

import { useState } from 'preact/hooks';
import { isTime, type AnyRow } from '../../api/query';
import { ChangeButton } from '../../components/Confirm';
import { DataTable, type Column } from '../../components/DataTable';
import { gridColumn } from '../../components/grid';
import { FilterInput } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { formatNumber, plural } from '../../lib/format';
import { deleteRow, type OperatorColumn } from '../../sql/rows';
import { identifier, joined, sql } from '../../sql/template';
import { useRestriction } from '../../state/privileges';
import { useParam } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';
import { findChangedRow, RowForm, writePrivileges } from './RowForm';

const PAGE_SIZE = 20;

/** Returns no rows unless `table` is an operator table that the user may read. */
export const useOperatorColumns = (table: string) =>
  useQuery<OperatorColumn>(sql`
SELECT column_name AS name, column_type AS type, IF(column_key = 'PRI', 1, 0) AS is_key,
  IF(is_nullable = 'YES', 1, 0) AS is_nullable, column_default AS default_value, column_comment AS comment
FROM information_schema.columns
WHERE table_schema = 'unum' AND table_name = ${table}
  AND table_name IN (SELECT table_name FROM information_schema.table_constraints)
ORDER BY ordinal_position`);

export function OperatorTable({ table, columns }: { table: string; columns: OperatorColumn[] }) {
  const time = useTime();
  const [filter, setFilter] = useParam('filter');
  // `row` is the row as it was when the user began to edit it. A new row has none.
  const [editing, setEditing] = useState<{ row?: AnyRow }>();
  const restriction = useRestriction(writePrivileges(table));
  const keys = columns.filter(({ is_key }) => is_key === '1').map(({ name }) => name);
  const keyOf = (row: AnyRow) => JSON.stringify(keys.map((name) => row[name]));

  // The server limits a table's size, so all rows are read.
  const query = useQuery<AnyRow>(sql`
SELECT * FROM ${identifier(table)} ${time.isPast ? sql`AS OF SAMPLE ${time.sample}` : sql``}
ORDER BY ${joined(keys.map(identifier))}`);
  const all = query.answer?.rows ?? [];
  const phrase = filter.trim().toLowerCase();
  const matches = all.filter((row) => Object.values(row).join(' ').toLowerCase().includes(phrase));

  const deletion = (row: AnyRow) => ({
    title: `Delete this row of ${table}?`,
    body: 'It is deleted only if it has not changed since it was shown.',
    statement: deleteRow(table, columns, row),
    verb: 'Delete row',
    isDestructive: true,
    findFailure: findChangedRow,
    done: 'The row was deleted.',
  });
  const formButton = (label: string, row?: AnyRow) => (
    <button type="button" class="small" disabled={restriction !== undefined} onClick={() => setEditing({ row })}>
      {label}
    </button>
  );
  const actions: Column<AnyRow> = {
    label: 'Actions',
    kind: 'actions',
    cell: (row) => (
      <span class="buttons">
        {formButton('Edit', row)}
        <ChangeButton privilege={writePrivileges(table)} confirmation={() => deletion(row)}>
          Delete
        </ChangeButton>
      </span>
    ),
  };
  const shown = query.answer?.columns ?? [];
  return (
    <>
      {editing && !time.isPast && (
        <RowForm
          key={JSON.stringify(editing)}
          table={table}
          columns={columns}
          row={editing.row}
          onClose={() => setEditing(undefined)}
        />
      )}
      <Panel
        title="Rows"
        subtitle={
          <span role="status">
            {phrase && `${formatNumber(matches.length)} of `}
            {plural(all.length, 'row')} · Key: {keys.join(', ')}
          </span>
        }
        tools={
          <>
            <FilterInput label="Filter rows" value={filter} onChange={setFilter} />
            {formButton('Add row')}
          </>
        }
        query={query}
        note={restriction}
        footnote={shown.some(isTime) && 'Times are in UTC.'}
        empty="This table has no rows."
        missing="This table does not exist at the selected time."
      >
        {() =>
          matches.length > 0 ? (
            <div class="grid editable">
              <DataTable
                label="Rows"
                columns={[...shown.map(gridColumn), actions]}
                rows={matches}
                rowKey={keyOf}
                pageSize={PAGE_SIZE}
              />
            </div>
          ) : (
            <Empty>No row matches the filter.</Empty>
          )
        }
      </Panel>
    </>
  );
}
