// Measures the node filter with 200 and with 2,000 nodes, and fails if the larger fleet takes over three times as long.
// Usage: npm run bench -- DIRECTORY_WITH_UNUM_AND_UNUMD

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Browser } from 'playwright-core';
import { launchChromium } from '../chromium';

const RATIO_MAX = 3;
const ROUNDS = 20;
const PORT = 17_400;

/** What the input holds after each key. In both fleets, every text matches at least a full page of nodes. */
const TEXTS = ['t', 'ti', 'tik', 'tikv', 'tik', 'ti', 'tid', 'tidb', '', 'p', 'pd', '', '1', ''];

const directory = process.argv[2];
if (!directory) throw new Error('usage: npm run bench -- DIRECTORY_WITH_UNUM_AND_UNUMD');
const program = (name: string) => resolve(process.env.INIT_CWD ?? '.', directory, name);

/** Runs in the page. Each time spans the input event, filtering, rendering and layout. */
async function type({ texts, rounds }: { texts: string[]; rounds: number }) {
  const input = document.querySelector<HTMLInputElement>('input[type=search]');
  if (!input) throw new Error('the page has no filter');
  const keys = [];
  for (const text of Array.from({ length: rounds }, () => texts).flat()) {
    await new Promise(requestAnimationFrame);
    const startMs = performance.now();
    input.value = text;
    input.dispatchEvent(new Event('input'));
    // Preact renders in a microtask.
    await Promise.resolve();
    document.body.getBoundingClientRect();
    const ms = performance.now() - startMs;
    const rows = Array.from(document.querySelectorAll('tbody tr'), (row) => row.textContent);
    keys.push({ ms, isFiltered: rows.length > 0 && rows.every((row) => row.toLowerCase().includes(text)) });
  }
  return keys;
}

async function measure(browser: Browser, size: number): Promise<number> {
  const data = mkdtempSync(join(tmpdir(), 'unum-console-'));
  const [grpc, http] = [`127.0.0.1:${PORT}`, `127.0.0.1:${PORT + 1}`];
  const args = ['serve', '--single', '--data-dir', data, '--listen', grpc, '--http-listen', http];
  const replica = spawn(program('unumd'), args, { stdio: 'ignore' });
  const exited = once(replica, 'exit');
  try {
    execFileSync(program('unum'), ['bench', 'scan', '--nodes', String(size), '--seconds', '1', '--endpoints', grpc]);
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(`http://${http}/#/nodes`);
    // The replica is a node, too.
    await page.getByText(`of ${(size + 1).toLocaleString('en-US')} nodes`).waitFor();
    await page.evaluate(type, { texts: TEXTS, rounds: 2 });
    const keys = await page.evaluate(type, { texts: TEXTS, rounds: ROUNDS });
    await page.close();
    assert.ok(
      keys.every((key) => key.isFiltered),
      'the table was not updated within the measured time',
    );
    const meanMs = keys.reduce((sum, key) => sum + key.ms, 0) / keys.length;
    console.log(`${size} nodes: ${meanMs.toFixed(2)} ms per key (mean of ${keys.length})`);
    return meanMs;
  } finally {
    replica.kill();
    await exited;
    rmSync(data, { recursive: true });
  }
}

const browser = await launchChromium();
try {
  const small = await measure(browser, 200);
  const large = await measure(browser, 2000);
  console.log(`ratio: ${(large / small).toFixed(2)} (limit ${RATIO_MAX})`);
  assert.ok(large / small <= RATIO_MAX);
} finally {
  await browser.close();
}
