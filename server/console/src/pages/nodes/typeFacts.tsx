// The health, versions and removed nodes of one node type. Each links to the nodes that it counts.

import { Badge } from '../../components/Badge';
import { formatNumber, plural, shorten } from '../../lib/format';
import { sum, type NodeType } from '../../lib/nodeTypes';
import { href } from '../../state/route';

const VERSIONS_SHOWN = 4;
const VERSION_CHARS_SHOWN = 32;

export const NO_NODES = 'No node has pushed yet. Start one with unum agent.';

/** Stands for the nodes that report no version. */
export const NO_VERSION = '(no version)';

export const TypeLink = ({ type }: { type: NodeType }) => (
  <a class="node-link" href={href(`nodes/${type.name}`)}>
    <b>{type.name}</b>
  </a>
);

export function States({ type, states }: { type: NodeType; states: NodeType['states'] }) {
  return (
    <span class="counts">
      {states.map(({ label, tone, nodes }) => (
        <a key={label} href={href('nodes', { type: type.name, health: label })}>
          <Badge tone={tone}>{`${formatNumber(nodes)} ${label}`}</Badge>
        </a>
      ))}
    </span>
  );
}

/** During a deploy, each version has its own count of unhealthy nodes, which shows whether the new one is failing. */
export function Versions({ type }: { type: NodeType }) {
  const { versions } = type;
  if (versions.every(({ version }) => version === null)) return null;
  const others = versions.slice(VERSIONS_SHOWN);
  return (
    <span class="counts versions">
      {versions.slice(0, VERSIONS_SHOWN).map(({ version, nodes, healthy }) => (
        <span key={version}>
          <a href={href('nodes', { type: type.name, version: version ?? NO_VERSION })} title={version ?? undefined}>
            <bdi>{shorten(version ?? NO_VERSION, VERSION_CHARS_SHOWN)}</bdi>
          </a>
          {versions.length > 1 && ` on ${formatNumber(nodes)}`}
          {versions.length > 1 && healthy < nodes && (
            <span class="error-text"> ({formatNumber(nodes - healthy)} unhealthy)</span>
          )}
        </span>
      ))}
      {others.length > 0 && (
        <span class="muted">
          {plural(others.length, 'other version')} on {formatNumber(sum(others, ({ nodes }) => nodes))}
        </span>
      )}
    </span>
  );
}

/** Nodes that crash and return under new names look healthy, and only this count gives them away. */
export function RemovedInRange({ type, isCut }: { type: NodeType; isCut: boolean }) {
  if (type.removedInRange === 0) return null;
  return (
    <a class="muted nowrap" href={href('nodes', { type: type.name, show: 'removed' })}>
      {isCut && 'at least '}
      {formatNumber(type.removedInRange)} removed in this range
    </a>
  );
}
