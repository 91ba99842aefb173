// The databases, commands and files that one node's agent polls.

import { Badge } from '../../components/Badge';
import { LongText } from '../../components/cells';
import { DataTable, numberColumn, textColumn, type Column } from '../../components/DataTable';
import { Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { allowCommand, CAPABILITIES, lacks, type DatabaseSource } from '../../lib/capabilities';
import { formatTime } from '../../lib/format';
import { nodeCondition, nodeName } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useScope } from '../../state/scope';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

export interface Source extends DatabaseSource {
  source: string | null;
  address: string | null;
  state: string | null;
  message: string | null;
  last_success: string | null;
  failures: string | null;
  status: string;
  /** A stored sample can lack these columns. */
  login_error?: string | null;
  login_failing_since?: string | null;
}

export function FailingLogin({ source: { login_error, login_failing_since } }: { source: Source }) {
  if (!login_error) return null;
  return (
    <Notice tone="critical">
      New connections with the agent's account have failed
      {login_failing_since && ` since ${formatTime(login_failing_since)}`}: <LongText text={login_error} />
    </Notice>
  );
}

function Allowed({ source }: { source: Source }) {
  const lacking = CAPABILITIES.filter((capability) => lacks(source, capability));
  // Redis reveals what an account may do only by denying a command.
  const isUnverified = source.kind === 'redis' && !lacking.includes('config');
  const commands = [...lacking, ...(isUnverified ? (['config'] as const) : [])].map((one) =>
    allowCommand(source, [one]),
  );
  return (
    <div class="allow card-body">
      The agent allows <b>{source.capabilities || `none of ${lacking.join(', ')}`}</b> for {source.source}.{' '}
      {isUnverified && "It cannot tell whether the account's ACL permits config. "}
      {commands.length > 0 && (
        <>
          To turn on more, run on its host:
          <pre class="block">{commands.join('\n')}</pre>
        </>
      )}
    </div>
  );
}

function Unavailable({ row }: { row: Source }) {
  const remedies = useScope().remedies.filter(
    ({ node, source, isOptional }) => isOptional && node === nodeName(row) && source === row.source,
  );
  return (
    <>
      {remedies.map(({ table, text }) => (
        <small key={table + text}>
          <b>{table}</b>: {text}
        </small>
      ))}
    </>
  );
}

const COLUMNS: Column<Source>[] = [
  textColumn('Source', (row) => row.source),
  // An agent that has stopped pushing leaves its last state behind.
  {
    label: 'State',
    cell: (row) => <Badge>{row.status !== 'up' && row.state === 'ok' ? 'unknown' : (row.state ?? 'unknown')}</Badge>,
  },
  textColumn('Address', (row) => row.address),
  { label: 'Last success', cell: (row) => <span class="nowrap">{formatTime(row.last_success)}</span> },
  numberColumn('Failures', (row) => row.failures),
  {
    label: 'Message',
    kind: 'wide',
    cell: (row) => (
      <>
        <LongText text={row.message} />
        <Unavailable row={row} />
      </>
    ),
  },
];

const EMPTY = 'This node has no sources.';

export function Sources({ node }: { node: string }) {
  const query = useQuery<Source>(sql`
SELECT * FROM ${useTime().table('sources', 'lastKnown')}
WHERE ${nodeCondition(node)} ORDER BY source`);
  return (
    <Panel title="Sources" query={query} empty={EMPTY} missing={EMPTY}>
      {(rows) => (
        <>
          <DataTable label="Sources" columns={COLUMNS} rows={rows} />
          {rows.map((row) => typeof row.capabilities === 'string' && <Allowed key={row.source} source={row} />)}
        </>
      )}
    </Panel>
  );
}
