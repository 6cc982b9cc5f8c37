// @ts-check
'use strict';

// Tests what connect and its client say to wrong arguments. e2e/resume runs it.

const assert = require('node:assert/strict');
const {test} = require('node:test');
const {open} = require('./network.js');
const {connect} = require('../../../comet/js/halley.js');

test('wrong options of connect are named', async () => {
    /** @type {[any, RegExp][]} */
    const cases = [
        [{url: undefined}, /connect needs a url/],
        [{url: 'ftp://comet.test'}, /does not begin with http:/],
        [{url: '/cometd'}, /outside a page.* must be absolute/],
        [{token: 'secret'}, /token is not a function that returns the token$/],
        [{ext: 'secret'}, /ext is not an object, or a function that returns one$/],
        [{onGap: 'reload'}, /onGap is not a function, but "reload"/],
        [{transports: []}, /transports is not a list/],
        [{transports: 'websocket'}, /transports is not a list/],
        [{transports: ['polling']}, /transports is not a list/],
    ];
    for (const [options, message] of cases) {
        await assert.rejects(open(options), {name: 'TypeError', message});
    }
    assert.throws(() => connect(/** @type {any} */ ('/cometd')), /connect needs options such as/);
});

test('wrong arguments of the client are named', async () => {
    const {client, watch} = /** @type {any} */ (await open());
    assert.throws(() => watch('rooms'), /"rooms" is not a channel such as/);
    assert.throws(() => watch('/a', {after: '7'}), /after is not a whole number of 0 or more, but "7"/);
    assert.throws(() => watch('/a', {last: -1}), /last is not a whole number/);
    assert.throws(() => watch('/a', {onError: 'x'}), /onError is not a function/);
    assert.throws(() => client.presence('/a', {}), /the callback of presence is not a function, but an object/);
    assert.throws(() => client.listen('/a'), /the callback of listen/);
    assert.throws(() => client.onState(), /the callback of onState/);
    await assert.rejects(client.publish('/meta/disconnect', 1), /\/meta\/ is reserved/);
    await assert.rejects(client.publish('/a'), /publish needs data/);
    await assert.rejects(client.call('/service/help'), /is not a name such as "help"/);
    await assert.rejects(client.history('/a', {limit: 1.5}), /limit is not a whole number/);
    await assert.rejects(client.history('/a', {limit: 0}), /limit is not a whole number of 1 or more/);
    client.subscribe('/a', () => {}, null);
});

test('unknown options warn, and absent ones do not', async (t) => {
    const warned = t.mock.method(console, 'warn', () => {});
    const {client} = /** @type {any} */ (await open(/** @type {any} */ ({tokn: 1, token: null, onGap: null, storage: null})));
    client.subscribe('/a', () => {}, {first: 1, last: null, onError: false});
    client.subscribe('/a', () => {}, 20);
    client.presence('/a', () => {}, {last: 1});
    client.history('/a', {after: 1}).catch(() => {});
    assert.deepEqual(
        warned.mock.calls.map(({arguments: [text]}) => text.split(';')[0]),
        [
            'halley.js: connect ignores the unknown option "tokn"',
            'halley.js: subscribe ignores the unknown option "first"',
            'halley.js: subscribe ignores 20',
            'halley.js: presence ignores the unknown option "last"',
            'halley.js: history ignores the unknown option "after"',
        ],
    );
});

test('a URL with ws or wss serves both transports', async () => {
    for (const secure of ['', 's']) {
        /** @type {string[]} */
        const urls = [];
        const {client, comet} = await open({url: `ws${secure}://comet.test/cometd`}, (c) => {
            const {fetch, openSocket} = c;
            c.network.websocket = 'refuses';
            c.fetch = (url, init) => fetch.call(c, String(urls.push(url)), init);
            c.openSocket = (url) => openSocket.call(c, String(urls.push(url)));
        });
        assert.deepEqual(urls.slice(0, 2), [`ws${secure}://comet.test/cometd`, `http${secure}://comet.test/cometd`]);
        assert.deepEqual([client.state.status, comet.sessions], ['connected', 1]);
    }
});
