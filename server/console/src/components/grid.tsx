// A column of any result, with its values exactly as the server sent them.

import { isNumeric, type AnyRow, type ResultColumn } from '../api/query';
import { LongText } from './cells';
import type { Column } from './DataTable';

export function gridColumn(column: ResultColumn): Column<AnyRow> {
  return {
    label: column.name,
    kind: isNumeric(column) ? 'number' : undefined,
    sortBy: (row) => row[column.name],
    cell(row) {
      const value = row[column.name];
      return value == null ? <i class="muted">NULL</i> : <LongText text={String(value)} />;
    },
  };
}
