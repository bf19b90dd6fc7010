import { expect } from 'chai';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { accessibilityViolations, horizontalOverflow, type Tab } from './browser.js';

export const click = (page: Page, name: string | RegExp): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click();

/** Waits until an element contains a text. The error has the actual text. */
export async function shows(page: Page, selector: string, text: string | RegExp): Promise<void> {
  try {
    await page.locator(selector, { hasText: text }).first().waitFor();
  } catch (cause) {
    throw new Error(`${selector} lacks ${String(text)}: ${await page.locator('body').innerText()}`, {
      cause,
    });
  }
}

const looks = [1440, 1024, 390].flatMap((width) =>
  (['light', 'dark'] as const).map((colorScheme) => ({ width, colorScheme })),
);
let inspections = 0;

/**
 * Checks accessibility and layout. Successive calls take turns in widths and themes. With SCREENSHOTS=FOLDER, checks and saves all
 * of them.
 */
export async function inspect({ page, errors }: Tab, state: string): Promise<void> {
  const folder = process.env['SCREENSHOTS'];
  inspections += 1;
  for (const { width, colorScheme } of folder === undefined ? [looks[inspections % looks.length]!] : looks) {
    const name = `${state}-${width}-${colorScheme}`;
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    await page.locator(`html[data-theme=${colorScheme}]`).waitFor();
    // Plots adapt their size in the next frame.
    await page.evaluate(
      'new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))',
    );
    const violations = await accessibilityViolations(page);
    if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
    expect(violations, name).to.deep.equal([]);
    expect(await horizontalOverflow(page), name).to.equal(0);
  }
  expect(errors).to.deep.equal([]);
}

/** As `inspect`, with the picture held, because axe-core needs elements that stay. */
export async function inspectHeld(tab: Tab, state: string): Promise<void> {
  await click(tab.page, 'Pause updates');
  await inspect(tab, state);
  await click(tab.page, 'Resume updates');
}
