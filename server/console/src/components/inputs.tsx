// Form controls that several pages use.

import { groupBy } from '../lib/group';
import { nodeName, type NodeKey } from '../sql/nodes';
import { sql } from '../sql/template';
import { NODES_MAX } from '../state/nodes';
import { useTime } from '../state/time';
import { useQuery } from '../state/useQuery';

interface SegmentedProps<Key extends string> {
  label: string;
  options: Record<Key, string>;
  value: Key;
  onChange: (value: Key) => void;
}

/** A row of buttons of which one is pressed. */
export function Segmented<Key extends string>({ label, options, value, onChange }: SegmentedProps<Key>) {
  return (
    <div class="segmented" role="group" aria-label={label}>
      {(Object.keys(options) as Key[]).map((key) => (
        <button type="button" key={key} aria-pressed={key === value} onClick={() => onChange(key)}>
          {options[key]}
        </button>
      ))}
    </div>
  );
}

interface InputProps {
  label: string;
  value: string;
  onChange: (value: string) => void;
}

export function FilterInput({ label, value, onChange }: InputProps) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value}
      onInput={(event) => onChange(event.currentTarget.value)}
    />
  );
}

/** A chosen value, which a click removes. */
export function Chip({ name, onRemove }: { name: string; onRemove: () => void }) {
  return (
    <button type="button" class="small chip" aria-label={`Remove ${name}`} onClick={onRemove}>
      <bdi>{name}</bdi> ×
    </button>
  );
}

interface NodeSelectProps extends InputProps {
  /** The label of the empty selection. */
  none: string;
  /** Node types to offer even if they have no nodes. */
  types?: string[];
}

/** Selects `type` or `type/id`. */
export function NodeSelect({ label, none, types = [], value, onChange }: NodeSelectProps) {
  const { answer } = useQuery<NodeKey>(
    sql`SELECT node_type, id AS node_id FROM ${useTime().nodes} WHERE status <> 'removed'
ORDER BY node_type, id LIMIT ${NODES_MAX}`,
    { once: true },
  );
  const nodes = answer?.rows ?? [];
  const members = groupBy(nodes, (node) => node.node_type);
  const allTypes = [...new Set([...members.keys(), ...types])].sort();
  const isListed = value === '' || allTypes.includes(value) || nodes.some((node) => nodeName(node) === value);
  return (
    <label class="field">
      <span>{label}</span>
      <select value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        <option value="">{none}</option>
        {!isListed && <option value={value}>{value}</option>}
        {allTypes.map((type) => (
          <optgroup key={type} label={type}>
            <option value={type}>All {type} nodes</option>
            {members
              .get(type)
              ?.map(nodeName)
              .map((name) => (
                <option key={name} value={name}>
                  {name}
                </option>
              ))}
          </optgroup>
        ))}
      </select>
    </label>
  );
}
