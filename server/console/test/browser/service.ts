// The nodes of a service whose counters have roles, and which apply their one setting, `delay_ms`.

import { sql } from '../../src/sql/template';
import { register } from './publisher';
import type { Tab } from './tab';

const REQUESTS_PER_PUSH = 1000;

const DECLARATION = {
  table_name: 'http',
  key_columns: 'route',
  counter_columns: 'served,errors,busy_s',
  requests_column: 'served',
  failures_column: 'errors',
  seconds_column: 'busy_s',
};

export interface Behavior {
  version: string;
  /** The time of each request, until the setting changes. */
  delayMs: number;
  failuresPerPush: number;
  /** Serves a request each millisecond, however often it pushes. Otherwise, a slow test looks like lost traffic. */
  isSteady?: boolean;
}

export async function startServing(tab: Tab, name: string, behavior: Behavior) {
  const { version, failuresPerPush, isSteady } = behavior;
  const [node_type = '', id = ''] = name.split('/');
  const node = await register(tab, name, { version, labels: { 'unum.settings_in_memory': 'true' } });
  let { delayMs } = behavior;
  // A fraction makes the column a DOUBLE, and this one is too small to show.
  const counters = { route: '/', served: 0, errors: 0, busy_s: 1e-9 };
  let isFirst = true;
  let servedAt = Date.now();

  const push = async (isLast = false) => {
    const declaration = { ...DECLARATION, is_partial: false, process: name, is_first: isFirst, is_last: isLast };
    const config = [{ key: 'delay_ms', value: String(delayMs) }];
    await node.push({ http: [counters], config, table_declarations: [declaration] });
    isFirst = false;
  };
  await push();

  return {
    id,
    async serve() {
      const now = Date.now();
      const requests = isSteady ? now - servedAt : REQUESTS_PER_PUSH;
      servedAt = now;
      counters.served += requests;
      counters.errors += failuresPerPush;
      counters.busy_s += (requests * delayMs) / 1000;
      await push();
    },
    async apply(change: number, value: string) {
      delayMs = Number(value);
      await push();
      const report = { change, key: 'delay_ms', outcome: 'CONFIG_OUTCOME_APPLIED', attempt: 1 };
      await tab.post('config/report', { node: { node_type, id }, reports: [report] });
    },
    async stop() {
      await push(true);
      await node.remove();
    },
  };
}

export type Server = Awaited<ReturnType<typeof startServing>>;

/** Lets the nodes of a type apply their pending settings and serve, and takes a sample. */
export async function advance(tab: Tab, type: string, servers: Server[]): Promise<void> {
  const pending = await tab.query(
    sql`SELECT change_id, node_id, desired FROM config_change_nodes WHERE node_type = ${type} AND state = 'pending'`
      .text,
  );
  for (const { change_id, node_id, desired } of pending) {
    await servers.find(({ id }) => id === node_id)?.apply(Number(change_id), String(desired));
  }

  await Promise.all(servers.map((server) => server.serve()));
  await tab.query('CREATE SAMPLE');
}
