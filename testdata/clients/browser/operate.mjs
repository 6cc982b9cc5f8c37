// Uses the page of a balancer's admin as an operator would: gives the token, drains a comet and takes that back,
// rebalances, changes the level of the log. Prints one line of JSON per step, as drive.mjs does.
//
//   node operate.mjs ADMIN-URL TOKEN COMET [FOLDER FOR SCREENSHOTS]
import { join } from 'node:path';
import { launch } from './chromium.mjs';

const [base, token, comet, shots] = process.argv.slice(2);
const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
page.setDefaultTimeout(20_000);
const problems = [];
page.on('pageerror', (error) => problems.push(String(error)));
// What the page may not load is told there; so is the answer 401 that is expected.
page.on('console', (message) => { if (message.type() === 'error' && !/ 401 /.test(message.text())) problems.push(message.text()); });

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
  await step('seen');

  await row.locator('button').click();
  await page.click('#ask button.do');
  await row.locator('td.drained').waitFor(); // it has no clients to move
  await step('drained', { events: await page.textContent('#events') });

  await row.locator('button', { hasText: 'Undrain' }).click();
  await page.keyboard.press('Escape'); // no, after all
  await row.locator('button').click();
  await page.click('#ask button.do');
  await row.locator('td.healthy').waitFor();
  await step('undrained');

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
