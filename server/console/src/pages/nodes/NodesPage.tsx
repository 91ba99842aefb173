// The Nodes page: the list at `#/nodes`, and one node at `#/nodes/TYPE/ID`.

import { NodeContext } from '../../components/Panel';
import { BlockingTree } from '../../panels/BlockingTree';
import { Findings } from '../../panels/Findings';
import { LoadChart } from '../../panels/HistoryChart';
import { RecentChanges } from '../../panels/RecentChanges';
import type { Route } from '../../state/route';
import { HostCharts } from './HostCharts';
import { NodeFacts } from './NodeFacts';
import { NodeList } from './NodeList';
import { Sessions } from './Sessions';
import { Settings } from './Settings';
import { Sources } from './Sources';

export function NodesPage({ route }: { route: Route }) {
  const [, type, id] = route.path;
  if (!type || !id) return <NodeList params={route.params} />;
  const node = `${type}/${id}`;
  return (
    <NodeContext.Provider value={node}>
      <NodeFacts type={type} id={id} />
      <Findings node={node} />
      <HostCharts node={node} />
      <LoadChart by="statement" nodes={node} />
      <Sources node={node} />
      <BlockingTree nodes={node} />
      <Sessions node={node} />
      <RecentChanges node={node} />
      <Settings node={node} />
    </NodeContext.Provider>
  );
}
