// Adds or edits one row of an operator table. It writes only the columns that the user has changed.

import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Answer, AnyRow } from '../../api/query';
import { Card } from '../../components/Card';
import { ChangeButton } from '../../components/Confirm';
import { Notice } from '../../components/messages';
import { insertRow, isHex, kindOf, textOf, updateRow, type Cells, type OperatorColumn } from '../../sql/rows';
import type { Privilege } from '../../state/privileges';

export const writePrivileges = (table: string): Privilege[] => ['NODE_ADMIN', `WRITE ON ${table}`];

export const findChangedRow = ({ matched_rows }: Answer) =>
  Number(matched_rows) > 0
    ? undefined
    : 'The row has changed or was deleted since it was shown, so nothing was written. Review it, and start again.';

const FORMATS: Partial<Record<ReturnType<typeof kindOf>, string>> = { bytes: 'in hexadecimal', time: 'in UTC' };

interface FieldProps {
  column: OperatorColumn;
  /** Undefined while a new row has the column's default. */
  value: string | null | undefined;
  onChange: (value: string | null) => void;
}

function Field({ column, value, onChange }: FieldProps) {
  const id = useId();
  const kind = kindOf(column);
  const isNull = value === null || (value === undefined && column.default_value === null && column.is_nullable === '1');
  const control = {
    id,
    value: value ?? '',
    onInput: (event: { currentTarget: { value: string } }) => onChange(event.currentTarget.value),
  };
  const defaultHint = value === undefined && column.default_value !== null ? `Default: ${column.default_value}` : '';
  const placeholder = isNull ? 'NULL' : defaultHint;
  return (
    <div class="field grow">
      <span title={column.comment}>
        <label for={id}>{column.name}</label> · {[kind === 'boolean' ? kind : column.type, FORMATS[kind]].join(' ')}
      </span>
      {kind === 'boolean' ? (
        <select {...control}>
          <option value="" disabled>
            {placeholder}
          </option>
          <option>true</option>
          <option>false</option>
        </select>
      ) : (
        // An input would drop the line breaks of a text.
        <textarea {...control} rows={1} placeholder={placeholder} autocomplete="off" spellcheck={false} />
      )}
      {column.is_nullable === '1' && (
        <label class="check">
          <input
            type="checkbox"
            aria-label={`${column.name} is NULL`}
            checked={isNull}
            onChange={(event) => onChange(event.currentTarget.checked ? null : '')}
          />
          NULL
        </label>
      )}
    </div>
  );
}

interface Props {
  table: string;
  columns: OperatorColumn[];
  /** The row to edit, as it was shown. */
  row?: AnyRow;
  onClose: () => void;
}

export function RowForm({ table, columns, row, onClose }: Props) {
  const [cells, setCells] = useState<Cells>(new Map());
  const original = (name: string) => row && textOf(row[name]);
  const edit = (name: string, value: string | null) => {
    const next = new Map(cells).set(name, value);
    if (value === original(name)) next.delete(name);
    setCells(next);
  };

  // Like a dialog, the form takes the focus and gives it back, which must wait until a confirmation has closed.
  const fields = useRef<HTMLDivElement>(null);
  const [opener] = useState(document.activeElement as HTMLElement | null);
  useLayoutEffect(() => fields.current?.querySelector<HTMLElement>('textarea, select')?.focus(), []);
  const close = () => {
    onClose();
    setTimeout(() => opener?.focus());
  };

  const notHex = columns.find((column) => kindOf(column) === 'bytes' && !isHex(cells.get(column.name) ?? ''));
  const invalid = notHex && `${notHex.name} is not valid. Write two hexadecimal digits for each byte.`;
  const confirmation = () => ({
    title: row ? `Change this row of ${table}?` : `Add this row to ${table}?`,
    body: row ? 'It is written only if it has not changed since you began to edit it.' : 'It fails if its key exists.',
    statement: row ? updateRow(table, columns, row, cells) : insertRow(table, columns, cells),
    verb: 'Save row',
    findFailure: row && findChangedRow,
    done: 'The row was saved.',
    onDone: close,
  });
  return (
    <Card title={row ? 'Edit row' : 'New row'}>
      <div class="form-row top-aligned" ref={fields}>
        {columns.map((column) => (
          <Field
            key={column.name}
            column={column}
            value={cells.has(column.name) ? cells.get(column.name) : original(column.name)}
            onChange={(value) => edit(column.name, value)}
          />
        ))}
      </div>
      {invalid && <Notice tone="critical">{invalid}</Notice>}
      <div class="card-actions">
        <span>Saving shows the statement first.</span>
        <button type="button" onClick={close}>
          Cancel
        </button>
        <ChangeButton
          privilege={writePrivileges(table)}
          class="primary"
          restriction={cells.size > 0 ? invalid : 'Nothing has changed.'}
          confirmation={confirmation}
        >
          Save
        </ChangeButton>
      </div>
    </Card>
  );
}
