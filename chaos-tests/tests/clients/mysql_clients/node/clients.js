// What programs in Node do with a MySQL server, done with a replica.
//
// usage: NODE_PATH=… node clients.js HOST PORT [PASSWORD CA]
//        NODE_PATH=… node clients.js HOST PORT,PORT,…   says "asks", and goes on until another one than the first answers
const assert = require('node:assert');
const fs = require('node:fs');
const { promisify } = require('node:util');

const [host, port, password, ca] = process.argv.slice(2);
const ports = port.split(',').map(Number);
const at = { host, port: ports[0], user: 'ann', password, database: 'unum' };
const tls = ca && { ca: fs.readFileSync(ca) };

const VALUES = "SELECT 18446744073709551615 AS largest, 1.50 AS decimals, 1e300 AS floating, 'ä🦀' AS text, NULL AS nothing, " +
  "x'00ff' AS bytes, REPEAT('x', 1000000) AS long_one";
const MANY = 'SELECT a.column_name FROM information_schema.columns a, information_schema.columns b LIMIT 100000';
const NODE = 'SELECT id FROM nodes WHERE node_type = ? AND sequence >= ?';

function check(row) {
  const { largest, decimals, floating, text, nothing, bytes, long_one } = row;
  assert.deepStrictEqual([String(largest), Number(decimals), floating, text, nothing, long_one.length], ['18446744073709551615', 1.5, 1e300, 'ä🦀', null, 1000000]);
  assert.deepStrictEqual([...bytes], [0, 255]);
}

// `query` and `execute` give rows; whatever has no prepared statements passes the same twice.
async function asks({ query, execute, end }) {
  check((await query(VALUES))[0]);
  check((await execute(VALUES))[0]);
  assert.strictEqual((await execute(NODE, ['unum', 0]))[0].id, 'unum_1');
  assert.strictEqual((await query(MANY)).length, 100000);
  await assert.rejects(query('SELECT * FROM nope'), { errno: 1146 });
  await end();
}

// A connection that ends while it is not asked says so, or ends the program.
const heard = (connection) => connection.on('error', () => {});

const clients = {
  async mysql2(options) {
    const connection = await require('mysql2/promise').createConnection({ ...at, ...options, ssl: tls, supportBigNumbers: true });
    heard(connection.connection);
    const rows = (how) => async (...asked) => (await connection[how](...asked))[0];
    return { query: rows('query'), execute: rows('execute'), end: () => connection.end() };
  },
  async mariadb(options) {
    const connection = await require('mariadb').createConnection({ ...at, ...options, ssl: tls && { ...tls, host }, bigNumberStrings: true, supportBigNumbers: true });
    heard(connection);
    return { query: (...asked) => connection.query(...asked), execute: (...asked) => connection.execute(...asked), end: () => connection.end() };
  },
  async mysql(options) {
    const connection = heard(require('mysql').createConnection({ ...at, ...options, ssl: tls, supportBigNumbers: true }));
    await promisify(connection.connect.bind(connection))();
    const query = promisify(connection.query.bind(connection));
    return { query, execute: query, end: promisify(connection.end.bind(connection)) };
  },
};

// mysql2 closes a prepared statement only when its cache of 16,000 is full.
async function preparesMany() {
  const connection = await require('mysql2/promise').createConnection({ ...at, ssl: tls });
  for (let number = 0; number < 16_100; number += 1) await connection.prepare(`SET @n = ${number}`);
  assert.strictEqual((await connection.execute('SELECT 1 AS one'))[0][0].one, 1);
  await connection.end();
}

// As an application does that has a list of servers: whoever breaks off is asked no more.
async function goOn() {
  const ask = async ({ query }) => Object.values((await query("SELECT @@hostname FROM nodes WHERE id = 'unum_1'"))[0])[0];
  const asking = [];
  for (const [name, open] of Object.entries(clients)) {
    const connection = await open({});
    asking.push({ name, open, connection, first: await ask(connection) });
  }
  console.log('asks');
  const late = Date.now() + 60_000;
  for (let { name, open, connection, first } of asking) {
    for (let turn = 0, answered = first; answered === first;) {
      assert(Date.now() < late, `${name}: nobody else answers`);
      try {
        connection ??= await open({ port: ports[turn % ports.length] });
        answered = await ask(connection);
      } catch (error) {
        connection = undefined;
        turn += 1;
      }
    }
    console.log(`${name} went on`);
  }
  process.exit();
}

(async () => {
  if (ports.length > 1) return goOn();
  for (const [name, open] of Object.entries(clients)) {
    // It knows the password of old alone, which ann has not.
    if (name === 'mysql' && password) continue;
    try {
      if (password) {
        const refused = await open({ password: 'wrong' }).then(() => undefined, (error) => error);
        assert(refused?.errno === 1045, `a wrong password: ${refused}`);
      }
      await asks(await open({}));
      if (name === 'mysql2' && !password) await preparesMany();
      const version = JSON.parse(fs.readFileSync(`${process.env.NODE_PATH}/${name}/package.json`)).version;
      console.log(`${name} ${version}: ok`);
    } catch (error) {
      console.log(`${name}: FAILED`, error);
      process.exitCode = 1;
    }
  }
})();
