// @ts-check
'use strict';

// Tests how the client of connect stays connected, and what becomes of its requests. e2e/resume runs it.

const assert = require('node:assert/strict');
const {settle} = require('./clock.js');
const {follow, open, overBoth, withBoth} = require('./network.js');
const {connect} = require('../../../comet/js/halley.js');

const denied = {successful: false, error: '403::handshake_denied', advice: {reconnect: 'none'}};
const counter =
    (count = 0) =>
    () =>
        `t${++count}`;

overBoth('an idle client sends six connects a minute, and its state stays the same object', async (options) => {
    const {client, comet} = await open(options);
    const [{state}, before] = [client, comet.got.length];
    await settle(60_000);
    assert.deepEqual(state, {status: 'connected', transport: options.transports[0], clientId: 'c1', comet: 'a', user: undefined});
    assert.equal(client.state, state);
    assert.equal(comet.got.length - before, 6);
});

overBoth('a silent connection is replaced within 15 s, and nothing is lost or doubled', async (options) => {
    const {client, comet, watch} = await open(options);
    const plain = watch('/plain');
    await settle();
    await comet.setNetwork('silent');
    await comet.setNetwork('up');
    await comet.push({channel: '/plain', data: 1});
    await settle(8000);
    const outcome = follow(client.publish('/plain', 2));
    await settle(7000);
    assert.deepEqual([plain.got, comet.sessions], [[1], 1]);
    assert.equal(outcome.value, options.transports[0] === 'websocket' ? 'unanswered' : 'done');
});

withBoth('a batch that a WebSocket has brought in part is handed out once', async () => {
    const {comet, watch} = await open();
    const plain = watch('/plain');
    await settle();
    const [socket] = /** @type {Set<any>} */ (comet.connections);
    const {onmessage} = socket;
    socket.onmessage = (/** @type {object} */ event) => [onmessage(event), socket.close()];
    await comet.push({channel: '/plain', data: 1}, {channel: '/plain', data: 2});
    await settle(1000);
    assert.deepEqual(plain.got, [1, 2]);
});

overBoth('each message comes once and in order, wherever the connection breaks', async (options) => {
    const {client, comet, watch} = await open(options);
    const plain = watch('/plain');
    const sent = Array.from({length: 60}, (_, n) => n);
    await settle();
    for (const data of sent) {
        if (data % 7 === 3) {
            await comet.setNetwork('silent');
            await comet.setNetwork('up');
        }
        // Neither a reply nor a message that looks like one may upset the count.
        follow(client.publish('/other', data));
        await comet.push({channel: '/plain', data}, {channel: '/service/late', id: '0', successful: true});
        if (data % 7 === 5) {
            await comet.setNetwork('refuses');
            await comet.setNetwork('up');
            await settle(6000);
        }
    }
    await settle(30_000);
    assert.deepEqual([plain.got, comet.sessions, comet.queue], [sent, 1, []]);
});

withBoth('on a WebSocket, only a batch costs a connect for each message', async () => {
    const {comet, watch} = await open();
    const plain = watch('/plain');
    await settle();
    const before = comet.on('/meta/connect').length;
    for (let data = 0; data < 25; data++) {
        await comet.push({channel: '/plain', data});
    }
    assert.deepEqual([plain.got.length, comet.on('/meta/connect').length - before], [25, comet.counts ? 2 : 25]);
});

overBoth('what a CometD server leaves behind comes at once, however often it does so', async (options) => {
    const {comet, watch} = await open(options, (c) => Object.assign(c, {facts: undefined}));
    const plain = watch('/plain');
    await settle(60_000);
    comet.racing = [2, 3, 4].map((data) => ({channel: '/plain', data}));
    await comet.push({channel: '/plain', data: 1});
    assert.deepEqual(plain.got, [1, 2, 3, 4]);

    // The first connect on a new link is not held, and its empty reply can leave a message behind too.
    await comet.setNetwork('refuses');
    comet.racing = [{channel: '/plain', data: 5}];
    await comet.setNetwork('up');
    await settle(1000);
    assert.deepEqual(plain.got, [1, 2, 3, 4, 5]);
});

overBoth('a connect that a CometD server holds for its own timeout is not taken for silence', async (options) => {
    const {client, comet} = await open(options, (c) => Object.assign(c, {facts: undefined}));
    const {state} = client;
    await settle(45_000);
    const timeouts = comet.on('/meta/connect').map(({advice}) => advice?.timeout);
    assert.equal(client.state, state);
    assert.deepEqual(timeouts, [0, undefined, 10_000, 10_000]);
    await comet.push({channel: '/plain', data: 1});
    await comet.setNetwork('silent');
    await settle(34_000);
    assert.equal(client.state.status, 'connecting');
});

overBoth('a server that advises no timeout is always told one', async (options) => {
    const {comet} = await open(options, (c) => {
        const handle = c.handle.bind(c);
        c.facts = undefined;
        c.handle = (...all) => {
            const fields = handle(...all);
            return /** @type {any} */ (fields && {...fields, advice: undefined});
        };
    });
    const timeouts = comet.on('/meta/connect').map(({advice}) => advice?.timeout);
    assert.deepEqual(timeouts, [0, 10_000]);
});

withBoth(
    'opened during an outage, it backs off, keeps its token meanwhile, and is back at once when the browser is online',
    async () => {
        const {client, comet, fire, watch} = await open({token: counter()}, (c) => c.setNetwork('refuses'));
        const room = watch('/plain');
        await settle(600_000);
        assert.ok(comet.attempts > 120 && comet.attempts < 260, `${comet.attempts} attempts`);
        assert.deepEqual([client.state.status, client.state.error?.reason], ['connecting', 'connection_lost']);
        await comet.setNetwork('up');
        await fire('online');
        assert.deepEqual([client.state.transport, room.subscribed, comet.got[0].ext.token], ['websocket', 1, 't2']);
    },
);

overBoth('online replaces a connection that seems alive, also if the session has expired', async (options) => {
    const {client, comet, fire} = await open(options);
    await settle(6000);
    await comet.setNetwork('silent');
    await comet.expire();
    await comet.setNetwork('up');
    await fire('online');
    assert.equal(client.state.clientId, 'c2');
});

for (const way of /** @type {const} */ (['refuses', 'silent'])) {
    withBoth(`it polls while the WebSocket ${way}, and returns to it within the session`, async () => {
        const {client, comet} = await open({}, (c) => Object.assign(c.network, {websocket: way}));
        await settle(5000);
        const states = new Set();
        client.onState(({status}) => states.add(status));
        await settle(3_600_000);
        assert.equal(client.state.transport, 'long-polling');
        assert.ok(comet.attempts - comet.got.length < 20);
        comet.network.websocket = 'up';
        await settle(330_000);
        assert.deepEqual([client.state.transport, comet.sessions, [...states]], ['websocket', 1, ['connected']]);
    });
}

withBoth('a WebSocket that hangs or is deaf costs a poller neither its session nor its return', async () => {
    const {client, comet, fire} = await open({}, (c) => Object.assign(c.network, {websocket: 'silent'}));
    await settle(5000);
    await comet.setNetwork('refuses');
    await settle(60_000);
    comet.network = {websocket: 'silent', 'long-polling': 'up'};
    await fire('online');
    assert.equal(client.state.status, 'connected');
    const openSocket = comet.openSocket.bind(comet);
    comet.openSocket = (url) => Object.assign(openSocket(url), {send() {}});
    comet.network.websocket = 'up';
    const before = comet.got.length;
    await settle(600_000);
    const longest = Math.max(...comet.got.slice(before).map(({at}, i) => at - comet.got[before + i - 1].at));
    assert.ok(longest <= 10_000, `${longest} ms between connects`);
});

for (const server of ['a comet', 'another server']) {
    withBoth(`no publish fails while a deaf WebSocket is tried at ${server}`, async () => {
        const {client, comet} = await open({}, (c) => {
            c.facts = server === 'a comet' ? c.facts : undefined;
            c.network.websocket = 'refuses';
        });
        const openSocket = comet.openSocket.bind(comet);
        comet.openSocket = (url) => Object.assign(openSocket(url), {send() {}});
        comet.network.websocket = 'up';
        const attempts = comet.attempts - comet.requests.length;
        const outcomes = [];
        for (let second = 0; second < 120; second++) {
            outcomes.push(follow(client.publish('/plain', second)));
            await settle(1000);
        }
        await settle(6000);
        assert.ok(comet.attempts - comet.requests.length > attempts + 1, 'no WebSocket was tried');
        assert.deepEqual([...new Set(outcomes.map(({value}) => value))], ['done']);
        assert.equal(comet.sessions, 1);
    });
}

withBoth('the WebSocket to which a poller returns begins by naming its session', async () => {
    const {comet} = await open({}, (c) => {
        c.network.websocket = 'refuses';
    });
    const openSocket = comet.openSocket.bind(comet);
    /** @type {string[]} */
    let sentOnLatest = [];
    comet.openSocket = (url) => {
        const socket = openSocket(url);
        const {send} = socket;
        sentOnLatest = [];
        return Object.assign(socket, {send: (/** @type {string} */ text) => sentOnLatest.push(text) && send(text)});
    };
    comet.network.websocket = 'up';
    await settle(120_000);
    assert.match(sentOnLatest[0], /"clientId"/);
    assert.equal(comet.sessions, 1);
});

overBoth('the state names the comet to which the session has moved', async (options) => {
    const {client, comet} = await open(options);
    comet.release?.({ext: {'halley.move': {comet: 'b'}}});
    await settle(30_000);
    assert.deepEqual([client.state.comet, comet.sessions], ['b', 1]);
});

withBoth("what one user has queued is not sent in another's session", async () => {
    for (const reconnects of [false, true]) {
        const {client, comet} = await open({}, (c) => Object.assign(c, {facts: {user: 'ann'}}));
        await comet.setNetwork('refuses');
        const anns = follow(client.publish('/plain', 'ann'));
        Object.assign(comet, {clientId: '', facts: {user: 'bob'}});
        if (reconnects) {
            client.reconnect();
            follow(client.publish('/plain', 'bob'));
        }
        await comet.setNetwork('up');
        await settle(10_000);
        assert.deepEqual([anns.value, comet.on('/plain').map(({data}) => data)], ['closed', reconnects ? ['bob'] : []]);
    }
});

withBoth('it polls without an error where there is no WebSocket', async () => {
    const {client, comet} = await open({WebSocket: /** @type {any} */ (null)});
    assert.deepEqual([client.state.transport, comet.got[0].supportedConnectionTypes], ['long-polling', ['long-polling']]);
});

withBoth('a page without a WebSocket is told of no failure before it is connected', async () => {
    (await open()).client.close();
    Reflect.deleteProperty(globalThis, 'WebSocket'); // the next open brings it back
    /** @type {unknown[]} */
    const states = [];
    connect({url: 'http://comet.test/cometd'}).onState(({status, transport}) => states.push([status, transport]));
    await settle();
    assert.deepEqual(states, [['connected', 'long-polling']]);
});

withBoth('it polls where a WebSocket cannot be made', async () => {
    const {client} = await open({WebSocket: /** @type {any} */ (Symbol)});
    assert.equal(client.state.transport, 'long-polling');
});

overBoth('it waits as advised, and backs off from a server that forgets each session', async (options) => {
    const {comet} = await open(options, (c) => {
        c.replies['/meta/handshake'] = () => ({...denied, advice: {reconnect: 'handshake', interval: 20_000}});
    });
    comet.replies = {'/meta/connect': () => ({successful: false, error: '402::session_unknown'})};
    await settle(19_999);
    assert.equal(comet.got.length, 1);
    await settle(60_000);
    assert.ok(comet.sessions > 5 && comet.sessions < 25, `${comet.sessions} sessions`);
});

overBoth('refused tokens end the attempts after half a minute, until reconnect', async (options) => {
    const {client, comet, watch} = await open({...options, token: counter()}, (c) => {
        c.replies['/meta/handshake'] = ({ext}) => (ext.token < 't8' ? denied : undefined);
    });
    const [room, early] = [watch('/plain'), follow(client.publish('/plain', 1))];
    await settle(600_000);
    const late = follow(client.publish('/plain', 1));
    await settle();
    assert.deepEqual([client.state.status, client.state.error?.code, comet.got.length], ['refused', 403, 7]);
    assert.equal(comet.got[6].at - comet.got[0].at, 29_000);
    assert.deepEqual([early.value, late.value], ['handshake_denied', 'handshake_denied']);
    client.reconnect();
    await settle();
    assert.deepEqual([client.state.status, room.subscribed], ['connected', 1]);
});

overBoth('a token whose key stays pending is repeated for a while, and then replaced', async (options) => {
    const pending = {
        successful: false,
        error: '403:keys_pending:handshake_denied',
        advice: {reconnect: 'handshake', interval: 3000},
    };
    const {client, comet} = await open({...options, token: counter()}, (c) => {
        c.replies['/meta/handshake'] = ({ext}) => (ext.token === 't1' ? pending : undefined);
    });
    await settle(24_000);
    assert.deepEqual([client.state.status, comet.got.at(-1).ext.token], ['connecting', 't1']);
    await settle(30_000);
    assert.equal(client.state.status, 'connected');
});

overBoth('a stale or missing token for 20 s does not end the client', async (options) => {
    for (const stale of ['stale', undefined]) {
        const end = Date.now() + 20_000;
        const {client, watch} = await open({...options, token: () => (Date.now() < end ? stale : 'fresh')}, (c) => {
            c.replies['/meta/handshake'] = ({ext}) => (ext.token === 'fresh' ? undefined : denied);
        });
        const room = watch('/plain');
        assert.deepEqual([client.state.status, client.state.error?.reason], ['connecting', 'handshake_denied']);
        await settle(30_000);
        assert.deepEqual([client.state.status, room.subscribed], ['connected', 1]);
    }
});

withBoth('each login has its half minute of attempts, after reconnect and after a session', async () => {
    const refuse = {'/meta/handshake': () => denied};
    const {client, comet} = await open({token: counter()}, (c) => Object.assign(c.replies, refuse));
    await settle(30_000);
    client.reconnect();
    await settle(20_000);
    assert.equal(client.state.status, 'connecting');
    comet.replies = {};
    await settle(20_000);
    comet.replies = refuse;
    await comet.expire();
    await settle(20_000);
    assert.deepEqual([client.state.status, comet.sessions], ['connecting', 1]);
});

withBoth('a refused handshake is repeated on a new WebSocket, which has the current cookies', async () => {
    const {client, comet} = await open({token: counter()}, (c) => {
        c.replies['/meta/handshake'] = ({ext}) => (ext.token === 't1' ? denied : undefined);
    });
    assert.deepEqual([client.state.status, comet.attempts], ['connected', 2]);
});

withBoth('a refusal is final at once if the next handshake would be the same', async () => {
    const {client, comet} = await open({ext: {login: 'ann'}}, (c) => Object.assign(c.replies, {'/meta/handshake': () => denied}));
    assert.deepEqual([client.state.status, comet.got.length], ['refused', 1]);
});

overBoth("the ext of a handshake has the application's keys, but cannot replace the client's", async (options, t) => {
    const warned = t.mock.method(console, 'warn', () => {});
    const ext = Object.freeze({login: {user: 'ann'}, token: 'x', ack: false, 'halley.session': 1, 'halley.received': 0});
    const {comet} = await open({...options, ext, token: () => 'real'});
    assert.deepEqual(comet.got[0].ext, {login: {user: 'ann'}, token: 'real', ack: true, 'halley.session': {push: true}});
    assert.deepEqual([comet.got[1].ext.login, warned.mock.callCount()], [undefined, 4]);
});

withBoth('an ext function is asked for each handshake, also after it has failed, hung or been refused', async () => {
    const cause = new Error('HTTP 500');
    /** @type {(() => any)[]} */
    const answers = [() => Promise.reject(cause), () => new Promise(() => {}), () => 'text', () => ({login: 1n})];
    answers.push(...['old', 'first', 'second'].map((login) => async () => ({login})));
    const {client, comet} = await open({ext: () => answers.shift()?.()}, (c) => {
        c.replies['/meta/handshake'] = ({ext}) => (ext.login === 'old' ? denied : undefined);
    });
    assert.deepEqual([client.state.error?.reason, client.state.error?.cause], ['ext_failed', cause]);
    await settle(30_000);
    await comet.expire();
    const logins = comet.on('/meta/handshake').map(({ext}) => ext.login);
    assert.deepEqual([logins, client.state.status], [['old', 'first', 'second'], 'connected']);
});

withBoth('a token function that fails or hangs is asked again', async () => {
    const cause = new Error('HTTP 500');
    /** @type {(() => any)[]} */
    const answers = [() => Promise.reject(cause), () => new Promise(() => {}), () => ({token: 'x'}), () => 'good'];
    const {client, comet} = await open({token: () => answers.shift()?.()});
    assert.deepEqual([client.state.error?.reason, client.state.error?.cause], ['token_failed', cause]);
    await settle(20_000);
    assert.equal(comet.got[0].ext.token, 'good');
});

overBoth('a token is renewed before it expires, also after a refusal', async (options, t) => {
    t.mock.method(console, 'warn', () => {});
    const facts = {user: 'ann', expiresIn: 100};
    const {comet} = await open({...options, token: counter()}, (c) => {
        c.facts = facts;
        c.replies['/meta/token'] = ({ext}) => (ext.token === 't2' ? denied : {ext: {'halley.session': facts}});
    });
    await settle(99_000);
    assert.equal(comet.on('/meta/token').length, 2);
    await settle(99_000);
    assert.deepEqual([comet.on('/meta/token')[2].ext.token, comet.sessions], ['t4', 1]);
});

withBoth('a server that tells no facts gets no request that it does not know, and is not believed about senders', async () => {
    const {client, comet} = await open({token: counter()}, (c) => Object.assign(c, {facts: undefined}));
    /** @type {object[]} */
    const got = [];
    client.subscribe('/plain', (message) => got.push(message), {last: 5});
    const outcome = follow(client.history('/plain'));
    await settle(600_000);
    await comet.push({channel: '/plain', data: 1, ext: {'halley.user': 'forged'}});
    assert.deepEqual([got, outcome.value], [[{channel: '/plain', data: 1}], 'unsupported']);
    assert.doesNotMatch(JSON.stringify(comet.got), /meta\/(token|history)|last/);
});

overBoth('publishes wait for a connection, follow the subscribes, and keep their order and data', async (options) => {
    const {client, comet, watch} = await open(options, (c) => c.setNetwork('refuses'));
    const data = {n: 0, text: 'x'.repeat(9000)};
    const all = [1, 2, 3].map((n) => follow(client.publish('/plain', Object.assign(data, {n}))));
    watch('/plain');
    await comet.setNetwork('up');
    await settle(1000);
    const order = comet.got.filter((m) => m.data || m.subscription).map((m) => m.data?.n ?? 0);
    assert.deepEqual([order, all[2].value], [[0, 1, 2, 3], 'done']);
    assert.equal(!!comet.on('/plain')[0].ext, options.transports[0] === 'long-polling');
});

overBoth('a publish that may have arrived is not sent again', async (options) => {
    const {client, comet} = await open(options, (c) => Object.assign(c.replies, {'/plain': () => null}));
    const outcome = follow(client.publish('/plain', 1));
    await settle();
    await comet.setNetwork('refuses');
    await comet.setNetwork('up');
    await settle(60_000);
    assert.deepEqual([outcome.value, comet.on('/plain').length], ['unanswered', 1]);
});

overBoth('a publish for an unknown session goes into the next one only if no browser can have repeated it', async (options) => {
    const {client, comet} = await open(options);
    comet.clientId = '';
    const outcome = follow(client.publish('/plain', 1));
    await settle(11_000);
    await comet.expire();
    await settle(2000);
    const want = options.transports[0] === 'websocket' ? ['done', 2] : ['session_unknown', 1];
    assert.deepEqual([outcome.value, comet.on('/plain').length], want);
});

overBoth('a publish that is refused or too large has its cause', async (options) => {
    const {client, comet} = await open(options);
    comet.replies = {'/a': () => ({successful: false, error: '429:publish_limit:too_many_requests'}), '/b': () => null};
    const [limited, large] = [follow(client.publish('/a', 1)), follow(client.publish('/b', 'x'.repeat(70_000)))];
    await settle();
    await comet.setNetwork('refuses', 1009);
    assert.deepEqual([limited.value, limited.error.code, large.value], ['publish_limit', 429, 'too_large']);
});

withBoth('the queue is bounded in number, size and time', async () => {
    const {client, comet} = await open({}, (c) => c.setNetwork('refuses'));
    const huge = follow(client.publish('/plain', 'x'.repeat(4_000_000)));
    const all = Array.from({length: 1001}, () => follow(client.publish('/plain', 1)));
    await settle(30_000);
    await comet.setNetwork('up');
    await settle(10_000);
    assert.deepEqual([huge.value, all[999].value, all[1000].value], ['queue_full', 'offline', 'queue_full']);
    assert.deepEqual([client.state.status, comet.on('/plain')], ['connected', []]);
});

overBoth("a call gets its result, its backend's error, or word that there is none", async (options) => {
    const {client, comet} = await open(options);
    const all = [1, 2, 3].map((n) => follow(client.call('help', n)));
    await settle();
    const [a, b] = comet.on('/service/help').map(({id, channel}) => ({id, channel}));
    await comet.push({id: a.id, channel: '/other', data: 'of another client'});
    await comet.push({...a, successful: true, data: 'yes'}, {...b, successful: false, data: {error: 'no'}});
    await comet.expire();
    assert.deepEqual([all[0].value, all[1].value, all[1].error.data, all[2].value], ['yes', 'no', {error: 'no'}, 'unanswered']);
});

overBoth('a session that the server ends stays ended', async (options) => {
    const {client, comet, fire} = await open({...options, token: counter()});
    comet.release?.({advice: {reconnect: 'none'}});
    await settle(60_000);
    await fire('online');
    assert.deepEqual([client.state.status, client.state.error?.reason, comet.sessions], ['refused', 'disconnected', 1]);
});

overBoth('close sends what is queued, and nothing after it, also from a callback', async (options) => {
    const {client, comet, fire, watch} = await open(options);
    client.subscribe('/plain', () => [follow(client.publish('/last', 1)), client.close()]);
    const other = watch('/plain');
    await settle();
    await comet.push({channel: '/plain', data: 1});
    const [late, room] = [follow(client.publish('/plain', 1)), watch('/plain')];
    client.reconnect();
    await fire('online');
    await settle(60_000);
    assert.deepEqual([comet.got.at(-2).channel, comet.got.at(-1).channel], ['/last', '/meta/disconnect']);
    assert.deepEqual([client.state.status, other.got, late.value, room.errors[0].reason], ['closed', [], 'closed', 'closed']);
});

withBoth('what is not Bayeux costs only the connection', async () => {
    const {client, comet} = await open();
    for (const data of ['<html>', 'null', '[null]', '[{"channel":7}]', new Uint8Array(1)]) {
        /** @type {any} */ ([...comet.connections].at(-1)).onmessage({data});
        assert.equal(client.state.status, 'connecting');
        await settle(6000);
    }
    assert.equal(client.state.clientId, 'c1');
});

overBoth("a refusal never looks like one of the client's own errors", async (options) => {
    const {client, comet} = await open(options);
    const texts = ['closed', 'offline', '0::unanswered', '404::no_order'];
    const outcomes = texts.map(() => follow(client.call('cancel')));
    await settle();
    const calls = comet.on('/service/cancel');
    await comet.push(...calls.map(({id, channel}, n) => ({id, channel, successful: false, data: {error: texts[n]}})));
    assert.deepEqual(
        outcomes.map(({error}) => [error.code, error.reason, error.data.error]),
        [
            [400, 'closed', 'closed'],
            [400, 'offline', 'offline'],
            [400, 'unanswered', '0::unanswered'],
            [404, 'no_order', '404::no_order'],
        ],
    );
});

overBoth("a subscribe that meets Faye's unknown client is repeated in the next session", async (options) => {
    const {comet, watch} = await open(options);
    comet.replies['/meta/subscribe'] = ({clientId}) =>
        clientId === 'c1' ? {successful: false, error: '401:c1:Unknown client'} : undefined;
    const plain = watch('/plain');
    await settle();
    comet.release?.({successful: false, error: '401:c1:Unknown client'});
    await settle(2000);
    await comet.push({channel: '/plain', data: 1});
    assert.deepEqual([plain.errors, plain.subscribed, plain.got, comet.sessions], [[], 1, [1], 2]);
});

withBoth('on a slow link, connects go on while their replies wait behind messages', async () => {
    const {comet, watch} = await open({transports: ['websocket']});
    const plain = watch('/plain');
    await settle();
    const [socket] = /** @type {Set<any>} */ (comet.connections);
    const {onmessage} = socket;
    /** @type {object[]} */
    const onTheirWay = [];
    socket.onmessage = (/** @type {object} */ event) => onTheirWay.push(event);
    const sent = Array.from({length: 60}, (_, n) => n);
    await comet.push(...sent.map((data) => ({channel: '/plain', data})));
    const began = Date.now();
    const earlier = comet.on('/meta/connect').length;
    for (const _ of sent) {
        await settle(1000);
        onmessage(onTheirWay.shift());
    }
    const seconds = comet
        .on('/meta/connect')
        .slice(earlier)
        .map(({at}) => (at - began) / 1000);
    socket.onmessage = onmessage;
    onTheirWay.forEach(onmessage);
    await settle(30_000);
    // Another connect would make the server send a batch again.
    assert.deepEqual(seconds, comet.counts ? [15, 30, 45, 60] : []);
    assert.deepEqual([plain.got, comet.sessions, comet.attempts], [sent, 1, 1]);
});

withBoth("a publish that meets Faye's unknown client over a WebSocket is repeated in the next session", async () => {
    const {client, comet} = await open({transports: ['websocket']});
    const unknown = {successful: false, error: '401:c1:Unknown client'};
    comet.replies['/plain'] = ({clientId}) => (clientId === 'c1' ? unknown : undefined);
    const outcome = follow(client.publish('/plain', 1));
    await settle();
    comet.release?.(unknown);
    await settle(2000);
    assert.deepEqual([outcome.error, comet.on('/plain').map(({clientId}) => clientId)], [undefined, ['c1', 'c2']]);
});

overBoth('any other refusal with the code 401 is final', async (options) => {
    const {comet, watch} = await open(options);
    comet.replies['/meta/subscribe'] = () => ({successful: false, error: '401::Unauthorized'});
    const plain = watch('/plain');
    await settle(5000);
    assert.deepEqual([plain.errors.length, comet.on('/meta/subscribe').length, comet.sessions], [1, 1, 1]);
});
