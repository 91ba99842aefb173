// Charts one numeric column of a result: as lines if there is a time column, and as bars otherwise.

import { useMemo, useState } from 'preact/hooks';
import { isNumeric, isTime, type Answer, type AnyRow } from '../../api/query';
import { Meter } from '../../components/cells';
import { Empty } from '../../components/messages';
import { SERIES_MAX } from '../../components/plot';
import { TimeChart } from '../../components/TimeChart';
import { formatNumber, parseTime, toNumber } from '../../lib/format';
import { groupBy } from '../../lib/group';
import { alignPoints } from '../../lib/series';
import { Scope } from '../../state/scope';

const BARS_MAX = 50;

interface Props {
  answer: Answer;
  /** The name of the charted column. */
  value: string;
}

/** Names a row by its text columns. */
function labelOf(answer: Answer, row: AnyRow): string {
  return answer.columns.flatMap(({ name, type }) => (type === 'TEXT' ? String(row[name] ?? 'NULL') : [])).join(' ');
}

function Lines({ answer, value, time }: Props & { time: string }) {
  const { data, omitted, repeats } = useMemo(() => {
    const points = answer.rows
      .map((row) => ({
        timeMs: parseTime(String(row[time])),
        series: labelOf(answer, row) || value,
        value: toNumber(row[value]),
      }))
      .filter((point) => !Number.isNaN(point.timeMs));
    const lines = [...groupBy(points, (point) => point.series).values()];
    return {
      data: alignPoints(lines.slice(0, SERIES_MAX).flat()),
      omitted: lines.length - SERIES_MAX,
      repeats: lines.some((line) => new Set(line.map((point) => point.timeMs)).size < line.length),
    };
  }, [answer, value, time]);
  return (
    <>
      <Scope nodes="">
        <TimeChart label={`${value} by ${time}`} data={data} />
      </Scope>
      {omitted > 0 && <p class="footnote">{formatNumber(omitted)} more series are not shown.</p>}
      {repeats && (
        <p class="footnote">Some rows share a time and a series. Only the last one is drawn; add a GROUP BY.</p>
      )}
    </>
  );
}

function Bars({ answer, value }: Props) {
  const bars = answer.rows.slice(0, BARS_MAX).map((row, index) => ({
    label: labelOf(answer, row) || `Row ${index + 1}`,
    size: toNumber(row[value]),
    text: formatNumber(row[value]),
  }));
  const largest = Math.max(...bars.map(({ size }) => size ?? 0)) || 1;
  return (
    <>
      <dl class="bars">
        {bars.map(({ label, size, text }, index) => (
          <div key={index}>
            <dt title={label}>{label}</dt>
            <dd>
              <Meter percent={(100 * (size ?? 0)) / largest} label={text} />
            </dd>
          </div>
        ))}
      </dl>
      {answer.rows.length > BARS_MAX && <p class="footnote">Only the first {BARS_MAX} rows are shown.</p>}
    </>
  );
}

export function ResultChart({ answer }: { answer: Answer }) {
  const numbers = answer.columns.filter(isNumeric).map((column) => column.name);
  const [value, setValue] = useState(numbers[0]);
  const time = answer.columns.find(isTime)?.name;
  if (value === undefined) return <Empty>A chart needs a numeric column.</Empty>;
  return (
    <>
      <div class="form-row">
        <label class="field">
          <span>Column</span>
          <select value={value} onChange={(event) => setValue(event.currentTarget.value)}>
            {numbers.map((name) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
        </label>
      </div>
      {time === undefined ? (
        <Bars answer={answer} value={value} />
      ) : (
        <Lines answer={answer} value={value} time={time} />
      )}
    </>
  );
}
