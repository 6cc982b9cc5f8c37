// @ts-check
'use strict';

// Tests what existing pages do. They get each new halley.js from the comets without asking for it. e2e/resume runs it.

const assert = require('node:assert/strict');
const {test} = require('node:test');
const {settle} = require('./clock.js');
const {start} = require('./model.js');
const {EXT, all, cometds, each, mark, newStorage} = require('./page.js');

each(cometds, 'transports that have all failed in an outage are tried again', async (project) => {
    const library = (await require('./libraries.js')())[project];
    for (const types of [
        ['websocket', 'long-polling'],
        ['websocket', 'long-polling', 'callback-polling'],
    ]) {
        const client = new library.CometD();
        /** @type {string[]} */
        const tried = [];
        client.unregisterTransports();
        for (const type of types) {
            let supported = true;
            const send = (/** @type {any} */ envelope) => {
                tried.push(type);
                supported = type === 'callback-polling';
                setTimeout(() => envelope.onFailure(undefined, envelope.messages, {}));
            };
            const reset = () => (supported = true);
            client.registerTransport(type, Object.assign(new library.Transport(), {accept: () => supported, send, reset}));
        }
        client.configure({url: 'http://halley.invalid/cometd', logLevel: 'warn'});
        require('../../../comet/js').resume(client);
        client.handshake();
        await settle(20_000);
        assert.deepEqual(tried.slice(0, 2 * types.length), [...types, ...types]);
    }
});

each(cometds, 'a listener from before resume hears a message once, and a later extension decodes each copy', async (project) => {
    /** @type {unknown[]} */
    const heard = [];
    const {page, comet, component} = await start(project, {
        prepare: (client) => client.addListener('/a/**', (/** @type {any} */ message) => heard.push(message.data)),
    });
    page.client.registerExtension('negate', {incoming: (/** @type {any} */ m) => (m.data ? {...m, data: -m.data} : m)});
    const [pattern, b] = [component('/a/*'), component('/a/b')];
    await comet.run();
    comet.publish('/a/b');
    await comet.run();
    assert.deepEqual([heard, pattern.got, b.got], [[-11], [-11], [-11]]);
});

each(cometds, 'a page that repeats lost subscribes gets nothing twice', async (project) => {
    const {page, comet, component} = await start(project, {
        prepare: (client) => client.addListener('/meta/unsuccessful', () => void setTimeout(() => a.mount(), 1000)),
    });
    /** @type {{mount: () => void, got: number[]}} */
    const a = component('/a');
    page.fail(await page.take('subscribe'));
    await comet.run(2);
    comet.publish('/a');
    await comet.run();
    assert.deepEqual(a.got, [11]);
});

each(cometds, 'a callback beside a listener gets its messages', async (project) => {
    const {page, comet, component} = await start(project);
    page.client.addListener('/a/b', () => {});
    const [pattern, b] = [component('/a/*'), component('/a/b')];
    await comet.run();
    comet.publish('/a/b');
    await comet.run();
    assert.deepEqual([pattern.got, b.got], [[11], [11]]);
});

each(cometds, 'a callback that throws is reported, and costs the others nothing', async (project) => {
    const {page, comet, component} = await start(project);
    page.client.onListenerException = (/** @type {Error} */ error) => page.got.push(error.message);
    const parts = ['/a/*', '/a/b'].map((name) => {
        page.client.subscribe(name, () => assert.fail(name));
        return component(name);
    });
    await comet.run();
    comet.publish('/a/b');
    await comet.run();
    assert.deepEqual([page.got, parts[0].got, parts[1].got], [['/a/*', '/a/b'], [11], [11]]);
});

each(all, 'a callback may end its own subscription and others, and make them again', async (project) => {
    const {page, comet, component} = await start(project);
    const pattern = component('/a/*');
    const once = page.client.subscribe('/a/b', () => {
        page.got.push('once');
        page.unsubscribe(once);
        b.unmount();
        b.mount();
    });
    const b = component('/a/b');
    await comet.run();
    comet.publish('/a/b', '/a/b');
    await comet.run();
    assert.deepEqual([page.got, pattern.got, b.got], [['once'], [11, 12], [11, 12]]);
});

each(all, 'a page that loads again for each gap comes to rest when it is denied', async (project) => {
    const storage = newStorage();
    const denied = '403:denied:subscribe_denied';
    const told = [];
    for (const refusal of ['', denied, denied, '', denied]) {
        const {page, comet} = await start(project, {storage});
        comet.refusal = refusal;
        page.subscribe('/a');
        await comet.run();
        told.push(page.got.join());
    }
    assert.deepEqual(told, ['', '/a refused', '', '', '/a refused']);
});

each(cometds, 'a subscribe that is too large by itself fails', async (project) => {
    const {page, component} = await start(project);
    const a = component('/a');
    for (let i = 0; i < 4; i++) {
        page.fail(await page.take('subscribe'), {websocketCode: 1009});
    }
    await settle(100_000);
    assert.deepEqual([a.replies, page.sent], [[false], []]);
});

each(cometds, 'each publish over HTTP has a nonce of its own', async (project) => {
    const {page} = await start(project);
    for (const channel of ['/a', '/a', '/service/a']) {
        page.client.publish(channel, 1, {ext: Object.freeze({token: 't'})});
    }
    const [first, second, call] = page.sent.map(({ext}) => ext);
    assert.notEqual(first[EXT].nonce, second[EXT].nonce);
    assert.deepEqual([first.token, call], ['t', {token: 't'}]);
});

each(cometds, 'an expired position is one gap, also under StrictMode', async (project) => {
    const {page, comet, component} = await start(project);
    const a = component('/a', {position: 1});
    a.unmount();
    a.mount();
    comet.serve(await page.take('subscribe'));
    comet.publish('/a');
    await comet.run();
    assert.deepEqual([page.got, a.got], [['/a expired'], [11]]);
});

test('a long session forgets the channels that it has left', async () => {
    const {Positions} = await import('../../../comet/js/src/positions.mjs');
    const positions = new Positions({});
    positions.beginSession();
    positions.leave('/a', positions.attach('/a', undefined));
    positions.confirmUnsubscribe('/a');
    for (const size of [1, 0]) {
        await settle(40_000);
        positions.confirmConnect();
        assert.equal(positions.subscriptions.size, size);
    }
    assert.equal(positions.takeMessage({channel: '/a', data: 11, ext: mark('/a', 11, {serial: 1})}), 'none');
});
