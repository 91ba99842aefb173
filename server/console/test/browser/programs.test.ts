// A cluster with only programs that are no databases. chaos-tests/tests/console/browser/programs.rs lists their tables.
// Usage: node programs.test.js URL PASSWORD HOSTILE_TEXT

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { formatNumber } from '../../src/lib/format';
import { seriesValues } from '../../src/sql/measure';
import { sql } from '../../src/sql/template';
import { atParam } from '../../src/state/selection';
import { launchChromium } from '../chromium';
import { diagnoseWith } from './diagnosis';
import { publishSetting, register, startCounting } from './publisher';
import { button, sees, Tab, until } from './tab';

const [url = '', password = '', hostile = ''] = process.argv.slice(2);
const browser = await launchChromium();
after(() => browser.close());

const logIn = (user: string) => Tab.logIn(browser, url, user, password);

const tab = await logIn('ann');
const { page } = tab;
afterEach(() => tab.checkErrors());

const titles = () => tab.main.getByRole('heading', { level: 2 }).allInnerTexts();
const link = (name: string) => tab.main.getByRole('link', { name, exact: true });

test('the overview shows the tables instead of database load', async () => {
  await tab.go('overview');
  await sees(tab.rows('Custom tables', 'jobs'), 'stale', hostile);
  await tab.panel('Add a database').waitFor();
  const shown = await titles();
  assert.deepEqual([shown[0], shown[1], shown.at(-1)], ['Findings', 'Custom tables', 'Add a database']);
  assert.equal(await tab.panel('Database load').count(), 0);
});

test('the list has the nodes, rows and freshness of every table', async () => {
  await tab.go('tables');
  await sees(tab.rows('All tables', 'queues'), /^queuesup2251/);
  await sees(tab.rows('All tables', 'idle'), /^idleup10/);
  await sees(tab.rows('All tables', 'jobs'), /^jobsstale11/, hostile);
  await sees(tab.rows('All tables', 'broken'), 'failing', 'the provider panicked');
  await sees(tab.rows('All tables', 'node_info'), 'built-in');
  await tab.checkAccessibility();
  await tab.checkPhoneLayout();
  await page.getByLabel('Filter tables').fill('QUEUE');
  await sees(tab.panel('All tables'), /1 of \d+ tables/);
});

test('sorting and filtering cover the rows beyond the limit', async () => {
  await link('queues').click();
  await sees(tab.panel('Rows'), '200 of 251 rows', 'Only the first 200 rows were read');
  await sees(tab.rows('Rows').first(), 'web/web_1', '18446744073709551615', 'cafe');
  await sees(tab.rows('Nodes', 'web/web_2'), 'up');
  await button(tab.panel('Rows'), 'order').click();
  await sees(tab.rows('Rows').first(), hostile, '18446744073709551366');
  assert.equal(await tab.main.locator('img, script').count(), 0);
  await tab.checkPhoneLayout();
  await page.getByLabel('Filter rows').fill(hostile.toUpperCase());
  await sees(tab.panel('Rows'), '125 of 251 rows');
  await page.getByLabel('Filter rows').fill('web_2');
  await sees(tab.panel('Rows'), '· 1 of 251 rows');
});

test("a program's page charts a column by series and over all rows", async () => {
  await tab.panel('Nodes').getByRole('link', { name: 'web/web_1' }).click();
  const legend = tab.panel('History').locator('figcaption');
  await sees(legend, 'mail15,500', `${hostile}15,625`);
  await tab.checkAccessibility();
  await tab.checkPhoneLayout();
  await button(page, 'Remove key').click();
  await sees(legend, 'All rows31,125');
  await button(page, 'Maximum').click();
  await sees(legend, 'All rows249');
  await page.getByLabel('Column', { exact: true }).selectOption('sample_id');
  await page.reload();
  await sees(legend, 'All rows1,000');
});

test('a stale table shows its cause, and its line ends', async () => {
  await link('jobs').click();
  await sees(tab.panel('Rows').locator('.notice'), 'stale', 'last received', hostile);
  await sees(tab.panel('Summary'), 'cannot push 2 tables');
  await link('This table on all nodes').click();
  await sees(tab.rows('Rows').locator('.badge'), 'stale');

  const [samples] = await tab.query(
    'SELECT MAX(sample_id) AS id, UNIX_TIMESTAMP(MAX(sampled_at)) AS s FROM information_schema.history_samples',
  );
  const range = { first: sql`1`, last: sql`${Number(samples?.id)}`, step: sql`1` };
  const choice = { column: 'value', by: [], isRate: false, key: [], startsAtZero: false, labels: [] };
  for (const nodes of ['web/web_1', '']) {
    const query = seriesValues({ ...choice, table: 'jobs', columns: [], nodes, aggregate: 'sum', range }, []);
    const values = (await tab.query(`${query.text} ORDER BY bucket`)).map((row) => row.value);
    assert.deepEqual([values[0], values.at(-1)], [7, null]);
  }

  await tab.go(`tables/jobs?at=${atParam(Number(samples?.s) * 1000)}`);
  await sees(tab.main, 'Viewing the past');
  await sees(tab.rows('Rows').locator('.badge'), 'stale');
});

test('tables without rows, with 512 columns or with an invalid name have pages', async () => {
  const texts = {
    idle: 'This table has no rows',
    'wide&filter=9511&sort-rows=c511.desc': '9511',
    broken: 'the provider panicked',
    [encodeURIComponent(`\`${hostile}`)]: 'This table does not exist',
  };
  for (const [table, text] of Object.entries(texts)) {
    await tab.go(`nodes/web/web_1?tab=pushed&table=${table}`);
    await sees(tab.panel('Rows'), text);
    await tab.settled();
    assert.deepEqual(await page.getByRole('alert').allInnerTexts(), [], table);
  }
});

test('a program has no database panels and no internal labels', async () => {
  // A link to a tab that this node lacks opens its tables.
  await tab.go('nodes/web/web_2?tab=sessions');
  await sees(tab.panel('Rows'), 'queues · 1 row');
  const tabs = page.getByRole('navigation', { name: 'Sections' }).getByRole('link');
  assert.deepEqual(await tabs.allInnerTexts(), ['Tables', 'Health', 'Settings']);
  await link('Health').click();
  await sees(tab.panel('Process memory'), '64 MiB');
  assert.deepEqual(await titles(), ['Summary', 'Findings', 'Process CPU', 'Process memory']);
  for (const [path, panel] of [
    ['nodes/web/web_2', 'Summary'],
    ['nodes', 'All nodes'],
  ] as const) {
    await tab.go(path);
    await sees(tab.panel(panel), 'zone=east');
    assert.doesNotMatch(await tab.main.innerText(), /push_keys/);
  }
});

const greeting = { key: 'greeting', value: 'hello', default_value: 'hello', description: hostile };
const field = (name: string) => tab.panel('Change a setting').getByRole('combobox', { name });

test('a service without nodes gets a value, which can be rolled back', async () => {
  const remove = await publishSetting(tab, 'batch/batch_1', greeting);
  await remove();
  await tab.go('configuration');
  const setting = tab.rows('Service settings', 'batch');
  await sees(setting, hostile, 'not set', 'hello', 'no nodes');
  await setting.getByRole('link', { name: 'Change' }).click();
  await field('Rollout').and(page.locator(':disabled')).waitFor();
  await page.locator('datalist option[value=greeting]').waitFor({ state: 'attached' });
  await page.getByLabel('New value').fill(hostile);
  await button(page, 'Dry run').click();
  await button(page, 'Apply to the service batch').click();
  await tab.confirm('Apply change');
  await sees(setting.locator('[data-label=Desired]'), hostile);
  assert.equal(await tab.main.locator('img, script').count(), 0);

  await setting.getByRole('link', { name: /^\d+$/ }).click();
  const change = tab.panel(/^Change \d+$/);
  await sees(change, 'This change has no nodes');
  await button(change, 'Roll back').click();
  await sees(tab.dialog, 'No node has a value to restore');
  await tab.confirm('Roll back');
  await sees(setting, 'not set');
});

test('a rollout is guarded by the chosen rules, and its value is staged', async () => {
  for (const node of ['api/api_1', 'api/api_2']) await publishSetting(tab, node, greeting);
  await tab.query("SET CONFIG api greeting = 'hello' ENFORCE");
  // The name is a keyword of the statement.
  await tab.query(
    'CREATE RULE `wait` SEVERITY WARNING AS SELECT node_type, node_id, NULL AS item, value, 0 AS reference FROM cluster_idle',
  );
  await tab.query('ALTER RULE cpu_high DISABLE');
  await tab.go('configuration?nodes=api&key=greeting');
  await field('Rollout').selectOption('guarded');
  await page.getByLabel('New value').fill(hostile);
  for (const rule of ['node_down', 'disk_full', 'wait']) await field('Guard rules').selectOption(rule);
  assert.doesNotMatch(await field('Guard rules').innerText(), /^(cpu_high|node_down)$/m);
  await button(page, 'Remove disk_full').click();
  await button(page, 'Dry run').click();
  await button(page, 'Apply to 2 nodes').click();
  await tab.confirm('Apply change');
  await sees(tab.panel(/^Rollout \d+$/), 'Guard rules: node_down, wait');
  await sees(tab.rows('Service settings', 'api'), 'hello enforced', `Rolling out ${hostile}`, '2 of 2');
  await tab.checkPhoneLayout();
});

test('a deploy shows both versions, and removed nodes do not count', async () => {
  for (const [index, version] of ['1.0', '1.0', '1.0', hostile].entries()) {
    const pod = await register(tab, `shop/pod_${index}`, { version });
    await pod.push();
    if (index === 0) await pod.remove();
  }
  await tab.go('overview');
  const shop = tab.panel('Nodes').getByRole('group', { name: 'shop' });
  await sees(shop, '3 of 3 healthy', '1.0 on 2', '1 removed in this range', 'pod_3');
  assert.doesNotMatch(await shop.innerText(), /pod_0/);
  await shop.getByTitle(hostile).click();
  await sees(tab.rows('Node types', 'shop'), '3 up');
  await sees(tab.panel('All nodes'), /^All nodes1 of/, 'shop/pod_3');
  await button(page, `Remove version ${hostile}`).click();
  await sees(tab.panel('All nodes'), /^All nodes3 of/);
  await button(tab.panel('All nodes'), 'Removed').click();
  await sees(tab.rows('All nodes'), /shop\/pod_0.*removed/);
});

test('a table that appears later is charted across nodes, and its counter as a rate', async () => {
  await tab.go('tables/http?column=requests');
  await sees(tab.panel('Rows'), 'This table does not exist');
  const pods = [await register(tab, 'edge/edge_1'), await register(tab, 'edge/edge_2')];
  for (const requests of [100, 700]) {
    const http = [200, 500].map((bucket) => ({ route: hostile, bucket, requests }));
    for (const pod of pods) await pod.push({ http });
    await tab.query('CREATE SAMPLE');
  }
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
  const history = tab.panel('History');
  await sees(history.locator('figcaption'), `${hostile}2,800`);
  await button(history, 'Per second').click();
  await sees(history, 'rows of a node have the same key');
  await history.getByLabel('Add to Row key').selectOption('bucket');
  await history.getByLabel('Add to Group by').selectOption('Node');
  await page.reload();
  const [pushes] = await tab.query(`SELECT TIMESTAMPDIFF(MICROSECOND, MIN(collected_at), MAX(collected_at)) AS us
    FROM history.http WHERE node_id = 'edge_2'`);
  await sees(history.locator('figcaption'), `edge/edge_2${formatNumber(1200 / (Number(pushes?.us) / 1e6))}`);
  assert.equal(await tab.panel('Options').count(), 0);
});

test('declared counters are charted as rates across a deploy, and a crash gives a lower bound', async () => {
  const declared = { table_name: 'calls', key_columns: 'route,code', counter_columns: 'requests' };
  const start = (id: string) => startCounting(tab, `rpc/${id}`, declared);
  const calls = (requests: number) => ({ route: hostile, code: 200, busy: 1, requests });
  const old = await start('old');
  await old.push([calls(0)]);
  await tab.query('CREATE SAMPLE');
  await old.push([calls(100)], true);
  await old.remove();
  const successor = await start('new');
  await successor.push([calls(500)]);
  await tab.query('CREATE SAMPLE');
  await tab.query('ALTER TABLE cluster_calls RESERVE FOR rpc');
  const [interval] = await tab.query(`SELECT TIMESTAMPDIFF(MICROSECOND, MIN(sampled_at), MAX(sampled_at)) AS us
    FROM (SELECT sampled_at FROM information_schema.history_samples ORDER BY sample_id DESC LIMIT 2) s`);
  const rate = formatNumber(600 / (Number(interval?.us) / 1e6));
  await tab.go('tables/calls');
  await sees(tab.panel('Options'), 'Keyroute, code', 'Countersrequests', 'Reserved forrpc');
  const legend = tab.panel('History').locator('figcaption');
  await sees(legend, `${hostile} · 200${rate}`);

  const crashed = await start('crashed');
  await crashed.push({ like: calls(0) });
  await crashed.remove();
  await successor.push([calls(500)]);
  await tab.query('CREATE SAMPLE');
  await page.reload();
  await sees(legend, `${hostile} · 200≥ ${rate}`, 'Lower bound');
  assert.equal(await legend.locator('bdi').count(), 1);
});

test('a user sees only the granted table', async () => {
  const limited = await logIn('bob');
  await limited.go('tables');
  await sees(limited.panel('All tables'), '1 of 1 table', 'idle');
  const options = limited.page.waitForRequest((request) => Boolean(request.postData()?.includes('table_options')));
  await limited.go('tables/calls');
  // Chromium does not always keep a response's body, so repeat the page's query.
  const { sql } = (await options).postDataJSON() as { sql: string };
  assert.deepEqual(await limited.query(sql), []);
  await sees(limited.panel('Rows'), 'Not permitted');
  assert.equal(await limited.panel('Options').count(), 0);
  await limited.go('tables/queues');
  await sees(limited.panel('Rows'), 'Not permitted', 'GRANT SELECT ON cluster_queues');
  limited.checkErrors(/status of 403/);
});

const SECRET = 'hunter2hunter2';
const CREATE_USER = `CREATE USER IF NOT EXISTS eve IDENTIFIED BY '${SECRET}'`;

/** Leaves a password in the editor and its result, and a filter in the browser's history. */
async function leaveTraces(own: Tab): Promise<void> {
  await own.go('rules?filter=private');
  await own.go('sql');
  await own.run(CREATE_USER);
  await own.confirm('Run statement');
}

/** Logs in as bob, and visits the SQL page and every entry of the tab's history. */
async function assertNoTraces(own: Tab): Promise<void> {
  const address = () => own.page.evaluate(() => location.href);
  await button(own.page, 'Log in').waitFor();
  assert.equal(await address(), `${url}/`);
  assert.deepEqual(await own.page.evaluate(() => [localStorage.length, sessionStorage.length]), [0, 0]);
  await own.submitLogin('bob', password);
  await own.page.getByRole('link', { name: 'SQL', exact: true }).click();
  await own.editor.press('Control+z');
  assert.doesNotMatch(await own.editor.innerText(), /hunter2/);

  await own.page.goBack();
  while ((await address()) !== 'about:blank') {
    await button(own.page, 'Log out bob').waitFor();
    assert.equal(await address(), `${url}/`);
    await own.page.goBack();
  }
  own.checkErrors(/status of 40[13]/);
  await own.page.context().close();
}

const ENDINGS: Record<string, (own: Tab) => Promise<unknown>> = {
  logout: (own) => button(own.page, 'Log out ann').click(),
  async expiry(own) {
    await own.page.context().clearCookies();
    await sees(own.main, 'Your session has ended');
  },
  async 'expiry while another site is open'(own) {
    await own.page.goto('about:blank');
    await own.page.context().clearCookies();
    await own.page.goBack();
  },
  async 'logout in another tab'(own) {
    const other = await own.page.context().newPage();
    await other.goto(url);
    // Like a hidden tab, this one learns nothing from its queries.
    await own.page.route('**/v1/query', (route) => route.fulfill({ status: 403 }));
    await button(other, 'Log out ann').click();
    await button(own.page, 'Log in').waitFor();
    await own.page.unrouteAll({ behavior: 'wait' });
    await other.close();
  },
};

for (const [ending, end] of Object.entries(ENDINGS)) {
  test(`nothing of a session outlives its ${ending}`, async () => {
    const own = await logIn('ann');
    await leaveTraces(own);
    await end(own);
    await assertNoTraces(own);
  });
}

test("another user's login ends the session that a tab shows", async () => {
  const own = await logIn('ann');
  await leaveTraces(own);
  // A login on another port of the host replaces the cookie, and shares no storage.
  await own.post('session', { user: 'bob', password });
  await button(own.page, 'Log out bob').waitFor();
  await own.page.goBack();
  assert.doesNotMatch(await own.page.evaluate(() => location.href), /private/);
  await own.go('sql');
  assert.doesNotMatch(await own.editor.innerText(), /hunter2/);
  await own.page.context().close();
});

test('a statement stays out of the URL, and one with a secret cannot be shared', async () => {
  await tab.go('sql');
  await tab.run(`SELECT '${SECRET}'`);
  await button(tab.panel('Result'), new RegExp(SECRET)).click();
  assert.doesNotMatch(page.url(), /hunter2/);

  await tab.write(CREATE_USER);
  await button(page, 'Share').click();
  await sees(tab.dialog.getByRole('alert'), 'may contain a secret');
  assert.equal(await tab.dialog.getByLabel('Link').count(), 0);
  await tab.confirm('Close');

  await tab.go('configuration?nodes=api&key=greeting');
  await page.getByLabel('New value').fill(SECRET);
  await button(tab.panel('Change a setting'), 'Show SQL').click();
  await page.getByText('Open in editor').click();
  await sees(tab.editor, `SET CONFIG \`api\` 'greeting' = '${SECRET}'`);
  assert.equal(page.url(), `${url}/#/sql`);
  await tab.editor.press('Control+z');
  await sees(tab.editor, CREATE_USER);

  await tab.go('sql?q=SELECT+42');
  await sees(tab.editor, 'SELECT 42');
  assert.equal(page.url(), `${url}/#/sql`);
});

/** Publishes a setting on a new node, which never applies a change. Returns a statement that changes it. */
async function pendingChange(type: string): Promise<string> {
  await publishSetting(tab, `${type}/${type}_1`, greeting);
  return `UPDATE cluster_config SET value = 'bye' WHERE node_type = '${type}' AND \`key\` = 'greeting'`;
}

test('a change that is meant for a transaction does not run', async () => {
  const update = await pendingChange('bank');
  const changes = await tab.query('SELECT id FROM config_changes ORDER BY id');
  await tab.go('sql');
  for (const [statement, error] of [
    [`BEGIN; ${update}; ROLLBACK`, 'has no transactions'],
    ['ROLLBACK', 'has run no change since'],
    ['BEGIN', 'has no transactions'],
    [update, 'would commit at once'],
    ['ROLLBACK', 'has run no change since'],
    ['ROLLBACK', 'ROLLBACK CHANGE'],
    ['SET ROLE NONE', 'no effect on later statements'],
  ] as const) {
    await tab.run(statement);
    await sees(page.getByRole('alert'), error);
  }
  assert.deepEqual(await tab.query('SELECT id FROM config_changes ORDER BY id'), changes);
  await tab.run(update);
  await tab.confirm('Cancel');
});

async function assertFailsOnce(statement: string, error: string | RegExp): Promise<void> {
  await tab.go('sql');
  await tab.run('SELECT 42');
  await sees(tab.rows('Result'), '42');
  await tab.run(statement);
  await button(tab.dialog, 'Run statement').click();
  await sees(tab.dialog.getByRole('alert'), error);
  assert.deepEqual(await tab.dialog.getByRole('button').allInnerTexts(), ['Close']);
  await tab.confirm('Close');
  await sees(tab.panel('Result').getByRole('alert'), error);
  tab.checkErrors(/status of 409/);
}

/** Answers the statements that contain WAIT, once `delay` has resolved. */
async function failWaits(delay?: Promise<void>): Promise<void> {
  const detail = 'change 7 failed on bank/bank_1';
  const json = { detail, diagnostic: { code: 'change_failed', message: detail } };
  await page.route('**/v1/query', async (route) => {
    if (!route.request().postData()?.includes(' WAIT')) return route.continue();
    await delay;
    return route.fulfill({ status: 409, contentType: 'application/problem+json', json });
  });
}

test('a failed change is an error, and cannot be sent again', async (context) => {
  context.after(() => page.unrouteAll({ behavior: 'wait' }));
  await failWaits();
  await assertFailsOnce("SET CONFIG bank greeting = 'bye' WAIT 10s", 'change 7 failed');
});

test('an expired WAIT is an error, and cannot be sent again', async () => {
  await assertFailsOnce(`${await pendingChange('slow')} WAIT 1s`, /change \d+/);
});

test('a failure is shown although its dialog was closed', async (context) => {
  let respond = (): void => undefined;
  context.after(() => (respond(), page.unrouteAll({ behavior: 'wait' })));
  await failWaits(new Promise((resolve) => (respond = resolve)));
  await tab.go('rules');
  await tab.go('sql');
  await tab.run("SET CONFIG bank greeting = 'bye' WAIT 10s");
  await button(tab.dialog, 'Run statement').click();
  await page.goBack();
  await tab.dialog.waitFor({ state: 'detached' });
  respond();
  await sees(page.getByRole('alert'), 'change 7 failed');
  await button(page, 'Dismiss').click();
  tab.checkErrors(/status of 409/);
});

const ruleOf = async (name: string) =>
  (await tab.query(`SELECT for_s, hint FROM inspection.rules WHERE name = '${name}'`))[0];

const replaceRule = (name: string, hint: string) =>
  tab.query(`CREATE OR REPLACE RULE ${name} SEVERITY INFO FOR '5m' HINT '${hint}'
    AS SELECT node_type, id AS node_id, '${hint}' AS item, 1 AS value, 0 AS reference FROM nodes WHERE FALSE`);

test("a rule's duration is parsed or refused", async () => {
  await replaceRule('timed', 'first');
  await tab.go('rules/timed');
  const duration = page.getByLabel('Fires after');
  await duration.fill('10m');
  await button(page, 'Save').click();
  await tab.confirm('Save rule');
  assert.deepEqual(await ruleOf('timed'), { for_s: 600, hint: 'first' });
  for (const invalid of ['', '10', 'soon']) {
    await duration.fill(invalid);
    await sees(page.getByRole('alert'), 'not a valid duration');
    assert.equal(await button(page, 'Save').isDisabled(), true);
  }
});

test("a rule's form does not revert another user's edit", async () => {
  await replaceRule('shared', 'first');
  await tab.go('rules/shared');
  const hint = page.getByLabel('Hint');
  const shows = (text: string) => until(`the hint is ${text}`, async () => (await hint.inputValue()) === text);

  // Without unsaved edits, the form follows the rule.
  await hint.fill('mine');
  await button(page, 'Save').click();
  await tab.confirm('Save rule');
  for (const text of ['second', 'third']) {
    await replaceRule('shared', text);
    await shows(text);
    await sees(tab.editor, text);
  }

  // The rule changes while the confirmation is open.
  await hint.fill('stale');
  await button(page, 'Save').click();
  await replaceRule('shared', 'fourth');
  await button(tab.dialog, 'Save rule').click();
  await sees(tab.dialog.getByRole('alert'), 'has changed since');
  await tab.confirm('Close');
  assert.deepEqual(await ruleOf('shared'), { for_s: 300, hint: 'fourth' });

  await sees(tab.panel('Definition').getByRole('alert'), 'has changed since');
  assert.equal(await button(page, 'Save').isDisabled(), true);
  await shows('stale');
  await button(page, 'Discard my edits').click();
  await shows('fourth');
});

test('Resume is refused if the rollout has moved on since the click', async () => {
  const update = await pendingChange('shop');
  await publishSetting(tab, 'shop/shop_2', greeting);
  for (let i = 0; i < 3; i++) await tab.query('CREATE SAMPLE');
  const id = String((await tab.query(`${update} ROLLOUT 1, 100% BAKE 1h`))[0]?.change_id);
  await tab.query(`PAUSE CHANGE ${id}`);
  await tab.go(`configuration?change=${id}`);
  await button(tab.panel(`Rollout ${id}`), 'Resume').click();
  await tab.query(`RESUME CHANGE ${id}`);
  await button(tab.dialog, 'Resume').click();
  await sees(tab.dialog.getByRole('alert'), 'has moved on');
  await tab.confirm('Close');
});

test("a diagnosis's change does not overwrite a later one", async (context) => {
  const node = await register(tab, 'db/db_1');
  await node.push({ config: [greeting] });
  await tab.query('CREATE SAMPLE');
  await tab.query('CREATE SAMPLE');
  const step = {
    text: 'Set it back.',
    sql: "SET CONFIG 'db/db_1' `greeting` = 'hi'",
    action: { type: 'set_config', node: 'db/db_1', key: 'greeting', value: 'hi' },
  };
  context.after(await diagnoseWith(tab, 'db/db_1', [step]));
  await tab.go('incident?nodes=db/db_1');
  await page.reload();
  await button(tab.panel('Diagnosis'), 'Change setting').click();
  await node.push({ config: [{ ...greeting, value: 'edited' }] });
  await button(tab.dialog, 'Change setting').click();
  await sees(tab.dialog.getByRole('alert'), 'revision');
  await tab.confirm('Cancel');
  tab.checkErrors(/status of 409/);
});

test('a link with an invalid time shows no other time instead', async () => {
  await tab.go('rules?range=10m');
  assert.equal(await page.getByLabel('Range').inputValue(), '600');
  await tab.go('rules?at=yesterday');
  await sees(page.getByRole('alert'), 'at=yesterday');
  assert.equal(await tab.panel('All rules').count(), 0);
  await button(page, 'Use the default').click();
  await tab.panel('All rules').waitFor();
});

test('a typed time keeps its meaning, and the future is refused', async () => {
  await tab.go('reports?compare=custom');
  await page.getByLabel('Compare from').fill('2020-01-01T05:30');
  await button(page, 'UTC').click();
  assert.match(await page.getByLabel('Compare from').inputValue(), /^2020-01-01T00:00/);
  await button(page, 'UTC').click();

  await button(page, /^Choose a time/).click();
  await page.getByLabel('Exact time').fill('2999-01-01T00:00');
  await page.getByLabel('Exact time').and(page.locator(':invalid')).waitFor();
  await page.keyboard.press('Escape');
});

test('a pasted value does not lose its line breaks', async () => {
  await tab.go('configuration?nodes=api&key=greeting');
  await page.context().grantPermissions(['clipboard-write']);
  await page.evaluate(() => navigator.clipboard.writeText('first\nsecond'));
  await page.getByLabel('New value').press('Control+v');
  assert.equal(await page.getByLabel('New value').inputValue(), '');
  await sees(page.getByRole('alert'), 'several lines');
});

test('a stopped program is no alarm, and only its own page has its last rows', async () => {
  for (const [id, depth] of Object.entries({ running: 10, leaving: 60 })) {
    const worker = await register(tab, `batch/${id}`);
    await worker.push({ backlog: [{ status: 'busy', depth }] });
    if (id === 'leaving') await worker.stop();
  }
  await tab.go('nodes?type=batch');
  await sees(tab.rows('Node types', 'batch'), /^batch11 up1 stopped/);
  await sees(tab.rows('All nodes').last().locator('.badge.neutral'), 'stopped');
  await button(tab.panel('All nodes'), 'Unhealthy').click();
  await sees(tab.panel('All nodes'), 'No node matches');

  await tab.go('tables/backlog');
  await sees(tab.panel('Rows'), 'backlog · 1 row', 'batch/running');
  await sees(tab.rows('Nodes', 'batch/leaving'), 'stopped');
  assert.equal(await tab.panel('Rows').locator('.notice').count(), 0);

  await link('batch/leaving').click();
  await sees(tab.panel('Summary').locator('.notice.neutral'), 'stopped cleanly');
  await sees(tab.panel('Rows').locator('.notice'), 'stopped', 'last received');
  await sees(tab.rows('Rows'), /^busy60/);
  await tab.checkAccessibility();
});

test('a dead database shows its last rows, which the fleet omits', async () => {
  const labels = { 'unum.pushes_all_tables': 'true' };
  const database = await register(tab, 'mysql/dead', { labels, ttl_ms: 500 });
  await database.push({ processlist: [{ id: 7, user: 'web', info: 'SELECT last_words' }], config: [greeting] });
  const isDown = "SELECT 1 FROM nodes WHERE id = 'dead' AND status = 'down'";
  await until('the database is down', async () => (await tab.query(isDown)).length > 0);

  await tab.go('tables/processlist');
  await sees(tab.panel('Rows'), 'not current');
  assert.equal(await tab.rows('Rows', 'last_words').count(), 0);

  await tab.go('nodes/mysql/dead?tab=settings');
  await sees(tab.panel('Summary'), 'This node is down');
  await sees(tab.rows('Settings', 'greeting'), 'hello');
  await link('Sessions').click();
  await sees(tab.rows('Sessions', 'last_words'), 'Out of date: the node is down');

  // The panel's query needs no session state.
  await button(tab.panel('Sessions'), 'Show SQL').click();
  await page.getByText('Open in editor').click();
  await tab.editor.press('Control+Enter');
  await sees(tab.rows('Result'), 'last_words');
});
