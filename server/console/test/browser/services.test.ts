// Services that count their requests, on one secure replica. Started by chaos-tests/tests/console/browser.rs.
// Usage: node services.test.js URL PASSWORD

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { launchChromium } from '../chromium';
import { register, startCounting } from './publisher';
import { advance, startServing, type Server } from './service';
import { button, sees, Tab, until } from './tab';

const [url = '', password = ''] = process.argv.slice(2);
const browser = await launchChromium();
after(() => browser.close());

const tab = await Tab.logIn(browser, url, 'ann', password);
const { page } = tab;
afterEach(() => tab.checkErrors());
await tab.query('ALTER HISTORY INTERVAL 1 HOUR');

async function logInWith(user: string, grants: string[]): Promise<Tab> {
  await tab.query(`CREATE USER ${user} IDENTIFIED BY '${password}'`);
  for (const grant of grants) await tab.query(`GRANT ${grant} TO ${user}`);
  return Tab.logIn(browser, url, user, password);
}

/** Starts four nodes whose requests take 100 ms, and takes the samples that a rollout needs. */
async function startService(type: string): Promise<Server[]> {
  await page.goto('about:blank');
  const behavior = { version: '1.0', delayMs: 100, failuresPerPush: 0 };
  const servers = await Promise.all([1, 2, 3, 4].map((n) => startServing(tab, `${type}/${type}_${n}`, behavior)));
  for (let i = 0; i < 4; i++) await advance(tab, type, servers);
  return servers;
}

async function advanceUntil(type: string, servers: Server[], id: string, state: string): Promise<void> {
  await until(`rollout ${id} is ${state}`, async () => {
    await advance(tab, type, servers);
    const [rollout] = await tab.query(`SELECT state FROM inspection.rollouts WHERE change_id = ${id}`);
    return rollout?.state === state;
  });
}

const start = async (statement: string) => String((await tab.query(statement))[0]?.change_id);

test('an experiment shows its verdict and its effects, and is resumed without force', async () => {
  const servers = await startService('web');
  const id = await start("SET CONFIG web delay_ms = '60' ROLLOUT 50%, 100% BAKE 1s EXPERIMENT");
  await advanceUntil('web', servers, id, 'experiment');

  await tab.go(`configuration?change=${id}`);
  const rollout = tab.panel(`Rollout ${id}`);
  await sees(rollout.locator('.notice.warning'), 'Stage 1 of 2: experiment.', 'until you resume');
  await sees(rollout, 'Verdict: better');
  const time = tab.rows('Effects', 'Time per request');
  await sees(time, 'better', '−40%', /95% interval: −[\d.]+ to −[\d.]+%/, '100 ms → 60 ms', '2 changed, 2 unchanged');
  await sees(tab.rows('Effects', 'Failed requests'), 'no evidence', '0% → 0%');
  await sees(tab.rows('Rollouts', 'EXPERIMENT'), 'Verdict: better');
  assert.deepEqual(await rollout.locator('.buttons button').allInnerTexts(), ['Resume', 'Stop', 'Roll back']);
  assert.equal(await tab.panel('Latency by stage').count(), 0);
  await tab.checkAccessibility();
  await tab.checkPhoneLayout();

  await button(rollout, 'Resume').press('Enter');
  await sees(tab.dialog.locator('pre'), new RegExp(`^RESUME CHANGE ${id}$`));
  await tab.confirm('Resume');
  await advanceUntil('web', servers, id, 'completed');
  await sees(rollout, 'Stage 2 of 2: completed.', 'Verdict: better');
});

test('the form starts an experiment without a guard rule', async () => {
  await startService('api');
  await tab.go('configuration?nodes=api&key=delay_ms');
  const form = tab.panel('Change a setting');
  await form.getByRole('combobox', { name: 'Rollout' }).selectOption('experiment');
  await sees(form, 'Optional for databases, and for programs whose counters have roles');
  await page.getByLabel('New value').fill('90');
  await button(page, 'Dry run').click();
  await button(page, 'Apply to 4 nodes').click();
  await sees(tab.dialog, 'ROLLOUT 25%, 100% BAKE 10m EXPERIMENT');
  await tab.confirm('Apply change');
  const rollout = tab.panel(/^Rollout \d+$/);
  await sees(rollout, 'Stage 1 of 2: applying');
  await sees(tab.panel('Effects'), 'No effect has been measured');
  await button(rollout, 'Roll back').click();
  await tab.confirm('Roll back');
});

const NO_ROWS = 'SELECT node_type, id AS node_id, NULL AS item, 1 AS value, 0 AS reference FROM nodes WHERE FALSE';

test("a team edits its type's rule, which keeps its type, and no other rule", async () => {
  for (const type of ['web', 'api']) {
    await tab.query(`CREATE RULE ${type}_slow ON TYPE '${type}' SEVERITY INFO AS ${NO_ROWS}`);
  }
  const team = await logInWith('tom', ['reader', 'CONFIG ON TYPE web']);
  await team.go('rules/web_slow');
  await sees(team.rows('Status'), 'on web');
  await team.page.getByLabel('Hint').fill('Ask Tom');
  await button(team.page, 'Save').click();
  await team.confirm('Save rule');
  await button(team.page, 'Disable').click();
  await team.confirm('Disable');
  assert.deepEqual(await tab.query("SELECT on_type, hint, enabled FROM inspection.rules WHERE name = 'web_slow'"), [
    { on_type: 'web', hint: 'Ask Tom', enabled: false },
  ]);

  for (const rule of ['api_slow', 'node_down']) {
    await team.go(`rules/${rule}`);
    await sees(team.rows('Status'), rule);
    assert.equal(await button(team.page, 'Disable').isDisabled(), true, rule);
  }
  team.checkErrors(/status of 403/);
  await team.page.context().close();
});

test("an event of a type is on its nodes' pages, and on no others", async () => {
  for (const type of ['mail', 'other']) await (await register(tab, `${type}/first`)).push();
  await tab.query('CREATE SAMPLE');
  await tab.query("RECORD EVENT 'mail 2.0' KIND 'deploy' ON TYPE mail");
  await tab.query("RECORD EVENT 'maintenance' KIND 'deploy'");
  await tab.query('CREATE SAMPLE');
  await tab.go('nodes/mail/first?tab=health');
  await sees(tab.rows('Events', 'mail 2.0'), 'on all mail nodes');
  await tab.go('nodes/other/first?tab=health');
  await sees(tab.rows('Events'), 'maintenance');
  assert.equal(await tab.rows('Events', 'mail 2.0').count(), 0);
});

test('the rate of a node that pushes rarely has no gap, and ends at the latest sample', async () => {
  await page.goto('about:blank');
  const declared = { table_name: 'jobs', key_columns: '', counter_columns: 'done' };
  const worker = await startCounting(tab, 'batch/rare', declared);
  await worker.push([{ done: 0 }]);
  await tab.query('CREATE SAMPLE');
  await tab.query('CREATE SAMPLE');
  await worker.push([{ done: 10 }]);
  await tab.query('CREATE SAMPLE');
  await tab.query('CREATE SAMPLE');
  await worker.push([{ done: 1e12 }]);

  const charted = page.waitForRequest((request) => Boolean(request.postData()?.includes('AS drawn')));
  await tab.go('tables/jobs');
  await sees(tab.panel('History').locator('figcaption'), /All rows[\d.]+$/);
  const { sql } = (await charted).postDataJSON() as { sql: string };
  const rates = (await tab.query(`${sql} ORDER BY bucket DESC LIMIT 3`)).map((row) => Number(row.value));
  assert.equal(rates.length, 3);
  assert.ok(
    rates.every((rate) => rate > 0 && rate < 1e6),
    String(rates),
  );
});
