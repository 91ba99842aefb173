// Services that count their requests, on one secure replica. Started by chaos-tests/tests/console/browser.rs.
// Usage: node services.test.js URL PASSWORD

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { atParam } from '../../src/state/selection';
import { launchChromium } from '../chromium';
import { diagnoseWith } from './diagnosis';
import { publishSetting, register, startCounting } from './publisher';
import { advance, startServing, type Server } from './service';
import { button, sees, Tab, until } from './tab';

const [url = '', password = ''] = process.argv.slice(2);
const browser = await launchChromium();
after(() => browser.close());

const tab = await Tab.logIn(browser, url, 'ann', password);
const { page } = tab;
afterEach(() => tab.checkErrors());
await tab.query('ALTER HISTORY INTERVAL 1 HOUR');

/** Starts four nodes whose requests take 100 ms, and takes the samples that a rollout needs. */
async function startService(type: string): Promise<Server[]> {
  await page.goto('about:blank');
  const behavior = { version: '1.0', delayMs: 100, failuresPerPush: 0, isSteady: true };
  const servers = await Promise.all([1, 2, 3, 4].map((n) => startServing(tab, `${type}/${type}_${n}`, behavior)));
  for (let i = 0; i < 4; i++) {
    await setTimeout(300);
    await advance(tab, type, servers);
  }
  return servers;
}

async function advanceUntil(type: string, servers: Server[], id: string, state: string): Promise<void> {
  await until(`rollout ${id} is ${state}`, async () => {
    await advance(tab, type, servers);
    const [rollout] = await tab.query(`SELECT state, reason FROM inspection.rollouts WHERE change_id = ${id}`);
    assert.notEqual(rollout?.state, 'paused', String(rollout?.reason));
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
  await sees(tab.dialog, 'ROLLOUT 25%, 100% BAKE 10m EXPERIMENT', 'get a verdict after 10 minutes');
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
  const team = await tab.logInNewUser('tom', ['reader', 'CONFIG ON TYPE web']);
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

test('a program that cannot collect a table is not healthy', async () => {
  await (await register(tab, 'cart/broken')).push({}, [{ table: 'baskets', why: 'stale: the provider panicked' }]);
  await tab.go('overview');
  await sees(tab.panel('Nodes').getByRole('group', { name: 'cart' }), '0 of 1 healthy', '1 table failing');
  await tab.go('nodes?show=unhealthy');
  await sees(tab.rows('All nodes', 'cart/broken'), 'table failing', 'baskets: stale: the provider panicked');
  await tab.checkPhoneLayout();
  await tab.go('nodes/cart/broken');
  await sees(tab.panel('Summary'), 'table failing');
  assert.equal(await tab.panel('Summary').locator('.badge.good').count(), 0);
});

test("a count's link clears the typed filter", async () => {
  await (await register(tab, 'search/only')).push();
  await tab.go('nodes?sort-node-types=Nodes.asc');
  await page.getByLabel('Filter by name').fill('no such node');
  await sees(tab.panel('All nodes'), 'No node matches');
  await tab.rows('Node types', 'search').getByRole('link', { name: '1 up' }).click();
  await sees(tab.rows('All nodes'), 'search/only');
});

test('declarations are not listed as a table', async () => {
  const declared = { table_name: 'uploads', key_columns: '', counter_columns: 'done' };
  await (await startCounting(tab, 'store/first', declared)).push([{ done: 1 }]);
  await tab.go('nodes/store/first');
  await sees(tab.panel('Rows'), 'uploads · 1 row');
  assert.equal(await tab.rows('Pushed tables').count(), 1);
  await tab.go('tables');
  await sees(tab.rows('All tables'), 'uploads');
  assert.equal(await tab.rows('All tables', 'table_declarations').count(), 0);
});

test("an average across nodes is that of each node's sum, unless single rows are chosen", async () => {
  const nodes = [await register(tab, 'queue/a'), await register(tab, 'queue/b')];
  const depths = [10, 1].map((depth, id) => ({ depth, id }));
  for (const node of nodes) await node.push({ depths });
  for (let i = 0; i < 2; i++) await tab.query('CREATE SAMPLE');
  await tab.go('tables/depths');
  const legend = tab.panel('History').locator('figcaption');
  for (const [control, figure] of [
    ['Sum', '22'],
    ['Average', '11'],
    ['Single rows', '5.5'],
    ['Maximum', '10'],
    ["Each node's sum", '11'],
  ] as const) {
    await button(page, control).click();
    await sees(legend, new RegExp(`All rows${figure}$`));
  }
  await tab.checkPhoneLayout();

  for (const node of nodes) await node.push({ depths });
  await tab.query('CREATE SAMPLE');
  await tab.go('tables/depths?rate=on&key=id&aggregate=average');
  await sees(legend, /All rows0$/);
});

test('a down node can be removed, and its past page keeps its tables', async () => {
  const node = await register(tab, 'cron/gone', { ttl_ms: 500 });
  for (let i = 0; i < 2; i++) await node.push({ schedule: [{ job: 'backup' }] });
  await tab.query('CREATE SAMPLE');
  const [sample] = await tab.query('SELECT UNIX_TIMESTAMP(NOW()) + 1 AS s');
  const isLater = `SELECT 1 FROM nodes WHERE id = 'gone' AND status = 'down' AND UNIX_TIMESTAMP(NOW()) > ${String(sample?.s)}`;
  await until('the node is down', async () => (await tab.query(isLater)).length > 0);

  await tab.go('nodes/cron/gone');
  await tab.checkPhoneLayout();
  await button(page, 'Remove node').press('Enter');
  await sees(tab.dialog, "DROP NODE 'cron/gone'");
  await tab.confirm('Remove node');
  await sees(tab.panel('Summary'), 'This node was removed');
  // The button is gone, so its card has the focus.
  await tab.panel('Summary').and(page.locator(':focus')).waitFor();

  await tab.go(`nodes/cron/gone?at=${atParam(Number(sample?.s) * 1000)}`);
  await sees(tab.rows('Pushed tables'), 'schedule');
  await sees(tab.rows('Rows'), 'backup');
});

test('a change that was rolled back says so, and a diagnosis does not offer it again', async (context) => {
  const servers = await startService('auth');
  const id = await start("SET CONFIG auth delay_ms = '900'");
  await advance(tab, 'auth', servers);
  const rollback = await start(`ROLLBACK CHANGE ${id}`);
  await advance(tab, 'auth', servers);

  await tab.go(`configuration?change=${id}`);
  await sees(tab.panel(`Change ${id}`), '4 rolled back', `Change ${id}: rolled back.`);
  await sees(tab.rows('Rollouts', "'900'"), 'rolled back', 'was 4 of 4');
  assert.equal(await button(tab.panel(`Change ${id}`), 'Roll back').count(), 0);
  await tab.checkPhoneLayout();
  await button(tab.rows('Rollouts', `ROLLBACK CHANGE ${id}`), 'Undo rollback').click();
  await sees(tab.dialog, `the value of change ${id} again`);
  await tab.confirm('Cancel');

  const steps = [id, rollback].map((change_id) => ({
    text: 'Undo it.',
    sql: `ROLLBACK CHANGE ${change_id}`,
    action: { type: 'rollback_change', change_id },
  }));
  context.after(await diagnoseWith(tab, 'auth/auth_1', steps));
  await tab.go('incident?nodes=auth');
  await sees(tab.panel('Diagnosis'), `Change ${id} is already rolled back`, `Change ${rollback} is itself a rollback`);
  assert.equal(await button(tab.panel('Diagnosis'), 'Roll back').count(), 0);
});

test('the dry run says that nothing can test a rollout, and arrow keys add no guard rule', async () => {
  const setting = { key: 'mode', value: 'a', default_value: 'a', description: '' };
  for (const id of ['a', 'b']) await publishSetting(tab, `plain/${id}`, setting);
  for (let i = 0; i < 3; i++) await tab.query('CREATE SAMPLE');
  await tab.go('configuration?nodes=plain&key=mode');
  const form = tab.panel('Change a setting');
  await form.getByRole('combobox', { name: 'Rollout' }).selectOption('guarded');
  await page.getByLabel('New value').fill('b');
  await button(page, 'Dry run').click();
  await sees(form.getByRole('status'), 'The guard cannot test this rollout');

  const rules = form.getByRole('combobox', { name: 'Guard rules' });
  await sees(rules, 'node_down');
  for (let i = 0; i < 3; i++) await rules.press('ArrowDown');
  const third = await rules.getByRole('option').nth(3).innerText();
  assert.equal(await button(form, /^Remove /).count(), 0);
  await tab.checkPhoneLayout();
  await rules.press('Enter');
  assert.deepEqual(await button(form, /^Remove /).allInnerTexts(), [`${third} ×`]);
  await button(page, 'Dry run').click();
  await sees(form.getByRole('status'), 'a harmful change is rolled back');
});

test('disabling a rule says which rollout it pauses', async () => {
  await startService('feed');
  await tab.query(`CREATE RULE feed_late SEVERITY WARNING AS ${NO_ROWS}`);
  const id = await start("SET CONFIG feed delay_ms = '90' ROLLOUT 1, 100% BAKE 1h GUARD feed_late");
  await tab.go('rules/feed_late');
  await button(page, 'Disable').click();
  await sees(tab.dialog, `This rule guards rollout ${id}, which pauses without it.`);
  await tab.confirm('Cancel');
});

test("a service's page compares versions up to the last push, and lists its changes", async () => {
  await page.goto('about:blank');
  const old = await startServing(tab, 'shop/old', { version: '1.0', delayMs: 20, failuresPerPush: 0 });
  await tab.query('CREATE SAMPLE');
  for (let i = 0; i < 2; i++) await advance(tab, 'shop', [old]);
  await old.stop();
  const successor = await startServing(tab, 'shop/new', { version: '2.0', delayMs: 50, failuresPerPush: 100 });
  await tab.query("RECORD EVENT 'shop 2.0' KIND 'deploy' ON TYPE shop");
  await tab.query("RECORD EVENT 'of another service' KIND 'deploy' ON TYPE web");
  const id = await start("SET CONFIG shop delay_ms = '50'");
  for (let i = 0; i < 2; i++) await advance(tab, 'shop', [successor]);
  await successor.serve();

  await tab.go('nodes/shop/new');
  await page.getByRole('link', { name: 'Type shop' }).press('Enter');
  await sees(tab.panel('Summary'), '1 of 1 healthy', '2.0', '1 removed');
  const versions = tab.rows('Requests by version');
  await sees(versions, '2.0');
  assert.deepEqual(await versions.allInnerTexts(), ['2.0\t1\t3,000\t300\t10%\t50 ms', '1.0\t1\t2,000\t0\t0%\t20 ms']);
  await sees(tab.panel('Failures').locator('figcaption'), '1.00%', '2.010%');
  await sees(tab.panel('Latency').locator('figcaption'), '1.020 ms', '2.050 ms');
  await sees(tab.panel('Requests').locator('figcaption'), /1\.0[\d,.]+2\.0[\d,.]+$/);

  await sees(tab.rows('What changed'), 'version 2.0 replaces 1.0', 'deploy: shop 2.0', `Change ${id}`);
  assert.equal(await tab.rows('What changed', 'another service').count(), 0);
  await sees(tab.rows('Rollouts'), "SET CONFIG shop delay_ms = '50'");
  assert.equal(await tab.rows('Rollouts').count(), 1);
  await sees(tab.panel('Proxies'), 'No proxy publishes its backends');
  await tab.checkAccessibility();
  await tab.checkPhoneLayout();

  await successor.serve();
  await sees(versions.first(), '4,000');

  await tab.query('ALTER HISTORY OFF');
  await sees(tab.panel('Requests by version'), /From [\d :-]+ to \d/, /2\.012,000200/);
  await tab.query('ALTER HISTORY ON');
});

test("a service's page has its verdicts, and its proxies even if their renderer has stopped", async () => {
  const route = (service: string, address: string) => ({ service, address });
  const [running, stopped] = [await register(tab, 'render/lb1'), await register(tab, 'render/lb2')];
  await running.push({
    routes: [route('web', '10.0.0.2:80'), route('web', '10.0.0.1:80'), route('api', '10.0.0.9:80')],
  });
  for (let i = 0; i < 2; i++) await stopped.push({ routes: [route('web', '10.0.0.3:80')] });
  await stopped.stop();

  await tab.go('nodes?sort-node-types=Type.desc');
  await tab.panel('Node types').getByRole('link', { name: 'web', exact: true }).click();
  await page.reload();
  await sees(tab.rows('Rollouts'), 'completed', 'Verdict: better');
  await sees(tab.rows('Proxies', 'render/lb1'), /up210.0.0.1:80, 10.0.0.2:80\d/);
  await sees(tab.rows('Proxies', 'render/lb2'), 'stopped', '10.0.0.3:80');
  await tab.checkPhoneLayout();

  await tab.go('nodes/render');
  await sees(tab.panel('Requests by version'), 'No table of this type names its counters');
  await sees(tab.panel('Proxies'), 'No proxy routes to this service');
});
