// The console after the first database was added. Started by chaos-tests/tests/operations/getting_started.rs.
// Usage: [UNUM_PASSWORD=…] node first-database.test.js URL [USER]

import { after, test } from 'node:test';
import { launchChromium } from '../chromium';
import { sees, Tab } from './tab';

const [url = '', user] = process.argv.slice(2);
const browser = await launchChromium();
after(() => browser.close());

test('the PostgreSQL server has a page with its sessions', async () => {
  const tab = await Tab.open(browser, url);
  if (user) await tab.submitLogin(user, process.env.UNUM_PASSWORD ?? '');
  await tab.go('nodes');
  await tab.main.locator('a[href^="#/nodes/postgres/"]').first().click();
  await sees(tab.main, /sessions/i);
  await tab.main.locator('canvas').first().waitFor();
});
