// A panel that charts lines over the selected range.

import { Empty } from '../components/messages';
import { Panel, type PanelProps } from '../components/Panel';
import { TimeChart } from '../components/TimeChart';
import type { PlotProps } from '../components/plot';
import type { Value } from '../api/query';
import { parseTime, toNumber } from '../lib/format';
import { alignPoints, breakLines } from '../lib/series';
import { describeDelay, useSampleRange } from '../state/sampleRange';
import { useScope } from '../state/scope';
import { selectRange } from '../state/selection';
import type { QueryState } from '../state/useQuery';

/** A line also breaks where this many buckets in a row have no row, as when its node was removed. */
const GAP_BUCKETS = 4;

export interface Bucket {
  time: string;
}

export interface LineChart<Row> extends Pick<PlotProps, 'format' | 'max' | 'limit'> {
  title: string;
  subtitle: string;
  /** A line without any value is left out. */
  lines: Record<string, (row: Row) => Value | undefined>;
}

interface Props<Row>
  extends LineChart<Row>, Pick<PanelProps<Row>, 'tools' | 'controls' | 'note' | 'extras' | 'footnote'> {
  /** Returns one row per bucket. */
  query: QueryState<Row>;
  table?: string;
  empty?: string;
  isInexact?: (row: Row, line: string) => boolean;
  inexact?: PlotProps['inexact'];
}

export const linesWithData = <Row,>({ lines }: LineChart<Row>, rows: Row[] = []) =>
  Object.entries(lines).filter(([, value]) => rows.some((row) => toNumber(value(row)) !== null));

export function HistoryChart<Row extends Bucket>(props: Props<Row>) {
  const { title, subtitle, query, table, empty = 'No data in this range.', format, max, limit } = props;
  const { tools, controls, note, extras, footnote, isInexact, inexact } = props;
  const range = useSampleRange();
  const { gapsMs } = useScope();
  return (
    <Panel
      title={title}
      subtitle={subtitle + describeDelay(range, range.spanMs[1])}
      query={query}
      table={table}
      empty={empty}
      missing={empty}
      {...{ tools, controls, note, extras, footnote }}
    >
      {(rows) => {
        const points = linesWithData(props, rows).flatMap(([series, value]) =>
          rows.map((row) => ({
            timeMs: parseTime(row.time),
            series,
            value: toNumber(value(row)),
            isInexact: isInexact?.(row, series),
          })),
        );
        if (points.length === 0) return <Empty>{empty}</Empty>;
        const data = alignPoints(breakLines(points, gapsMs), range.stepMs * GAP_BUCKETS);
        return (
          <TimeChart
            label={title}
            spanMs={range.spanMs}
            onSelect={selectRange}
            {...{ data, format, max, limit, inexact }}
          />
        );
      }}
    </Panel>
  );
}
