// Creates a rule. It cannot replace one of the same name.

import { useState } from 'preact/hooks';
import { ChangeButton } from '../../components/Confirm';
import { ruleClauses, rulePrivileges, type RuleFields } from '../../lib/rules';
import { href } from '../../state/route';
import { invalidDuration, RuleEditor } from './RuleEditor';

const EXAMPLE: RuleFields = {
  type: '',
  severity: 'warning',
  duration: '5m',
  hint: '',
  definition: `SELECT node_type, node_id, NULL AS item, process_memory AS value, 1e9 AS reference
FROM cluster_node_info WHERE process_memory > 1e9`,
};

export function NewRule() {
  const [typedName, setName] = useState('');
  const [draft, setDraft] = useState(EXAMPLE);
  const edit = (field: keyof RuleFields, value: string) => setDraft((latest) => ({ ...latest, [field]: value }));
  const name = typedName.trim();
  const type = draft.type.trim();
  const confirmation = () => ({
    title: `Create ${name}?`,
    body: 'The rule runs with your privileges, from the next sample on.',
    statement: `CREATE RULE ${ruleClauses(name, { ...draft, type }) ?? ''}`,
    verb: 'Create rule',
    done: `The rule ${name} was created.`,
    onDone: () => (location.hash = href(`rules/${encodeURIComponent(name.toLowerCase())}`)),
  });
  return (
    <RuleEditor
      title="New rule"
      tools={<a href={href('rules')}>Cancel</a>}
      draft={draft}
      onEdit={edit}
      fields={
        <>
          <label class="field">
            <span>Name</span>
            <input
              autocomplete="off"
              spellcheck={false}
              value={typedName}
              onInput={(event) => setName(event.currentTarget.value)}
            />
          </label>
          <label class="field">
            <span>On type</span>
            <input
              size={12}
              placeholder="All types"
              autocomplete="off"
              spellcheck={false}
              value={draft.type}
              onInput={(event) => edit('type', event.currentTarget.value)}
            />
          </label>
        </>
      }
      action={
        <ChangeButton
          privilege={rulePrivileges(type)}
          class="primary"
          restriction={name ? invalidDuration(draft) : 'The rule needs a name.'}
          confirmation={confirmation}
        >
          Create
        </ChangeButton>
      }
    />
  );
}
