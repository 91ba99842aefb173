// Replication trees and TiDB clusters, each as one group.

import { useMemo } from 'preact/hooks';
import { isMissingData } from '../../api/query';
import { Badge } from '../../components/Badge';
import { NodeLink } from '../../components/cells';
import { Panel } from '../../components/Panel';
import { formatSeconds, plural } from '../../lib/format';
import { groupBy } from '../../lib/group';
import { health, isHealthy } from '../../lib/health';
import { replicationGroups, type Link, type Member } from '../../lib/topology';
import { nodeName, type NodeKey } from '../../sql/nodes';
import { sql } from '../../sql/template';
import { NODES_MAX, type Fleet, type FleetNode } from '../../state/nodes';
import { href } from '../../state/route';
import { useTime } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const GROUPS_SHOWN = 24;
const CLUSTER_LABEL = 'cluster_node=';

/** The node of the TiDB cluster that a node belongs to, or the empty string. */
export const clusterOf = (node: FleetNode) =>
  node.labelList.find((label) => label.startsWith(CLUSTER_LABEL))?.slice(CLUSTER_LABEL.length) ?? '';

function clusters(nodes: FleetNode[]): Member[][] {
  const current = nodes.filter((node) => clusterOf(node) && node.status !== 'removed');
  return [...groupBy(current, clusterOf)].map(([cluster, members]) => [
    { node: cluster, depth: 0, role: 'cluster' },
    ...members
      .map(nodeName)
      .sort()
      .map((node) => ({ node, depth: 1, role: '' })),
  ]);
}

function Row({ member, node, lagS }: { member: Member; node?: FleetNode; lagS?: number | null }) {
  const { depth, role, upstream } = member;
  return (
    <li style={{ paddingLeft: `${Math.min(depth, 4) * 16}px` }}>
      {depth > 0 && <span class="branch" />}
      <NodeLink name={member.node} />{' '}
      <span class="muted">
        {role}
        {upstream &&
          depth === 0 &&
          ` of ${[upstream.peer_host ?? 'an unknown host', upstream.peer_port].filter(Boolean).join(':')}`}
        {lagS != null && `, lag ${formatSeconds(lagS)}`}
      </span>{' '}
      {node && !isHealthy(node) && <Badge tone={health(node).tone}>{health(node).label}</Badge>}{' '}
      {upstream?.is_connected === false && <Badge tone="critical">disconnected</Badge>}
    </li>
  );
}

/** With `node`, shows only that node's group. Shows nothing if there are no groups. */
export function Topology({ fleet, node }: { fleet: Fleet; node?: string }) {
  const time = useTime();
  const links = useQuery<Link>(sql`
SELECT t.node_type, t.node_id, server_id, group_id, server_role, port, direction, peer_id, peer_host, peer_port,
  is_connected, i.ip, i.hostname
FROM ${time.table('replication_topology', 'lastKnown')} t
LEFT JOIN ${time.table('node_info', 'lastKnown')} i ON i.node_type = t.node_type AND i.node_id = t.node_id
ORDER BY t.node_type, t.node_id LIMIT ${NODES_MAX}`);
  const lags = useQuery<NodeKey & { lag_s: number | null }>(sql`
SELECT node_type, node_id, MAX(lag_s) AS lag_s FROM ${time.table('replication', 'running')}
WHERE role = 'replica' AND status = 'up' GROUP BY node_type, node_id`);
  const trees = useMemo(() => replicationGroups(links.answer?.rows ?? []), [links.answer]);
  const groups = [...clusters(fleet.nodes), ...trees].filter(
    (group) => !node || group.some((own) => own.node === node),
  );
  if (groups.length === 0 && (!links.error || isMissingData(links.error))) return null;
  const nodes = new Map(fleet.nodes.map((own) => [nodeName(own), own]));
  const lagOf = new Map(lags.answer?.rows.map((row) => [nodeName(row), row.lag_s]));
  return (
    <Panel
      title="Topology"
      query={fleet.query}
      extras={[links, lags]}
      footnote={
        groups.length > GROUPS_SHOWN &&
        `Not shown: ${plural(groups.length - GROUPS_SHOWN, 'group')}. A node's page has its group.`
      }
      empty="No node exists at the selected time."
    >
      {() => (
        <div class="groups">
          {groups.slice(0, GROUPS_SHOWN).map((group) => (
            <div key={group[0]?.node}>
              <ul>
                {group.map((member) => (
                  <Row key={member.node} member={member} node={nodes.get(member.node)} lagS={lagOf.get(member.node)} />
                ))}
              </ul>
              <small>
                <a href={href('statements', { nodes: group.map((member) => member.node).join(',') })}>
                  Statements of this group
                </a>
              </small>
            </div>
          ))}
        </div>
      )}
    </Panel>
  );
}
