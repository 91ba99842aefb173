// One node's status and host.

import type { ComponentChildren } from 'preact';
import { Badge } from '../../components/Badge';
import { LongText } from '../../components/cells';
import { ChangeButton } from '../../components/Confirm';
import { Notice } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { formatBytes, formatTime } from '../../lib/format';
import { hasEnded, health } from '../../lib/health';
import { REPLICA_TYPE } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { labelList, type FleetNode } from '../../state/nodes';
import { href } from '../../state/route';
import { useScope } from '../../state/scope';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

interface Facts {
  status: string;
  status_since: string;
  received_at: string | null;
  ip: string | null;
  version: string | null;
  labels: string | null;
  hostname: string | null;
  os: string | null;
  cores: string | null;
  memory_total: string | null;
  started_at: string | null;
}

function FactList({ row, node, hasHostTab }: { row: Facts; node?: FleetNode; hasHostTab: boolean }) {
  const isDegraded = [node?.findings, node?.failure, node?.tableProblem].some(Boolean);
  const facts = {
    'Last push': formatTime(row.received_at),
    Started: row.started_at && formatTime(row.started_at),
    Version: row.version,
    Address: row.ip,
    Host: row.hostname,
    System: row.os,
    Cores: row.cores,
    Memory: row.memory_total && formatBytes(row.memory_total),
    Labels: labelList(row.labels).join(', '),
  };
  return (
    <>
      {row.status === 'removed' && (
        <Notice tone="neutral">This node was removed, and its rows with it. History keeps the earlier ones.</Notice>
      )}
      {row.status === 'stopped' && (
        <Notice tone="neutral">
          This node has stopped cleanly. The panels below show the last data that it pushed.
        </Notice>
      )}
      {['stale', 'down'].includes(row.status) && (
        <Notice tone="warning">
          This node is {row.status}. The panels below show the last data that it pushed.
          {hasHostTab && ' The Host tab may name the cause.'}
        </Notice>
      )}
      <dl class="facts">
        {node && isDegraded && (
          <div>
            <dt>Health</dt>
            <dd>
              <Badge tone={health(node).tone}>{health(node).label}</Badge>{' '}
              <LongText text={node.findings?.titles ?? null} />
            </dd>
          </div>
        )}
        <div>
          <dt>Status</dt>
          <dd>
            {/* A failing source makes a node stale without advancing status_since. */}
            <Badge tone={isDegraded && row.status === 'up' ? 'neutral' : undefined}>{row.status}</Badge>{' '}
            {row.status !== 'stale' && `since ${formatTime(row.status_since)}`}
          </dd>
        </div>
        {Object.entries(facts).map(
          ([name, value]) =>
            value && (
              <div key={name}>
                <dt>{name}</dt>
                <dd>
                  <LongText text={value} />
                </dd>
              </div>
            ),
        )}
      </dl>
    </>
  );
}

function RemoveButton({ node }: { node: string }) {
  const confirmation = () => ({
    title: `Remove ${node}?`,
    body: 'Its last rows are deleted, and history keeps the earlier ones. It returns if its program or agent starts again.',
    statement: sql`DROP NODE ${node}`.text,
    verb: 'Remove node',
    isDestructive: true,
    done: `The node ${node} was removed.`,
  });
  return (
    <ChangeButton privilege="NODE_ADMIN" confirmation={confirmation}>
      Remove node
    </ChangeButton>
  );
}

interface Props {
  type: string;
  id: string;
  node?: FleetNode;
  isDatabase: boolean;
  hasHostTab: boolean;
  /** Further notices. */
  children: ComponentChildren;
}

export function NodeFacts({ type, id, node, isDatabase, hasHostTab, children }: Props) {
  const time = useTime();
  const { nodes } = useScope();
  const query = useQuery<Facts>(sql`
SELECT n.status, n.status_since, n.received_at, n.ip, n.version, n.labels,
  i.hostname, i.os, i.cores, i.memory_total, i.started_at
FROM ${time.nodes} n
LEFT JOIN ${time.table('node_info', 'lastKnown')} i ON i.node_type = n.node_type AND i.node_id = n.id
WHERE n.node_type = ${type} AND n.id = ${id}`);
  const isRemovable = hasEnded(query.answer?.rows[0]?.status) && type !== REPLICA_TYPE;
  return (
    <Panel
      title="Summary"
      tools={
        <>
          <a href={href(`nodes/${type}`)}>Type {type}</a>
          {isDatabase && <a href={href('statements', { nodes })}>Statements of this node</a>}
          {isRemovable && <RemoveButton node={`${type}/${id}`} />}
        </>
      }
      actionsNeed={isRemovable ? 'NODE_ADMIN' : undefined}
      query={query}
      empty="This node does not exist at the selected time."
    >
      {([row]) =>
        row && (
          <>
            {children}
            <FactList row={row} node={node} hasHostTab={hasHostTab} />
          </>
        )
      }
    </Panel>
  );
}
