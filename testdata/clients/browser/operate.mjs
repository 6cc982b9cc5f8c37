// Uses the page of a balancer's admin as an operator would: gives the token, drains a comet and takes that back,
// rebalances, changes the level of the log. Prints one line of JSON per step, as drive.mjs does. The balancer must have two
// servers, and the caller kills the other one after the step "level".
//
//   node operate.mjs ADMIN-URL TOKEN COMET [FOLDER FOR SCREENSHOTS]
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { launch } from './chromium.mjs';
import { checkOverviews, expectSummary } from './overviews.mjs';

const [base, token, comet, shots] = process.argv.slice(2);
const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
page.setDefaultTimeout(20_000);
const problems = [];
page.on('pageerror', (error) => problems.push(String(error)));
// What the page may not load is told there; so are the responses 401 and 409, which are expected.
page.on('console', (message) => { if (message.type() === 'error' && !/ 40[19] /.test(message.text())) problems.push(message.text()); });

async function step(name, facts = {}) {
  if (shots) await page.screenshot({ path: join(shots, `admin ${name}.png`), fullPage: true });
  console.log(JSON.stringify({ step: name, ...facts }));
}

try {
  await page.goto(base);
  for (const [text, told] of [['wrong', ''], [token, 'The balancer does not accept this token.']]) {
    await page.waitForSelector('#entry[open]');
    const alert = await page.textContent('#wrong');
    if (alert !== told) throw new Error(`before ${text}: ${alert}`);
    await page.fill('#token', text);
    await page.click('#entry button');
  }
  const row = page.locator('#comets tr', { hasText: comet });
  await row.locator('td.healthy').waitFor();
  for (const width of [390, 800, 1280]) { // a long name may not make the page wider than the screen
    await page.setViewportSize({ width, height: 900 });
    const wide = await page.evaluate(() => document.documentElement.scrollWidth);
    if (wide > width) throw new Error(`the page is ${wide} wide on a screen of ${width}`);
  }
  const scale = await page.locator('.scale').first().textContent();
  if (!/^\d+ min ago.*now$/.test(scale)) throw new Error(`the time scale reads ${scale}`);
  await expectSummary(page, 'ok', '2 servers healthy');
  await step('seen');

  await row.locator('button').click();
  await page.click('#ask button.do');
  await row.locator('td.drained').waitFor(); // it has no clients to move
  await expectSummary(page, 'ok', '1 of 2 servers drained');
  await step('drained');

  await row.locator('button', { hasText: 'Undrain' }).click();
  assert.equal(await page.isVisible('#drain-kind'), false, 'an undrain offers the choices of a drain');
  await page.keyboard.press('Escape'); // no, after all
  await row.locator('button').click();
  await page.click('#ask button.do');
  await row.locator('td.healthy').waitFor();
  await step('undrained', { events: await page.locator('#events li span', { hasText: comet }).allTextContents() });

  // The keyboard alone starts a drain that keeps the clients. Holding Enter down only opens the dialog.
  await row.locator('button').focus();
  await page.keyboard.down('Enter');
  await page.keyboard.down('Enter');
  await page.keyboard.up('Enter');
  await page.keyboard.press('ArrowDown');
  await step('dialog');
  await page.keyboard.press('Enter');
  await row.getByText('keeps its users').waitFor();
  await row.locator('button', { hasText: 'Undrain' }).click();
  await page.click('#ask button.do');
  await row.locator('td.healthy').waitFor();

  await page.click('#rebalance');
  await page.click('#ask button.do');
  await page.locator('#rebalancing', { hasText: '0 moved, even' }).waitFor();

  await page.selectOption('#level', 'debug');
  await page.click('#ask button.do');
  await page.waitForSelector('#ask:not([open])', { state: 'attached' });
  await page.selectOption('#level', 'error');
  await page.click('#ask button[value=no]');
  await page.waitForFunction(() => document.getElementById('level').value === 'debug');
  await step('level');

  await expectSummary(page, 'error', '1 of 2 servers down');
  await step('down');
  await row.locator('button').press('Enter');
  assert.equal(await page.inputValue('#drain-kind :checked'), 'move', 'the dialog remembers the choice of an earlier drain');
  await page.keyboard.press('Enter');
  await page.locator('#ask[open] #said', { hasText: 'No other server' }).waitFor();
  await page.locator('#ask button.do:focus').waitFor();
  const command = (await page.textContent('#said')).split('\n').at(-1);
  await step('refused', { command });
  await page.check('#drain-kind [value=keep]');
  await page.click('#ask button.do');
  await page.locator('#said', { hasText: command.replace('--force', '--force --keep') }).waitFor();

  await checkOverviews(browser, base);

  // The URL that `balancer page` prints: in a new tab, and in one that is asking for the token.
  for (const asking of [false, true]) {
    const tab = await browser.newPage();
    if (asking) {
      await tab.goto(base);
      await tab.waitForSelector('#entry[open]');
    }
    await tab.goto(`${base}#${new URLSearchParams({ token })}`);
    await tab.locator('#comets td.healthy').first().waitFor();
    if (tab.url().includes('#')) throw new Error('the token stays in the address bar');
  }
  if (problems.length) throw new Error(problems.join('; '));
  await step('done');
} catch (error) {
  console.log(JSON.stringify({ failed: String(error) }));
  process.exitCode = 1;
}
await browser.close();
