// Settings that differ among the nodes of a type, or from their desired value.

import { NodeLink, SettingValue } from '../../components/cells';
import { DataTable, type Column } from '../../components/DataTable';
import { FilterInput, Segmented } from '../../components/inputs';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { groupBy } from '../../lib/group';
import { sql } from '../../sql/template';
import { useChoice, useParam } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const VALUES_MAX = 5000;
const VALUES_SHOWN = 5;
const KINDS = { tuning: 'Tuning', all: 'All' };

/** Paths, addresses, identities and derived values, which are meant to differ. */
const LOCAL =
  /(?:^|[._-])(?:ports?|addr|address(?:es)?|urls?|host|hostname|socket|path|file|filename|director(?:y|ies)|basename|id|uu?id|name)$|(?:dir|logfile|pidfile)$|^(?:log_error|log_bin_index|relay_log|relay_log_index|primary_conninfo|in_hot_standby|transaction_read_only|shared_memory_size.*)$/;

interface Variant {
  node_type: string;
  key: string;
  value: string | null;
  desired: string | null;
  node_id: string;
  nodes: string;
}

const COLUMNS: Column<[Variant, ...Variant[]]>[] = [
  {
    label: 'Setting',
    cell: ([{ key, node_type, desired }]) => (
      <>
        <b>{key}</b>
        <small>
          {node_type}
          {desired !== null && `, desired: ${desired}`}
        </small>
      </>
    ),
  },
  {
    label: 'Values, rarest first',
    kind: 'wide',
    cell: (variants) => (
      <>
        {variants.slice(0, VALUES_SHOWN).map(({ value, node_type, node_id, nodes }) => (
          <div key={node_id}>
            <SettingValue value={value} /> <span class="muted">on</span>{' '}
            <NodeLink name={`${node_type}/${node_id}`} others={Number(nodes) - 1} />
          </div>
        ))}
        {variants.length > VALUES_SHOWN && <small>and {variants.length - VALUES_SHOWN} more values</small>}
      </>
    ),
  },
];

export function Differences() {
  const time = useTime();
  const [filter, setFilter] = useParam('filter');
  const [kind, setKind] = useChoice('differences', KINDS, 'tuning');
  const config = time.table('config', 'lastKnown');
  const differing = time.isPast
    ? sql`SELECT node_type, \`key\`, CAST(NULL AS CHAR) AS desired FROM ${config}
  GROUP BY node_type, \`key\` HAVING COUNT(DISTINCT value) + MAX(value IS NULL) > 1`
    : sql`SELECT node_type, \`key\`, MAX(IF(reason = 'desired', expected, NULL)) AS desired FROM config_drift
  GROUP BY node_type, \`key\``;
  const query = useQuery<Variant>(sql`
SELECT c.node_type, c.\`key\`, c.value, d.desired, MIN(c.node_id) AS node_id, COUNT(*) AS nodes
FROM ${config} c JOIN (
  ${differing}
) d ON d.node_type = c.node_type AND d.\`key\` = c.\`key\`
GROUP BY c.node_type, c.\`key\`, c.value, d.desired
ORDER BY c.node_type, c.\`key\`, nodes, c.value LIMIT ${VALUES_MAX}`);
  const name = (row: Variant) => `${row.node_type} ${row.key}`;
  const isShown = (row: Variant) => kind === 'all' || row.desired !== null || !LOCAL.test(row.key);
  const matches =
    query.answer?.rows.filter(isShown).filter((row) => name(row).toLowerCase().includes(filter.trim().toLowerCase())) ??
    [];
  return (
    <Panel
      title="Differences"
      tools={
        <>
          <FilterInput label="Filter differences" value={filter} onChange={setFilter} />
          <Segmented label="Settings to show" options={KINDS} value={kind} onChange={setKind} />
        </>
      }
      query={query}
      limit={VALUES_MAX}
      note={time.isPast && 'In the past, this list omits desired values.'}
      empty="The settings that you can read are the same on all nodes of each type."
    >
      {() =>
        matches.length > 0 ? (
          <DataTable label="Differences" columns={COLUMNS} rows={[...groupBy(matches, name).values()]} />
        ) : (
          <Empty>
            {filter ? 'No setting matches the filter.' : 'Only paths, identities and derived values differ.'}
          </Empty>
        )
      }
    </Panel>
  );
}
