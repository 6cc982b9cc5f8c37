// @ts-check
'use strict';

// Tests how the client of connect follows the events of its page. e2e/resume runs it.

const assert = require('node:assert/strict');
const {settle} = require('./clock.js');
const {follow, open, overBoth, withBoth} = require('./network.js');

const window = /** @type {any} */ (globalThis);

/** @param {'visible' | 'hidden'} visibilityState */
const setVisibility = (visibilityState) => Object.assign(window, {document: {visibilityState}});

overBoth('after offline, the client is not connected, and a publish waits for the network', async (options) => {
    const {client, comet, fire} = await open(options);
    await comet.setNetwork('silent');
    await fire('offline');
    const outcome = follow(client.publish('/plain', 1));
    await settle(3000);
    assert.deepEqual([client.state.status, outcome.value], ['connecting', 'open']);
    await comet.setNetwork('up');
    await fire('online');
    assert.deepEqual([outcome.value, comet.sessions], ['done', 1]);
});

overBoth('a browser that is wrong about being offline does not stop the client', async (options) => {
    const {client, comet, fire} = await open(options);
    await fire('offline');
    assert.equal(client.state.status, 'connected');
    await comet.setNetwork('refuses');
    await fire('offline');
    await comet.setNetwork('up');
    await settle(10_000);
    assert.deepEqual([client.state.status, comet.sessions], ['connected', 1]);
});

overBoth('a page that is left says goodbye, and goes on if it comes back', async (options) => {
    const {comet, fire, watch} = await open(options);
    const room = watch('/durable');
    await settle();
    await fire('pagehide');
    await fire('online');
    await settle(60_000);
    await comet.append();
    assert.deepEqual([comet.on('/meta/disconnect').length, comet.sessions], [1, 1]);
    await fire('pageshow', {persisted: true});
    assert.deepEqual(room.got, [101]);
});

for (const events of [
    ['pagehide', 'visibilitychange'],
    ['visibilitychange', 'pagehide'],
]) {
    overBoth(`what a page publishes on ${events.join(' and ')} goes ahead of the disconnect`, async (options) => {
        const {client, comet, fire} = await open(options);
        setVisibility('visible');
        for (const type of events) {
            window.addEventListener(type, () => follow(client.publish('/bye', type)));
        }
        const before = {messages: comet.got.length, requests: comet.requests.length};
        for (const type of events) {
            if (type === 'visibilitychange') {
                setVisibility('hidden');
            }
            await fire(type);
        }
        const sent = comet.got.slice(before.messages).map(({channel, data}) => data ?? channel);
        assert.deepEqual(sent, [...events, '/meta/disconnect']);
        assert.ok(comet.requests.slice(before.requests).every(({keepalive}) => keepalive));
    });
}

withBoth('a page whose connection the browser has cut just before pagehide still says goodbye', async () => {
    for (const transports of /** @type {const} */ ([['websocket', 'long-polling'], ['long-polling']])) {
        const {client, comet, fire} = await open({transports: [...transports]});
        await comet.setNetwork('refuses');
        await comet.setNetwork('up');
        follow(client.publish('/bye', 1));
        await fire('pagehide');
        assert.deepEqual([comet.got.at(-2).channel, comet.got.at(-1).channel], ['/bye', '/meta/disconnect']);
    }
});

overBoth('a publish that cannot go when the page is left fails, and does not come at the return', async (options) => {
    const {client, comet, fire} = await open(options);
    await comet.setNetwork('refuses');
    await settle(3000);
    const queued = follow(client.publish('/bye', 'queued'));
    setVisibility('hidden');
    await fire('pagehide');
    const late = follow(client.publish('/bye', 'late'));
    await comet.setNetwork('up');
    setVisibility('visible');
    const back = follow(client.publish('/bye', 'back')); // as from visibilitychange, which precedes pageshow
    await fire('pageshow', {persisted: true});
    assert.deepEqual([queued.value, late.value, back.value], ['page_left', 'page_left', 'done']);
    assert.equal(comet.on('/bye').length, 1);
});

overBoth('a page goes on after its return from a browser that has sent no visibilitychange', async (options) => {
    const {client, fire} = await open(options);
    setVisibility('visible');
    await fire('pagehide');
    await fire('pageshow', {persisted: true});
    const outcome = follow(client.publish('/plain', 1));
    await settle();
    assert.deepEqual([outcome.value, client.state.clientId], ['done', 'c2']);
});

overBoth('a page that is never visible can publish on pagehide', async (options) => {
    const {client, comet, fire} = await open(options, (c) => c.setNetwork('refuses'));
    setVisibility('hidden');
    window.addEventListener('pagehide', () => follow(client.publish('/bye', 1)));
    await comet.setNetwork('up');
    await settle(1000);
    await fire('pagehide');
    assert.deepEqual([comet.got.at(-2).channel, comet.got.at(-1).channel], ['/bye', '/meta/disconnect']);
});

withBoth('what a listener from before connect publishes on pagehide is in the request of the disconnect', async () => {
    const {client, comet, fire} = await open({transports: ['long-polling']}, (_, page) =>
        page.addEventListener('pagehide', () => follow(client.publish('/bye', 1))),
    );
    setVisibility('hidden');
    await fire('pagehide');
    const channels = JSON.parse(comet.requests[comet.requests.length - 1].body).map((/** @type {any} */ m) => m.channel);
    assert.deepEqual(channels, ['/bye', '/meta/disconnect']);
});

overBoth('after its return, a page can publish from a listener from before connect, and from then on', async (options) => {
    const {client, comet, fire} = await open(options, (_, page) =>
        page.addEventListener('pageshow', () => follow(client.publish('/back', 1))),
    );
    setVisibility('hidden');
    await fire('pagehide');
    await fire('pageshow', {persisted: true});
    assert.deepEqual([comet.on('/back').length, client.state.status], [1, 'connected']);
});

withBoth("of a hidden page's requests, only small ones other than polls may outlive it", async () => {
    for (const [size, outlives] of /** @type {const} */ ([
        [10, true],
        [10_000, false],
    ])) {
        const {client, comet, fire} = await open({transports: ['long-polling']});
        setVisibility('hidden');
        await settle(10_000);
        comet.replies['/bye'] = () => null;
        follow(client.publish('/bye', 'x'.repeat(size)));
        await settle();
        const [poll, publish] = comet.requests.slice(-2);
        await fire('pagehide');
        assert.deepEqual([poll.keepalive, poll.signal?.aborted], [false, true]);
        assert.deepEqual([publish.keepalive, publish.signal?.aborted], [outlives, !outlives]);
    }
});

withBoth('reconnect begins no session in a page that has been left', async () => {
    const {client, comet, fire} = await open();
    setVisibility('hidden');
    await fire('pagehide');
    client.reconnect();
    await settle();
    assert.equal(comet.sessions, 1);
    await fire('pageshow', {persisted: true});
    assert.equal(client.state.clientId, 'c2');
});

withBoth('a closed client leaves no listener in its page', async () => {
    const {client, page} = await open();
    client.close();
    assert.deepEqual(page.listeners, []);
});

withBoth('after online, the pauses between attempts are short again', async () => {
    const {client, comet, fire} = await open({}, (c) => c.setNetwork('refuses'));
    await settle(60_000);
    await fire('online'); // a moment before the network works
    await comet.setNetwork('up');
    await settle(400);
    assert.equal(client.state.status, 'connected');
});
