// How current one node's part of one table is.

import { Badge } from '../../components/Badge';
import { LongText, When } from '../../components/cells';
import { numberColumn, type Column } from '../../components/DataTable';
import { stateOf, type NodeTable } from '../../lib/tables';
import { href } from '../../state/route';

/** A link to a table on a node's page. */
export const nodeTableHref = (node: string, table: string) => href(`nodes/${node}`, { tab: 'pushed', table });

export const FRESHNESS_COLUMNS: Column<NodeTable>[] = [
  { label: 'Status', sortBy: stateOf, cell: (row) => <Badge>{stateOf(row)}</Badge> },
  numberColumn('Rows', (row) => row.row_count),
  {
    label: 'Received',
    sortBy: (row) => row.received_at,
    cell: (row) => row.received_at && <When time={row.received_at} />,
  },
  {
    label: 'Problem',
    kind: 'wide',
    cell: ({ problem }) =>
      problem !== undefined && (
        <span class="error-text">
          <LongText text={problem} />
        </span>
      ),
  },
];
