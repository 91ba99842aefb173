// A program with settings in memory, which speaks the publisher protocol (docs/PROTOCOL.md) with a tab's session.

import type { Tab } from './tab';

/** Longer than the tests, so that the node stays up without pushing. */
const TTL_MS = 3_600_000;

const COLUMNS = ['key', 'value', 'default_value', 'description'] as const;

/** Publishes one setting, and never applies a change. Returns a function that removes the node. */
export async function publishSetting(tab: Tab, name: string, setting: Record<(typeof COLUMNS)[number], string>) {
  const [node_type, id] = name.split('/');
  const node = { node_type, id };
  const { epoch } = (await tab.post('ingest/register', { node, instance: { id } })) as { epoch: number };
  const config = {
    schema: { name: 'config', columns: COLUMNS.map((column) => ({ name: column, data_type: 'DATA_TYPE_TEXT' })) },
    rows: [COLUMNS.map((column) => setting[column])],
    collected_at_us: Date.now() * 1000,
  };
  await tab.post('ingest/publish', {
    node: { key: node, ttl_ms: TTL_MS, labels: { 'unum.settings_in_memory': 'true' } },
    epoch,
    sequence: 1,
    tables: [config],
  });
  return () => tab.post('ingest/release', { node, epoch, remove: true });
}
