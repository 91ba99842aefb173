// Chooses the rules of a rollout's GUARD clause.

import { ActionSelect } from '../../components/inputs';
import { Notice } from '../../components/messages';
import { sql } from '../../sql/template';
import { useQuery } from '../../state/useQuery';

export function GuardRules({ chosen, onChange }: { chosen: string[]; onChange: (rules: string[]) => void }) {
  const { answer, error } = useQuery<{ name: string }>(
    sql`SELECT name FROM inspection.rules WHERE enabled ORDER BY builtin, name`,
  );
  const offered = answer?.rows.map(({ name }) => name).filter((name) => !chosen.includes(name)) ?? [];
  return (
    <>
      <div class="field">
        <span>Guard rules</span>
        <ActionSelect
          label="Guard rules"
          prompt="Add a rule"
          verb="Add"
          options={offered}
          onChoose={(rule) => onChange([...chosen, rule])}
        />
      </div>
      {chosen.map((name) => (
        <button
          type="button"
          key={name}
          aria-label={`Remove ${name}`}
          onClick={() => onChange(chosen.filter((other) => other !== name))}
        >
          {name} ×
        </button>
      ))}
      <small class="hint">
        Optional for databases, and for programs whose counters have roles. Other programs need a rule that detects
        harm.
      </small>
      {error && <Notice tone="warning">Cannot list the rules: {error.message}</Notice>}
    </>
  );
}
