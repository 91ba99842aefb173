// The commands that turn on a capability where it is off.

import { allowCommand, type Capability } from '../lib/capabilities';
import { plural } from '../lib/format';
import type { Lacking } from '../state/capabilities';

const COMMANDS_SHOWN = 3;

const SUBJECTS: Record<Capability, string> = {
  kill: 'Killing sessions',
  config: 'Changing settings',
  plans: 'Collecting plans',
  logs: 'Reading the log',
};

/** Considers only the nodes in `among`, if given. Returns null if they all have the capability. */
export function allowCommands({ capability, nodes }: Lacking, among?: string[]) {
  const sources = [...new Set(among ?? nodes.keys())].flatMap((node) => nodes.get(node) ?? []);
  if (sources.length === 0) return null;
  const commands = sources.slice(0, COMMANDS_SHOWN).map((source) => allowCommand(source, [capability]));
  return (
    <div class="allow">
      {SUBJECTS[capability]} is off{sources.length > 1 && ` on ${plural(sources.length, 'node')}`}. To turn it on, run
      on the agent's host{sources.length > commands.length && ', for example'}:
      <pre class="block">{commands.join('\n')}</pre>
    </div>
  );
}
