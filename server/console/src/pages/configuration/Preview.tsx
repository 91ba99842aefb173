// The result of a DRY RUN.

import { SettingValue } from '../../components/cells';
import { DataTable, textColumn, type Column } from '../../components/DataTable';
import { nodeName, type NodeKey } from '../../sql/nodes';

export interface PlannedSetting extends NodeKey {
  key: string;
  old: string | null;
  desired: string | null;
}

const COLUMNS: Column<PlannedSetting>[] = [
  textColumn('Node', nodeName),
  textColumn('Setting', (row) => row.key),
  { label: 'Current value', cell: (row) => <SettingValue value={row.old} /> },
  { label: 'New value', kind: 'wide', cell: (row) => <SettingValue value={row.desired} /> },
];

export function Preview({ rows }: { rows: PlannedSetting[] }) {
  return <DataTable label="Dry run" columns={COLUMNS} rows={rows} pageSize={5} />;
}
