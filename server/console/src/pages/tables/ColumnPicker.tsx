// Chooses several columns of a table.

import { ActionSelect, Chip } from '../../components/inputs';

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
        <ActionSelect
          label={`Add to ${label}`}
          prompt="Add…"
          verb="Add"
          options={others}
          onChoose={(name) => onChange([...chosen, name])}
        />
      )}
    </div>
  );
}
