// The result of a DRY RUN.

import type { Numeric } from '../../api/query';
import { SettingValue } from '../../components/cells';
import { DataTable, textColumn, type Column } from '../../components/DataTable';
import { nodeName, type NodeKey } from '../../sql/nodes';

export interface ChangedSetting extends NodeKey {
  key: string;
  old: string | null;
  desired: string | null;
}

export interface PlannedSetting extends ChangedSetting {
  stage: Numeric;
  persisted: string | null;
  desired_with_unit: string | null;
  pending_edits: string | null;
  verified: boolean | null;
}

const COLUMNS: Column<PlannedSetting>[] = [
  textColumn('Node', nodeName),
  textColumn('Setting', (row) => row.key),
  { label: 'Current value', cell: (row) => <SettingValue value={row.old} /> },
  { label: 'New value', kind: 'wide', cell: (row) => <SettingValue value={row.desired_with_unit ?? row.desired} /> },
];

/** Each is shown only if some row has a value. */
const OPTIONAL: Column<PlannedSetting>[] = [
  textColumn('Stage', (row) => row.stage?.toString() ?? null),
  textColumn('Persisted value', (row) => row.persisted),
  textColumn('Pending edits', (row) => row.pending_edits),
  textColumn('Verified', (row) => (row.verified ? 'yes' : null)),
];

export function Preview({ rows }: { rows: PlannedSetting[] }) {
  const filled = OPTIONAL.filter((column) => rows.some((row) => column.cell(row) !== null));
  return <DataTable label="Dry run" columns={[...COLUMNS, ...filled]} rows={rows} pageSize={5} />;
}
