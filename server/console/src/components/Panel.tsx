// A card that shows the result of a query, or its loading, empty, denied, stale or error state.

import { createContext, type ComponentChildren } from 'preact';
import { useContext } from 'preact/hooks';
import { isDenied, isMissingData } from '../api/query';
import { formatNumber, formatTime } from '../lib/format';
import { warningsOfNode } from '../lib/warnings';
import { useConnection } from '../state/connection';
import type { QueryState } from '../state/useQuery';
import { Badge } from './Badge';
import { Card, type CardProps } from './Card';
import { Empty, Loading, Notice, Warnings } from './messages';

/** The node, as `type/id`, if all panels are about that one. */
export const NodeContext = createContext<string | undefined>(undefined);

interface ResultProps<Row> {
  query: QueryState<Row>;
  /** Shown if the query returns no rows. */
  empty: string;
  /** Shown if no node has pushed the table. */
  missing?: string;
  children: (rows: Row[]) => ComponentChildren;
}

interface PanelProps<Row> extends ResultProps<Row>, Omit<CardProps, 'children' | 'statements'> {
  /** Further queries that add detail. The panel is useful without them. */
  extras?: QueryState<unknown>[];
  /** The query's LIMIT. The panel says when it is reached. */
  limit?: number;
  /** A caveat, such as that the panel cannot move into the past. */
  note?: ComponentChildren;
}

export function Panel<Row>(props: PanelProps<Row>) {
  const { title, subtitle, tools, query, extras = [], limit, note } = props;
  const connection = useConnection();
  const queries = [query, ...extras];
  const staleSinceMs = (query.error ?? connection.error) && query.receivedAtMs;
  const node = useContext(NodeContext);
  const received = queries.flatMap((each) => each.answer?.warnings ?? []);
  const warnings = node ? warningsOfNode(received, node) : received;
  const extraErrors = extras.flatMap(({ error }) =>
    error && !isMissingData(error) ? `Incomplete: ${error.message}` : [],
  );
  return (
    <Card
      title={title}
      subtitle={query.answer && subtitle}
      statements={queries.filter((each) => !each.sql.obstacle).map((each) => each.sql.text)}
      tools={
        <>
          {staleSinceMs && <Badge tone="warning">{`Stale since ${formatTime(staleSinceMs)}`}</Badge>}
          {tools}
        </>
      }
    >
      {note && <Notice tone="neutral">{note}</Notice>}
      {query.answer && query.error && !connection.error && (
        <Notice tone="warning">The last refresh failed: {query.error.message}</Notice>
      )}
      <Result {...props} />
      {limit !== undefined && query.answer && query.answer.rows.length >= limit && (
        <p class="footnote">Only the first {formatNumber(limit)} rows were read.</p>
      )}
      <Warnings warnings={connection.error || query.error ? warnings : [...extraErrors, ...warnings]} />
    </Card>
  );
}

/** A panel's content without its frame. */
export function Result<Row>({ query: { sql, answer, error }, empty, missing, children }: ResultProps<Row>) {
  if (answer) return answer.rows.length > 0 ? <>{children(answer.rows)}</> : <Empty>{empty}</Empty>;
  if (sql.obstacle?.kind === 'unavailable') return <Empty icon="clock">{sql.obstacle.message}</Empty>;
  if (!error) return <Loading />;
  if (isMissingData(error))
    return <Empty detail={error.message}>{missing ?? 'No node has published this data.'}</Empty>;
  if (isDenied(error)) return <Empty icon="lock">Not permitted: {error.message}</Empty>;
  return <Notice tone="critical">{error.message}</Notice>;
}
