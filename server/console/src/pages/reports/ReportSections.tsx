// A report's charts and tables, one section at a time.

import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { AnyRow } from '../../api/query';
import type { Report, ReportChart, ReportColumn, ReportSource, ReportTable } from '../../api/report';
import { Card } from '../../components/Card';
import { Code, LongText, NodeLink } from '../../components/cells';
import { DataTable, type Column } from '../../components/DataTable';
import { Segmented } from '../../components/inputs';
import { Empty, Notice, Warnings } from '../../components/messages';
import { TimeChart } from '../../components/TimeChart';
import {
  formatNumber,
  formatPercent,
  formatSeconds,
  formatTime,
  localizeTimes,
  parseTime,
  toNumber,
} from '../../lib/format';

export const STATUS_LABELS = { ok: 'OK', no_data: 'No data', withheld: 'Withheld', failed: 'Failed' };

/** Columns with longer values wrap. */
const LONG_TEXT_CHARS = 30;

const NUMBER_FORMATS = { number: formatNumber, seconds: formatSeconds, percent: formatPercent };

function cell({ name, unit, is_sum }: ReportColumn, row: AnyRow): ComponentChildren {
  const value = row[name];
  if (value == null) return '–';
  if (unit === 'node') return <NodeLink name={String(value)} others={(toNumber(row.nodes) ?? 1) - 1} />;
  if (unit === 'statement') return <Code text={String(value)} />;
  if (unit === 'time') return <span class="nowrap">{formatTime(String(value))}</span>;
  if (unit === 'text' || typeof value === 'string') return <LongText text={String(value)} />;
  return (is_sum && toNumber(row.is_lower_bound) ? '≥ ' : '') + NUMBER_FORMATS[unit](value);
}

function tableColumn(column: ReportColumn, rows: AnyRow[]): Column<AnyRow> {
  const isLong = column.unit === 'text' && rows.some((row) => String(row[column.name]).length > LONG_TEXT_CHARS);
  const kind = column.unit in NUMBER_FORMATS ? 'number' : undefined;
  return {
    label: column.label,
    kind: isLong || column.unit === 'statement' ? 'wide' : kind,
    sortBy: (row) => row[column.name],
    cell: (row) => cell(column, row),
  };
}

function SourceCard({
  source,
  isEmpty,
  children,
}: {
  source: ReportSource;
  isEmpty: boolean;
  children: ComponentChildren;
}) {
  return (
    <Card title={source.title} statements={[source.sql]}>
      {source.status !== 'ok' && (
        <Notice tone={source.status === 'failed' ? 'critical' : 'neutral'}>
          <b>{STATUS_LABELS[source.status]}:</b> {localizeTimes(source.message ?? '')}
        </Notice>
      )}
      {isEmpty ? source.status === 'ok' && <Empty>Nothing was recorded.</Empty> : children}
      <Warnings warnings={source.warnings} />
    </Card>
  );
}

function ChartCard({ chart }: { chart: ReportChart }) {
  const data = useMemo(() => ({ timesMs: chart.times.slice(1).map(parseTime), series: chart.series }), [chart]);
  return (
    <SourceCard source={chart} isEmpty={chart.series.length === 0}>
      <TimeChart label={chart.title} data={data} />
    </SourceCard>
  );
}

function TableCard({ table }: { table: ReportTable }) {
  // A wide table scrolls, and its figures mean nothing without their statement.
  const columns = table.columns.toSorted((a, b) => Number(b.unit === 'statement') - Number(a.unit === 'statement'));
  return (
    <SourceCard source={table} isEmpty={table.rows.length === 0}>
      <div class="report-table">
        <DataTable
          label={table.title}
          columns={columns.map((column) => tableColumn(column, table.rows))}
          rows={table.rows}
          pageSize={20}
        />
      </div>
      <p class="footnote">
        {table.note}
        {table.is_truncated && ` Only the first ${table.rows.length} rows are shown.`}
        {table.rows.some((row) => toNumber(row.is_lower_bound)) &&
          ' ≥ marks a lower bound: counters were reset, or readings are missing.'}
      </p>
    </SourceCard>
  );
}

export function ReportSections({ report: { sections } }: { report: Report }) {
  const [selected, select] = useState(sections[0]?.id ?? '');
  const section = sections.find(({ id }) => id === selected);
  return (
    <>
      <div class="toolbar">
        <Segmented
          label="Report section"
          options={Object.fromEntries(sections.map(({ id, title }) => [id, title]))}
          value={selected}
          onChange={select}
        />
      </div>
      {section?.charts.map((chart) => (
        <ChartCard key={chart.id} chart={chart} />
      ))}
      {section?.tables.map((table) => (
        <TableCard key={table.id} table={table} />
      ))}
    </>
  );
}
