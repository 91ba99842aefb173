// A panel that charts history over the selected range.

import { useMemo } from 'preact/hooks';
import type { Numeric } from '../api/query';
import { Empty } from '../components/messages';
import { Panel } from '../components/Panel';
import { TimeChart } from '../components/TimeChart';
import { parseTime, toNumber } from '../lib/format';
import { alignPoints, breakLines } from '../lib/series';
import { sql, type Sql } from '../sql/template';
import { describeDelay, type SampleRange } from '../state/sampleRange';
import { selectRange } from '../state/selection';
import { useQuery, type QueryState } from '../state/useQuery';

/** A line also breaks where this many buckets in a row have no row, as when its node was removed. */
const GAP_BUCKETS = 4;

interface Row {
  time: string;
  series: string;
  value: Numeric;
}

interface Props {
  title: string;
  subtitle: string;
  /** Explains buckets of several samples. */
  footnote?: string;
  range: SampleRange;
  /** Returns `time`, `series` and `value`: the peak of each bucket, or NULL if it is unknown. */
  points: Sql;
  /** The series, in the order of the legend. */
  names: string[];
  /** The query that chose the series. The panel shows its state while there are none. */
  ranking?: QueryState<unknown>;
  empty: string;
  missing?: string;
  format?: (value: number | null) => string;
  max?: number;
}

export function HistoryChart(props: Props) {
  const { title, subtitle, footnote, range, points, names, ranking, empty, missing = empty, format, max } = props;
  const query = useQuery<Row>(points);
  const gaps = useQuery<{ started_at: string }>(sql`
SELECT started_at FROM information_schema.history_gaps
WHERE previous_sample_id >= ${range.first} AND next_sample_id <= ${range.last}`);
  const order = JSON.stringify(names);
  const data = useMemo(() => {
    const ordered = JSON.parse(order) as string[];
    const rows = (query.answer?.rows ?? []).toSorted((a, b) => ordered.indexOf(a.series) - ordered.indexOf(b.series));
    const values = rows.map((row) => ({ timeMs: parseTime(row.time), series: row.series, value: toNumber(row.value) }));
    const breaksMs = (gaps.answer?.rows ?? []).map((gap) => parseTime(gap.started_at) + 1);
    return alignPoints(breakLines(values, breaksMs), range.stepMs * GAP_BUCKETS);
  }, [query.answer, gaps.answer, order, range.stepMs]);
  const shown: QueryState<unknown> = ranking && names.length === 0 ? ranking : query;
  return (
    <Panel
      title={title}
      subtitle={subtitle + describeDelay(range, data.timesMs.at(-1))}
      query={shown}
      extras={ranking && ranking !== shown ? [ranking, gaps] : [gaps]}
      empty={empty}
      missing={missing}
    >
      {() =>
        data.series.length === 0 ? (
          <Empty>{empty}</Empty>
        ) : (
          <>
            <TimeChart label={title} data={data} format={format} max={max} onSelect={selectRange} />
            {range.isCoarse && (
              <p class="footnote">
                Each point is the peak of {range.step.text} samples
                {range.isDelayed && ', and the chart is updated once per point'}. {footnote}
              </p>
            )}
          </>
        )
      }
    </Panel>
  );
}
