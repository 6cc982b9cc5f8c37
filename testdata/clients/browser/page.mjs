// @ts-check
// This is the script of docs/reference/tools.md, here for the linter and the type checker. A test compares the two.
import {chromium} from 'playwright-core';

process.stdin.resume().on('end', () => process.exit()); // The input ends if comet chaos is killed.
const browser = await chromium.launch({executablePath: process.env.CHROMIUM});
const page = await browser.newPage();
await page.goto(process.argv[2]); // Log in here, if your page needs that.

// A message is printed whenever the page shows it more often than before, so a redraw is no duplicate.
const printed = new Set();
for (;;) {
    const shown = new Map();
    for (const [message] of (await page.innerText('body')).matchAll(/h\w{8}-\d+-\d+-\d+-/g)) {
        shown.set(message, (shown.get(message) ?? 0) + 1);
        const line = `${message} ${shown.get(message)}`;
        if (!printed.has(line)) console.log(line);
        printed.add(line);
    }
    await page.waitForTimeout(100);
}
