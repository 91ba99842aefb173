// The Nodes page: the list at `#/nodes`, and one node at `#/nodes/TYPE/ID`.

import { NodeContext } from '../../components/Panel';
import { BlockingTree } from '../../panels/BlockingTree';
import { Findings } from '../../panels/Findings';
import { StatementLoadChart } from '../../panels/LoadChart';
import { RecentChanges } from '../../panels/RecentChanges';
import type { Route } from '../../state/route';
import { useStatementRanking } from '../../state/statements';
import { HostCharts } from './HostCharts';
import { NodeFacts } from './NodeFacts';
import { NodeList } from './NodeList';
import { Sessions } from './Sessions';
import { Settings } from './Settings';
import { Sources } from './Sources';

function NodeLoad({ node }: { node: string }) {
  return <StatementLoadChart ranking={useStatementRanking(node)} />;
}

export function NodesPage({ route }: { route: Route }) {
  const [, type, id] = route.path;
  if (!type || !id) return <NodeList params={route.params} />;
  const node = `${type}/${id}`;
  return (
    <NodeContext.Provider value={node}>
      <NodeFacts type={type} id={id} />
      <Findings node={node} />
      <HostCharts node={node} />
      <NodeLoad node={node} />
      <Sources node={node} />
      <BlockingTree nodes={node} />
      <Sessions node={node} />
      <RecentChanges node={node} />
      <Settings node={node} />
    </NodeContext.Provider>
  );
}
