// One row for each node type, such as a service or a kind of database.

import { DataTable, numberColumn, type Column } from '../../components/DataTable';
import { Empty } from '../../components/messages';
import { Panel } from '../../components/Panel';
import { describeFleet, isActive, type NodeType } from '../../lib/nodeTypes';
import { NODES_MAX } from '../../state/nodes';
import { useConditions, useNodeTypes } from '../../state/nodeTypes';
import { NO_NODES, RemovedInRange, States, TypeLink, Versions } from './typeFacts';

const PAGE_SIZE = 8;

export function NodeTypes({ showsRemoved }: { showsRemoved: boolean }) {
  const conditions = useConditions();
  const { query, types, isRemovedCut } = useNodeTypes(conditions);
  const shown = showsRemoved ? types : types.filter(isActive);
  const columns: Column<NodeType>[] = [
    { label: 'Type', sortBy: (type) => type.name, cell: (type) => <TypeLink type={type} /> },
    numberColumn('Nodes', (type) => type.nodes),
    { label: 'Health', cell: (type) => type.states.length > 0 && <States type={type} states={type.states} /> },
    { label: 'Versions', kind: 'wide', cell: (type) => <Versions type={type} /> },
  ];
  if (shown.some((type) => type.removedInRange > 0)) {
    columns.push({ label: 'Removed', cell: (type) => <RemovedInRange type={type} isCut={isRemovedCut} /> });
  }
  return (
    <Panel
      title="Node types"
      subtitle={describeFleet(types)}
      query={query}
      extras={conditions.probes}
      limit={NODES_MAX}
      empty={NO_NODES}
    >
      {() =>
        shown.length > 0 ? (
          <DataTable
            label="Node types"
            columns={columns}
            rows={shown}
            rowKey={(type) => type.name}
            pageSize={PAGE_SIZE}
          />
        ) : (
          <Empty>All nodes have been removed.</Empty>
        )
      }
    </Panel>
  );
}
