// The list of operator tables.

import { When } from '../../components/cells';
import { numberColumn, type Column } from '../../components/DataTable';
import { TablePanel } from '../../components/TablePanel';
import { sql } from '../../sql/template';
import { href, tablePath } from '../../state/route';
import { NO_HISTORY } from '../../state/tables';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

interface Row {
  name: string;
  row_count: string;
  changed_at: string | null;
}

const COLUMNS: Column<Row>[] = [
  {
    label: 'Table',
    kind: 'wide',
    sortBy: (row) => row.name,
    cell: (row) => <a href={href(tablePath(row.name))}>{row.name}</a>,
  },
  numberColumn('Rows', (row) => row.row_count),
  { label: 'Changed', cell: (row) => row.changed_at && <When time={row.changed_at} /> },
];

/** Shows nothing in a cluster without any. */
export function OperatorTables() {
  const { isPast } = useTime();
  // Only operator tables have a primary key.
  const query = useQuery<Row>(sql`
SELECT table_name AS name, table_rows AS row_count, update_time AS changed_at FROM information_schema.tables
WHERE table_schema = 'unum' AND table_name IN (SELECT table_name FROM information_schema.table_constraints)
ORDER BY name`);
  if (!query.error && !query.answer?.rows.length) return null;
  return (
    <TablePanel
      title="Operator tables"
      subtitle="Written with SQL"
      query={query}
      columns={COLUMNS}
      note={isPast && NO_HISTORY}
      empty="There is no operator table that you can read."
    />
  );
}
