// Replaces the server's diagnosis, to test next steps that only a real incident would have.

import type { Tab } from './tab';

/** Answers diagnose() with one incident that has these steps. Returns the function that ends this. */
export async function diagnoseWith({ page }: Tab, node: string, next_steps: object[]): Promise<() => Promise<void>> {
  const time = '2020-01-01T00:00:00Z';
  const details = JSON.stringify({
    ...{ kind: 'slow', severity: 'warning', node, summary: 'Slow', statement: null, db_time_s: null },
    ...{ started_at: time, last_seen: time, next_steps, chain: [], effects: [], changes: [] },
    ...{ details: [], ruled_out: [], not_checked: [] },
  });
  const json = { rows: [{ status: 'incident', details }], warnings: [], elapsed_us: 0 };
  await page.route('**/v1/query', (route) =>
    route.request().postData()?.includes('diagnose(') ? route.fulfill({ json }) : route.continue(),
  );
  return () => page.unrouteAll({ behavior: 'wait' });
}
