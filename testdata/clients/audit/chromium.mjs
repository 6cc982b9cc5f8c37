// @ts-check
// node chromium.mjs HALLEY.JS: as node.js, but in a tab. It also takes the commands "close", "freeze" and "thaw".

import {readFileSync, writeFileSync} from 'node:fs';
import {createInterface} from 'node:readline';
import {launch} from '../browser/chromium.mjs';

const html = `<!doctype html>
<link rel="icon" href="data:,">
<script src="/halley.js"></script>
<script src="/faye/node_modules/faye/client/faye-browser.js"></script>
<script>var module = {};</script>
<script src="/audit/page.js"></script>
<script type="module">
    import * as node9 from '/node9/node_modules/cometd/cometd.js';
    window.obey = module.exports({node9, faye: Faye}, Halley, report);
</script>`;

// Nothing listens there. The page loads without a network, so a change of the machine's interfaces, at which Chromium
// fails its requests, is only one more fault for the clients.
const origin = 'http://127.0.0.1:8099';

/** @param {string} url */
function findFile(url) {
    const {pathname} = new URL(url);
    if (pathname === '/') {
        return {contentType: 'text/html', body: html};
    }
    const file = pathname === '/halley.js' ? process.argv[2] : new URL(`..${pathname}`, import.meta.url);
    return {contentType: 'text/javascript', body: readFileSync(file)};
}

const browser = await launch('--disable-features=LocalNetworkAccessChecks');
const context = await browser.newContext();

async function openTab() {
    const page = await context.newPage();
    page.on('pageerror', (error) => console.error(error.stack));
    const tools = await context.newCDPSession(page);
    tools.on('Runtime.bindingCalled', ({name, payload}) => name === 'report' && writeFileSync(3, payload));
    await tools.send('Runtime.enable');
    await tools.send('Runtime.addBinding', {name: 'report'});
    await page.route(`${origin}/**`, (route) => route.fulfill(findFile(route.request().url())));
    await page.goto(origin, {timeout: 0});
    await page.unrouteAll();
    return {page, tools};
}

/** @type {Awaited<ReturnType<typeof openTab>> | undefined} */
let tab;
for await (const line of createInterface({input: process.stdin})) {
    switch (JSON.parse(line).cmd) {
        case 'open':
            tab = await openTab();
            await tab.page.evaluate(`obey(${line})`);
            break;
        case 'close':
            await tab?.page.close();
            tab = undefined;
            break;
        case 'freeze':
            await tab?.tools.send('Debugger.enable');
            await tab?.tools.send('Debugger.pause');
            break;
        case 'thaw':
            await tab?.tools.send('Debugger.disable');
            break;
        default: // not awaited, and by a timer: a frozen page must neither hold up its thaw nor run the command
            tab?.tools.send('Runtime.evaluate', {expression: `setTimeout(obey, 0, ${line})`}).catch(() => {});
    }
}
await browser.close();
