// Programs that speak the publisher protocol (docs/reference/PROTOCOL.md) with a tab's session.

import type { Tab } from './tab';

/** Longer than the tests, so that the node stays up without pushing. */
const TTL_MS = 3_600_000;

type Row = Record<string, string | number | boolean>;

/** The rows of each table. The first row gives the columns and their types. `like` does so for an empty table. */
type Tables = Record<string, Row[] | { like: Row }>;

function dataType(value: Row[string]): string {
  if (typeof value === 'boolean') return 'DATA_TYPE_BOOL';
  if (typeof value === 'string') return 'DATA_TYPE_TEXT';
  return Number.isInteger(value) ? 'DATA_TYPE_INT64' : 'DATA_TYPE_FLOAT64';
}

function snapshot([name, table]: [string, Tables[string]]) {
  const rows = Array.isArray(table) ? table : [];
  const first = Array.isArray(table) ? table[0] : table.like;
  const columns = Object.entries(first ?? {}).map(([column, value]) => ({
    name: column,
    data_type: dataType(value),
  }));
  return { schema: { name, columns }, rows: rows.map((row) => Object.values(row)), collected_at_us: Date.now() * 1000 };
}

interface Description {
  version?: string;
  labels?: object;
  ttl_ms?: number;
}

export async function register(tab: Tab, name: string, description: Description = {}) {
  const [node_type, id] = name.split('/');
  const node = { node_type, id };
  const { epoch } = (await tab.post('ingest/register', { node, instance: { id } })) as { epoch: number };
  let sequence = 0;
  return {
    /** `refused` has the tables that could not be collected. */
    push: (tables: Tables = {}, refused: { table: string; why: string }[] = []) =>
      tab.post('ingest/publish', {
        node: { key: node, ttl_ms: TTL_MS, ...description },
        epoch,
        sequence: ++sequence,
        tables: Object.entries(tables).map(snapshot),
        refused,
      }),
    stop: () => tab.post('ingest/release', { node, epoch, stopped: true }),
    remove: () => tab.post('ingest/release', { node, epoch, remove: true }),
  };
}

/** Starts a process that declares the key and counters of its one table. Removing it without a last push is a crash. */
export async function startCounting(
  tab: Tab,
  name: string,
  declared: Record<'table_name' | 'key_columns' | 'counter_columns', string>,
) {
  const node = await register(tab, name);
  let isFirst = true;
  const push = async (table: Tables[string], isLast = false) => {
    const declaration = { ...declared, is_partial: false, process: name, is_first: isFirst, is_last: isLast };
    await node.push({ [declared.table_name]: table, table_declarations: [declaration] });
    isFirst = false;
  };
  return { push, remove: node.remove };
}

type Setting = Record<'key' | 'value' | 'default_value' | 'description', string>;

/** Publishes one setting, and never applies a change. Returns a function that removes the node. */
export async function publishSetting(tab: Tab, name: string, setting: Setting) {
  const node = await register(tab, name, { labels: { 'unum.settings_in_memory': 'true' } });
  await node.push({ config: [setting] });
  return node.remove;
}
