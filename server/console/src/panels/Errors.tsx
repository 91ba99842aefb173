// The errors in the range, by code and statement.

import { LongText, StatementLink } from '../components/cells';
import { numberColumn, textColumn, type Column } from '../components/DataTable';
import { TablePanel } from '../components/TablePanel';
import { nodeCondition } from '../sql/nodes';
import { historyOf } from '../sql/pushed';
import { sql, type Sql } from '../sql/template';
import { useSampleRange } from '../state/sampleRange';
import { useScope } from '../state/scope';
import { useQuery } from '../state/useQuery';

const ERRORS_MAX = 100;

type Row = Record<'code' | 'user' | 'digest' | 'statement' | 'message' | 'errors', string | null>;

const COLUMNS: Column<Row>[] = [
  textColumn('Code', (row) => row.code),
  {
    label: 'Error',
    kind: 'wide',
    cell: (row) => (
      <>
        <LongText text={row.message} />
        <div>
          <StatementLink text={row.statement} digest={row.digest} />
        </div>
      </>
    ),
  },
  textColumn('User', (row) => row.user),
  numberColumn('Count', (row) => row.errors),
];

export function Errors({ statement = sql`TRUE` }: { statement?: Sql }) {
  const range = useSampleRange();
  const query = useQuery<Row>(sql`
SELECT code, user, digest, MIN(digest_text) AS statement, MIN(COALESCE(message, error_name)) AS message,
  SUM(error_count) AS errors
FROM totals(${historyOf('database_errors')}, ${range.first}, ${range.last})
WHERE ${nodeCondition(useScope().nodes)} AND ${statement} AND error_count > 0
GROUP BY code, user, digest ORDER BY errors DESC LIMIT ${ERRORS_MAX}`);
  return (
    <TablePanel
      title="Errors"
      table="database_errors"
      query={query}
      limit={ERRORS_MAX}
      columns={COLUMNS}
      empty="No error was reported in this range."
    />
  );
}
