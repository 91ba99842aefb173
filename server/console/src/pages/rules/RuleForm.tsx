// Edits a rule, and tries its query on the current data.

import { useState } from 'preact/hooks';
import { query } from '../../api/query';
import { Card } from '../../components/Card';
import { ChangeButton } from '../../components/Confirm';
import { Notice } from '../../components/messages';
import { parseDuration, toDuration } from '../../lib/duration';
import { isReadOnly } from '../../sql/classify';
import { identifier, quote, sql } from '../../sql/template';
import { useAction } from '../../state/useAction';
import { Editor } from '../sql/Editor';
import { ResultCard, type Outcome } from '../sql/ResultCard';

export interface Rule {
  name: string;
  severity: string;
  enabled: boolean;
  for_s: string;
  hint: string | null;
  definition: string;
  builtin: boolean;
  status: string;
  message: string | null;
  findings: string;
}

/** The parts of a rule that saving replaces. */
type Stored = Pick<Rule, 'severity' | 'for_s' | 'hint' | 'definition'>;

type Fields = Record<'severity' | 'duration' | 'hint' | 'definition', string>;

const CONFLICT = 'The rule has changed since you began to edit it, and saving would revert that change.';

function fieldsOf({ severity, for_s, hint, definition }: Stored): Fields {
  return { severity, duration: toDuration(Number(for_s)), hint: hint ?? '', definition };
}

const isSame = (a: Fields, b: Fields) => (Object.keys(a) as (keyof Fields)[]).every((field) => a[field] === b[field]);

/** Returns undefined if the duration is invalid. */
function createStatement(name: string, { severity, duration, hint, definition }: Fields): string | undefined {
  const seconds = parseDuration(duration);
  if (seconds === undefined) return undefined;
  const clauses = [
    `CREATE OR REPLACE RULE ${identifier(name).text} SEVERITY ${severity.toUpperCase()}`,
    seconds > 0 && `FOR ${quote(toDuration(seconds))}`,
    hint && `HINT ${quote(hint)}`,
    `AS ${definition}`,
  ];
  return clauses.filter(Boolean).join('\n');
}

async function findConflict(name: string, base: Fields): Promise<string | undefined> {
  const { rows } = await query<Stored>(
    sql`SELECT severity, for_s, hint, definition FROM inspection.rules WHERE name = ${name}`.text,
  );
  if (!rows[0]) return 'The rule has been dropped. To create it again, run this statement on the SQL page.';
  return isSame(fieldsOf(rows[0]), base) ? undefined : `${CONFLICT} Close this dialog to see it.`;
}

export function RuleForm({ rule }: { rule: Rule }) {
  // The form follows the stored rule until the user edits it. `base` is the rule as it was then.
  const stored = fieldsOf(rule);
  const [edited, setEdited] = useState<{ base: Fields; draft: Fields }>();
  const { base, draft } = edited ?? { base: stored, draft: stored };
  const isStale = !isSame(base, stored);
  const edit = (field: keyof Fields, value: string) => {
    const next = { ...draft, [field]: value };
    setEdited(isSame(next, base) ? undefined : { base, draft: next });
  };
  const bind = (field: keyof Fields) => ({
    value: draft[field],
    onInput: (event: { currentTarget: { value: string } }) => edit(field, event.currentTarget.value),
  });

  const trial = useAction<Outcome>();
  const tryOut = (statement: string) =>
    trial.start(async (signal) => {
      if (!isReadOnly(statement)) throw new Error('A rule must be a SELECT statement.');
      return { statement, answer: await query(statement, { signal }), receivedAtMs: Date.now() };
    });

  const statement = createStatement(rule.name, draft);
  const storedStatement = createStatement(rule.name, stored);
  const invalid = `"${draft.duration}" is not a valid duration. Use whole seconds with a unit, such as 30s, 10m or 1h 30m.`;
  const restriction = () => {
    if (isStale) return CONFLICT;
    if (statement === undefined) return invalid;
    return statement === storedStatement ? 'Nothing has changed.' : undefined;
  };
  const confirmation = () => ({
    title: `Replace ${rule.name}?`,
    body: 'The rule then runs with your privileges. Its findings stay open, unless the severity changes.',
    statement: statement ?? '',
    verb: 'Save rule',
    findConflict: () => findConflict(rule.name, base),
    done: `The rule ${rule.name} was saved.`,
    onDone: () => setEdited(undefined),
  });
  return (
    <>
      <Card title="Definition">
        <div class="form-row">
          <label class="field">
            <span>Severity</span>
            <select {...bind('severity')}>
              {['info', 'warning', 'critical'].map((severity) => (
                <option key={severity}>{severity}</option>
              ))}
            </select>
          </label>
          <label class="field">
            <span>Fires after</span>
            <input size={10} autocomplete="off" aria-invalid={statement === undefined} {...bind('duration')} />
          </label>
          <label class="field grow">
            <span>Hint</span>
            <input {...bind('hint')} />
          </label>
        </div>
        <Editor text={draft.definition} onChange={(text) => edit('definition', text)} onRun={tryOut} />
        <div class="card-actions">
          <span>Each row of the query is a finding. Change a threshold in its WHERE clause.</span>
          <button type="button" disabled={trial.isRunning} onClick={() => tryOut(draft.definition)}>
            Try query
          </button>
          <ChangeButton privilege="NODE_ADMIN" class="primary" restriction={restriction()} confirmation={confirmation}>
            Save
          </ChangeButton>
        </div>
        {statement === undefined && <Notice tone="critical">{invalid}</Notice>}
        {isStale && (
          <Notice tone="critical">
            {CONFLICT} Copy what you need from the form, then discard your edits. The rule is now:
            <pre class="block">{storedStatement}</pre>
            <button type="button" class="small" onClick={() => setEdited(undefined)}>
              Discard my edits
            </button>
          </Notice>
        )}
        {trial.error && <Notice tone="critical">{trial.error.message}</Notice>}
      </Card>
      {trial.result && <ResultCard outcome={trial.result} />}
    </>
  );
}
