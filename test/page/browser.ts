import axe from 'axe-core';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { hangLimitMs } from '../support/run-settings.js';

function chromiumPath(): string {
  const installed = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, 'chromium'));
  const path = process.env['CHROMIUM'] ?? installed.find((candidate) => existsSync(candidate));
  if (path === undefined) throw new Error('chromium is not in PATH: install it, or set CHROMIUM to its path');
  return path;
}

export interface Tab {
  readonly page: Page;
  /** Uncaught exceptions, violations of the content security policy, and requests to other hosts. */
  readonly errors: string[];
}

/** Runs Chromium for the enclosing `describe`. Returns a function that opens a tab, which is closed after the test. */
export function useBrowser(): (url: string, options?: BrowserContextOptions) => Promise<Tab> {
  let browser: Browser | undefined;
  before(async () => {
    browser = await chromium.launch({ executablePath: chromiumPath(), args: ['--disable-gpu'] });
  });
  afterEach(() => Promise.all(browser!.contexts().map((context) => context.close())));
  after(() => browser?.close());

  return async (url, options = {}) => {
    const context = await browser!.newContext({ viewport: { width: 1440, height: 900 }, ...options });
    context.setDefaultTimeout(hangLimitMs);
    const page = await context.newPage();
    const errors: string[] = [];
    page.on('pageerror', (error) => errors.push(error.stack ?? error.message));
    page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) errors.push(message.text());
    });
    page.on('request', (request) => {
      const { host } = new URL(request.url());
      if (host !== '' && host !== new URL(url).host) errors.push(`request to ${request.url()}`);
    });
    await page.goto(url);
    return { page, errors };
  };
}

/** Returns a line for each element that violates a rule of axe-core. */
export async function accessibilityViolations(page: Page): Promise<string[]> {
  if (await page.evaluate<boolean>('window.axe === undefined')) await page.evaluate(axe.source);
  const violations = await page.evaluate<axe.Result[]>(
    'axe.run({ resultTypes: ["violations"] }).then((results) => results.violations)',
  );
  return violations.flatMap(({ id, nodes }) =>
    nodes.map((node) => `${id}: ${node.html} ${node.failureSummary ?? ''}`),
  );
}

/** Returns by how many pixels the document is wider than the window. */
export function horizontalOverflow(page: Page): Promise<number> {
  return page.evaluate<number>('document.documentElement.scrollWidth - document.documentElement.clientWidth');
}
