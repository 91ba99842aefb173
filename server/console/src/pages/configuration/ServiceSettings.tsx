// The desired values of each service, which outlast its nodes.

import { Badge } from '../../components/Badge';
import { LongText, Meter, SettingValue, When } from '../../components/cells';
import { DataTable, textColumn, type Column } from '../../components/DataTable';
import { FilterInput } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { plural } from '../../lib/format';
import { sql } from '../../sql/template';
import { useRestriction } from '../../state/privileges';
import { useParam, withParams } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const SETTINGS_MAX = 5000;

interface Setting {
  node_type: string;
  key: string;
  value: string | null;
  default_value: string | null;
  description: string | null;
  enforce: boolean | null;
  change_id: string | null;
  changed_at: string | null;
  staged_value: string | null;
  staged_change_id: string | null;
  nodes: string;
  applied: string | null;
}

/** Opens the form or a change, which are at the top of this page. */
function TopLink({ params, children }: { params: Record<string, string>; children: string }) {
  return (
    <a href={withParams(params)} onClick={() => scrollTo(0, 0)}>
      {children}
    </a>
  );
}

function Applied({ setting: { nodes, applied } }: { setting: Setting }) {
  if (nodes === '0') return <span class="muted">no nodes</span>;
  if (applied === null) return <span class="muted">{plural(Number(nodes), 'node')}</span>;
  return (
    <Meter
      percent={(100 * Number(applied)) / Number(nodes)}
      label={`${applied} of ${nodes}`}
      tone={applied === nodes ? undefined : 'warning'}
    />
  );
}

const COLUMNS: Column<Setting>[] = [
  textColumn('Service', (row) => row.node_type),
  {
    label: 'Setting',
    kind: 'wide',
    sortBy: (row) => row.key,
    cell: (row) => (
      <>
        <b>{row.key}</b>
        <small>
          <LongText text={row.description} />
        </small>
      </>
    ),
  },
  {
    label: 'Desired',
    cell: (row) => (
      <>
        <SettingValue value={row.value} /> {row.enforce && <Badge>enforced</Badge>}
        {row.staged_change_id && (
          <>
            <div>
              <TopLink params={{ change: row.staged_change_id }}>Rolling out</TopLink>
            </div>{' '}
            <SettingValue value={row.staged_value} />
          </>
        )}
      </>
    ),
  },
  { label: 'Default', cell: (row) => row.default_value !== null && <SettingValue value={row.default_value} /> },
  { label: 'Applied', kind: 'number', cell: (row) => <Applied setting={row} /> },
  {
    label: 'Change',
    cell: (row) => row.change_id && <TopLink params={{ change: row.change_id }}>{row.change_id}</TopLink>,
  },
  { label: 'Time', sortBy: (row) => row.changed_at, cell: (row) => row.changed_at && <When time={row.changed_at} /> },
];

const ACTIONS: Column<Setting> = {
  label: 'Actions',
  kind: 'actions',
  cell: (row) => <TopLink params={{ nodes: row.node_type, key: row.key }}>Change</TopLink>,
};

export function ServiceSettings() {
  const [filter, setFilter] = useParam('service');
  const canChange = useRestriction('CONFIG') === undefined;
  const query = useQuery<Setting>(sql`
SELECT node_type, \`key\`, value, default_value, description, enforce, change_id, changed_at,
  staged_value, staged_change_id, nodes, applied
FROM information_schema.service_config
ORDER BY value IS NULL AND staged_change_id IS NULL, node_type, \`key\` LIMIT ${SETTINGS_MAX}`);
  const name = (row: Setting) => `${row.node_type} ${row.key}`;
  const matches =
    query.answer?.rows.filter((row) => name(row).toLowerCase().includes(filter.trim().toLowerCase())) ?? [];
  return (
    <Panel
      title="Service settings"
      subtitle="Desired values, which outlast a service's nodes"
      tools={<FilterInput label="Filter service settings" value={filter} onChange={setFilter} />}
      query={query}
      limit={SETTINGS_MAX}
      note={useTime().isPast && 'Desired values have no history. This panel shows the present.'}
      empty="No program has declared settings in memory that you can read."
    >
      {() =>
        matches.length > 0 ? (
          <DataTable
            label="Service settings"
            columns={canChange ? [...COLUMNS, ACTIONS] : COLUMNS}
            rows={matches}
            rowKey={name}
          />
        ) : (
          <Empty>No setting matches the filter.</Empty>
        )
      }
    </Panel>
  );
}
