// A session on a replica whose clock the test moves. Started by chaos-tests/tests/console/browser.rs.
// Usage: node expiry.test.js URL PASSWORD CLOCK_FILE

import assert from 'node:assert/strict';
import { renameSync, writeFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { launchChromium } from '../chromium';
import { button, sees, Tab, until } from './tab';

const [url = '', password = '', clockFile = ''] = process.argv.slice(2);
const browser = await launchChromium();
after(() => browser.close());

/** The browser's clock stays, so it keeps sending its cookie, and only the replica can refuse it. */
function setReplicaClock(minutes: number): void {
  writeFileSync(`${clockFile}.new`, `+${minutes}m\n`);
  renameSync(`${clockFile}.new`, clockFile);
}

test('a session in use outlasts its 15 minutes, and an expired one hides its data until a new login', async () => {
  const tab = await Tab.logIn(browser, url, 'ann', password);
  const token = async () => (await tab.page.context().cookies())[0]?.value;
  for (const minutes of [10, 20]) {
    const old = await token();
    setReplicaClock(minutes);
    await until('the session is renewed', async () => (await token()) !== old);
    await button(tab.page, 'Log out ann').waitFor();
  }

  setReplicaClock(60);
  await sees(tab.main, 'Your session has ended');
  assert.equal(await tab.panel('Unum replicas').count(), 0);

  await tab.submitLogin('ann', password);
  await tab.panel('Unum replicas').locator('.badge.good').waitFor();
  tab.checkErrors(/status of 401/);
});
