// A new replica without authentication, agents or history. Started by chaos-tests/tests/console/browser.rs.
// Usage: node empty.test.js URL

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { launchChromium } from '../chromium';
import { button, sees, Tab } from './tab';

const browser = await launchChromium();
after(() => browser.close());
const tab = await Tab.open(browser, process.argv[2] ?? '');

test('tables that no node has pushed are empty states, not errors', async () => {
  await tab.query('CREATE SAMPLE');
  await tab.query('CREATE SAMPLE');
  await tab.page.reload();
  const paths = [
    'overview',
    'nodes',
    'nodes/unum/unum_1',
    'nodes/no/such',
    'nodes/unum',
    'nodes/no_such',
    'tables',
    'tables/node_info',
    'tables/no_such',
    'statements',
    'configuration',
    'sql',
    'reports',
    'rules',
    'statements/%E0%',
    'incident',
  ];
  for (const path of paths) {
    for (const search of ['', '?at=2001-01-01T00:00:00Z']) {
      await tab.go(path + search);
      assert.deepEqual(await tab.page.getByRole('alert').allInnerTexts(), [], path + search);
    }
  }
  await tab.go('overview');
  await sees(tab.panel('Add a database'), 'unum database add postgres://');
  await sees(tab.panel('Nodes'), '1 of 1 healthy', 'unum_1');
  await tab.go('nodes');
  await sees(tab.rows('All nodes'), 'unum/unum_1');
  await tab.go('configuration');
  await sees(tab.panel('Service settings'), 'No program has declared settings');
  await tab.go('statements');
  await sees(tab.panel('Blocking tree'), 'No database has reported lock waits');
  await sees(tab.panel('Top statements'), 'No database has published statement statistics');
  await tab.go('nodes?at=2001-01-01T00:00:00Z');
  await sees(tab.panel('All nodes'), 'too few history samples. History starts at');
  tab.checkErrors();
});

test('without authentication there is no login, and changes are enabled', async () => {
  await tab.go('configuration?nodes=unum&key=sql.result_rows_max');
  assert.equal(await button(tab.page, /^Log out/).count(), 0);
  await tab.page.getByLabel('New value').fill('many');
  await button(tab.page, 'Dry run').click();
  await sees(tab.page.getByRole('alert'), 'sql.result_rows_max');
  tab.checkErrors(/status of 40[09]/);
});

test('a banner shows the pace while it is above 1', async (context) => {
  const banner = tab.page.getByRole('status').filter({ hasText: 'overloaded' });
  await tab.go('nodes');
  assert.equal(await banner.count(), 0);
  context.after(() => tab.page.unrouteAll({ behavior: 'wait' }));
  await tab.page.route('**/v1/query', (route) =>
    route.continue({ postData: route.request().postData()?.replace(', factor FROM', ', factor * 2.5 AS factor FROM') }),
  );
  await sees(banner, '2.5 times as long');
  await tab.checkAccessibility();
  await tab.go('nodes?at=2001-01-01T00:00:00Z');
  assert.equal(await banner.count(), 0);
  tab.checkErrors();
});
