// The console during incidents on real servers, which chaos-tests/tests/console/browser.rs starts.
// Usage: node incidents.test.js URL ENDPOINT UNUM DIRECTORY POSTGRES_PORT MARIADB_PORT

import assert from 'node:assert/strict';
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { after, afterEach, test } from 'node:test';
import { launchChromium } from '../chromium';
import { button, sees, Tab, until } from './tab';

const [url = '', endpoint = '', unum = '', directory = '', postgresPort = '', mariadbPort = ''] = process.argv.slice(2);

const WAITERS = 6;
const TOLERANCE = 0.15;

/** Sessions are sampled once a second, so a shorter step could be off by more than the tolerance. */
const STEP_S = 12;
const CALM_SAMPLES = 7;

const MARKUP = '<img src=x onerror=alert(1)>';
const UPDATE = 'UPDATE orders SET total = total + 1 WHERE id = 1';
const RUNAWAY = 'SELECT SUM(a.id + b.id + c.id) AS runaway FROM orders a, orders b, orders c';

// PostgreSQL lacks pg_stat_statements, as in a default installation.
const postgres = {
  type: 'postgres',
  source: `postgres://unum@127.0.0.1:${postgresPort}/postgres`,
  program: 'psql',
  args: (user = 'postgres') => ['-XqAt', '-h127.0.0.1', `-p${postgresPort}`, `-U${user}`, '-dpostgres'],
  setup: `CREATE USER unum IN ROLE pg_monitor, pg_signal_backend; CREATE USER web; CREATE USER batch;
    CREATE TABLE orders (id INT PRIMARY KEY, total INT); CREATE INDEX never_used ON orders (total);
    INSERT INTO orders SELECT n, 0 FROM generate_series(1, 5000) n; GRANT ALL ON orders TO web, batch;`,
  holder: "SELECT pid FROM pg_stat_activity WHERE usename = 'batch' AND state LIKE 'idle%' AND backend_xid IS NOT NULL",
  running: "SELECT pid FROM pg_stat_activity WHERE usename = 'web' AND state = 'active'",
};
const mariadb: typeof postgres = {
  type: 'mysql',
  source: `mysql://unum@127.0.0.1:${mariadbPort}`,
  program: 'mariadb',
  args: (user) => [
    '--no-defaults',
    '-NB',
    '-h127.0.0.1',
    `-P${mariadbPort}`,
    `-u${user ?? 'root'}`,
    user ? 'app' : 'mysql',
  ],
  setup: `CREATE USER unum, web, batch; GRANT PROCESS, SLAVE MONITOR, BINLOG MONITOR, SELECT, CONNECTION ADMIN ON *.* TO unum;
    CREATE DATABASE app; USE app; CREATE TABLE orders (id INT PRIMARY KEY, total INT, INDEX never_used (total));
    INSERT INTO orders SELECT seq, 0 FROM seq_1_to_5000; GRANT ALL ON app.* TO web, batch;`,
  holder: 'SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX WHERE trx_rows_modified > 0',
  running: "SELECT id FROM information_schema.PROCESSLIST WHERE user = 'web' AND command = 'Query'",
};
const servers = [postgres, mariadb];
type Server = typeof postgres;

const ask = ({ program, args }: Server, input: string) =>
  execFileSync(program, args(), { input, encoding: 'utf8' }).split('\n').filter(Boolean);

const children: ChildProcess[] = [];
after(() => children.forEach((child) => child.kill()));

/** Runs a statement in a session that then stays open. */
function begin({ program, args }: Server, user: string, statement: string): void {
  const client = spawn(program, args(user), {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { ...process.env, PGAPPNAME: MARKUP },
  });
  client.stdin.write(`${statement};\n`);
  children.push(client);
}

const untilRunning = (server: Server, count: number) =>
  until(`${count} statements run on ${server.type}`, () => ask(server, server.running).length === count);

const browser = await launchChromium();
after(() => browser.close());
const tab = await Tab.open(browser, url);
const { page } = tab;
// Tables that no node has pushed, such as the plans, are empty states.
afterEach(() => tab.checkErrors(/status of 400/));

/** Takes a sample once both agents have collected for this many more seconds. */
async function sampleAfter(seconds: number): Promise<void> {
  const [row] = await tab.query(`SELECT NOW(6) + INTERVAL ${seconds} SECOND AS due`);
  const polled = `SELECT 1 FROM cluster_sources WHERE last_success > '${String(row?.due)}'`;
  await until('both servers were polled', async () => (await tab.query(polled)).length === servers.length);
  await tab.query('CREATE SAMPLE');
}

/** Points at the chart's last step, and compares a series with the number of clients. */
async function assertLoad(series: string | RegExp, clients: number): Promise<void> {
  const chart = tab.panel('Database load');
  const figure = chart.locator('figcaption').getByTitle(series, { exact: true }).locator('b');
  await figure.waitFor();
  const plot = chart.locator('.u-over');
  await plot.hover({ position: { x: ((await plot.boundingBox())?.width ?? 0) - 5, y: 50 } });
  await sees(chart.locator('figcaption'), /^[\d :-]{8}/);
  const shown = Number(await figure.innerText());
  console.log(`${String(series)}: the chart shows ${shown} for ${clients} clients`);
  assert.ok(Math.abs(shown / clients - 1) <= TOLERANCE, `${String(series)} is ${shown}, not ${clients}`);
}

test('a database has its health and tables, and a missing extension has a remedy', async () => {
  await tab.query('ALTER HISTORY OFF');
  await page.goto('about:blank');
  let config = `endpoints = ['${endpoint}']\nstate_dir = '${directory}/agent'\n`;
  for (const server of servers) {
    ask(server, server.setup);
    config += `[[node]]\ntype = '${server.type}'\nid = 'shop'\ninterval = '1s'\nttl = '60s'\n[[node.source]]
kind = '${server.type}'\nurl = '${server.source}'\ninterval = '1s'\ntimeout = '30s'\nallow_kill = true\n`;
  }
  writeFileSync(`${directory}/agent.toml`, config);
  children.push(
    spawn(unum, ['agent', '--config', `${directory}/agent.toml`], { stdio: ['ignore', 'ignore', 'inherit'] }),
  );
  await until('the agent has pushed', async () => (await tab.query("SHOW TABLES LIKE 'cluster_sources'")).length > 0);
  for (let i = 0; i < CALM_SAMPLES; i++) await sampleAfter(0);

  for (const [server, limit] of [
    [mariadb, 'SELECT @@max_connections'],
    [
      postgres,
      "SELECT current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int",
    ],
  ] as const) {
    await tab.go(`nodes/${server.type}/shop?tab=tables`);
    await sees(tab.rows('Largest tables'), 'orders');
    await sees(tab.rows('Unused indexes'), 'never_used');
    await page.getByRole('link', { name: 'Health' }).click();
    await sees(tab.panel('Connections'), `Limit ${ask(server, limit).join()}`);
    await sees(tab.panel('Throughput'), 'Requests');
  }
  await sees(tab.panel('Top statements'), 'CREATE EXTENSION');
  assert.equal(await tab.main.locator('.notice', { hasText: 'pg_stat_statements' }).count(), 1);
  assert.doesNotMatch((await tab.main.textContent()) ?? '', /stale|down\b|cannot be read/);
  await tab.checkAccessibility();
});

test('a lock queue is charted while it lasts', async () => {
  await page.goto('about:blank');
  await tab.query(`RECORD EVENT '${MARKUP}' KIND 'deploy'`);
  await sampleAfter(0);
  for (const server of servers) {
    begin(server, 'batch', 'BEGIN; UPDATE orders SET total = 7 WHERE id = 1');
    await until('the row is locked', () => ask(server, server.holder).length === 1);
    for (let i = 0; i < WAITERS; i++) begin(server, 'web', UPDATE);
    await untilRunning(server, WAITERS);
  }
  await sampleAfter(2);
  await sampleAfter(STEP_S);

  await tab.go('overview');
  await assertLoad('Lock', 2 * WAITERS);
  await sees(tab.panel('Database load'), /CPUs \d/, 'deploy');
  await button(tab.panel('Database load'), 'Node').click();
  for (const { type } of servers) await assertLoad(`${type}/shop`, WAITERS);
  await button(tab.panel('Database load'), 'User').click();
  await assertLoad('web', 2 * WAITERS);

  await tab.go('statements');
  const box = await tab.panel('Database load').locator('.u-over').boundingBox();
  assert.ok(box);
  await page.mouse.move(box.x + box.width - 30, box.y + 50);
  await page.mouse.down();
  await page.mouse.move(box.x + box.width - 10, box.y + 50, { steps: 2 });
  await page.mouse.up();
  await sees(tab.main, 'Viewing the past');
  await sees(tab.rows('Top statements').first(), /UPDATE .*orders/, /Lock1[0-3]/);
});

test('a finger selects a period on a chart', async () => {
  await tab.go('statements');
  await tab.main.getByText('Viewing the past').waitFor({ state: 'detached' });
  await tab.settled();
  const chart = tab.panel('Database load').locator('.u-over');
  // The end of a drag whose start the chart did not receive selects nothing.
  const before = await tab.page.evaluate(() => location.hash);
  await chart.dispatchEvent('pointerup', { pointerType: 'touch', isPrimary: true, clientX: 600 });
  assert.equal(await tab.page.evaluate(() => location.hash), before);
  await tab.swipe(chart, 100, 0);
  await sees(tab.main, 'Viewing the past');
});

test("a lock's holder is one click from the Overview, and can be killed there", async () => {
  for (const server of servers) {
    const holder = ask(server, server.holder).join();
    await tab.go('nodes?show=unhealthy&sort-nodes=Load.desc');
    await sees(tab.rows('All nodes', `${server.type}/shop`), /critical|warning/, 'lock wait');
    await sees(tab.rows('All nodes', `${server.type}/shop`).locator('[data-label=Load]'), /^[1-9]/);
    await tab.go('overview');
    const incident = tab.rows('Findings', `${server.type}/shop`).filter({ hasText: 'Cause' });
    await sees(incident, `Includes lock wait: session ${holder} batch`);
    await incident.locator('a[href^="#/incident"]').first().click();
    await sees(
      tab.panel('Diagnosis').getByRole('listitem').filter({ hasText: 'Root cause' }),
      holder,
      'batch',
      'observed',
    );
    await sees(tab.rows('Blocking tree').first(), `${holder} blocks ${WAITERS}`);
    if (server === postgres) {
      await sees(tab.panel('Diagnosis'), `application ${MARKUP}`);
      assert.equal(await tab.main.locator('img').count(), 0);
      await tab.checkAccessibility();
      await tab.checkPhoneLayout();
    }
    await button(tab.panel('Diagnosis'), 'Kill session').click();
    await sees(tab.dialog, `KILL ${holder} ON NODE '${server.type}/shop'`);
    assert.equal(ask(server, server.running).length, WAITERS, 'nothing happens before the confirmation');
    await tab.confirm('Kill session');
    await untilRunning(server, 0);
  }
});

test('a runaway statement is charted before it ends, and is two clicks from the Overview', async () => {
  await page.goto('about:blank');
  for (const server of servers) {
    begin(server, 'web', RUNAWAY);
    await untilRunning(server, 1);
  }
  await sampleAfter(2);
  await sampleAfter(STEP_S);

  await tab.go('overview');
  await assertLoad('CPU', servers.length);
  await button(tab.panel('Database load'), 'Statement').click();
  await tab.panel('Database load').getByTitle('runaway').getByRole('link').first().click();
  await sees(tab.panel('Text'), RUNAWAY);
  await sees(tab.rows('Users'), 'web');
  for (const server of servers) {
    await button(tab.rows('Sessions', `${server.type}/shop`), 'Kill query').click();
    await sees(tab.dialog, `KILL QUERY ${ask(server, server.running).join()} ON`);
    await tab.confirm('Kill query');
    await untilRunning(server, 0);
  }
  await button(tab.panel('Database load'), 'Node').click();
  for (const { type } of servers) await assertLoad(`${type}/shop`, 1);
  await tab.checkAccessibility();
});
