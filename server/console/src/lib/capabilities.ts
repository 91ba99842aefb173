// What the agents of databases allow, and the command that turns on the rest.

import { nodeName, type NodeKey } from '../sql/nodes';

export const CAPABILITIES = ['kill', 'config', 'plans', 'logs'] as const;
export type Capability = (typeof CAPABILITIES)[number];

export interface DatabaseSource extends NodeKey {
  kind: string | null;
  /** Null if unknown. A stored sample can lack the column. */
  capabilities?: string | null;
}

const ADMINISTRATORS = new Map([
  ['postgres', 'postgres'],
  ['mysql', 'root'],
  ['redis', 'default'],
]);

/** Whether the source is known not to allow something that its database supports. */
export function lacks({ kind, capabilities }: DatabaseSource, capability: Capability): boolean {
  if (typeof capabilities !== 'string' || (kind === 'redis' && capability === 'plans')) return false;
  return !capabilities.split(', ').includes(capability);
}

/** One source of each node on which no source may have the capability, by the node's name. */
export function nodesWithout(sources: DatabaseSource[], capability: Capability): Map<string, DatabaseSource> {
  const lacking = new Map(sources.map((source) => [nodeName(source), source]));
  for (const source of sources) if (!lacks(source, capability)) lacking.delete(nodeName(source));
  return lacking;
}

/** Quotes a word for a POSIX shell. */
export const shellWord = (text: string) => (/^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

export function allowCommand(source: DatabaseSource, capabilities: Capability[]): string {
  const node = nodeName(source);
  const words = [shellWord(node), ...capabilities];
  const needsGrants = capabilities.some((capability) => capability !== 'logs');
  const flags = needsGrants ? ['--admin', ADMINISTRATORS.get(source.kind ?? '') ?? 'USER'] : [];
  const all = node.startsWith('-') ? [...flags, '--', ...words] : [...words, ...flags];
  return `unum database allow ${all.join(' ')}`;
}
