import { expect } from 'chai';
import { accessibilityViolations, horizontalOverflow, useBrowser } from './browser.js';

describe('the checks of pages', () => {
  const open = useBrowser();

  it('detect a button without a name, an exception, and a page that is too wide', async () => {
    const { page, errors } = await open(
      'data:text/html,<button style="width:3000px"></button><script>throw new Error("broken")</script>',
    );
    expect((await accessibilityViolations(page)).join()).to.include('button-name');
    expect(errors.join()).to.include('broken');
    expect(await horizontalOverflow(page)).to.be.above(0);
  });
});
