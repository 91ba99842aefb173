// One statement on the selected nodes.

import { Panel } from '../../components/Panel';
import { fingerprint, SPELLING } from '../../lib/statements';
import { Errors } from '../../panels/Errors';
import { LoadChart } from '../../panels/LoadChart';
import { Sessions } from '../../panels/Sessions';
import { SlowQueries } from '../../panels/SlowQueries';
import { nodeCondition } from '../../sql/nodes';
import { historyOf } from '../../sql/pushed';
import { list, onlyIf, sql, transient, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useScope } from '../../state/scope';
import { FINGERPRINT, STATEMENT } from '../../state/statements';
import { useTime } from '../../state/time';
import { isSettled, useQuery, type QueryState } from '../../state/useQuery';
import { Callers, Nodes, Waits } from './breakdowns';
import { Plans } from './Plans';
import { StatementCharts } from './StatementCharts';

const DIGESTS_MAX = 2000;

/** Looks in one table after the other: a statement may only have been sampled, have failed, or just have begun. */
function useText(digest: string): QueryState<{ statement: string }> {
  const { first, last } = useSampleRange();
  const useLookup = (previous: QueryState<{ statement: string }> | null, table: Sql, text = STATEMENT) => {
    const isNeeded = !previous || (isSettled(previous) && !previous.answer?.rows.length);
    const own = useQuery<{ statement: string }>(
      onlyIf(isNeeded, sql`SELECT ${text} AS statement FROM ${table} WHERE digest = ${digest} LIMIT 1`),
    );
    return previous && (!isNeeded || (isSettled(own) && !own.answer?.rows.length)) ? previous : own;
  };
  const completed = useLookup(null, sql`totals(${historyOf('statements_summary')}, ${first}, ${last})`);
  const sampled = useLookup(completed, sql`totals(${historyOf('session_activity')}, ${first}, ${last})`);
  const failed = useLookup(sampled, sql`totals(${historyOf('database_errors')}, ${first}, ${last})`);
  return useLookup(failed, useTime().table('processlist', 'lastKnown'), sql`COALESCE(info, digest)`);
}

/** The digests under which a table has the same statement. */
function useAliases(table: string, text: string | undefined) {
  const { first, last } = useSampleRange();
  const query = sql`
SELECT DISTINCT digest FROM totals(${historyOf(table)}, ${first}, ${last})
WHERE ${nodeCondition(useScope().nodes)} AND digest IS NOT NULL AND ${FINGERPRINT} = ${fingerprint(text ?? '')}
LIMIT ${DIGESTS_MAX}`;
  return useQuery<{ digest: string }>(onlyIf(text !== undefined, query));
}

export function StatementPage({ digest }: { digest: string }) {
  const query = useText(digest);
  const text = query.answer?.rows[0]?.statement;
  const aliases = [useAliases('statements_summary', text), useAliases('session_activity', text)];
  const digests = new Set([digest, ...aliases.flatMap(({ answer }) => answer?.rows.map((row) => row.digest) ?? [])]);
  const statement = sql`digest IN (${transient(list([...digests].sort()))})`;
  /** For tables whose rows can lack the digest. */
  const orText = (column: Sql) =>
    text ? sql`(${statement} OR LOWER(REGEXP_REPLACE(${column}, ${SPELLING}, '')) = ${fingerprint(text)})` : statement;
  const empty = 'No execution of this statement was counted in the selected range.';
  return (
    <>
      <Panel title="Text" subtitle={`Digest ${digest}`} query={query} extras={aliases} empty={empty} missing={empty}>
        {() => (
          <div class="card-body">
            <pre class="block full-text" tabIndex={0}>
              {text}
            </pre>
          </div>
        )}
      </Panel>
      {(text === undefined ? isSettled(query) : aliases.every(isSettled)) && (
        <>
          <LoadChart statement={statement} />
          <StatementCharts statement={statement} />
          <div class="columns even">
            <Waits statement={statement} />
            <Callers statement={statement} />
          </div>
          <Nodes statement={statement} />
          <Sessions condition={orText(sql`info`)} />
          <Plans statement={orText(sql`digest_text`)} />
          <Errors statement={orText(sql`digest_text`)} />
          <SlowQueries statement={statement} />
        </>
      )}
    </>
  );
}
