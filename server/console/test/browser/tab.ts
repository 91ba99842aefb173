// A browser tab with the console, which records errors.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import axe from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import type { AnyRow } from '../../src/api/query';

const TIMEOUT_MS = 90_000;

/** Waits until an element contains all of the texts. */
export async function sees(scope: Locator, ...texts: (string | RegExp)[]): Promise<void> {
  for (const hasText of texts) {
    try {
      await scope.filter({ hasText }).first().waitFor();
    } catch (cause) {
      throw new Error(`expected ${String(hasText)} in: ${await scope.page().locator('main').innerText()}`, { cause });
    }
  }
}

export const button = (scope: Page | Locator, name: string | RegExp) =>
  scope.getByRole('button', { name, exact: true });

export class Tab {
  private errors: string[] = [];

  private constructor(
    readonly page: Page,
    readonly url: string,
  ) {
    page.on('console', (message) => message.type() === 'error' && this.errors.push(message.text()));
    page.on('pageerror', (error) => this.errors.push(error.stack ?? error.message));
    page.on(
      'request',
      (request) => new URL(request.url()).origin !== url && this.errors.push(`request to ${request.url()}`),
    );
  }

  static async open(browser: Browser, url: string): Promise<Tab> {
    // The test cluster has its own CA. A zone other than UTC exposes times that are converted twice or not at all.
    const context = await browser.newContext({
      ignoreHTTPSErrors: true,
      reducedMotion: 'reduce',
      timezoneId: 'Asia/Kolkata',
      viewport: { width: 1440, height: 900 },
    });
    context.setDefaultTimeout(TIMEOUT_MS);
    const tab = new Tab(await context.newPage(), url);
    await tab.page.goto(url);
    return tab;
  }

  async submitLogin(user: string, password: string): Promise<void> {
    await this.page.getByLabel('User').fill(user);
    await this.page.getByLabel('Password').fill(password);
    await this.page.keyboard.press('Enter');
  }

  /** Opens a page, and waits until its panels have loaded. */
  async go(path: string): Promise<void> {
    await this.page.goto(`${this.url}/#/${path}`);
    await this.page.locator(`nav a[aria-current][href^="#/${/^\w+/.exec(path)?.[0] ?? ''}"]`).waitFor();
    await this.settled();
  }

  async settled(): Promise<void> {
    await this.page.locator('.loading').first().waitFor({ state: 'detached' });
  }

  get main(): Locator {
    return this.page.locator('main');
  }

  get dialog(): Locator {
    return this.page.getByRole('dialog');
  }

  panel(name: string | RegExp): Locator {
    return this.page.getByRole('region', { name, exact: true });
  }

  /** The rows of a panel's table that contain a text. */
  rows(panel: string | RegExp, hasText: string | RegExp = ''): Locator {
    return this.panel(panel).locator('tbody tr').filter({ hasText });
  }

  async confirm(verb: string): Promise<void> {
    await button(this.dialog, verb).click();
    await this.dialog.waitFor({ state: 'detached' });
  }

  get editor(): Locator {
    return this.page.getByRole('textbox', { name: 'SQL statement' });
  }

  /** Replaces the editor's text. */
  async write(statement: string): Promise<void> {
    await this.editor.press('Control+a');
    await this.page.keyboard.insertText(statement);
  }

  async run(statement: string): Promise<void> {
    await this.write(statement);
    await this.page.keyboard.press('Control+Enter');
  }

  async download(label: string): Promise<string> {
    const [download] = await Promise.all([this.page.waitForEvent('download'), button(this.page, label).click()]);
    return readFile(await download.path(), 'utf8');
  }

  /** Asks the server directly, with this tab's session. */
  async query(sql: string): Promise<AnyRow[]> {
    const response = await this.page.request.post(`${this.url}/v1/query`, {
      data: { sql },
      headers: { 'Unum-Console': '1' },
    });
    assert.ok(response.ok(), await response.text());
    return ((await response.json()) as { rows: AnyRow[] }).rows;
  }

  /** Fails on serious or critical axe findings in either theme. */
  async checkAccessibility(): Promise<void> {
    if (!(await this.page.evaluate(() => 'axe' in window))) await this.page.evaluate(axe.source);
    for (const colorScheme of ['dark', 'light'] as const) {
      await this.page.emulateMedia({ colorScheme });
      await this.page.locator(`html[data-theme=${colorScheme}]`).waitFor();
      // Only contrast depends on the theme.
      const options: axe.RunOptions = {
        resultTypes: ['violations'],
        ...(colorScheme === 'dark' && { runOnly: ['color-contrast', 'link-in-text-block'] }),
      };
      const { violations } = await this.page.evaluate(
        (run) => (window as unknown as { axe: typeof axe }).axe.run(run),
        options,
      );
      const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
      const findings = serious.flatMap(({ id, nodes }) =>
        nodes.map((node) => `${id}: ${node.html} ${node.failureSummary ?? ''}`),
      );
      assert.deepEqual(findings, [], `${this.page.url()} in the ${colorScheme} theme`);
    }
  }

  /** Fails on errors since the last call. Chromium logs every failed request, so `expected` can excuse those. */
  checkErrors(expected?: RegExp): void {
    const isExcused = (error: string) => error.startsWith('Failed to load resource') && expected?.test(error);
    assert.deepEqual(
      this.errors.splice(0).filter((error) => !isExcused(error)),
      [],
    );
  }
}
