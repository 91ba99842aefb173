// The result of diagnose(): incidents, and the checks that could not be made.

import type { Incident } from '../../api/incident';
import { Card } from '../../components/Card';
import { Empty, Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { formatTime, localizeTimes, plural } from '../../lib/format';
import { parseExact } from '../../lib/json';
import { IncidentView } from '../../panels/incident/IncidentView';
import { sql, type Sql } from '../../sql/template';
import { useQuery } from '../../state/useQuery';

const ROWS_MAX = 100;
const POLL_MS = 15_000;
const TIMEOUT_MS = 120_000;

interface Row {
  status: string;
  kind: string;
  summary: string;
  details: string | null;
}

interface Props {
  /** The arguments of diagnose(). */
  subject: Sql;
  /** Incidents of this kind come first. */
  kind?: string | null;
  isCurrent: boolean;
}

export function Diagnosis({ subject, kind, isCurrent }: Props) {
  const query = useQuery<Row>(
    sql`SELECT status, kind, summary, details FROM diagnose(${subject})
ORDER BY status = 'incident', kind <> ${kind ?? ''}, ordinal LIMIT ${ROWS_MAX}`,
    { pollMs: POLL_MS, timeoutMs: TIMEOUT_MS, once: !isCurrent },
  );
  const rows = query.answer?.rows ?? [];
  const incidents = rows.flatMap(({ details }) => (details ? (parseExact(details) as Incident) : []));
  const gaps = rows.filter((row) => row.status !== 'incident');
  if (!query.answer && query.error?.diagnostic?.code === 'too_few_samples') {
    return (
      <Card title="Diagnosis">
        <Empty icon="clock">History has too few samples from this time for a diagnosis.</Empty>
      </Card>
    );
  }
  const failed = gaps.find((row) => row.status !== 'no data');
  return (
    <Panel
      title="Diagnosis"
      subtitle={`${plural(incidents.length, 'incident')} · analyzed at ${formatTime(query.receivedAtMs ?? null)}`}
      // The rows already have what the warnings say.
      query={{ ...query, answer: query.answer && { ...query.answer, diagnostics: [] } }}
      limit={ROWS_MAX}
      empty="The analysis found no incident in this period."
    >
      {() => (
        <>
          {failed && <Notice tone="warning">This diagnosis is incomplete: {localizeTimes(failed.summary)}</Notice>}
          {incidents.length === 0 && <Empty>The analysis found no incident in what it could check.</Empty>}
          {incidents.map((incident, index) => (
            <IncidentView key={index} incident={incident} isCurrent={isCurrent} />
          ))}
          {gaps.length > 0 && (
            <details class="footnote">
              <summary>{plural(gaps.length, 'check')} could not be made</summary>
              {gaps.map((row, index) => (
                <p key={index}>
                  <b>{row.kind}</b> ({row.status}): {localizeTimes(row.summary)}
                </p>
              ))}
            </details>
          )}
        </>
      )}
    </Panel>
  );
}
