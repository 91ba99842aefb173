// The fields of a rule, with a trial of its query on the current data.

import type { ComponentChildren } from 'preact';
import { query } from '../../api/query';
import { Card, type CardProps } from '../../components/Card';
import { Notice } from '../../components/messages';
import { parseDuration } from '../../lib/duration';
import type { RuleFields } from '../../lib/rules';
import { isReadOnly } from '../../sql/classify';
import { useAction } from '../../state/useAction';
import { Editor } from '../sql/Editor';
import { ResultCard, type Outcome } from '../sql/ResultCard';

export const invalidDuration = ({ duration }: RuleFields) =>
  parseDuration(duration) === undefined
    ? `"${duration}" is not a valid duration. Use whole seconds with a unit, such as 30s, 10m or 1h 30m.`
    : undefined;

interface Props extends Pick<CardProps, 'title' | 'tools'> {
  draft: RuleFields;
  onEdit: (field: keyof RuleFields, value: string) => void;
  /** Precedes the other fields. */
  fields?: ComponentChildren;
  /** The button that stores the rule. */
  action: ComponentChildren;
  notice?: ComponentChildren;
}

export function RuleEditor({ draft, onEdit, fields, action, notice, ...card }: Props) {
  const bind = (field: keyof RuleFields) => ({
    value: draft[field],
    onInput: (event: { currentTarget: { value: string } }) => onEdit(field, event.currentTarget.value),
  });
  const trial = useAction<Outcome>();
  const tryOut = (statement: string) =>
    trial.start(async (signal) => {
      if (!isReadOnly(statement)) throw new Error('A rule must be a SELECT statement.');
      return { statement, answer: await query(statement, { signal }), receivedAtMs: Date.now() };
    });
  const invalid = invalidDuration(draft);
  return (
    <>
      <Card {...card} subtitle={draft.type && `Its rows may name only nodes of the type ${draft.type}.`}>
        <div class="form-row">
          {fields}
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
            <input size={10} autocomplete="off" aria-invalid={invalid !== undefined} {...bind('duration')} />
          </label>
          <label class="field grow">
            <span>Hint</span>
            <input {...bind('hint')} />
          </label>
        </div>
        <Editor text={draft.definition} onChange={(text) => onEdit('definition', text)} onRun={tryOut} />
        <div class="card-actions">
          <span>Each row of the query is a finding. Change a threshold in its WHERE clause.</span>
          <button type="button" disabled={trial.isRunning} onClick={() => tryOut(draft.definition)}>
            Try query
          </button>
          {action}
        </div>
        {invalid && <Notice tone="critical">{invalid}</Notice>}
        {notice}
        {trial.error && <Notice tone="critical">{trial.error.message}</Notice>}
      </Card>
      {trial.result && <ResultCard key={trial.result.receivedAtMs} outcome={trial.result} />}
    </>
  );
}
