// @ts-check
// A user of examples/rooms, with a browser of their own.
/** @import {Browser, Page} from 'playwright-core' */
import assert from 'node:assert/strict';
import {setTimeout as pause} from 'node:timers/promises';

const PATIENCE = 60_000;

/** Waits until check no longer throws. @template T @param {() => Promise<T>} check @returns {Promise<T>} */
export async function until(check) {
    for (const deadline = Date.now() + PATIENCE; ; await pause(100)) {
        try {
            return await check();
        } catch (error) {
            if (Date.now() > deadline) throw error;
        }
    }
}

export class User {
    /** @param {string} name @param {Page} page */
    constructor(name, page) {
        this.name = name;
        this.page = page;
        /** @type {string[][]} Each list of users that the page has shown, however briefly. */
        this.lists = [];
        /** @type {string[]} What its scripts have thrown. */
        this.errors = [];
    }

    /** @param {Browser} browser @param {string} url @param {string} name @param {'websocket' | 'long-polling'} transport */
    static async logIn(browser, url, name, transport) {
        const context = await browser.newContext({viewport: {width: 1100, height: 620}});
        context.setDefaultTimeout(PATIENCE);
        const page = await context.newPage();
        const user = new User(name, page);
        page.on('pageerror', (error) => user.errors.push(String(error)));
        await page.exposeFunction('noteList', (/** @type {string[]} */ list) => user.lists.push(list));
        await page.addInitScript((polls) => {
            const global = /** @type {any} */ (window);
            if (polls) global.WebSocket = undefined;
            addEventListener('DOMContentLoaded', () => {
                const list = document.getElementById('users');
                const note = () => global.noteList([...(list?.querySelectorAll('span') ?? [])].map((item) => item.textContent));
                if (list) new MutationObserver(note).observe(list, {childList: true});
            });
        }, transport === 'long-polling');
        await page.goto(url);
        await page.fill('#name', name);
        await page.click('#login button');
        await user.comet();
        return user;
    }

    /** Waits until the elements of a selector have exactly these texts. @param {string} selector @param {string[]} want */
    shows(selector, want) {
        return until(async () => {
            const got = await this.page.locator(selector).allTextContents();
            assert.deepEqual(got, want, `${this.name} sees ${JSON.stringify(got)} in ${selector}, not ${JSON.stringify(want)}`);
        });
    }

    /** Waits until the page is connected, and returns the name of the comet that it shows. */
    comet() {
        return until(async () => {
            const status = await this.page.textContent('#status');
            return status?.match(/^Comet (\w+),/)?.[1] ?? assert.fail(`${this.name} sees the status ${status}`);
        });
    }

    /** @param {string} text */
    async say(text) {
        await this.page.fill('#text', text);
        await this.page.press('#text', 'Enter');
    }

    /** Stops the page's scripts, as in a laptop that is closed. The function that it returns wakes them. */
    async sleep() {
        const debug = await this.page.context().newCDPSession(this.page);
        await debug.send('Debugger.enable');
        const paused = new Promise((resolve) => debug.once('Debugger.paused', resolve));
        const stopped = debug.send('Runtime.evaluate', {expression: 'debugger'});
        await paused;
        return async () => {
            await debug.send('Debugger.resume');
            await stopped;
        };
    }
}
