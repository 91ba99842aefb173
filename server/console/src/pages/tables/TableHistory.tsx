// Charts a numeric column of one node's table, by a text column or over all rows.

import { isNumeric, isText, type ResultColumn } from '../../api/query';
import { Segmented } from '../../components/inputs';
import { SERIES_MAX } from '../../components/plot';
import { byBucket, type SeriesRow } from '../../lib/tables';
import { HistoryChart } from '../../panels/HistoryChart';
import { historyName, largestSeries, seriesPeaks, type Measure } from '../../sql/tables';
import { onlyIf } from '../../sql/template';
import { useChoice, useParam } from '../../state/route';
import { useSampleRange } from '../../state/sampleRange';
import { useQuery } from '../../state/useQuery';

const AGGREGATES = { sum: 'Sum', average: 'Average', maximum: 'Maximum' };

/** No column has this name, because theirs are in lower case. */
const ALL_ROWS = 'All';

type Row = ReturnType<typeof byBucket>[number];

/** A parameter that is one of `names`, by default the first. */
function useName(param: string, names: string[]): [string, (name: string) => void] {
  const [name, setName] = useParam(param);
  return [names.includes(name) ? name : (names[0] ?? ''), setName];
}

interface Props {
  table: string;
  node: string;
  /** The pushed columns, of which at least one is numeric. */
  columns: ResultColumn[];
}

export function TableHistory({ table, node, columns }: Props) {
  const numbers = columns.filter(isNumeric).map(({ name }) => name);
  const splits = [...columns.filter(isText).map(({ name }) => name), ALL_ROWS];
  const [column, setColumn] = useName('column', numbers);
  const [by, setBy] = useName('by', splits);
  const [aggregate, setAggregate] = useChoice('aggregate', AGGREGATES, 'sum');
  const range = useSampleRange();
  const measure: Measure = {
    table,
    node,
    column: historyName(column, columns),
    by: by === ALL_ROWS ? undefined : historyName(by, columns),
    aggregate,
    range,
  };

  // One more than are drawn shows whether there are others.
  const ranking = useQuery<{ series: string }>(largestSeries(measure, SERIES_MAX + 1));
  const ranked = ranking.answer?.rows.map((row) => row.series) ?? [];
  const names = ranked.slice(0, SERIES_MAX).sort();
  const peaks = useQuery<SeriesRow>(onlyIf(names.length > 0, seriesPeaks(measure, names)));
  const main = names.length > 0 ? peaks : ranking;
  const query = { ...main, answer: main.answer && { ...main.answer, rows: byBucket(peaks.answer?.rows ?? []) } };
  return (
    <HistoryChart<Row>
      title="History"
      subtitle={range.isCoarse ? `Peak of every ${range.step.text} samples` : 'At each sample'}
      tools={
        <>
          <Segmented label="Combine rows by" options={AGGREGATES} value={aggregate} onChange={setAggregate} />
          <select aria-label="Column" value={column} onChange={(event) => setColumn(event.currentTarget.value)}>
            {numbers.map((name) => (
              <option key={name} value={name}>
                of {name}
              </option>
            ))}
          </select>
          <select aria-label="Series" value={by} onChange={(event) => setBy(event.currentTarget.value)}>
            {splits.map((name) => (
              <option key={name} value={name}>
                {name === ALL_ROWS ? 'over all rows' : `by ${name}`}
              </option>
            ))}
          </select>
        </>
      }
      query={query}
      extras={main === peaks ? [ranking] : []}
      lines={Object.fromEntries(names.map((name) => [name, (row: Row) => row.values.get(name)]))}
      footnote={ranked.length > SERIES_MAX && `Only the ${SERIES_MAX} largest series are drawn.`}
      empty="No sample in this range has a current value of this column."
    />
  );
}
