// The statements that cost the most database time in the range, including those that are still running.

import { NodeLink, StatementLink } from '../components/cells';
import { numberColumn, type Column } from '../components/DataTable';
import { FilterInput } from '../components/inputs';
import { TablePanel } from '../components/TablePanel';
import { formatLoad, formatNumber, formatSeconds, formatTime, ratio } from '../lib/format';
import { waitClass } from '../lib/load';
import { mergeStatements, sumOf, type Statement } from '../lib/statements';
import { useParam } from '../state/route';
import { useScope } from '../state/scope';
import { STATEMENTS_MAX, useStatementRanking } from '../state/statements';
import { useTyped } from '../state/useTyped';

const load = (row: Statement) => sumOf(row.sampled, (own) => own.sessions);
const total = (row: Statement, name: 'time_s' | 'executions' | 'rows_examined' | 'errors' | 'is_lower_bound') =>
  sumOf(row.completed, (own) => own[name]);
const worst = ({ completed }: Statement) => completed.flatMap((own) => own.worst_s ?? []).sort((a, b) => b - a)[0];
const examined = (row: Statement) =>
  ratio(
    total(row, 'rows_examined'),
    sumOf(row.completed, (own) => (own.rows_examined === null ? null : own.executions)),
  );

const totalColumn = (label: string, name: 'time_s' | 'executions', format = formatNumber): Column<Statement> => ({
  ...numberColumn(label, (row) => total(row, name)),
  cell: (row) => (total(row, 'is_lower_bound') ? '≥ ' : '') + format(total(row, name)),
});

function LoadBar({ row, highest }: { row: Statement; highest: number }) {
  const waits = row.sampled.map((own) => ({ ...waitClass(own.wait_class ?? 'unknown'), sessions: own.sessions ?? 0 }));
  if (waits.length === 0) return <span title="No session sample caught it running">–</span>;
  return (
    <span class="meter waits" title={waits.map((own) => `${own.name} ${formatLoad(own.sessions)}`).join(', ')}>
      <span class="muted">{waits[0]?.name}</span>
      {formatLoad(load(row))}
      <span class="track">
        {waits.map(({ color, sessions }, index) => (
          <span key={index} style={{ width: `${(100 * sessions) / highest}%`, background: color }} />
        ))}
      </span>
    </span>
  );
}

const columns = (nodes: string, highest: number): Column<Statement>[] => [
  {
    label: 'Statement',
    kind: 'wide',
    cell: (row) => (
      <>
        <StatementLink text={row.statement} digest={row.digest} />
        {row.node !== nodes && (
          <small>
            <NodeLink name={row.node} others={Number(row.nodes) - 1} />
          </small>
        )}
      </>
    ),
  },
  { ...numberColumn('Load', load), cell: (row) => <LoadBar row={row} highest={highest} /> },
  totalColumn('Completed', 'executions'),
  totalColumn('Total time', 'time_s', formatSeconds),
  numberColumn('Average', (row) => ratio(total(row, 'time_s'), total(row, 'executions')), formatSeconds),
  numberColumn('Worst average', worst, formatSeconds),
  numberColumn('Rows examined', examined),
  numberColumn('Errors', (row) => total(row, 'errors')),
];

export function TopStatements({ pageSize = 10 }: { pageSize?: number }) {
  const { nodes } = useScope();
  const [typed, setTyped] = useParam('search');
  const search = useTyped(typed);

  const { range, completed, sampled } = useStatementRanking(nodes, search);
  const rows = mergeStatements(sampled.answer?.rows ?? [], completed.answer?.rows ?? []).slice(0, STATEMENTS_MAX);
  // Either ranking is useful alone, but one that is still loading could hold the culprit.
  const both = [completed, sampled];
  const main = both.find((each) => !each.answer && !each.error) ?? both.find((each) => each.answer) ?? completed;
  return (
    <TablePanel
      title="Top statements"
      subtitle={`${formatTime(range.spanMs[0])} to ${formatTime(range.spanMs[1])}`}
      tools={<FilterInput label="Search statements" value={typed} onChange={setTyped} />}
      table="statements_summary"
      query={{
        ...main,
        answer: main.answer && { ...main.answer, rows, isCut: completed.answer?.rows.length === STATEMENTS_MAX },
      }}
      extras={both.filter((each) => each !== main)}
      limit={STATEMENTS_MAX}
      columns={columns(nodes, Math.max(...rows.map((row) => load(row) ?? 0)))}
      pageSize={pageSize}
      footnote="Load includes running statements. The other columns count completed ones; ≥ marks a lower bound."
      empty={
        search ? 'No statement in this range matches the search.' : 'No database reported statements in this range.'
      }
      missing="No database has published statement statistics in this range."
    />
  );
}
