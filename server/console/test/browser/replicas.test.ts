// Sessions and outages on three secure replicas. Started by chaos-tests/tests/console/browser.rs.
// Usage: node replicas.test.js PASSWORD URL=PID...

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { launchChromium } from '../chromium';
import { button, sees, Tab } from './tab';

const [password = '', ...members] = process.argv.slice(2);
const replicas = members.map((member) => member.split('=')).map(([url = '', pid]) => ({ url, pid: Number(pid) }));
const browser = await launchChromium();
after(() => browser.close());

const logIn = (index: number) => Tab.logIn(browser, replicas[index]?.url ?? '', 'ann', password);

test('a logout ends the session on another replica', async () => {
  const first = await logIn(0);
  // A copy of the cookie outlives the logout, so only the replica can refuse it.
  const second = await Tab.open(browser, replicas[1]?.url ?? '');
  await second.page.context().addCookies(await first.page.context().cookies());
  await second.page.reload();
  await button(second.page, 'Log out ann').waitFor();

  await button(first.page, 'Log out ann').click();
  await button(first.page, 'Log in').waitFor();
  await sees(second.main, 'Your session has ended');
  for (const each of [first, second]) {
    each.checkErrors(/status of 401/);
    await each.page.context().close();
  }
});

test('without a quorum, no replica looks healthy, and the panel names those to restart', async () => {
  const probe = await logIn(0);
  const [follower] = await probe.query("SELECT id FROM replicas WHERE role = 'follower' LIMIT 1");
  await probe.page.context().close();
  const survivor = Number(follower?.id) - 1;
  const tab = await logIn(survivor);
  const panel = tab.panel('Unum replicas');
  await panel.locator('.badge.good').nth(2).waitFor();

  const killed = [0, 1, 2].filter((index) => index !== survivor);
  for (const index of killed) process.kill(replicas[index]?.pid ?? NaN, 'SIGKILL');
  const assertOutage = async () => {
    await sees(panel, `Replica ${survivor + 1} has no quorum`, ...killed.map((index) => `replica ${index + 1} (`));
    await sees(tab.rows('Unum replicas').nth(survivor), 'no quorum');
    for (const index of killed) await sees(tab.rows('Unum replicas').nth(index), /unknown|unreachable/);
    assert.doesNotMatch(await panel.locator('tbody').innerText(), /\bup\b|leader|follower/);
  };
  await assertOutage();

  // The alarm's duration shows that the panel is refreshed, while the time of its data stays.
  const stale = panel.getByText(/^Stale since/);
  const since = await stale.innerText();
  const alarm = panel.getByText(/no leader for \d+ s/);
  await alarm.filter({ hasNotText: await alarm.innerText() }).waitFor();
  assert.equal(await stale.innerText(), since);
  await tab.checkAccessibility();
  await tab.checkPhoneLayout();

  // The panel answers while the other queries of a page that was just opened still hang.
  await tab.page.getByRole('link', { name: 'Rules', exact: true }).click();
  await tab.page.getByRole('link', { name: 'Overview', exact: true }).click();
  await assertOutage();
  await sees(tab.panel('Findings'), 'Waiting for the cluster');
  tab.checkErrors(/status of 50[34]/);
});
