// One incident: the chain from its symptom to its cause, the evidence, a timeline and the next steps.

import type { Cause, Claim, Grade, Incident } from '../../api/incident';
import { Badge } from '../../components/Badge';
import { Code, NodeLink, StatementLink } from '../../components/cells';
import { EditorLink } from '../../components/EditorLink';
import { formatPercent, formatSeconds, formatTime, localizeTimes, parseTime, plural } from '../../lib/format';
import { NextSteps } from './NextSteps';

/** Names a node other than the incident's own. */
const prefix = (node: string, incident: Incident) => (node === incident.node || !node.includes('/') ? '' : `${node}: `);

function Evidence({ text, statement, sql, digest = null }: Claim & { digest?: string | null }) {
  return (
    <>
      <p>
        {localizeTimes(text)} {sql && <EditorLink statement={sql}>Query</EditorLink>}
      </p>
      {statement && (
        <div class="block">
          <StatementLink text={statement} digest={digest} />
        </div>
      )}
    </>
  );
}

const GRADES: Record<Grade, string> = {
  observed: 'The server names it.',
  measured: 'A counter of the mechanism moved.',
  coincident: 'Only timing or age suggests it.',
};

function GradeBadge({ grade }: { grade: Grade }) {
  return (
    <span title={GRADES[grade]}>
      <Badge tone={grade === 'coincident' ? 'neutral' : 'info'}>{grade}</Badge>
    </span>
  );
}

function Share({ cause: { share_percent } }: { cause: Cause }) {
  return share_percent === null ? null : <span class="muted">explains {formatPercent(share_percent)}</span>;
}

/** The next best explanation, and what else changed. Neither is stated as the cause. */
function Alternatives({ incident }: { incident: Incident }) {
  const { cause, runner_up, chain } = incident;
  // A report's JSON repeats a change that is a link of the chain, which is not a coincidence.
  const changes = incident.changes.filter(
    ({ node, time }) => !chain.some((link) => link.node === node && link.time === time),
  );
  return (
    <>
      {runner_up && (
        <div>
          <h4>
            {cause ? 'Runner-up' : 'Possibility'}: {runner_up.title} <GradeBadge grade={runner_up.grade} />{' '}
            <Share cause={runner_up} /> {runner_up.node !== incident.node && <NodeLink name={runner_up.node} />}
          </h4>
          <Evidence text={runner_up.summary} statement={runner_up.statement} sql="" />
        </div>
      )}
      {changes.length > 0 && (
        <div class="changes">
          <h4>
            What changed at about the same time <GradeBadge grade="coincident" />
          </h4>
          {changes.map((change, index) => (
            <Evidence
              key={index}
              {...change}
              text={`${change.is_time_exact ? 'At' : 'By'} ${formatTime(change.time)}: ${prefix(change.node, incident)}${change.text}`}
            />
          ))}
        </div>
      )}
    </>
  );
}

function Chain({ incident }: { incident: Incident }) {
  const { chain, cause } = incident;
  return (
    <ol class="chain">
      <li class="warning">
        <h4>Symptom</h4>
        <Evidence {...incident} text={incident.summary} />
        {incident.impact && (
          <p class="impact">
            <b>Impact:</b> {incident.impact.summary}
          </p>
        )}
      </li>
      {chain.map((link, index) => {
        const isRoot = cause !== null && index === chain.length - 1;
        return (
          <li key={index} class={isRoot ? 'critical' : 'neutral'}>
            <h4>
              {isRoot ? 'Root cause' : 'Because'} <GradeBadge grade={link.grade} />{' '}
              {link.node !== incident.node && <NodeLink name={link.node} />}
            </h4>
            <Evidence {...link} digest={link.statement === incident.statement ? incident.digest : null} />
          </li>
        );
      })}
      {!cause && (
        <li class="neutral">
          <h4>Cause</h4>
          <p>The cause is unknown.</p>
        </li>
      )}
    </ol>
  );
}

function Timeline({ incident }: { incident: Incident }) {
  const { chain, cause, effects, started_at, onset } = incident;
  const at = (time: string, isExact: boolean, text: string, statement: string | null = null) => ({
    time,
    isExact,
    text,
    statement,
  });
  const on = (node: string) => prefix(node, incident);
  const entries = [
    ...chain.flatMap((link) =>
      link.time
        ? at(
            link.time,
            true,
            on(link.node) + (cause && link === chain.at(-1) ? `Root cause: ${cause.title}` : link.text),
          )
        : [],
    ),
    at(
      started_at ?? onset.to,
      started_at !== null,
      incident.is_steady ? 'The symptom was already present' : 'The symptom began',
    ),
    ...effects.map((own) => at(own.from, false, on(own.node) + own.summary, own.statement)),
    at(incident.last_seen, true, incident.is_ongoing ? 'Still present in the last analyzed sample' : 'Last seen'),
  ].sort((a, b) => parseTime(a.time) - parseTime(b.time));
  return (
    <dl class="timeline">
      {entries.map(({ time, isExact, text, statement }, index) => (
        <div key={index}>
          <dt title={isExact ? undefined : 'Known to within one sample'}>
            {!isExact && '≈ '}
            {formatTime(time)}
          </dt>
          <dd>
            {localizeTimes(text)} <Code text={statement} />
          </dd>
        </div>
      ))}
    </dl>
  );
}

export function IncidentView({ incident, isCurrent }: { incident: Incident; isCurrent: boolean }) {
  const { cause, details, ruled_out, not_checked, next_steps, db_time_s, db_time_percent } = incident;
  return (
    <article class="incident">
      <header>
        <Badge>{incident.severity}</Badge>
        <h3>{cause?.title ?? incident.kind.replaceAll('_', ' ')}</h3>
        {cause && (
          <span>
            <GradeBadge grade={cause.grade} /> <Share cause={cause} />
          </span>
        )}
        <span>
          <NodeLink name={incident.node} others={incident.other_nodes} />
        </span>
        {db_time_s !== null && (
          <span class="muted">
            Cost {incident.is_lower_bound && 'at least '}
            {formatSeconds(db_time_s)} of database time
            {db_time_percent !== null && `, ${formatPercent(db_time_percent)} of the node's total`}
          </span>
        )}
      </header>
      <div>
        <Chain incident={incident} />
        <Alternatives incident={incident} />
        {details.length > 0 && (
          <details>
            <summary>More evidence ({details.length})</summary>
            {details.map((detail, index) => (
              <Evidence key={index} {...detail} />
            ))}
          </details>
        )}
        {ruled_out.length + not_checked.length > 0 && (
          <details>
            <summary>
              {plural(ruled_out.length, 'cause')} ruled out
              {not_checked.length > 0 && `, ${not_checked.length} not checked`}
            </summary>
            <ul class="report-list">
              {ruled_out.map(({ id, title }) => (
                <li key={id}>Ruled out: {title}</li>
              ))}
              {not_checked.map(({ id, title, reason }) => (
                <li key={id}>
                  Not checked: {title} <small>{reason}</small>
                </li>
              ))}
            </ul>
          </details>
        )}
      </div>
      <div>
        {next_steps.length > 0 && (
          <>
            <h4>What to do</h4>
            <NextSteps steps={next_steps} isCurrent={isCurrent} />
          </>
        )}
        <h4>Timeline</h4>
        <Timeline incident={incident} />
      </div>
    </article>
  );
}
