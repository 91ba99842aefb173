// A database's log messages in the range.

import { allowCommands } from '../../components/AllowCommands';
import { Badge } from '../../components/Badge';
import { LongText, StatementLink, When } from '../../components/cells';
import { numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Segmented } from '../../components/inputs';
import { TablePanel } from '../../components/TablePanel';
import { nodeCondition } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useLacking } from '../../state/capabilities';
import { useChoice } from '../../state/route';
import { useScope } from '../../state/scope';
import { ENTRIES_MAX, useLog, type Log } from '../../state/useLog';

const LEVELS = { all: 'All', problems: 'Warnings and errors' };

type Entry = Record<'severity' | 'message' | 'user' | 'digest' | 'digest_text' | 'repeats', string | null> & {
  time: string;
  node_id: string;
};

const LOG: Log<Entry> = {
  table: 'database_log',
  key: ['node_id', 'time', 'severity', 'message', 'user', 'digest', 'digest_text'],
  growing: ['repeats'],
  order: 'time',
};

const COLUMNS: Column<Entry>[] = [
  { label: 'Time', cell: (row) => <When time={row.time} /> },
  { label: 'Severity', cell: (row) => <Badge>{row.severity ?? 'unknown'}</Badge> },
  {
    label: 'Message',
    kind: 'wide',
    cell: (row) => (
      <>
        <LongText text={row.message} />
        <div>
          <StatementLink text={row.digest_text} digest={row.digest} />
        </div>
      </>
    ),
  },
  textColumn('User', (row) => row.user),
  numberColumn('Count', (row) => row.repeats),
];

export function DatabaseLog() {
  const { nodes } = useScope();
  const [level, setLevel] = useChoice('level', LEVELS, 'all');
  const log = useLog(LOG, sql`${nodeCondition(nodes)} AND ${level === 'all' ? sql`TRUE` : sql`severity <> 'info'`}`);
  const lacking = useLacking('logs', nodes);
  return (
    <TablePanel
      title="Log"
      tools={<Segmented label="Messages to show" options={LEVELS} value={level} onChange={setLevel} />}
      note={allowCommands(lacking)}
      table={LOG.table}
      {...log}
      limit={ENTRIES_MAX}
      columns={nodes.includes(',') ? [...COLUMNS, textColumn<Entry>('Node', (row) => row.node_id)] : COLUMNS}
      pageSize={20}
      empty="No message was collected in this range."
    />
  );
}
