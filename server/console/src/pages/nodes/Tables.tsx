// A database's largest and busiest tables, unused indexes and maintenance.

import type { Numeric } from '../../api/query';
import { numberColumn, textColumn, type Column } from '../../components/DataTable';
import { TablePanel } from '../../components/TablePanel';
import { formatBytes, formatNumber, formatRatio, formatSeconds, formatTime } from '../../lib/format';
import { nodeCondition } from '../../sql/nodes';
import { historyOf } from '../../sql/pushed';
import { sql, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useScope } from '../../state/scope';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const TABLES_MAX = 100;
const NAME = sql`CONCAT_WS('.', schema_name, table_name) AS name`;

type Row = Record<string, Numeric>;

const text = (label: string, name: string, kind?: 'wide') =>
  textColumn<Row>(label, (row) => row[name]?.toString() ?? null, kind);
const number = (label: string, name: string, format = formatNumber) =>
  numberColumn<Row>(label, (row) => row[name], format);
const time = (label: string, name: string): Column<Row> => ({
  label,
  cell: (row) => (row[name] ? formatTime(row[name]) : 'never'),
});

interface Props {
  title: string;
  subtitle?: string;
  table?: string;
  select: Sql;
  columns: Column<Row>[];
  empty: string;
}

function Ranking({ select, columns, ...panel }: Props) {
  const query = useQuery<Row>(sql`${select} LIMIT ${TABLES_MAX}`);
  return (
    <TablePanel {...panel} query={query} limit={TABLES_MAX} columns={[text('Table', 'name', 'wide'), ...columns]} />
  );
}

export function Tables({ engine }: { engine?: string }) {
  const { table } = useTime();
  const { first, last } = useSampleRange();
  const nodes = nodeCondition(useScope().nodes);
  return (
    <>
      <div class="columns even">
        <Ranking
          title="Largest tables"
          subtitle="Estimated by the database"
          table="table_sizes"
          select={sql`SELECT ${NAME}, row_count, data_bytes, index_bytes, total_bytes
FROM ${table('table_sizes', 'lastKnown')} WHERE ${nodes} ORDER BY total_bytes DESC`}
          columns={[
            number('Rows', 'row_count'),
            number('Data', 'data_bytes', formatBytes),
            number('Indexes', 'index_bytes', formatBytes),
            number('Total', 'total_bytes', formatBytes),
          ]}
          empty="No table size was reported."
        />
        <Ranking
          title="Busiest tables"
          subtitle="Rows in the range; scanned ones used no index"
          table="table_activity"
          select={sql`SELECT ${NAME}, rows_read, rows_scanned, rows_inserted, rows_updated, rows_deleted
FROM totals(${historyOf('table_activity')}, ${first}, ${last}) WHERE ${nodes}
ORDER BY COALESCE(rows_read, 0) + COALESCE(rows_inserted + rows_updated + rows_deleted, 0) DESC`}
          columns={[
            number('Read', 'rows_read'),
            number('Scanned', 'rows_scanned'),
            number('Inserted', 'rows_inserted'),
            number('Updated', 'rows_updated'),
            number('Deleted', 'rows_deleted'),
          ]}
          empty="No table activity was reported in this range."
        />
      </div>{' '}
      <Ranking
        title="Unused indexes"
        subtitle="Not read since the statistics were reset. Check every replica before you drop one."
        table="index_usage"
        select={sql`SELECT ${NAME}, index_name, MAX(total_bytes) AS bytes
FROM ${table('index_usage', 'lastKnown')} WHERE ${nodes} AND is_unique IS NOT TRUE AND is_primary IS NOT TRUE
GROUP BY schema_name, table_name, index_name HAVING SUM(rows_read) = 0 AND COALESCE(SUM(scans), 0) = 0
ORDER BY bytes DESC, name, index_name`}
        columns={[text('Index', 'index_name'), number('Size', 'bytes', formatBytes)]}
        empty="No unused index was reported."
      />
      {engine === 'postgres' && (
        <Ranking
          title="Vacuum"
          subtitle="Most dead rows first"
          select={sql`SELECT ${NAME}, dead_rows, xid_age, last_vacuum, last_analyze
FROM ${table('table_activity', 'lastKnown')} WHERE ${nodes} ORDER BY dead_rows DESC`}
          columns={[
            number('Dead rows', 'dead_rows'),
            number('Transaction ID age', 'xid_age'),
            time('Last vacuum', 'last_vacuum'),
            time('Last analyze', 'last_analyze'),
          ]}
          empty="No table was reported."
        />
      )}
      {engine !== 'mysql' && (
        <Ranking
          title="Running maintenance"
          table="maintenance_progress"
          select={sql`SELECT object AS name, operation, phase, done_ratio, seconds
FROM ${table('maintenance_progress', 'lastKnown')} WHERE ${nodes} ORDER BY seconds DESC`}
          columns={[
            text('Operation', 'operation'),
            text('Phase', 'phase'),
            number('Done', 'done_ratio', formatRatio),
            number('Time', 'seconds', formatSeconds),
          ]}
          empty="No maintenance is running."
        />
      )}
    </>
  );
}
