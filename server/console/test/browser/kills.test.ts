// Kills on real MySQL and PostgreSQL servers, which chaos-tests/tests/console/browser.rs starts.
// Usage: node kills.test.js URL ENDPOINT UNUM DIRECTORY POSTGRES_PORT MYSQL_PORT

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { after, afterEach, test } from 'node:test';
import { launchChromium } from '../chromium';
import { button, sees, Tab, until } from './tab';

const [url = '', endpoint = '', unum = '', directory = '', postgresPort = '', mysqlPort = ''] = process.argv.slice(2);

const servers = [
  {
    type: 'postgres',
    source: `postgres://unum@127.0.0.1:${postgresPort}/postgres`,
    program: 'psql',
    admin: 'postgres',
    args: (user: string) => ['-XqAt', '-h127.0.0.1', `-p${postgresPort}`, `-U${user}`, '-dpostgres'],
    setup: 'CREATE USER unum IN ROLE pg_monitor, pg_signal_backend; CREATE USER shopper;',
    sleep: 'SELECT pg_sleep(600)',
    states: "SELECT state FROM pg_stat_activity WHERE usename = 'shopper'",
    running: 'active',
    idle: 'idle',
  },
  {
    type: 'mysql',
    source: `mysql://unum@127.0.0.1:${mysqlPort}`,
    program: 'mariadb',
    admin: 'root',
    args: (user: string) => ['--no-defaults', '--skip-ssl', '-NB', '-h127.0.0.1', `-P${mysqlPort}`, `-u${user}`],
    setup: `CREATE USER unum, shopper;
      GRANT PROCESS, REPLICATION CLIENT, SELECT, CONNECTION_ADMIN ON *.* TO unum;`,
    sleep: 'SELECT SLEEP(600)',
    states: "SELECT command FROM information_schema.PROCESSLIST WHERE user = 'shopper'",
    running: 'Query',
    idle: 'Sleep',
  },
];

const ask = ({ program, args, admin }: (typeof servers)[number], input: string) =>
  execFileSync(program, args(admin), { input, encoding: 'utf8' }).trim();

let config = `endpoints = ['${endpoint}']\nstate_dir = '${directory}/agent'\n`;
for (const server of servers) {
  ask(server, server.setup);
  config += `[[node]]\ntype = '${server.type}'\nid = 'shop'\ninterval = '1s'\nttl = '60s'\n[[node.source]]
kind = '${server.type}'\nurl = '${server.source}'\ninterval = '1s'\ntimeout = '30s'\nallow_kill = true\n`;
}
writeFileSync(`${directory}/agent.toml`, config);
const agent = spawn(unum, ['agent', '--config', `${directory}/agent.toml`], { stdio: ['ignore', 'ignore', 'inherit'] });
after(() => agent.kill());

const browser = await launchChromium();
after(() => browser.close());
const tab = await Tab.open(browser, url);
afterEach(() => tab.checkErrors());

for (const server of servers) {
  test(`on ${server.type}, Kill query leaves an idle session, which only Kill session ends`, async (context) => {
    const reaches = (state: string) => until(`the session is "${state}"`, () => ask(server, server.states) === state);
    const client = spawn(server.program, server.args('shopper'), { stdio: ['pipe', 'ignore', 'ignore'] });
    context.after(() => client.kill());
    client.stdin.write(`${server.sleep};\n`);
    await reaches(server.running);

    await tab.go(`nodes/${server.type}/shop?tab=sessions&sessions=all`);
    const session = tab.rows('Sessions', 'shopper');
    await button(session, 'Kill query').click();
    await sees(tab.dialog, new RegExp(`KILL QUERY \\d+ ON NODE '${server.type}/shop'`));
    assert.equal(ask(server, server.states), server.running, 'nothing happens before the confirmation');
    await tab.confirm('Kill query');
    await reaches(server.idle);

    await button(session, 'Kill query').waitFor({ state: 'detached' });
    await button(session, 'Kill session').click();
    await tab.confirm('Kill session');
    await reaches('');
  });
}
