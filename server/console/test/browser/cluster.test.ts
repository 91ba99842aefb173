// The console on three replicas with TLS. chaos-tests/tests/console/browser.rs starts them and pushes the fleet.
// The tests run in order and share the cluster.
// Usage: node cluster.test.js PASSWORD HOSTILE_TEXT CERTIFICATES FREE_PORT URL=PID...

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { quote } from '../../src/sql/template';
import { atParam } from '../../src/state/selection';
import { launchChromium } from '../chromium';
import { awkwardStrings } from '../random';
import { startNginx } from './nginx';
import { button, sees, Tab } from './tab';

const [password = '', hostile = '', certificates = '', freePort = '', ...members] = process.argv.slice(2);
const replicas = members.map((member) => member.split('=')).map(([url = '', pid]) => ({ url, pid: Number(pid) }));
const ORDERS = 'SELECT * FROM orders WHERE customer = ?';

const browser = await launchChromium();
after(() => browser.close());
const tab = await Tab.open(browser, replicas[0]?.url ?? '');
const { page } = tab;
afterEach(() => tab.checkErrors());

async function logIn(url: string, user: string): Promise<Tab> {
  const other = await Tab.open(browser, url);
  await other.submitLogin(user, password);
  await other.panel('Findings').waitFor();
  return other;
}

/** The end of the baseline: before the setting changed and the statement slowed. */
async function calmTime(): Promise<string> {
  const [row] = await tab.query('SELECT UNIX_TIMESTAMP(ended_at) AS s FROM information_schema.history_baselines');
  return atParam(Number(row?.s) * 1000);
}

async function assertDisabled(scope: Tab, name: string, reason: RegExp): Promise<void> {
  const control = button(scope.page, name).first();
  assert.equal(await control.isDisabled(), true, name);
  assert.match((await control.getAttribute('title')) ?? '', reason);
}

test('login rejects a wrong password, and keeps the session from scripts', async () => {
  await tab.submitLogin('ann', 'wrong');
  await page.getByRole('alert').waitFor();
  tab.checkErrors(/status of 401/);
  await tab.checkAccessibility();
  await tab.submitLogin('ann', password);
  await button(page, 'Log out ann').waitFor();
  const cookies = await page.context().cookies();
  assert.deepEqual(
    cookies.map(({ httpOnly, secure, sameSite }) => [httpOnly, secure, sameSite]),
    [[true, true, 'Strict']],
  );
  await page.reload();
  await button(page, 'Log out ann').waitFor();
});

test('the overview shows what is down and which setting changed', async () => {
  await tab.go('overview');
  await sees(page.getByRole('heading', { level: 2 }).first(), 'Findings');
  await sees(tab.rows('Findings', 'postgres/billing'), 'critical', 'database down');
  await sees(tab.panel('Nodes').getByRole('link', { name: 'archive' }), 'down');
  await sees(tab.panel('Nodes').getByRole('group', { name: 'redis' }), '0 of 1 healthy', '1 down');
  await button(page, /data notes?$/).click();
  assert.equal(await page.getByText('node redis/archive').count(), 1, 'a warning appears once');
  await page.keyboard.press('Escape');
  await sees(tab.rows('Recent changes', 'use_index'), 'on → off', 'mysql/shop_1', 'by root');
  await tab.panel('Database load').getByTitle('use_index = off').waitFor();
  await tab.checkPhoneLayout();
  assert.equal(await tab.rows('Unum replicas').count(), 3);
  await tab.checkAccessibility();
});

test('the node list filters, and a node has charts, sources, sessions and settings', async () => {
  await tab.go('nodes');
  await sees(tab.rows('Node types', 'redis'), '1 down');
  await tab.checkAccessibility();
  await page.keyboard.press('/');
  await page.keyboard.type('MYSQL zone=east');
  await sees(tab.panel('All nodes'), '1 of 9 nodes');
  await page.getByRole('link', { name: 'mysql/shop_1' }).click();
  await sees(tab.panel('Database load'), 'no session samples', 'Completed statements');
  const open = (name: string) => tab.main.getByRole('link', { name, exact: true }).click();
  await open('Host');
  await sees(tab.panel('Utilization').locator('figcaption'), 'CPU42%');
  await sees(tab.rows('Sources'), 'ok');
  await open('Sessions');
  await sees(tab.rows('Sessions', 'holder'), '18446744073709551000');
  await open('Settings');
  await sees(tab.rows('Settings', 'use_index'), 'off');
  await tab.settled();
  assert.doesNotMatch((await tab.main.textContent()) ?? '', /redis\/archive/, 'warnings about other nodes');
  await tab.checkAccessibility();
  await page.evaluate(() => history.go(-4));
  await sees(tab.panel('All nodes'), '1 of 9 nodes');
});

test('statements are ranked by database time', async () => {
  await tab.go('statements');
  await sees(tab.rows('Top statements').first(), ORDERS, 'mysql/shop_1', '50 ms');
  await sees(tab.rows('Slow queries', 'mysql/shop_1'), '2.5 s');
  assert.equal(await tab.rows('Slow queries', 'mysql/shop_1').count(), 1, 'a query in many samples is listed once');
  await tab.checkAccessibility();
});

test('a search leads to a statement, and the URL keeps the view', async () => {
  await page.getByLabel('Search statements').fill('CUSTOMER orders');
  await tab.rows('Top statements', hostile).waitFor({ state: 'detached' });
  await button(tab.panel('Top statements'), 'Average').click();
  await page.reload();
  await sees(tab.panel('Top statements').locator('[aria-sort=descending]'), 'Average');
  assert.equal(await tab.rows('Top statements').count(), 1);
  await tab.panel('Top statements').getByRole('link', { name: ORDERS }).click();
  await sees(tab.panel('Latency'), 'Worst average50 ms');
  await sees(tab.rows('Nodes').first(), 'mysql/shop_1');
});

test('the UTC switch changes the times', async () => {
  await tab.go('rules?at=2020-01-01T00:00:00Z');
  for (const time of ['05:30:00', '00:00:00']) {
    await sees(tab.main, `Viewing the past: 2020-01-01 ${time}`);
    await button(page, 'UTC').click();
  }
});

test('a rule is edited and disabled, and its finding has a page', async () => {
  await tab.go('rules?filter=cpu_high');
  await page.getByRole('link', { name: 'cpu_high' }).click();
  await page.getByLabel('Hint').fill(hostile);
  await page.getByLabel('Fires after').fill('0');
  await tab.write(
    "SELECT node_type, node_id, info AS item, 1 AS value, user AS reference FROM cluster_processlist WHERE node_id = 'hostile' AND id = 2",
  );
  await button(page, 'Try query').click();
  await sees(tab.rows('Result'), hostile);
  await tab.checkAccessibility();
  await button(page, 'Save').click();
  await tab.confirm('Save rule');
  assert.deepEqual(await tab.query("SELECT hint FROM inspection.rules WHERE name = 'cpu_high'"), [{ hint: hostile }]);
  // A diagnosis needs six samples, and the fleet has taken four.
  for (let i = 0; i < 2; i++) await tab.query('CREATE SAMPLE');
  await tab.rows('Findings', hostile).getByRole('link', { name: 'CPU high' }).click();
  await sees(tab.rows(/^Finding \d+$/), hostile);
  assert.equal(await tab.main.locator('img, script').count(), 0);
  await page.getByRole('link', { name: 'Rule cpu_high' }).click();
  await button(page, 'Disable').click();
  await tab.confirm('Disable');
  await sees(tab.rows('Status'), 'disabled');
});

test('the documented nginx configuration serves the console at a sub-path', async (context) => {
  context.after(await startNginx(freePort, tab.url, certificates));
  const proxied = await logIn(`https://127.0.0.1:${freePort}/unum`, 'ann');
  await sees(proxied.panel('Nodes'), 'shop_1');
  const large = await proxied.query("SELECT REPEAT('x', 10000) AS x FROM information_schema.columns LIMIT 300");
  assert.equal(large.length, 300);
  const headers = { 'Unum-Console': '1', Origin: 'https://127.0.0.1' };
  const refused = await proxied.page.request.get(`${proxied.url}/v1/session`, { headers });
  assert.match(await refused.text(), new RegExp(`Origin https://127.0.0.1 does not match Host 127.0.0.1:${freePort}`));
  await button(proxied.page, 'Log out ann').click();
  await button(proxied.page, 'Log in').waitFor();
  proxied.checkErrors(/status of 401/);
  await proxied.page.context().close();
});

test('the time picker moves every page into the past and disables changes', async () => {
  const at = await calmTime();
  await tab.go('statements');
  await button(page, /^Choose a time/).click();
  const local = new Date(Date.parse(at) + 5.5 * 3_600_000).toISOString().slice(0, 19);
  await page.getByLabel('Exact time').fill(local.replace(/:00$/, ''));
  await page.keyboard.press('Enter');
  await sees(tab.main, 'Viewing the past');
  assert.ok(page.url().endsWith(`at=${at}`), page.url());
  await sees(tab.rows('Top statements', ORDERS), /1 ms\s*1 ms/);
  await assertDisabled(tab, 'Kill session', /past/);

  await page.getByRole('link', { name: 'mysql/shop_1' }).first().click();
  await page.getByRole('link', { name: 'Settings' }).click();
  await sees(tab.rows('Settings', 'use_index'), /use_index\s*on/);
  await page.getByRole('link', { name: 'Overview' }).click();
  await sees(tab.panel('Unum replicas'), 'This panel shows the present');
  await sees(tab.panel('Recent changes'), 'No setting changed');
  await page.getByRole('link', { name: 'Configuration' }).click();
  await sees(tab.rows('Differences', 'pool_size'), 'mysql/shop_3');
  assert.equal(await tab.rows('Differences', 'use_index').count(), 0);
  assert.equal(await page.getByLabel('New value').isDisabled(), true);
  await page.getByRole('link', { name: 'SQL', exact: true }).click();
  await tab.run("SET CONFIG mysql pool_size = '1'");
  await sees(page.getByRole('alert'), 'Only queries can run');
  await tab.checkAccessibility();
  await button(page, 'Return to live').click();
  await button(page, /Live$/).waitFor();
});

test('every panel shows SQL that runs as it is', async () => {
  for (const path of ['overview', 'statements', 'configuration']) {
    await tab.go(path);
    for (const panel of await page.getByRole('region').filter({ hasNotText: 'Change a setting' }).all()) {
      await button(panel, 'Show SQL').press('Enter');
      await tab.query(await panel.locator('pre').first().innerText());
    }
  }
});

test('hostile values stay text on every page', async () => {
  const places = {
    'nodes?filter=hostile': ['All nodes'],
    'nodes/app/hostile?split=user': ['Summary', 'Database load', 'Topology', 'Replication'],
    'nodes/app/hostile?tab=tables': ['Largest tables', 'Busiest tables', 'Unused indexes'],
    'nodes/app/hostile?tab=logs': ['Events', 'Errors', 'Log'],
    'nodes/app/hostile?tab=settings': ['Settings'],
    'nodes/app/hostile?tab=host': ['Sources'],
    'nodes/app/hostile?tab=pushed&table=table_sizes': ['Rows'],
    [`statements/${encodeURIComponent(hostile)}`]: ['Text', 'Waits', 'Users', 'Sessions', 'Plans', 'Errors'],
    'incident?nodes=app': ['Database load', 'Sessions', 'Events'],
    'statements?nodes=app': ['Top statements', 'Slow queries', 'Blocking tree'],
  };
  for (const [path, panels] of Object.entries(places)) {
    await tab.go(path);
    for (const panel of panels) await sees(tab.panel(panel), hostile);
    assert.equal(await tab.main.locator('img, script').count(), 0);
    await tab.checkPhoneLayout();
    if (/tables|logs/.test(path)) await tab.checkAccessibility();
  }
  await tab.go(`statements?nodes=${encodeURIComponent("x' OR '1'='1")}`);
  await sees(tab.panel('Top statements'), 'No database reported statements');

  const texts = awkwardStrings(5, 300);
  const [row = {}] = await tab.query(`SELECT ${texts.map((text, i) => `${quote(text)} AS c${i}`).join(', ')}`);
  assert.deepEqual(Object.values(row), texts, 'the server reads what `quote` wrote');
});

test('the editor completes, runs, charts and exports', async () => {
  await tab.go('sql');
  const { editor } = tab;
  await tab.write('SELECT * FROM ');
  await editor.pressSequentially('cluster_lock_w');
  await page.getByRole('option', { name: 'cluster_lock_waits' }).click();
  await editor.pressSequentially(' WHERE blocking_q');
  await page.getByRole('option', { name: 'blocking_query' }).click();
  await sees(editor, 'SELECT * FROM cluster_lock_waits WHERE blocking_query');

  await tab.run(
    "SELECT info AS `=name`, -1 AS n, NULL AS z FROM cluster_processlist WHERE node_id = 'hostile' LIMIT 1",
  );
  await sees(tab.rows('Result'), hostile, 'NULL');
  assert.equal(await tab.download('Download CSV'), `"'=name","n","z"\r\n"'${hostile.replaceAll('"', '""')}",-1,\r\n`);
  await tab.checkAccessibility();

  await tab.run("SELECT sampled_at, node_id, cpu FROM history.node_info WHERE node_id = 'shop_2'");
  await sees(tab.rows('Result'), 'shop_2');
  await button(page, 'Chart').click();
  await sees(tab.panel('Result').locator('figcaption'), 'shop_242');
  await tab.run('SELECT nothing');
  await sees(page.getByRole('alert'), 'unknown column nothing');
  tab.checkErrors(/status of 400/);
});

test('a shared link runs nothing, and a change in the editor asks first', async () => {
  const statement = "CREATE VIEW shared AS SELECT '#&+%' AS a";
  await tab.go('sql');
  await tab.write(statement);
  await button(page, 'Share').click();
  const link = await tab.dialog.getByLabel('Link').inputValue();
  const sent: string[] = [];
  page.on('request', (request) => sent.push(request.postData() ?? ''));
  await page.goto('about:blank');
  await page.goto(link);
  await sees(tab.panel('Editor'), 'came from a link');
  await button(page, 'Run').click();
  await sees(tab.dialog, statement);
  await page.keyboard.press('Escape');
  await button(page, 'Run').click();
  assert.deepEqual(
    sent.filter((body) => body.includes('CREATE VIEW')),
    [],
  );
  await tab.confirm('Run statement');
  assert.deepEqual(await tab.query('SELECT a FROM shared'), [{ a: '#&+%' }]);
});

test('a report compares with a baseline and can be downloaded', async () => {
  await tab.go('reports');
  await page.getByLabel('Compare with').selectOption({ label: 'Baseline calm' });
  await button(page, 'Create report').click();
  await sees(
    tab.panel('Report findings'),
    'calm',
    /mysql\/shop_1.*A statement slowed/,
    'use_index was changed from on to off',
  );
  await tab.checkAccessibility();
  await button(page, 'Statements').click();
  await sees(tab.panel(/^Top statements/), ORDERS, hostile);
  await page.setViewportSize({ width: 1280, height: 800 });
  const statement = await tab
    .panel(/^Top statements/)
    .getByText(ORDERS)
    .first()
    .boundingBox();
  assert.ok(statement && statement.width > 200 && statement.x + statement.width < 1280, JSON.stringify(statement));
  await tab.checkPhoneLayout();
  assert.match(await tab.download('Download HTML'), /^\s*<!DOCTYPE html>.*A statement slowed/s);
});

test("an incident's actions ask first, and a kill names the exact 64-bit session", async (context) => {
  // The fleet's incident has no actions, so they are added to its diagnosis.
  const { findings } = JSON.parse(await tab.download('Download JSON')) as { findings: object[] };
  const next_steps = [
    { text: 'End it.', sql: 'KILL', action: { type: 'kill', node: 'mysql/shop_1', session_id: 'HOLDER' } },
    { text: 'Undo it.', sql: 'ROLLBACK CHANGE 7', action: { type: 'rollback_change', change_id: 7 } },
  ];
  const details = JSON.stringify({ ...findings[0], next_steps }).replace('"HOLDER"', '18446744073709551000');
  const json = { rows: [{ status: 'incident', details }], warnings: [], elapsed_us: 0 };
  await page.route('**/v1/query', (route) =>
    route.request().postData()?.includes('diagnose(') ? route.fulfill({ json }) : route.continue(),
  );
  context.after(() => page.unrouteAll({ behavior: 'wait' }));
  await tab.go('incident?nodes=mysql/shop_1');
  const statements = { 'Kill session': 'KILL 18446744073709551000 ON', 'Roll back': 'ROLLBACK CHANGE 7' };
  for (const [verb, statement] of Object.entries(statements)) {
    await button(tab.panel('Diagnosis'), verb).click();
    await sees(tab.dialog, statement);
    await tab.confirm('Cancel');
  }
  await tab.go('sql');
});

test('a reader can change nothing, and is logged out when the account is dropped', async () => {
  const reader = await logIn(tab.url, 'bob');
  await assertDisabled(reader, 'Acknowledge', /NODE_ADMIN/);
  for (const path of ['statements', 'statements/orders', 'configuration', 'nodes/app/hostile?tab=logs', 'incident']) {
    await reader.go(path);
    assert.doesNotMatch(await reader.main.innerText(), /FROM orders/, path);
    assert.deepEqual(await reader.page.getByRole('alert').allInnerTexts(), [], path);
  }
  await sees(reader.panel('Sessions'), 'Not permitted');
  await sees(reader.panel('Diagnosis'), 'This diagnosis is incomplete: bob may not read');
  await reader.go('rules/node_down');
  for (const name of ['Disable', 'Save']) await assertDisabled(reader, name, /NODE_ADMIN/);
  await reader.go('configuration');
  await sees(reader.panel('Change a setting'), 'Requires the CONFIG privilege');
  assert.equal(await reader.page.getByLabel('New value').isDisabled(), true);
  await reader.go('sql');
  await reader.run("KILL 2 ON NODE 'mysql/shop_1'");
  await button(reader.dialog, 'Run statement').click();
  await sees(reader.dialog.getByRole('alert'), 'CONNECTION_ADMIN');

  await tab.query('GRANT PROCESS TO bob');
  await reader.page.reload();
  await reader.go('statements');
  await assertDisabled(reader, 'Kill session', /CONNECTION_ADMIN/);
  await tab.query('DROP USER bob');
  await reader.page.keyboard.press('1');
  await sees(reader.main, 'Your session has ended');
  reader.checkErrors(/status of 40[13]/);
  await reader.page.close();
});

test('a finding is acknowledged', async () => {
  // Among the active findings, this one is listed under the node's incident once that fires.
  await tab.go('overview?findings=all');
  const finding = tab.rows('Findings', 'database down');
  await button(finding, 'Acknowledge').click();
  await tab.confirm('Acknowledge');
  await sees(finding, 'Acknowledged by ann');
});

test("an alert's link shows its finding after a login, and after it has resolved", async () => {
  const [row] = await tab.query("SELECT id FROM inspection.findings WHERE rule = 'database_down' AND state = 'firing'");
  const id = String(row?.id);
  const linked = await Tab.open(browser, tab.url);
  await linked.page.goto(`${tab.url}/#/overview?finding=${id}`);
  await linked.submitLogin('ann', password);
  await sees(linked.rows(`Finding ${id}`), 'database down', 'firing');
  await tab.query('ALTER RULE database_down DISABLE');
  await linked.page.reload();
  await sees(linked.rows(`Finding ${id}`), 'database down', 'resolved');
  await tab.query('ALTER RULE database_down ENABLE');
  await linked.go('incident?finding=999999');
  await sees(linked.panel('Finding 999999'), 'does not exist');
  await linked.go('incident?finding=1x');
  await sees(linked.panel('Finding'), 'valid finding ID');
  linked.checkErrors();
  await linked.page.context().close();
});

test('a node shows the commands for what its agent does not allow', async () => {
  await tab.go('nodes/postgres/billing?tab=host');
  await sees(tab.panel('Sources'), 'allows logs', 'unum database allow postgres/billing kill --admin postgres');
  await tab.go('nodes/postgres/billing?tab=settings');
  await sees(tab.panel('Settings'), 'unum database allow postgres/billing config --admin postgres');
  assert.equal(await tab.panel('Settings').getByRole('link', { name: 'Change' }).count(), 0);
});

test('KILL asks first and then ends the blocking session', async () => {
  await tab.go('statements?nodes=mysql/shop_1');
  const sessions = await tab.rows('Blocking tree').locator('td:first-child b').allInnerTexts();
  assert.deepEqual(sessions, ['18446744073709551000', '2', '3']);
  const kill = button(tab.rows('Blocking tree').first(), 'Kill session');
  await kill.click();
  await sees(tab.dialog, 'holder', "KILL 18446744073709551000 ON NODE 'mysql/shop_1'");
  await tab.checkAccessibility();
  // The focus starts on Cancel.
  await page.keyboard.press('Enter');
  await tab.dialog.waitFor({ state: 'detached' });
  assert.deepEqual(
    await tab.query("SELECT 1 FROM cluster_audit_log WHERE user = 'ann' AND statement LIKE 'KILL%'"),
    [],
  );
  await kill.click();
  await tab.confirm('Kill session');
  await sees(tab.panel('Blocking tree'), 'No session is waiting');
});

test('a change goes through dry run, canary, resume and rollback', async () => {
  const values = async () =>
    (
      await tab.query(
        "SELECT value FROM cluster_config WHERE node_type = 'mysql' AND `key` = 'pool_size' ORDER BY node_id",
      )
    ).map((row) => row.value);
  const progress = /^Change \d+$/;
  const reached = async (pattern: string | RegExp) => tab.rows(progress, pattern).nth(2).waitFor();
  await tab.go('configuration');
  await page.getByRole('combobox', { name: 'Nodes' }).selectOption('mysql');
  await page.getByRole('combobox', { name: 'Setting' }).fill('pool_size');
  await page.getByLabel('New value').fill('other');
  await button(page, 'Dry run').click();
  await button(page, 'Apply to 3 nodes').waitFor();
  await page.getByLabel('New value').fill(hostile);
  await button(page, 'Apply to 3 nodes').waitFor({ state: 'detached' });
  await button(page, 'Dry run').click();
  await sees(tab.rows('Change a setting', 'mysql/shop_3'), 'large', hostile);
  assert.deepEqual(await values(), ['small', 'small', 'large']);

  await button(page, 'Apply to 3 nodes').click();
  await tab.confirm('Apply change');
  await sees(tab.panel(progress), '1 applied · 2 waiting');
  await tab.checkAccessibility();
  await button(tab.panel(progress), 'Resume').click();
  await tab.confirm('Resume');
  await reached(/applied.*onerror.*onerror/);
  assert.deepEqual(await values(), [hostile, hostile, hostile]);

  await button(tab.panel(progress), 'Roll back').click();
  await sees(tab.dialog, 'large');
  await tab.confirm('Roll back');
  await reached(/applied.*(smallsmall|largelarge)/);
  assert.deepEqual(await values(), ['small', 'small', 'large']);
});

test('a rollout is paused, resumed and stopped', async () => {
  // A late finding on shop_1 would trip the guard.
  const [row] = await tab.query(`UPDATE cluster_config SET value = 'huge'
    WHERE \`key\` = 'pool_size' AND node_id IN ('shop_2', 'shop_3') ROLLOUT 1, 100% BAKE 1h`);
  const id = String(row?.change_id);
  await tab.go(`configuration?change=${id}`);
  const rollout = tab.panel(`Rollout ${id}`);
  await sees(rollout, 'Stage 1 of 2: baking.');
  for (const [label, verb, state] of [
    ['Pause', 'Pause', 'paused'],
    ['Resume', 'Resume', 'baking'],
    ['Stop', 'Stop change', 'cancelled'],
  ] as const) {
    await button(rollout, label).click();
    await tab.confirm(verb);
    await sees(rollout, `Stage 1 of 2: ${state}.`);
    assert.equal(await button(rollout, label).count(), 0);
  }
  const nodes = await tab.query(`SELECT state FROM config_change_nodes WHERE change_id = ${id} ORDER BY node_id`);
  assert.deepEqual(
    nodes.map((node) => node.state),
    ['applied', 'cancelled'],
  );
});

test('the keyboard moves between pages and times, and the theme is remembered', async () => {
  await tab.go('overview');
  await page.keyboard.press('2');
  await sees(page.locator('h1:focus'), 'Nodes');
  await page.keyboard.press('[');
  await sees(tab.main, 'Viewing the past');
  await page.keyboard.press('l');
  await button(page, /Live$/).waitFor();
  await button(page, 'Switch theme').press('Enter');
  await page.reload();
  await page.locator('html[data-theme=dark]').waitFor();
});

test('logout ends the session', async () => {
  await button(page, 'Log out ann').click();
  await button(page, 'Log in').waitFor();
  await assert.rejects(tab.query('SELECT 1'), /"status":401/);
  // A refresh can race with the logout.
  tab.checkErrors(/status of 401/);
});

test("after the leader is lost, its page is stale and a follower's page continues", async () => {
  const probe = await logIn(tab.url, 'ann');
  const [row] = await probe.query("SELECT id FROM replicas WHERE role = 'leader'");
  await probe.page.close();
  const index = Number(row?.id) - 1;
  const [leader, follower] = [replicas[index], replicas[(index + 1) % replicas.length]];
  assert.ok(leader && follower);
  const [lost, surviving] = await Promise.all([logIn(leader.url, 'ann'), logIn(follower.url, 'ann')]);
  await Promise.all([lost.settled(), surviving.settled()]);

  process.kill(leader.pid, 'SIGKILL');
  await surviving.page.context().setOffline(true);
  await sees(lost.page.getByRole('alert'), /Data is stale since [\d :-]+\./);
  await sees(lost.panel('Nodes'), 'Stale since', 'shop_1');
  await assertDisabled(lost, 'Acknowledge', /stale/);
  await lost.checkAccessibility();

  await sees(surviving.page.getByRole('alert'), 'Data is stale');
  await surviving.page.context().setOffline(false);
  await surviving.page.getByText('Data is stale').waitFor({ state: 'detached' });
  await sees(surviving.rows('Unum replicas').nth(index), /unreachable|down/);
  await sees(surviving.rows('Unum replicas'), 'leader');
  for (const each of [lost, surviving]) each.checkErrors(/net::ERR_|status of 50[34]/);
});
