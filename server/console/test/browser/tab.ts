// A browser tab with the console, which records errors.

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import axe from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { UNKNOWN_TABLE, type AnyRow } from '../../src/api/query';

/** Lower it to see failures sooner on an idle machine. */
const TIMEOUT_MS = Number(process.env.UNUM_BROWSER_TIMEOUT_MS ?? 90_000);
const VIEWPORT = { width: 1440, height: 900 };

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

export async function until(what: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await isMet())) {
    assert.ok(Date.now() < deadline, `timed out waiting until ${what}`);
    await setTimeout(250);
  }
}

export const button = (scope: Page | Locator, name: string | RegExp) =>
  scope.getByRole('button', { name, exact: true });

export class Tab {
  private errors: string[] = [];

  /** The console knows which tables exist, so no test excuses a query on another one. */
  private readonly noteBadRequest = (problem: string) => {
    console.log(problem);
    if (problem.includes(`"code":${UNKNOWN_TABLE}`)) this.errors.push(problem);
  };

  private constructor(
    readonly page: Page,
    readonly url: string,
  ) {
    page.on('console', (message) => message.type() === 'error' && this.errors.push(message.text()));
    // Chromium's own message has only the status.
    page.on('response', (response) => {
      if (response.status() === 400) response.text().then(this.noteBadRequest, console.log);
    });
    page.on('pageerror', (error) => this.errors.push(error.stack ?? error.message));
    page.on(
      'request',
      (request) =>
        !request
          .url()
          .replace(/^blob:/, '')
          .startsWith(url) && this.errors.push(`request to ${request.url()}`),
    );
  }

  static async open(browser: Browser, url: string): Promise<Tab> {
    // The test cluster has its own CA. A zone other than UTC exposes times that are converted twice or not at all.
    const context = await browser.newContext({
      ignoreHTTPSErrors: true,
      reducedMotion: 'reduce',
      timezoneId: 'Asia/Kolkata',
      viewport: VIEWPORT,
    });
    context.setDefaultTimeout(TIMEOUT_MS);
    const tab = new Tab(await context.newPage(), url);
    await tab.page.goto(url);
    return tab;
  }

  static async logIn(browser: Browser, url: string, user: string, password: string): Promise<Tab> {
    const tab = await Tab.open(browser, url);
    await tab.submitLogin(user, password);
    await button(tab.page, `Log out ${user}`).waitFor();
    return tab;
  }

  /** Creates a user with this tab's session, and logs that user in. */
  async logInNewUser(user: string, grants: string[]): Promise<Tab> {
    const browser = this.page.context().browser();
    assert.ok(browser);
    const password = randomUUID();
    await this.query(`CREATE USER ${user} IDENTIFIED BY '${password}'`);
    for (const grant of grants) await this.query(`GRANT ${grant} TO ${user}`);
    return Tab.logIn(browser, this.url, user, password);
  }

  async submitLogin(user: string, password: string): Promise<void> {
    await this.page.getByLabel('User').fill(user);
    await this.page.getByLabel('Password').fill(password);
    await this.page.keyboard.press('Enter');
  }

  /** Opens a page, and waits until its panels have loaded. */
  async go(path: string): Promise<void> {
    await this.page.goto(`${this.url}/#/${path}`);
    await this.page.locator(`aside nav a[aria-current][href^="#/${/^\w+/.exec(path)?.[0] ?? ''}"]`).waitFor();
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

  /** Drags a finger from the center of an element by a distance in pixels. */
  async swipe(element: Locator, dx: number, dy: number): Promise<void> {
    await element.scrollIntoViewIfNeeded();
    const box = await element.boundingBox();
    assert.ok(box);
    const session = await this.page.context().newCDPSession(this.page);
    for (const part of [0, 0.5, 1]) {
      const touchPoints = [{ x: box.x + box.width / 2 + part * dx, y: box.y + box.height / 2 + part * dy }];
      await session.send('Input.dispatchTouchEvent', { type: part === 0 ? 'touchStart' : 'touchMove', touchPoints });
    }
    await session.send('Input.dispatchTouchEvent', { type: 'touchEnd', touchPoints: [] });
    await session.detach();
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
  async post(path: string, data: object): Promise<unknown> {
    const response = await this.page.request.post(`${this.url}/v1/${path}`, {
      data,
      headers: { 'Unum-Console': '1' },
    });
    assert.ok(response.ok(), await response.text());
    return response.json();
  }

  async query(sql: string): Promise<AnyRow[]> {
    return ((await this.post('query', { sql })) as { rows: AnyRow[] }).rows;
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

  /** Fails if the page or one of its buttons extends beyond a phone's screen. */
  async checkPhoneLayout(): Promise<void> {
    await this.page.setViewportSize({ width: 390, height: 800 });
    await until(`${this.page.url()} fits a phone`, () =>
      this.page.evaluate(
        () =>
          document.documentElement.scrollWidth <= innerWidth &&
          [...document.querySelectorAll('td button, nav a')].every(
            (own) => own.getBoundingClientRect().right <= innerWidth,
          ),
      ),
    );
    await this.page.setViewportSize(VIEWPORT);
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
