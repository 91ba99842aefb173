// One node's settings.

import { allowCommands } from '../../components/AllowCommands';
import { LongText, SettingValue } from '../../components/cells';
import { DataTable, type Column } from '../../components/DataTable';
import { FilterInput } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { nodeCondition } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { useLacking } from '../../state/capabilities';
import { useRestriction } from '../../state/privileges';
import { href, useParam } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const SETTINGS_MAX = 10_000;

interface Setting {
  key: string;
  value: string | null;
  default_value: string | null;
  description: string | null;
}

const EMPTY = 'This node publishes no settings that you can read.';

export function Settings({ node }: { node: string }) {
  const [filter, setFilter] = useParam('filter');
  const lacking = useLacking('config', node);
  const canChange = useRestriction('CONFIG') === undefined && lacking.nodes.size === 0;
  const query = useQuery<Setting>(sql`
SELECT \`key\`, value, default_value, description FROM ${useTime().table('config', 'lastKnown')}
WHERE ${nodeCondition(node)} ORDER BY \`key\`
LIMIT ${SETTINGS_MAX}`);
  const columns: Column<Setting>[] = [
    { label: 'Setting', cell: (row) => <b>{row.key}</b> },
    { label: 'Value', cell: (row) => <SettingValue value={row.value} /> },
    { label: 'Default', cell: (row) => row.default_value !== null && <SettingValue value={row.default_value} /> },
    { label: 'Description', kind: 'wide', cell: (row) => <LongText text={row.description} /> },
    {
      label: 'Actions',
      kind: 'actions',
      cell: (row) => canChange && <a href={href('configuration', { nodes: node, key: row.key })}>Change</a>,
    },
  ];
  const matches = query.answer?.rows.filter((row) => row.key.toLowerCase().includes(filter.trim().toLowerCase())) ?? [];
  return (
    <Panel
      title="Settings"
      tools={<FilterInput label="Filter settings" value={filter} onChange={setFilter} />}
      note={allowCommands(lacking)}
      query={query}
      limit={SETTINGS_MAX}
      empty={EMPTY}
      missing={EMPTY}
    >
      {() =>
        matches.length > 0 ? (
          <DataTable label="Settings" columns={columns} rows={matches} pageSize={25} />
        ) : (
          <Empty>No setting matches the filter.</Empty>
        )
      }
    </Panel>
  );
}
