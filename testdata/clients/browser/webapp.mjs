// @ts-check
// Users of testdata/webapp, each with a browser of their own. Commands and events are lines of JSON, as in tabs.mjs.
// The arguments are flags for Chromium.
/** @import {Page} from 'playwright-core' */
import {createInterface} from 'node:readline';
import {launch} from './chromium.mjs';

/** @typedef {{cmd: string, tab: string, url: string, transport: string, data: string, size: number}} Command */

// Without the first four, a user costs less than half the processor time. The flag replaces Playwright's own, hence the others.
const FEATURES_OFF = [
    'WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess,RenderDocument',
    'AutofillServerCommunication,HttpsUpgrades,MediaRouter,OptimizationHints,PaintHolding,Translate',
];
const browser = await launch(`--disable-features=${FEATURES_OFF}`, ...process.argv.slice(2));
/** @type {Map<string, Page>} */
const pages = new Map();

/** @param {string} tab @param {object} fields */
function emit(tab, fields) {
    console.log(JSON.stringify({tab, at: Date.now(), ...fields}));
}

/** @param {Command} command */
async function openPage({tab, transport}) {
    const page = await browser.newPage({viewport: {width: 320, height: 200}});
    page.on('response', (response) => {
        if (response.status() >= 400) emit(tab, {event: 'http-error', error: String(response.status()), url: response.url()});
    });
    await page.exposeFunction('noteEvent', (/** @type {object} */ fields) => emit(tab, fields));
    await page.addInitScript((polls) => {
        const global = /** @type {any} */ (window);
        if (polls) global.WebSocket = undefined;
        addEventListener('chat', (event) => global.noteEvent(/** @type {CustomEvent} */ (event).detail));
    }, transport === 'long-polling');
    pages.set(tab, page);
    return page;
}

/** @param {Page} page @param {string} text */
function submitForm(page, text) {
    return page.evaluate((value) => {
        Object.assign(document.forms[0].elements[0], {value});
        setTimeout(() => document.forms[0].requestSubmit()); // after this call has returned: the page may be left
    }, text);
}

/** @type {Record<string, (page: Page, command: Command) => Promise<unknown>>} */
const commands = {
    async login(page, {url, data}) {
        await page.goto(url);
        await submitForm(page, data);
        await page.waitForURL('**/chat');
    },
    async visit(page, {url}) {
        await page.goto(url);
    },
    say: (page, {data}) => submitForm(page, data),
    fetch: (page, command) =>
        page.evaluate(async ({url, size}) => {
            const response = await fetch(url, size ? {method: 'POST', body: new Blob([new Uint8Array(size)])} : {});
            return {status: response.status, server: response.headers.get('X-Server'), body: await response.text()};
        }, command),
    withhold: (page, {data}) => page.context().clearCookies({name: data}),
    close: (page) => page.close(),
};

/** @param {Command} command */
async function runCommand(command) {
    try {
        const data = await commands[command.cmd](pages.get(command.tab) ?? (await openPage(command)), command);
        emit(command.tab, {event: 'done', ok: true, data});
    } catch (error) {
        emit(command.tab, {event: 'done', error: String(error)});
    }
}

for await (const line of createInterface({input: process.stdin})) runCommand(JSON.parse(line));
await browser.close();
