// One node type: its health, its requests by version, what has changed, and which proxies route to it.

import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { describeCounts } from '../../lib/nodeTypes';
import { Findings } from '../../panels/Findings';
import { useConditions, useNodeTypes } from '../../state/nodeTypes';
import { href } from '../../state/route';
import { Scope } from '../../state/scope';
import { Changes } from '../configuration/Changes';
import { RemovedInRange, States, Versions } from '../nodes/typeFacts';
import { Proxies } from './Proxies';
import { Requests } from './Requests';
import { ServiceChanges } from './ServiceChanges';

const UNKNOWN = 'This type has no nodes at the selected time.';

function Summary({ name }: { name: string }) {
  const conditions = useConditions();
  const { query, types, isRemovedCut } = useNodeTypes(conditions);
  const type = types.find((own) => own.name === name);
  return (
    <Panel
      title="Summary"
      tools={
        <>
          <a href={href('nodes', { type: name, show: type?.states.length === 0 ? 'removed' : null })}>Its nodes</a>
          <a href={href('configuration', { nodes: name, service: name })}>Its settings</a>
        </>
      }
      query={query}
      extras={conditions.probes}
      empty={UNKNOWN}
    >
      {() =>
        type ? (
          <div class="node-type">
            <div class="counts">
              <b>{describeCounts(type)}</b> <States type={type} states={type.states} /> <Versions type={type} />{' '}
              <RemovedInRange type={type} isCut={isRemovedCut} />
            </div>
          </div>
        ) : (
          <Empty>{UNKNOWN}</Empty>
        )
      }
    </Panel>
  );
}

export function ServicePage({ type }: { type: string }) {
  return (
    <Scope nodes={type}>
      <Summary name={type} />
      <Findings node={type} />
      <Requests type={type} />
      <ServiceChanges type={type} />
      <Changes type={type} />
      <Proxies type={type} />
    </Scope>
  );
}
