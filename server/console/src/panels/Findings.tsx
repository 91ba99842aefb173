// The findings of the rules, for the cluster or one node.

import { Badge } from '../components/Badge';
import { LongText, NodeLink, When } from '../components/cells';
import { ChangeButton } from '../components/Confirm';
import { DataTable, type Column } from '../components/DataTable';
import { Segmented } from '../components/inputs';
import { Empty } from '../components/messages';
import { Panel } from '../components/Panel';
import {
  foldByHost,
  foldIntoIncidents,
  HOST_RULES,
  INCIDENT_RULE,
  ruleTitle,
  type Foldable,
  type Folded,
} from '../lib/findings';
import { formatTime, localizeTimes, plural } from '../lib/format';
import { groupBy } from '../lib/group';
import { nodeCondition, nodeName, type NodeKey } from '../sql/nodes';
import { integer, list, onlyIf, sql } from '../sql/template';
import { href, useChoice } from '../state/route';
import { useTime } from '../state/time';
import { useQuery, type QueryState } from '../state/useQuery';

const FINDINGS_MAX = 1000;
const RELATED_MAX = 3;

const SCOPES = { active: 'Active', all: 'All in range' };

export interface Finding extends Foldable {
  id: string;
  value: string | null;
  reference: string | null;
  hint: string | null;
  started_at: string;
  fired_at: string | null;
  resolved_at: string | null;
  acknowledged_by: string | null;
}

const FIELDS = sql`id, rule, severity, node_type, node_id, item, value, reference, hint, started_at, fired_at, resolved_at,
  acknowledged_by, acknowledged_at, incident_id`;

/** Whether a finding has fired and is not resolved. */
const isActive = (row: Finding) => row.fired_at !== null && ['firing', 'unknown'].includes(row.state);

const nameOf = ({ node_type, node_id }: Finding) => [node_type, node_id].filter(Boolean).join('/');

const subject = ({ node_type, node_id }: Finding) =>
  node_type && node_id ? (
    <NodeLink name={`${node_type}/${node_id}`} />
  ) : (
    <span class="muted">{node_type ?? 'cluster'}</span>
  );

function Acknowledge({ finding }: { finding: Finding }) {
  if (finding.acknowledged_at) {
    return <small>Acknowledged{finding.acknowledged_by && ` by ${finding.acknowledged_by}`}</small>;
  }
  if (finding.state === 'resolved') return null;
  const confirmation = () => ({
    title: 'Acknowledge this finding?',
    body: `Other users will see that you know about ${finding.rule}. The finding stays open until its cause is gone.`,
    statement: sql`ACKNOWLEDGE FINDING ${integer(finding.id)}`.text,
    verb: 'Acknowledge',
    done: 'The finding was acknowledged.',
  });
  return (
    <ChangeButton privilege="NODE_ADMIN" confirmation={confirmation}>
      Acknowledge
    </ChangeButton>
  );
}

/** These references, such as `ok` and `running`, only restate the rule. */
const OBVIOUS = /^(?:ok|up|reachable|running|archiving|valid|1 value)$/i;

function Description({ finding, isLinked }: { finding: Folded<Finding>; isLinked: boolean }) {
  const { id, rule, item, value, reference, hint, related = [], sameHost = [] } = finding;
  const isIncident = rule === INCIDENT_RULE;
  const title = <b class="rule-name">{ruleTitle(isIncident ? (item ?? rule) : rule)}</b>;
  return (
    <>
      {isLinked ? title : <a href={href('incident', { finding: id })}>{title}</a>}{' '}
      <LongText text={localizeTimes([!isIncident && item, value].filter(Boolean).join(': '))} />
      {reference && !isIncident && !OBVIOUS.test(reference) && (
        <span class="muted">
          {' '}
          · {/^[<>]|^on$/.test(reference) ? 'should be' : 'reference:'} {localizeTimes(reference)}
        </span>
      )}
      {isIncident && reference && !isLinked && (
        <div>
          <b class="error-text">Cause</b> {localizeTimes(reference)}
        </div>
      )}
      {sameHost.length > 0 && (
        <small>
          Also on this host:{' '}
          {sameHost.slice(0, RELATED_MAX).map((other, index) => (
            <span key={other.id}>
              {index > 0 && ', '}
              <a href={href('incident', { finding: other.id })}>{nameOf(other)}</a> ({other.value})
            </span>
          ))}
          {sameHost.length > RELATED_MAX && ` and ${sameHost.length - RELATED_MAX} more under ${SCOPES.all}`}
        </small>
      )}
      {isLinked && finding.incident_id && (
        <small>
          Part of <a href={href('incident', { finding: finding.incident_id })}>incident {finding.incident_id}</a>
        </small>
      )}
      {related.slice(0, RELATED_MAX).map((other) => (
        <small key={other.id}>
          Includes{' '}
          <a href={href('incident', { finding: other.id })}>
            {ruleTitle(other.rule)}: {other.item}
          </a>{' '}
          {nameOf(other) !== nameOf(finding) && `on ${nameOf(other)} `}
          <LongText text={localizeTimes(other.value ?? '')} />
        </small>
      ))}
      {related.length > RELATED_MAX && (
        <small>
          and {related.length - RELATED_MAX} more under {SCOPES.all}
        </small>
      )}
      {!isIncident && isLinked && <small>{hint}</small>}
    </>
  );
}

const columns = (isLinked: boolean): Column<Folded<Finding>>[] => [
  { label: 'Severity', cell: (row) => <Badge tone={isActive(row) ? undefined : 'neutral'}>{row.severity}</Badge> },
  { label: 'Node', cell: subject, sortBy: (row) => row.node_id },
  {
    label: 'Finding',
    kind: 'wide',
    sortBy: (row) => row.rule,
    cell: (row) => <Description finding={row} isLinked={isLinked} />,
  },
  {
    label: 'State',
    cell: (row) => (
      <span class="nowrap">
        {row.state}
        {row.state === 'resolved' && <small>at {formatTime(row.resolved_at)}</small>}
      </span>
    ),
  },
  { label: 'Since', cell: (row) => <When time={row.started_at} />, sortBy: (row) => row.started_at },
  { label: 'Actions', kind: 'actions', cell: (row) => <Acknowledge finding={row} /> },
];

const ID = /^\d{1,19}$/;

/** The finding that a link names, whatever its state and the selected time. */
export const useFinding = (id: string) =>
  useQuery<Finding>(sql`
SELECT ${FIELDS}, state
FROM inspection.findings WHERE ${ID.test(id) ? sql`id = ${integer(id)}` : sql`FALSE`}`);

export function LinkedFinding({ id, query }: { id: string; query: QueryState<Finding> }) {
  const { isPast } = useTime();
  const isValid = ID.test(id);
  const rule = query.answer?.rows[0]?.rule;
  const title = isValid ? `Finding ${id}` : 'Finding';
  return (
    <Panel
      title={title}
      subtitle={rule && <a href={href(`rules/${encodeURIComponent(rule)}`)}>Rule {rule}</a>}
      query={query}
      note={isPast && 'This is the latest state, not the one at the selected time.'}
      empty={
        isValid
          ? 'This finding does not exist, has been removed, or is about data that you cannot read.'
          : 'The link does not contain a valid finding ID.'
      }
      missing="This cluster has no rules."
    >
      {(rows) => <DataTable label={title} columns={columns(true)} rows={rows} rowKey={(row) => row.id} />}
    </Panel>
  );
}

/** The hosts of the nodes that have a host's finding. The boot time tells hosts of the same name apart. */
function useHosts(findings: Finding[]) {
  const query = useQuery<NodeKey & { host: string | null }>(
    onlyIf(
      findings.filter(({ rule }) => HOST_RULES.includes(rule)).length > 1,
      sql`
SELECT i.node_type, i.node_id, CONCAT(NULLIF(i.hostname, ''), ' ', i.booted_at) AS host
FROM ${useTime().table('node_info', 'lastKnown')} i
JOIN (SELECT DISTINCT node_type, node_id FROM inspection.findings WHERE rule IN (${list(HOST_RULES)})) f
  ON f.node_type = i.node_type AND f.node_id = i.node_id`,
    ),
  );
  const hosts = new Map(query.answer?.rows.map((row) => [nodeName(row), row.host]));
  return { query, hostOf: (finding: Finding) => hosts.get(nameOf(finding)) ?? undefined };
}

export function Findings({ node, rule }: { node?: string; rule?: string }) {
  const time = useTime();
  const [scope, setScope] = useChoice('findings', SCOPES, 'active');
  const state = time.isPast
    ? sql`CASE WHEN resolved_at <= ${time.to} THEN 'resolved' WHEN fired_at <= ${time.to} THEN 'firing' ELSE 'pending' END AS state`
    : sql`state`;
  const findings = useQuery<Finding>(sql`
SELECT ${FIELDS}, ${state}
FROM inspection.findings
WHERE started_at <= ${time.to} AND (resolved_at IS NULL OR resolved_at > ${scope === 'active' ? time.to : time.from})
  AND ${node ? nodeCondition(node) : sql`TRUE`} AND ${rule ? sql`rule = ${rule}` : sql`TRUE`}
ORDER BY state = 'resolved', state = 'pending' OR fired_at IS NULL, FIELD(severity, 'critical', 'warning', 'info'),
  acknowledged_at IS NOT NULL, rule <> ${INCIDENT_RULE}, started_at DESC, id
LIMIT ${FINDINGS_MAX}`);
  const rules = useQuery<{ checked: string }>(
    sql`SELECT COUNT(*) AS checked FROM inspection.rules WHERE status = 'ok'`,
  );

  const all = findings.answer?.rows ?? [];
  const hosts = useHosts(all);
  const listed = scope === 'all' ? all : foldByHost(foldIntoIncidents(all), hosts.hostOf);
  const open = listed.filter((row) => row.state !== 'resolved');
  const counts = [...groupBy(open, (row) => (isActive(row) ? row.severity : 'pending'))].map(
    ([name, rows]) => `${rows.length} ${name}`,
  );
  const checked = Number(rules.answer?.rows[0]?.checked);
  const shown = listed.filter((row) => scope === 'all' || isActive(row));
  const empty = `No ${scope === 'active' ? 'active ' : ''}findings in the data that you can read.`;
  const pastNote = 'Values and acknowledgements are the latest ones, not those at the selected time.';
  return (
    <Panel
      title="Findings"
      subtitle={[...counts, !time.isPast && !rule && checked && `${plural(checked, 'rule')} checked`]
        .filter(Boolean)
        .join(' · ')}
      tools={<Segmented label="Findings to show" options={SCOPES} value={scope} onChange={setScope} />}
      query={findings}
      extras={[rules, hosts.query]}
      limit={FINDINGS_MAX}
      actionsNeed={shown.length > 0 ? 'NODE_ADMIN' : undefined}
      note={time.isPast && shown.length > 0 && pastNote}
      empty={empty}
      missing="This cluster has no rules."
    >
      {() =>
        shown.length > 0 ? (
          <DataTable label="Findings" columns={columns(false)} rows={shown} rowKey={(row) => row.id} pageSize={5} />
        ) : (
          <Empty>{empty}</Empty>
        )
      }
    </Panel>
  );
}
