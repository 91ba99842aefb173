// Form controls that several pages use.

import { useRef, useState } from 'preact/hooks';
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

interface ActionSelectProps {
  label: string;
  /** The text of the control while nothing is chosen. */
  prompt: string;
  /** The label of the button that confirms a choice. */
  verb: string;
  options: string[];
  onChoose: (option: string) => void;
}

/** A list whose options act when chosen. Keys change a closed list's value as they browse, so that needs Enter. */
export function ActionSelect({ label, prompt, verb, options, onChoose }: ActionSelectProps) {
  const [browsed, setBrowsed] = useState('');
  const select = useRef<HTMLSelectElement>(null);
  const isInKeyEvent = useRef(false);
  const choose = (option: string) => {
    setBrowsed('');
    select.current?.focus();
    if (option) onChoose(option);
  };
  const onKey = (event: KeyboardEvent) => {
    if (event.key === 'Enter' && browsed) {
      event.preventDefault();
      choose(browsed);
    }
    isInKeyEvent.current = true;
    setTimeout(() => (isInKeyEvent.current = false));
  };
  return (
    <span class="buttons">
      <select
        ref={select}
        aria-label={label}
        value={browsed}
        onKeyDown={onKey}
        onKeyPress={onKey}
        onChange={(event) => (isInKeyEvent.current ? setBrowsed : choose)(event.currentTarget.value)}
      >
        <option value="">{prompt}</option>
        {options.map((option) => (
          <option key={option} value={option}>
            {option}
          </option>
        ))}
      </select>
      {browsed && (
        <button type="button" class="small" onClick={() => choose(browsed)}>
          {verb}
        </button>
      )}
    </span>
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
