// Programs that speak the publisher protocol (docs/PROTOCOL.md) with a tab's session.

import type { Tab } from './tab';

/** Longer than the tests, so that the node stays up without pushing. */
const TTL_MS = 3_600_000;

/** The rows of each table. The first row gives the columns and their types. */
type Tables = Record<string, Record<string, string | number>[]>;

function snapshot([name, rows]: [string, Tables[string]]) {
  const columns = Object.entries(rows[0] ?? {}).map(([column, value]) => ({
    name: column,
    data_type: typeof value === 'string' ? 'DATA_TYPE_TEXT' : 'DATA_TYPE_INT64',
  }));
  return { schema: { name, columns }, rows: rows.map((row) => Object.values(row)), collected_at_us: Date.now() * 1000 };
}

export async function register(tab: Tab, name: string, description: { version?: string; labels?: object } = {}) {
  const [node_type, id] = name.split('/');
  const node = { node_type, id };
  const { epoch } = (await tab.post('ingest/register', { node, instance: { id } })) as { epoch: number };
  let sequence = 0;
  return {
    push: (tables: Tables = {}) =>
      tab.post('ingest/publish', {
        node: { key: node, ttl_ms: TTL_MS, ...description },
        epoch,
        sequence: ++sequence,
        tables: Object.entries(tables).map(snapshot),
      }),
    remove: () => tab.post('ingest/release', { node, epoch, remove: true }),
  };
}

type Setting = Record<'key' | 'value' | 'default_value' | 'description', string>;

/** Publishes one setting, and never applies a change. Returns a function that removes the node. */
export async function publishSetting(tab: Tab, name: string, setting: Setting) {
  const node = await register(tab, name, { labels: { 'unum.settings_in_memory': 'true' } });
  await node.push({ config: [setting] });
  return node.remove;
}
