// The Nodes page: the list at `#/nodes`, one type at `#/nodes/TYPE`, and one node at `#/nodes/TYPE/ID`.

import { useNodes } from '../../state/nodes';
import type { Route } from '../../state/route';
import { ServicePage } from '../service/ServicePage';
import { NodeList } from './NodeList';
import { NodePage } from './NodePage';
import { NodeTypes } from './NodeTypes';
import { Topology } from './Topology';

function Nodes({ route }: { route: Route }) {
  const [, type, id] = route.path;
  const fleet = useNodes();
  if (type && id) return <NodePage type={type} id={id} tab={route.params.get('tab')} fleet={fleet} />;
  return (
    <>
      <NodeTypes showsRemoved={route.params.get('show') === 'removed'} />
      <NodeList params={route.params} fleet={fleet} />
      <Topology fleet={fleet} />
    </>
  );
}

export function NodesPage({ route }: { route: Route }) {
  const [, type, id] = route.path;
  return type && !id ? <ServicePage type={type} /> : <Nodes route={route} />;
}
