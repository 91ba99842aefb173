// Edits a stored rule.

import { useState } from 'preact/hooks';
import { query } from '../../api/query';
import { ChangeButton } from '../../components/Confirm';
import { Notice } from '../../components/messages';
import { fieldsOf, isSame, ruleClauses, rulePrivileges, type RuleFields, type StoredRule } from '../../lib/rules';
import { sql } from '../../sql/template';
import { invalidDuration, RuleEditor } from './RuleEditor';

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

  const statement = createStatement(rule.name, draft);
  const storedStatement = createStatement(rule.name, stored);
  const restriction = () => {
    if (isStale) return CONFLICT;
    if (statement === undefined) return invalidDuration(draft);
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
    <RuleEditor
      title="Definition"
      draft={draft}
      onEdit={edit}
      action={
        <ChangeButton
          privilege={rulePrivileges(rule.on_type)}
          class="primary"
          restriction={restriction()}
          confirmation={confirmation}
        >
          Save
        </ChangeButton>
      }
      notice={
        isStale && (
          <Notice tone="critical">
            {CONFLICT} Copy what you need from the form, then discard your edits. The rule is now:
            <pre class="block">{storedStatement}</pre>
            <button type="button" class="small" onClick={() => setEdited(undefined)}>
              Discard my edits
            </button>
          </Notice>
        )
      }
    />
  );
}
