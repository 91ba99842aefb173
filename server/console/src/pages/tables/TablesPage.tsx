// The Tables page: the list at `#/tables`, and one table on all nodes at `#/tables/NAME`.

import { href, type Route } from '../../state/route';
import { Scope } from '../../state/scope';
import { useTables } from '../../state/tables';
import { TableList } from './TableList';
import { TableView } from './TableView';

function AllTables() {
  return <TableList title="All tables" tables={useTables('all')} pageSize={25} />;
}

export function TablesPage({ route }: { route: Route }) {
  const table = route.path[1];
  if (!table) return <AllTables />;
  return (
    <>
      <div class="toolbar">
        <a href={href('tables')}>All tables</a>
      </div>
      <Scope nodes="">
        <TableView table={table} />
      </Scope>
    </>
  );
}
