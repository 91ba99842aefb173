// A statement's result as a grid, a chart or a CSV file.

import { useMemo, useState } from 'preact/hooks';
import { isTime, type Answer } from '../../api/query';
import { Card } from '../../components/Card';
import { DataTable } from '../../components/DataTable';
import { gridColumn } from '../../components/grid';
import { Segmented } from '../../components/inputs';
import { Empty, Warnings } from '../../components/messages';
import { toCsv } from '../../lib/csv';
import { download } from '../../lib/download';
import { formatSeconds, formatTime, plural } from '../../lib/format';
import { isReadOnly } from '../../sql/classify';
import { href } from '../../state/route';
import { ResultChart } from './ResultChart';

const PAGE_SIZE = 50;

export interface Outcome {
  statement: string;
  answer: Answer;
  receivedAtMs: number;
}

export function ResultCard({ outcome: { statement, answer, receivedAtMs } }: { outcome: Outcome }) {
  const [view, setView] = useState<'grid' | 'chart'>('grid');
  const columns = useMemo(() => answer.columns.map(gridColumn), [answer]);
  const change = isReadOnly(statement) ? undefined : answer.rows[0]?.change_id;
  const facts = [
    plural(answer.rows.length, 'row'),
    formatSeconds(answer.elapsed_us / 1e6),
    `revision ${answer.revision}`,
    `run at ${formatTime(receivedAtMs)}`,
  ];
  return (
    <Card
      title="Result"
      subtitle={<span role="status">{facts.join(' · ')}</span>}
      statements={[statement]}
      tools={
        <>
          {change && <a href={href('configuration', { change: String(change) })}>Follow change {change}</a>}
          <Segmented label="View" options={{ grid: 'Grid', chart: 'Chart' }} value={view} onChange={setView} />
          <button
            type="button"
            class="small"
            onClick={() => download('result.csv', toCsv(answer.columns, answer.rows))}
          >
            Download CSV
          </button>
        </>
      }
    >
      {answer.rows.length === 0 && <Empty>The statement returned no rows.</Empty>}
      {answer.rows.length > 0 && view === 'chart' && <ResultChart answer={answer} />}
      {answer.rows.length > 0 && view === 'grid' && (
        <div class="grid">
          <DataTable label="Result" columns={columns} rows={answer.rows} pageSize={PAGE_SIZE} isPrivate />
          {answer.columns.some(isTime) && <p class="footnote">Times in the grid are in UTC.</p>}
        </div>
      )}
      <Warnings warnings={answer.warnings} />
    </Card>
  );
}
