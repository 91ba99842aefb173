// The Rules page: the list at `#/rules`, one rule at `#/rules/NAME`, and a new one at `#/rules?new=1`.

import { Badge } from '../../components/Badge';
import { LongText } from '../../components/cells';
import { numberColumn, type Column } from '../../components/DataTable';
import { FilterInput } from '../../components/inputs';
import { TablePanel } from '../../components/TablePanel';
import { formatSeconds, localizeTimes } from '../../lib/format';
import { Findings } from '../../panels/Findings';
import { sql } from '../../sql/template';
import { usePrivilege } from '../../state/privileges';
import { href, useParam, type Route } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';
import { NewRule } from './NewRule';
import { RuleButtons } from './RuleButtons';
import { RuleForm, type Rule } from './RuleForm';

const LACKS_PRIVILEGE = 'Changing a rule requires the NODE_ADMIN privilege, or CONFIG on the type that it is on.';

const columns = (canDrop: boolean): Column<Rule>[] => [
  {
    label: 'Rule',
    kind: 'wide',
    sortBy: (row) => row.name,
    cell: (row) => (
      <>
        <a href={href(`rules/${encodeURIComponent(row.name)}`)}>
          <b>{row.name}</b>
        </a>{' '}
        {!row.builtin && <Badge>custom</Badge>} {row.on_type && <Badge>{`on ${row.on_type}`}</Badge>}
        <small>
          <LongText text={row.message ? localizeTimes(row.message) : row.hint} />
        </small>
      </>
    ),
  },
  { label: 'Severity', sortBy: (row) => row.severity, cell: (row) => row.severity },
  numberColumn('Fires after', (row) => row.for_s, formatSeconds),
  { label: 'Last run', sortBy: (row) => row.status, cell: (row) => <Badge>{row.status}</Badge> },
  {
    ...numberColumn('Findings', (row) => row.findings),
    cell: (row) => (row.findings === '0' ? '0' : <Badge tone="warning">{row.findings}</Badge>),
  },
  { label: 'Actions', kind: 'actions', cell: (row) => <RuleButtons rule={row} canDrop={canDrop} /> },
];

export function RulesPage({ route }: { route: Route }) {
  const name = route.path[1];
  const [filter, setFilter] = useParam('filter');
  const query = useQuery<Rule>(sql`
SELECT name, on_type, severity, enabled, for_s, hint, definition, builtin, status, message,
  COALESCE(f.findings, 0) AS findings
FROM inspection.rules r
LEFT JOIN (SELECT rule, COUNT(*) AS findings FROM inspection.findings WHERE state IN ('firing', 'unknown') GROUP BY rule) f
  ON f.rule = r.name
WHERE ${name ? sql`name = ${name}` : sql`TRUE`}
ORDER BY status NOT IN ('error', 'truncated'), f.findings IS NULL, name`);
  const matches = (row: Rule) =>
    [row.name, row.on_type, row.status, row.hint].join(' ').toLowerCase().includes(filter.toLowerCase());
  const isAdmin = usePrivilege('NODE_ADMIN');
  const rule = name ? query.answer?.rows[0] : undefined;
  return (
    <>
      {route.params.has('new') && <NewRule />}
      <TablePanel
        title={name ? 'Status' : 'All rules'}
        tools={
          name ? (
            <a href={href('rules')}>All rules</a>
          ) : (
            <>
              <a href={href('rules', { new: '1' })}>New rule</a>
              <FilterInput label="Filter rules" value={filter} onChange={setFilter} />
            </>
          )
        }
        query={{ ...query, answer: query.answer && { ...query.answer, rows: query.answer.rows.filter(matches) } }}
        note={
          useTime().isPast
            ? 'Rules have no history. This panel shows the present.'
            : isAdmin === false && LACKS_PRIVILEGE
        }
        columns={columns(name !== undefined)}
        pageSize={50}
        empty="No rule that you can read matches."
      />
      {rule && (
        <>
          <RuleForm rule={rule} />
          <Findings rule={rule.name} />
        </>
      )}
    </>
  );
}
