// Charts a numeric column of a table on one node or across nodes, as it is or as a rate.

import { isNumeric, type ResultColumn } from '../../api/query';
import { Segmented } from '../../components/inputs';
import { SERIES_MAX } from '../../components/plot';
import { formatNumber } from '../../lib/format';
import { BY_NODE, BY_TYPE, choose, formatColumns, type Roles } from '../../lib/measure';
import { rateBuckets, type RateRow, type Series } from '../../lib/rates';
import { byBucket, type SeriesBucket, type SeriesRow } from '../../lib/tables';
import { HistoryChart } from '../../panels/HistoryChart';
import {
  ALL_ROWS,
  duplicateKey,
  largestSeries,
  readsPeaks,
  seriesRates,
  seriesValues,
  type Measure,
} from '../../sql/measure';
import { rowsOf } from '../../sql/nodes';
import { onlyIf } from '../../sql/template';
import { useChoice, useParam } from '../../state/route';
import { useSampleRange, type SampleRange } from '../../state/sampleRange';
import { useTypesOfTable } from '../../state/tables';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';
import { ColumnPicker } from './ColumnPicker';

const AGGREGATES = { sum: 'Sum', average: 'Average', maximum: 'Maximum' };
const OPERANDS = { nodes: "Each node's sum", rows: 'Single rows' };
const UNITS = { off: 'Value', on: 'Per second' };

const LOWER_BOUND = { sign: '≥', name: 'Lower bound: some counts are missing' };

/** An average omits the rows without a rate, so it can be too high as well. */
const ESTIMATE = { sign: '≈', name: 'Estimate: some counts are missing' };

/** The check for duplicate keys reads all rows, and its result rarely changes. */
const KEY_POLL_MS = 60_000;

/** The largest series of a measure, with one row per bucket. */
function useSeries(measure: Measure) {
  const isGrouped = measure.by.length > 0;
  const ranking = useQuery<Series & { total: string }>(onlyIf(isGrouped, largestSeries(measure, SERIES_MAX)));
  const ranked = ranking.answer?.rows ?? [];
  const drawn = isGrouped ? ranked : [ALL_ROWS];
  const isReady = drawn.length > 0;
  const values = useQuery<SeriesRow>(onlyIf(isReady && !measure.isRate, seriesValues(measure, drawn)));
  const rates = useQuery<RateRow>(onlyIf(isReady && measure.isRate, seriesRates(measure, drawn)));
  const points = measure.isRate ? rates : values;
  const main = isReady ? points : ranking;
  const rows: SeriesRow[] = points.answer?.rows ?? [];
  const buckets = rates.answer ? rateBuckets(rates.answer.rows, drawn, measure.startsAtZero) : byBucket(rows);
  return {
    query: { ...main, answer: main.answer && { ...main.answer, rows: buckets } },
    extras: isGrouped && isReady ? [ranking] : [],
    names: [...new Set(rows.flatMap((row) => row.series ?? []))].sort(),
    total: Number(ranked[0]?.total ?? 0),
  };
}

function describePoints(measure: Measure, { isCoarse, step }: SampleRange): string {
  if (measure.isRate)
    return isCoarse ? `Increase per second, averaged over ${step.text} samples` : 'Increase per second';
  if (!isCoarse) return 'At each sample';
  return readsPeaks(measure) ? `Peak of every ${step.text} samples` : `One of every ${step.text} samples`;
}

function caveats(measure: Measure, total: number): string {
  const notes = [];
  if (total > SERIES_MAX) notes.push(`Only the ${SERIES_MAX} largest of ${formatNumber(total)} series are drawn.`);
  if (!readsPeaks(measure)) notes.push('A node counts only while its table is current.');
  if (measure.isRate && !measure.startsAtZero)
    notes.push('A rate can be too low where a node or row starts, restarts or ends.');
  if (measure.startsAtZero && measure.aggregate !== 'sum')
    notes.push('A node that ran for part of a step has a lower rate in it, so this chart can dip in a deploy.');
  return notes.join(' ');
}

function describeDuplicates({ startsAtZero }: Measure): string {
  const remedy = startsAtZero
    ? 'The program must declare a key that tells them apart.'
    : 'Add the columns that tell them apart to the row key.';
  return `Some rows of a node have the same key, so their rates are missing. ${remedy}`;
}

interface Props {
  table: string;
  /** Charts only this node's rows. */
  node?: string;
  /** The pushed columns, of which at least one is numeric. */
  columns: ResultColumn[];
  roles: Roles;
}

export function TableHistory({ table, node, columns, roles }: Props) {
  const [column, setColumn] = useParam('column');
  const [by, setBy] = useParam('by');
  const [rate, setRate] = useParam('rate');
  const [key, setKey] = useParam('key');
  const [type, setType] = useParam('type');
  const [aggregate, setAggregate] = useChoice('aggregate', AGGREGATES, 'sum');
  const [operands, setOperands] = useChoice('of', OPERANDS, 'nodes');
  const range = useSampleRange();
  const choice = choose({ column, by, rate, key }, columns, roles);
  const hasOperands = !node && aggregate !== 'sum';
  const isPerNode = hasOperands && operands === 'nodes';
  const measure: Measure = { ...choice, table, columns, nodes: node ?? type, aggregate, isPerNode, range };

  const { query, extras, names, total } = useSeries(measure);
  const rows = useTime().table(table, rowsOf(measure.nodes));
  const duplicates = useQuery(onlyIf(choice.isRate, duplicateKey(measure, rows)), { pollMs: KEY_POLL_MS });
  const types = useTypesOfTable(table, !node);
  const { labels } = choice;
  const controls = (
    <>
      <div role="group" aria-label="Measure">
        <Segmented label="Combine rows by" options={AGGREGATES} value={aggregate} onChange={setAggregate} />
        <select aria-label="Column" value={choice.column} onChange={(event) => setColumn(event.currentTarget.value)}>
          {columns.filter(isNumeric).map(({ name }) => (
            <option key={name} value={name}>
              of {name}
            </option>
          ))}
        </select>
        {hasOperands && <Segmented label="Combine" options={OPERANDS} value={operands} onChange={setOperands} />}
        {!node && (types.length > 1 || type !== '') && (
          <select aria-label="Node type" value={type} onChange={(event) => setType(event.currentTarget.value)}>
            {[...new Set(['', ...types, type])].map((name) => (
              <option key={name} value={name}>
                on {name || 'all nodes'}
              </option>
            ))}
          </select>
        )}
      </div>
      <ColumnPicker
        label="Group by"
        offered={node ? labels : [BY_TYPE, BY_NODE, ...labels]}
        chosen={choice.by}
        onChange={(chosen) => setBy(formatColumns(chosen))}
      />
      {choice.isRate && !choice.startsAtZero && (
        <ColumnPicker
          label="Row key"
          offered={labels}
          chosen={choice.key}
          fixed={choice.by}
          onChange={(chosen) => setKey(formatColumns(chosen))}
        />
      )}
    </>
  );
  return (
    <HistoryChart<SeriesBucket>
      title="History"
      subtitle={describePoints(measure, range)}
      tools={<Segmented label="Show" options={UNITS} value={choice.isRate ? 'on' : 'off'} onChange={setRate} />}
      controls={controls}
      query={query}
      extras={[...extras, duplicates]}
      lines={Object.fromEntries(names.map((name) => [name, (row: SeriesBucket) => row.values.get(name)]))}
      isInexact={(row, name) => row.incomplete.has(name)}
      inexact={aggregate === 'average' ? ESTIMATE : LOWER_BOUND}
      note={Boolean(duplicates.answer?.rows.length) && describeDuplicates(measure)}
      footnote={caveats(measure, total)}
      empty={
        choice.isRate
          ? 'This range has no rate of this column. A rate needs two pushes of the same row.'
          : 'No sample in this range has a current value of this column.'
      }
    />
  );
}
