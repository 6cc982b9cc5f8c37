// @ts-check
// What a page gets that handshakes with the cookie of a user who is logged in.
/** @import {BrowserContext, Page} from 'playwright-core' */
import assert from 'node:assert/strict';
import {once} from 'node:events';
import {createServer} from 'node:http';
import {connect, createServer as createRelay} from 'node:net';
import {pipeline} from 'node:stream';

/**
 * Runs in the page. Returns the handshake's reply, or null if the page could read none.
 * @param {{url: string, way: string}} attempt @returns {Promise<{successful: boolean, clientId?: string} | null>}
 */
function handshake({url, way}) {
    const body = JSON.stringify([
        {channel: '/meta/handshake', version: '1.0', supportedConnectionTypes: ['websocket', 'long-polling', 'callback-polling']},
    ]);
    return new Promise((resolve) => {
        if (way === 'websocket') {
            const socket = new WebSocket(url.replace('http', 'ws'));
            socket.onopen = () => socket.send(body);
            socket.onmessage = ({data}) => resolve(JSON.parse(data)[0]);
            socket.onclose = () => resolve(null);
        } else if (way === 'long-polling') {
            // As text/plain it needs no preflight, so the request itself arrives, with the cookie.
            fetch(url, {method: 'POST', credentials: 'include', body})
                .then((answer) => answer.json())
                .then(([reply]) => resolve(reply))
                .catch(() => resolve(null));
        } else {
            Object.assign(window, {answered: (/** @type {any[]} */ [reply]) => resolve(reply)});
            const script = document.createElement('script');
            script.referrerPolicy = way === 'jsonp' ? 'origin' : 'no-referrer';
            script.src = `${url}?jsonp=answered&message=${encodeURIComponent(body)}`;
            script.onload = script.onerror = () => resolve(null);
            document.head.append(script);
        }
    });
}

/** @param {import('node:net').Server} server */
async function listen(server) {
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    return `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
}

/**
 * Handshakes from a page, through a relay which sees that the browser really sends the cookie.
 * @param {Page} page @param {string} url @param {string} way
 */
async function attempt(page, url, way) {
    const {hostname, port, pathname} = new URL(url);
    let sent = '';
    const relay = createRelay((browser) => {
        browser.on('data', (bytes) => {
            sent += bytes;
        });
        pipeline(browser, connect(Number(port), hostname), browser, () => {});
    });
    const reply = await page.evaluate(handshake, {url: (await listen(relay)) + pathname, way});
    assert.match(sent, /^Cookie:.* login=\S/m, `the browser has not sent the cookie by ${way} from ${page.url()}`);
    relay.close();
    return reply;
}

/**
 * @param {BrowserContext} context It has the cookie.
 * @param {string} origin The application's.
 * @param {string} url The Bayeux endpoint.
 * @param {() => Promise<string[]>} sessions Lists the user's.
 */
export async function checkOrigins(context, origin, url, sessions) {
    const server = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end('<!doctype html>'));
    const page = await context.newPage();
    await page.goto(await listen(server));

    const before = await sessions();
    for (const way of ['websocket', 'long-polling', 'jsonp', 'jsonp without a referrer']) {
        const reply = await attempt(page, url, way);
        assert.ok(!reply?.successful && !reply?.clientId, `another origin got ${JSON.stringify(reply)} by ${way}`);
    }
    const opened = (await sessions()).filter((id) => !before.includes(id));
    assert.deepEqual(opened, [], 'another origin has opened sessions, though it could not read the replies');
    server.close();

    await page.goto(`${origin}/style.css`); // a document without a client of its own
    for (const way of ['websocket', 'long-polling']) {
        const reply = await attempt(page, url, way);
        assert.equal(reply?.successful, true, `the right origin got ${JSON.stringify(reply)} by ${way}`);
    }
    assert.ok(
        (await sessions()).some((id) => !before.includes(id)),
        "the right origin's sessions are not the user's",
    );
    // JSONP itself works from there, but the cookie counts for nothing.
    assert.equal((await attempt(page, url, 'jsonp'))?.successful, false);
    await page.close();
}
