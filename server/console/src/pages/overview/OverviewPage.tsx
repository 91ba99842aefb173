// The Overview page: what is wrong, and what changed.

import { Events } from '../../panels/Events';
import { Findings } from '../../panels/Findings';
import { LoadChart } from '../../panels/LoadChart';
import { RecentChanges } from '../../panels/RecentChanges';
import { Scope } from '../../state/scope';
import { useTables } from '../../state/tables';
import { TableList } from '../tables/TableList';
import { AddDatabase, useHasNoDatabase } from './AddDatabase';
import { HeatMap } from './HeatMap';
import { Replicas } from './Replicas';

export function OverviewPage() {
  const hasNoDatabase = useHasNoDatabase();
  const tables = useTables('custom');
  const { answer, error } = tables.query;
  const hasTables = answer ? answer.rows.length > 0 : error !== undefined;
  return (
    <Scope nodes="">
      {hasNoDatabase && answer && !hasTables && <AddDatabase />}
      <Findings />
      <LoadChart isOptional={hasNoDatabase} />
      {hasTables && <TableList title="Custom tables" tables={tables} pageSize={5} />}
      <div class="columns">
        <div>
          <HeatMap />
          <Replicas />
        </div>
        <div>
          <RecentChanges />
          <Events />
        </div>
      </div>
      {hasNoDatabase && hasTables && <AddDatabase />}
    </Scope>
  );
}
