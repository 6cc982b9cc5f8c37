// @ts-check
// Opens a page, and prints the text of each item that is added to its lists. Its errors go to standard error.
// Each line of standard input is "reload", "leave", "return", "offline", "online", or a text to enter into the page's input.
//
//   node read.mjs URL [FLAG OF CHROMIUM]...
import {createInterface} from 'node:readline';
import {launch} from './chromium.mjs';

const [url, ...flags] = process.argv.slice(2);
const browser = await launch(...flags);
const page = await browser.newPage();
page.on('pageerror', (error) => console.log(`uncaught: ${error.message}`));
page.on('console', (message) => console.error(message.text()));
await page.exposeFunction('printItem', console.log);
await page.addInitScript(() => {
    new MutationObserver((changes) => {
        for (const node of changes.flatMap((change) => [...change.addedNodes])) {
            if (node.nodeName === 'LI') /** @type {any} */ (window).printItem(node.textContent);
        }
    }).observe(document, {childList: true, subtree: true});
});
await page.goto(url, {timeout: 0});
for await (const line of createInterface({input: process.stdin})) {
    if (line === 'reload') {
        await page.reload();
    } else if (line === 'leave') {
        await page.goto('about:blank');
        console.log('(left)');
    } else if (line === 'return') {
        await page.goto(url, {timeout: 0});
    } else if (line === 'offline' || line === 'online') {
        await page.context().setOffline(line === 'offline');
    } else {
        await page.fill('input', line);
        await page.press('input', 'Enter');
    }
}
await browser.close();
