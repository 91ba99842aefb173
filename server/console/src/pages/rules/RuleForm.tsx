// Edits a rule, and tries its query on the current data.

import { useState } from 'preact/hooks';
import { query } from '../../api/query';
import { Card } from '../../components/Card';
import { ChangeButton } from '../../components/Confirm';
import { Notice } from '../../components/messages';
import { fieldsOf, isSame, ruleClauses, rulePrivileges, type RuleFields, type StoredRule } from '../../lib/rules';
import { isReadOnly } from '../../sql/classify';
import { sql } from '../../sql/template';
import { useAction } from '../../state/useAction';
import { Editor } from '../sql/Editor';
import { ResultCard, type Outcome } from '../sql/ResultCard';

export interface Rule extends StoredRule {
  name: string;
  enabled: boolean;
  builtin: boolean;
  status: string;
  message: string | null;
  findings: string;
}

const CONFLICT = 'The rule has changed since you began to edit it, and saving would revert that change.';

function createStatement(name: string, fields: RuleFields): string | undefined {
  const clauses = ruleClauses(name, fields);
  return clauses && `CREATE OR REPLACE RULE ${clauses}`;
}

async function findConflict(name: string, base: RuleFields): Promise<string | undefined> {
  const { rows } = await query<StoredRule>(
    sql`SELECT on_type, severity, for_s, hint, definition FROM inspection.rules WHERE name = ${name}`.text,
  );
  if (!rows[0]) return 'The rule has been dropped. To create it again, run this statement on the SQL page.';
  return isSame(fieldsOf(rows[0]), base) ? undefined : `${CONFLICT} Close this dialog to see it.`;
}

export function RuleForm({ rule }: { rule: Rule }) {
  // The form follows the stored rule until the user edits it. `base` is the rule as it was then.
  const stored = fieldsOf(rule);
  const [edited, setEdited] = useState<{ base: RuleFields; draft: RuleFields }>();
  const { base, draft } = edited ?? { base: stored, draft: stored };
  const isStale = !isSame(base, stored);
  const edit = (field: keyof RuleFields, value: string) => {
    const next = { ...draft, [field]: value };
    setEdited(isSame(next, base) ? undefined : { base, draft: next });
  };
  const bind = (field: keyof RuleFields) => ({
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
      <Card title="Definition" subtitle={rule.on_type && `Its rows may name only nodes of the type ${rule.on_type}.`}>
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
          <ChangeButton
            privilege={rulePrivileges(rule.on_type)}
            class="primary"
            restriction={restriction()}
            confirmation={confirmation}
          >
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
