// A card that shows the result of a query, or its loading, empty, denied, stale or error state.

import type { ComponentChildren } from 'preact';
import { useContext } from 'preact/hooks';
import type { Diagnostic } from '../api/http';
import { isDenied, isMissingData } from '../api/query';
import { formatNumber, formatTime, localizeTimes } from '../lib/format';
import { groupBy } from '../lib/group';
import { relevantWarnings } from '../lib/warnings';
import { useConnection, type Connection } from '../state/connection';
import { useWarnings } from '../state/notes';
import { PrivilegeContext, type Privilege } from '../state/privileges';
import { useScope } from '../state/scope';
import type { QueryState } from '../state/useQuery';
import { Badge } from './Badge';
import { Card, type CardProps } from './Card';
import { NodeLink } from './cells';
import { Empty, Loading, Notice, Warnings } from './messages';

const REMEDIES_SHOWN = 3;

const isEmpty = ({ answer, error }: QueryState<unknown>) => (error ? isMissingData(error) : answer?.rows.length === 0);

interface ResultProps<Row> {
  query: QueryState<Row>;
  /** Shown if the query returns no rows. */
  empty: string;
  /** Shown if no node has pushed the table. */
  missing?: string;
  children: (rows: Row[]) => ComponentChildren;
}

export interface PanelProps<Row> extends ResultProps<Row>, Omit<CardProps, 'children' | 'statements' | 'isStale'> {
  /** Further queries that add detail. The panel is useful without them. */
  extras?: QueryState<unknown>[];
  /** The query's LIMIT. The panel says when it is reached. */
  limit?: number;
  /** Controls that need a row of their own. */
  controls?: ComponentChildren;
  /** A caveat, such as that the panel cannot move into the past. */
  note?: ComponentChildren;
  footnote?: ComponentChildren;
  /** The pushed table behind the panel. If a source cannot provide it, the panel shows the remedy. */
  table?: string;
  /** The privilege for the buttons in its rows. The panel tells a user who lacks it. */
  actionsNeed?: Privilege;
}

/** A stale read succeeds without a quorum, but its data is no newer than the last contact with one. */
function describeStaleness({ error, receivedAtMs }: QueryState<unknown>, connection: Connection): string | undefined {
  if (receivedAtMs === undefined) return undefined;
  if (!connection.error) return error && `Stale since ${formatTime(receivedAtMs)}`;
  if (connection.lastContactMs === undefined) return 'Stale';
  return `Stale since ${formatTime(Math.min(receivedAtMs, connection.lastContactMs))}`;
}

export function Panel<Row>(props: PanelProps<Row>) {
  const { title, subtitle, tools, controls, query, extras = [], limit, note, footnote, table } = props;
  const connection = useConnection();
  const queries = [query, ...extras];
  const staleness = describeStaleness(query, connection);
  const hasPrivilege = useContext(PrivilegeContext);
  const lacking =
    props.actionsNeed &&
    hasPrivilege(props.actionsNeed) === false &&
    `The buttons require the ${props.actionsNeed} privilege.`;
  const scope = useScope();
  const remedies = scope.remedies.filter((remedy) => remedy.table === table);
  const isExplained = (warning: Diagnostic) =>
    scope.remedies.some((remedy) => remedy.node === warning.node && remedy.table === warning.table);
  const received = queries.flatMap((each) => each.answer?.diagnostics ?? []);
  useWarnings(relevantWarnings(received, scope.nodes).filter((warning) => !isExplained(warning)));
  const rows = query.answer?.rows.length ?? 0;
  const isCut = query.answer?.isCut === true || (limit !== undefined && rows >= limit);
  const extraErrors = extras.flatMap(({ error }) =>
    error && !isMissingData(error) ? `Incomplete: ${error.message}` : [],
  );
  return (
    <Card
      title={title}
      isStale={staleness !== undefined}
      subtitle={query.answer && subtitle}
      statements={queries.filter((each) => !each.sql.obstacle).map((each) => each.sql.text)}
      tools={
        <>
          {staleness && <Badge tone="warning">{staleness}</Badge>}
          {tools}
        </>
      }
    >
      {controls && <div class="card-controls">{controls}</div>}
      {note && <Notice tone="neutral">{note}</Notice>}
      {query.answer && query.error && !connection.error && (
        <Notice tone="warning">The last refresh failed: {localizeTimes(query.error.message)}</Notice>
      )}
      {[...groupBy(remedies, (remedy) => remedy.text)].slice(0, REMEDIES_SHOWN).map(([text, [{ node }, ...others]]) => (
        <Notice key={text} tone="info">
          Incomplete for <NodeLink name={node} others={others.length} />: {text}
        </Notice>
      ))}
      {(remedies.length === 0 || !isEmpty(query)) && <Result {...props} />}
      {rows > 0 && [isCut, footnote, lacking].some(Boolean) && (
        <p class="footnote">
          {footnote} {lacking} {isCut && `Only the first ${formatNumber(rows)} rows were read.`}
        </p>
      )}
      {!connection.error && !query.error && <Warnings warnings={extraErrors} />}
    </Card>
  );
}

/** A panel's content without its frame. */
export function Result<Row>({ query: { sql, answer, error }, empty, missing, children }: ResultProps<Row>) {
  const connection = useConnection();
  if (answer) return answer.rows.length > 0 ? <>{children(answer.rows)}</> : <Empty>{empty}</Empty>;
  if (sql.obstacle?.kind === 'unavailable') return <Empty icon="clock">{sql.obstacle.message}</Empty>;
  if (!error) return <Loading>{connection.error ? 'Waiting for the cluster…' : undefined}</Loading>;
  if (isMissingData(error))
    return <Empty detail={error.message}>{missing ?? 'No node has published this data.'}</Empty>;
  if (isDenied(error)) return <Empty icon="lock">Not permitted: {error.message}</Empty>;
  return <Notice tone="critical">{localizeTimes(error.message)}</Notice>;
}
