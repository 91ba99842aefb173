// What a user runs, edits and kills, on one secure replica. Started by chaos-tests/tests/console/browser.rs.
// Usage: node actions.test.js URL PASSWORD

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import type { Report } from '../../src/api/report';
import { atParam } from '../../src/state/selection';
import { launchChromium } from '../chromium';
import { diagnoseWith } from './diagnosis';
import { publishSetting, register } from './publisher';
import { button, sees, Tab, until } from './tab';

const [url = '', password = ''] = process.argv.slice(2);
const browser = await launchChromium();
after(() => browser.close());

const tab = await Tab.logIn(browser, url, 'ann', password);
const { page } = tab;
afterEach(() => tab.checkErrors());
await tab.query('ALTER HISTORY INTERVAL 1 HOUR');

async function takeSamples(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await tab.query('CREATE SAMPLE');
}

const LARGE = 'SELECT 9007199254740992 AS n UNION ALL SELECT 9007199254740993 UNION ALL SELECT 512110190592';
const firstColumn = () => tab.rows('Result').locator('td:first-child').allInnerTexts();

test("large integers sort exactly, and a sort does not override the next query's order", async () => {
  await tab.go('sql');
  await tab.run(`${LARGE} ORDER BY n`);
  await button(tab.panel('Result'), 'n').click();
  await sees(tab.rows('Result').first(), '9007199254740993');
  assert.deepEqual(await firstColumn(), ['9007199254740993', '9007199254740992', '512110190592']);

  await tab.run('SELECT 1 AS n UNION ALL SELECT 2 ORDER BY n');
  await sees(tab.panel('Result'), '2 rows');
  assert.deepEqual(await firstColumn(), ['1', '2']);
});

test('a bar shows all digits of its number', async () => {
  await tab.run(`${LARGE} ORDER BY n`);
  await sees(tab.panel('Result'), '3 rows');
  await button(page, 'Chart').click();
  const meters = tab.panel('Result').locator('.meter');
  await sees(meters, '512,110,190,592', '9,007,199,254,740,993');
  const overlaps = await meters.evaluateAll((all) =>
    all.map((meter) => {
      const label = document.createRange();
      label.selectNode(meter.childNodes[0] ?? meter);
      return label.getBoundingClientRect().right > (meter.lastElementChild?.getBoundingClientRect().left ?? 0);
    }),
  );
  assert.deepEqual(overlaps, [false, false, false]);
  await tab.checkPhoneLayout();
});

test("a line chart's axis has room for its labels, and a rounded figure is marked", async () => {
  const chart = async (value: string) => {
    await tab.run(`SELECT NOW() AS time, ${value} AS n`);
    await sees(tab.rows('Result'), value);
    await button(page, 'Chart').click();
  };
  await chart('9007199254740993');
  await sees(tab.panel('Result').locator('figcaption'), '≈9.01E15');

  await chart('512110190592');
  const figure = await tab.panel('Result').locator('figcaption b').boundingBox();
  // The figure's font is bold and one pixel larger.
  const labelPx = 0.8 * (figure?.width ?? Infinity);
  const axis = tab.panel('Result').locator('.u-axis').last();
  await until('the axis fits its labels', async () => ((await axis.boundingBox())?.width ?? 0) > labelPx);
  await tab.checkPhoneLayout();
});

test('a WAIT that outlasts the request is refused, and a started change has a link', async () => {
  const setting = { key: 'mode', value: 'a', default_value: 'a', description: '' };
  for (const id of ['a', 'b']) await publishSetting(tab, `web/${id}`, setting);
  await takeSamples(3);
  await tab.go('sql');
  await tab.run("SET CONFIG web mode = 'b' ROLLOUT 1, 100% WAIT");
  await sees(page.getByRole('alert'), 'waits for at most 30 seconds');
  assert.deepEqual(await tab.query('SELECT id FROM config_changes'), []);

  await tab.run("SET CONFIG web mode = 'b' ROLLOUT 1, 100%");
  await tab.confirm('Run statement');
  await page.getByRole('link', { name: /^Follow change \d+$/ }).click();
  await sees(tab.panel(/^Rollout \d+$/), 'Stage 1 of 2');
});

test('a rule is created and dropped, and a new one replaces no other', async () => {
  const stored = () => tab.query("SELECT on_type, for_s FROM inspection.rules WHERE name = 'web_heavy'");
  await tab.go('rules');
  await page.getByRole('link', { name: 'New rule' }).press('Enter');
  await page.getByLabel('Name', { exact: true }).fill('node_down');
  await tab.checkAccessibility();
  await tab.checkPhoneLayout();
  await button(page, 'Create').click();
  await button(tab.dialog, 'Create rule').click();
  await sees(tab.dialog.getByRole('alert'), 'exists');
  await tab.confirm('Cancel');
  tab.checkErrors(/status of 40[09]/);

  await page.getByLabel('Name', { exact: true }).fill('web_heavy');
  await page.getByLabel('On type').fill('web');
  await button(page, 'Create').press('Enter');
  await tab.confirm('Create rule');
  await sees(tab.rows('Status'), 'web_heavy', 'on web');
  assert.deepEqual(await stored(), [{ on_type: 'web', for_s: 300 }]);

  await button(page, 'Drop').click();
  await tab.confirm('Drop rule');
  await tab.panel('All rules').waitFor();
  assert.deepEqual(await stored(), []);
});

test('an idle session has no query to kill', async (context) => {
  const session = { user: 'web', host: 'app', db: 'shop', time: 5, digest: 'd', transaction_s: 5, info: 'SELECT 1' };
  const processlist = [
    { ...session, id: 1, command: 'Query', state: 'executing' },
    { ...session, id: 2, command: 'Sleep', state: '' },
    { ...session, id: 3, command: '', state: 'idle in transaction' },
  ];
  await (await register(tab, 'mysql/shop')).push({ processlist });
  await takeSamples(2);
  await tab.go('nodes/mysql/shop?tab=sessions&sessions=all');
  await sees(tab.panel('Sessions'), '3 sessions');
  const actions = await tab.rows('Sessions').locator('td.actions').allTextContents();
  assert.deepEqual(actions, ['Kill queryKill session', 'Kill session', 'Kill session']);

  const action = { type: 'kill', node: 'mysql/shop', session_id: 2, query_only: true };
  context.after(await diagnoseWith(tab, 'mysql/shop', [{ text: 'Cancel it.', sql: 'KILL QUERY 2', action }]));
  await tab.go('incident?nodes=mysql/shop');
  await sees(tab.panel('Diagnosis'), 'Session 2 runs no statement anymore');
});

/** Makes a rule fire on the sessions of mysql/shop, and returns the ID of a finding. */
async function fireOnSessions(rule: string): Promise<string> {
  await tab.query(`CREATE RULE ${rule} SEVERITY WARNING AS SELECT node_type, node_id, info AS item, time AS value,
    0 AS reference FROM cluster_processlist WHERE node_type = 'mysql'`);
  const fired = () => tab.query(`SELECT id FROM inspection.findings WHERE rule = '${rule}' AND state = 'firing'`);
  await until('the rule fires', async () => {
    await takeSamples(1);
    return (await fired()).length > 0;
  });
  return String((await fired())[0]?.id);
}

test('a report counts the findings of rules, and Back returns to it', async () => {
  // The report must include the samples that are newer than the page.
  await tab.go('reports');
  await fireOnSessions('any_session');
  await takeSamples(6);
  await button(page, 'Create report').click();
  await sees(tab.panel('Report findings'), /found nothing.*, but rules reported \d+ finding/);
  const { findings } = JSON.parse(await tab.download('Download JSON')) as Report;
  assert.deepEqual(findings, []);
  await tab.checkPhoneLayout();

  await tab.main.getByRole('link', { name: 'mysql/shop' }).first().click();
  await tab.panel('Summary').waitFor();
  await page.goBack();
  await sees(tab.panel('Report findings'), 'rules reported');
  await page.locator('.time-picker').getByLabel('Range').selectOption('300');
  await tab.panel('Report findings').waitFor({ state: 'detached' });
});

test("a report's error has local times", async (context) => {
  const json = { detail: 'history starts at 2020-01-01 00:00:00 UTC' };
  context.after(() => page.unrouteAll({ behavior: 'wait' }));
  await page.route('**/v1/report', (route) =>
    route.fulfill({ status: 422, contentType: 'application/problem+json', json }),
  );
  await tab.go('reports');
  await button(page, 'Create report').click();
  await sees(page.getByRole('alert'), 'history starts at 2020-01-01 05:30:00');
  tab.checkErrors(/status of 422/);
});

test('restricted users see no statement on the incident pages, and read why buttons are disabled', async () => {
  const id = await fireOnSessions('private_session');
  const users = { rita: ['reader'], nora: ['SELECT ON nodes'] };
  for (const [user, grants] of Object.entries(users)) {
    const own = await tab.logInNewUser(user, grants);
    await own.go(`incident?finding=${id}`);
    await sees(own.panel(`Finding ${id}`), /data that you cannot read|Not permitted/);
    await own.go('incident?nodes=mysql/shop');
    await sees(own.panel('Sessions'), 'Not permitted');
    await sees(own.panel('Diagnosis'), /incomplete|Not permitted|History is unavailable/);
    assert.doesNotMatch(await own.main.innerText(), /SELECT 1/, user);
    assert.deepEqual(await own.page.getByRole('alert').allInnerTexts(), [], user);
    own.checkErrors(/status of 403/);
    await own.page.context().close();
  }

  const viewer = await tab.logInNewUser('paul', ['reader', 'PROCESS']);
  await viewer.go(`incident?finding=${id}`);
  await sees(viewer.rows(`Finding ${id}`), 'SELECT 1');
  await sees(viewer.panel('Sessions'), 'The buttons require the CONNECTION_ADMIN privilege.');
  await viewer.go('rules');
  await sees(viewer.panel('All rules'), 'Changing a rule requires the NODE_ADMIN privilege');
  viewer.checkErrors(/status of 403/);
  await viewer.page.context().close();
});

const OWNERS = `CREATE TABLE owners (service VARCHAR(64) PRIMARY KEY, team TEXT, pager BOOLEAN NOT NULL DEFAULT TRUE,
  budget BIGINT UNSIGNED, share DOUBLE, since DATETIME(6), badge VARBINARY(8))`;
const MARKUP = `<img src=x onerror=alert(1)>'); -- \\`;
const field = (name: string) => page.getByLabel(name, { exact: true });

test('a row of an operator table is added, edited and deleted, with its statement shown', async () => {
  await tab.query(OWNERS);
  await tab.query(`INSERT INTO owners VALUES
    ('web', 'first\\r\\nsecond', FALSE, 18446744073709551615, 0.1e0 + 0.2e0, '2020-01-01 00:00:00.123456', X'00ff')`);
  const owners = () => tab.query('SELECT * FROM owners ORDER BY service');
  const [web] = await owners();
  await tab.go('tables');
  await sees(tab.rows('Operator tables'), 'owners');
  await tab.checkPhoneLayout();
  await tab.panel('Operator tables').getByRole('link', { name: 'owners' }).click();
  await sees(tab.rows('Rows', 'web'), '18446744073709551615', '00ff');

  await button(page, 'Add row').press('Enter');
  await field('service').and(page.locator(':focus')).waitFor();
  await page.keyboard.type('api2');
  await field('team').fill(MARKUP);
  await field('badge').fill('xyz');
  await sees(page.getByRole('alert'), 'two hexadecimal digits');
  await field('badge is NULL').check();
  await tab.checkAccessibility();
  await tab.checkPhoneLayout();
  await button(page, 'Save').press('Enter');
  await sees(tab.dialog, "INSERT INTO `owners` SET `service` = 'api2'");
  await tab.confirm('Save row');
  await sees(tab.rows('Rows', 'api2'), MARKUP);
  const api = { service: 'api2', team: MARKUP, pager: true, budget: null, share: null, since: null, badge: null };
  assert.deepEqual(await owners(), [api, web]);

  await button(tab.rows('Rows', 'web'), 'Edit').press('Enter');
  await field('pager').selectOption('true');
  await button(page, 'Save').press('Enter');
  await sees(tab.dialog, 'UPDATE `owners` SET `pager` = TRUE WHERE');
  await tab.confirm('Save row');
  assert.deepEqual(await owners(), [api, { ...web, pager: true }]);
  await button(tab.rows('Rows', 'web'), 'Edit').and(page.locator(':focus')).waitFor();

  await button(tab.rows('Rows', 'api2'), 'Delete').click();
  await tab.confirm('Delete row');
  assert.deepEqual(await owners(), [{ ...web, pager: true }]);
});

test('an edit and a deletion fail if the row has changed meanwhile', async () => {
  const stored = () => tab.query('SELECT team, CAST(budget AS CHAR) AS budget FROM owners');
  await page.reload();
  await button(tab.rows('Rows', 'web'), 'Edit').click();
  await field('team').fill('mine');
  await tab.query('UPDATE owners SET budget = 18446744073709551614');
  await sees(tab.rows('Rows', 'web'), '18446744073709551614');
  await button(page, 'Save').click();
  await button(tab.dialog, 'Save row').click();
  await sees(tab.dialog.getByRole('alert'), 'The row has changed');
  await tab.confirm('Close');
  assert.deepEqual(await stored(), [{ team: 'first\r\nsecond', budget: '18446744073709551614' }]);

  await button(tab.rows('Rows', 'web'), 'Delete').click();
  await tab.query('UPDATE owners SET team = NULL');
  await button(tab.dialog, 'Delete row').click();
  await sees(tab.dialog.getByRole('alert'), 'The row has changed');
  await tab.confirm('Close');
  assert.deepEqual(await stored(), [{ team: null, budget: '18446744073709551614' }]);
});

test('an operator table is edited with WRITE on it, and its past is read-only', async () => {
  await tab.query('CREATE TABLE drained (address VARCHAR(64) PRIMARY KEY)');
  await tab.query("INSERT INTO drained VALUES ('10.0.0.1:80')");
  await takeSamples(1);
  const [sample] = await tab.query('SELECT UNIX_TIMESTAMP(NOW()) + 1 AS s');
  const writer = await tab.logInNewUser('walt', ['reader', 'WRITE ON drained']);
  await writer.go('tables/owners');
  await sees(writer.panel('Rows'), 'Requires the NODE_ADMIN or WRITE ON owners privilege');
  assert.equal(await button(writer.page, 'Edit').isDisabled(), true);
  await writer.go('tables/drained');
  await button(writer.rows('Rows', '10.0.0.1'), 'Delete').click();
  await writer.confirm('Delete row');
  await sees(writer.panel('Rows'), 'This table has no rows');

  await writer.go(`tables/drained?at=${atParam(Number(sample?.s) * 1000)}`);
  await sees(writer.panel('Rows'), '10.0.0.1:80', 'Changes are disabled while you view the past');
  writer.checkErrors(/status of 403/);
  await writer.page.context().close();
});
