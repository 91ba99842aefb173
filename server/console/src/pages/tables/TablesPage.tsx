// The Tables page: the list at `#/tables`, and one operator table or pushed table at `#/tables/NAME`.

import { Loading } from '../../components/messages';
import { href, type Route } from '../../state/route';
import { Scope } from '../../state/scope';
import { useTables } from '../../state/tables';
import { isSettled } from '../../state/useQuery';
import { OperatorTable, useOperatorColumns } from './OperatorTable';
import { OperatorTables } from './OperatorTables';
import { TableList } from './TableList';
import { TableView } from './TableView';

function AllTables() {
  return (
    <>
      <OperatorTables />
      <TableList title="All tables" tables={useTables('all')} pageSize={25} />
    </>
  );
}

function OneTable({ table }: { table: string }) {
  const columns = useOperatorColumns(table);
  if (!isSettled(columns)) return <Loading />;
  if (columns.answer?.rows.length) return <OperatorTable table={table} columns={columns.answer.rows} />;
  return (
    <Scope nodes="">
      <TableView table={table} />
    </Scope>
  );
}

export function TablesPage({ route }: { route: Route }) {
  const table = route.path[1];
  if (!table) return <AllTables />;
  return (
    <>
      <div class="toolbar">
        <a href={href('tables')}>All tables</a>
      </div>
      <OneTable table={table} />
    </>
  );
}
