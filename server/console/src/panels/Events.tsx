// Deployments, restarts, failovers and the other events in the range.

import { Badge } from '../components/Badge';
import { LongText, NodeLink, StatementLink, When } from '../components/cells';
import type { Column } from '../components/DataTable';
import { TablePanel } from '../components/TablePanel';
import { nodeOfEvent, useEvents, useScope, type DatabaseEvent } from '../state/scope';
import { ENTRIES_MAX } from '../state/useLog';

function Subject({ target }: { target: string | null }) {
  if (!target) return <>all nodes</>;
  return target.includes('/') ? <NodeLink name={target} /> : <>all {target} nodes</>;
}

const COLUMNS: Column<DatabaseEvent>[] = [
  { label: 'Time', cell: (row) => <When time={row.time} /> },
  {
    label: 'Event',
    kind: 'wide',
    cell(row) {
      const node = nodeOfEvent(row);
      return (
        <>
          <Badge>{(row.kind ?? 'event').replaceAll('_', ' ')}</Badge> <LongText text={row.message} />{' '}
          <StatementLink text={row.digest_text} digest={row.digest} />
          <small>
            on <Subject target={node} />
          </small>
        </>
      );
    },
  },
];

const EMPTY = 'No event was recorded in this range.';

/** An optional panel is left out unless it has events. */
export function Events({ isOptional }: { isOptional?: boolean }) {
  const events = useEvents(useScope().nodes);
  if (isOptional && !events.query.answer?.rows.length) return null;
  return (
    <TablePanel
      title="Events"
      {...events}
      limit={ENTRIES_MAX}
      columns={COLUMNS}
      pageSize={5}
      empty={EMPTY}
      missing={EMPTY}
    />
  );
}
