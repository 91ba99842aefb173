// The Statements page: what the databases spend their time on.

import { NodeSelect } from '../../components/inputs';
import { BlockingTree } from '../../panels/BlockingTree';
import { StatementLoadChart } from '../../panels/LoadChart';
import { setParams, type Route } from '../../state/route';
import { useStatementRanking } from '../../state/statements';
import { SlowQueries } from './SlowQueries';
import { TopStatements } from './TopStatements';

export function StatementsPage({ route }: { route: Route }) {
  const nodes = route.params.get('nodes') ?? '';
  const ranking = useStatementRanking(nodes);
  return (
    <>
      <div class="toolbar">
        <NodeSelect
          label="Nodes"
          none="All databases"
          value={nodes}
          onChange={(value) => setParams({ nodes: value })}
        />
        <span class="muted">Drag across the chart to see the statements of that period.</span>
      </div>
      <StatementLoadChart ranking={ranking} />
      <TopStatements ranking={ranking} />
      <BlockingTree nodes={nodes} />
      <SlowQueries nodes={nodes} />
    </>
  );
}
