// A sortable table. It renders one page, so its cost does not grow with the number of rows.

import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Value } from '../api/query';
import { compareNumbers, formatNumber } from '../lib/format';
import { useParam } from '../state/route';
import { Icon } from './Icon';

export interface Column<Row> {
  label: string;
  cell: (row: Row) => ComponentChildren;
  /** Makes the column sortable. */
  sortBy?: (row: Row) => Value | undefined;
  /** `number` is right-aligned and sorts numerically, `wide` takes the spare width, and `actions` hides the label. */
  kind?: 'number' | 'wide' | 'actions';
}

export function numberColumn<Row>(
  label: string,
  value: (row: Row) => Value | undefined,
  format: (value: Value | undefined) => string = formatNumber,
): Column<Row> {
  return { label, kind: 'number', sortBy: value, cell: (row) => format(value(row)) };
}

export function textColumn<Row>(label: string, value: (row: Row) => string | null, kind?: 'wide'): Column<Row> {
  return { label, kind, sortBy: value, cell: value };
}

export interface Sort {
  /** The label of the column, if the table is sorted. */
  label?: string;
  direction: number;
  set: (label: string, direction: number) => void;
}

/** A table's order, which is kept in the URL unless the table is private. */
export function useSort(table: string, isPrivate = false): Sort {
  const inUrl = useParam(`sort-${table.toLowerCase().replaceAll(' ', '-')}`);
  const inMemory = useState('');
  const [param, setParam] = isPrivate ? inMemory : inUrl;
  const [, label, suffix] = /^(.*)\.(asc|desc)$/s.exec(param) ?? [];
  return {
    label,
    direction: suffix === 'desc' ? -1 : 1,
    set: (next, direction) => setParam(`${next}.${direction > 0 ? 'asc' : 'desc'}`),
  };
}

interface Props<Row> {
  label: string;
  columns: Column<Row>[];
  rows: Row[];
  /** Keeps a row's controls, and any open dialog, attached to it when a refresh reorders the rows. */
  rowKey?: (row: Row) => string;
  pageSize?: number;
  /** The order in which the caller provides the rows. By default, the table sorts them. */
  sortedBy?: Sort;
  /** Keeps the labels of the columns out of the URL, because they can quote the user's statement. */
  isPrivate?: boolean;
}

const collator = new Intl.Collator('en', { numeric: true });

function sortRows<Row>(rows: Row[], { sortBy, kind }: Column<Row>, direction: number): Row[] {
  if (!sortBy) return rows;
  const text = (row: Row) => String(sortBy(row) ?? '');
  return rows.toSorted(
    (a, b) =>
      direction * (kind === 'number' ? compareNumbers(sortBy(a), sortBy(b)) : collator.compare(text(a), text(b))),
  );
}

export function DataTable<Row>({ label, columns, rows, rowKey, pageSize = 10, sortedBy, isPrivate }: Props<Row>) {
  const ownSort = useSort(label, isPrivate);
  const { label: name, direction: sign, set: setSort } = sortedBy ?? ownSort;
  const sort = { index: columns.findIndex((column) => column.label === name), direction: sign };
  const [wantedPage, setPage] = useState(0);
  const sortColumn = sortedBy ? undefined : columns[sort.index];
  const sorted = useMemo(
    () => (sortColumn ? sortRows(rows, sortColumn, sort.direction) : rows),
    [rows, sortColumn, sort.direction],
  );
  const pages = Math.max(1, Math.ceil(rows.length / pageSize));
  const page = Math.min(wantedPage, pages - 1);
  const shown = sorted.slice(page * pageSize, (page + 1) * pageSize);

  const toggleSort = (index: number) => {
    const first = columns[index]?.kind === 'number' ? -1 : 1;
    const direction = index === sort.index ? -sort.direction : first;
    setSort(columns[index]?.label ?? '', direction);
    setPage(0);
  };
  const order = sort.direction > 0 ? 'ascending' : 'descending';

  return (
    <>
      <div class="table-scroll" role="group" aria-label={label} tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((column, index) => (
                <th key={index} scope="col" class={column.kind} aria-sort={index === sort.index ? order : undefined}>
                  {column.sortBy ? (
                    <button
                      type="button"
                      aria-label={column.label ? undefined : 'Unnamed column'}
                      onClick={() => toggleSort(index)}
                    >
                      {column.label}
                    </button>
                  ) : (
                    <span class={column.kind === 'actions' ? 'visually-hidden' : undefined}>{column.label}</span>
                  )}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row, position) => (
              <tr key={rowKey?.(row) ?? position}>
                {columns.map((column, index) => (
                  <td key={index} class={column.kind} data-label={column.label}>
                    {column.cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {pages > 1 && (
        <div class="pager">
          {formatNumber(page * pageSize + 1)}–{formatNumber(page * pageSize + shown.length)} of{' '}
          {formatNumber(rows.length)}
          <button type="button" aria-label="Previous page" disabled={page === 0} onClick={() => setPage(page - 1)}>
            <Icon name="back" />
          </button>
          <button type="button" aria-label="Next page" disabled={page === pages - 1} onClick={() => setPage(page + 1)}>
            <Icon name="forward" />
          </button>
        </div>
      )}
    </>
  );
}
