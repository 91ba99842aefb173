// Chooses several columns of a table.

import { Chip } from '../../components/inputs';

interface Props {
  label: string;
  offered: string[];
  chosen: string[];
  /** The grouped columns, which cannot be removed from a key. */
  fixed?: string[];
  onChange: (chosen: string[]) => void;
}

export function ColumnPicker({ label, offered, chosen, fixed = [], onChange }: Props) {
  const others = offered.filter((name) => !chosen.includes(name));
  return (
    <div role="group" aria-label={label}>
      <span class="muted">{label}</span>
      {chosen.map((name) =>
        fixed.includes(name) ? (
          <button key={name} type="button" class="small chip" disabled title="A grouped column is always in the key.">
            {name}
          </button>
        ) : (
          <Chip key={name} name={name} onRemove={() => onChange(chosen.filter((other) => other !== name))} />
        ),
      )}
      {others.length > 0 && (
        <select
          aria-label={`Add to ${label}`}
          value=""
          onChange={(event) => onChange([...chosen, event.currentTarget.value])}
        >
          <option value="">Add…</option>
          {others.map((name) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
      )}
    </div>
  );
}
