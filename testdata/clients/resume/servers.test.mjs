// @ts-check
// node servers.test.mjs URL [SECRET API-TOKEN]: tests connect against a real server, over both transports. Without a secret,
// any Bayeux server will do. With one, it is a comet with the settings of e2e/resume/connect_test.go.

import assert from 'node:assert/strict';
import {createHmac} from 'node:crypto';
import {createRequire} from 'node:module';
import {describe, test} from 'node:test';
import {setTimeout as pause} from 'node:timers/promises';
import {connect} from '../../../comet/js/src/index.mjs';

/** @import {ConnectOptions, Message, Transport} from '../../../comet/js/halley.js' */

const [url, secret, apiToken] = process.argv.slice(2);
const WebSocket = createRequire(new URL('../node9/', import.meta.url))('ws');

/** @param {string} sub @param {number} seconds */
function makeToken(sub, seconds) {
    const parts = [{alg: 'HS256'}, {sub, exp: Math.ceil(Date.now() / 1000) + seconds}];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

/** @param {string} method @param {string} path @param {object} [body] */
async function askApi(method, path, body) {
    const headers = {Authorization: `Bearer ${apiToken}`};
    const response = await fetch(new URL(`/halley/v1/${path}`, url), {method, headers, body: JSON.stringify(body)});
    assert.ok(response.ok, await response.text());
}

/** @param {() => unknown} holds */
async function until(holds) {
    for (const end = Date.now() + 60_000; !holds(); await pause(20)) {
        assert.ok(Date.now() < end, `waited in vain: ${holds}`);
    }
}

/** @param {Transport} transport */
function testOver(transport) {
    const id = transport.replace('-', '');
    /** @param {any} t @param {string} user @param {Partial<ConnectOptions>} [options] */
    function open(t, user, options) {
        const token = secret ? () => makeToken(user + id, 600) : undefined;
        const client = connect({url, transports: [transport], WebSocket, token, ...options});
        t.after(client.close);
        /** @param {string} channel @param {object} [given] */
        function watch(channel, given) {
            const seen = {all: /** @type {Message[]} */ ([]), subscribed: 0, reason: ''};
            const stop = client.subscribe(channel, (message) => seen.all.push(message), {
                onSubscribed: () => seen.subscribed++,
                onError: ({reason}) => Object.assign(seen, {reason}),
                ...given,
            });
            return Object.assign(seen, {stop, data: () => seen.all.map(({data}) => data)});
        }
        return {client, watch};
    }

    test('messages come once and in order, also in the next session, until the unsubscribe', async (t) => {
        const {client, watch} = open(t, 'ann');
        const [a, b] = [`/plain/${id}/a`, `/plain/${id}/b`];
        const [one, pattern] = [watch(a), watch(`/plain/${id}/*`)];
        const sent = [1, 'ü'.repeat(9000), ...Array.from({length: 50}, (_, n) => ({n}))];
        await Promise.all(sent.map((data) => client.publish(a, data)));
        await until(() => one.all.length === sent.length);
        client.reconnect();
        await client.publish(a, 'again');
        await until(() => one.all.length > sent.length);
        one.stop();
        await client.publish(a, 'after');
        await client.publish(b, 'last');
        await until(() => pattern.data().includes('last'));
        assert.deepEqual([one.data(), one.subscribed], [[...sent, 'again'], 2]);
        assert.deepEqual(pattern.data(), [...sent, 'again', 'after', 'last']);
    });

    test('a room has its last messages, earlier pages, senders and presence, until the removal', {skip: !secret}, async (t) => {
        const [room, ann, bob] = [`/rooms/${id}`, open(t, 'ann'), open(t, 'bob')];
        await Promise.all([1, 2, 3, 4, 5].map((n) => ann.client.publish(room, n)));
        const [late, live] = [bob.watch(room, {last: 2}), bob.watch(room)];
        const present = ['', ''];
        bob.client.presence(room, ({users}) => present.fill(String(users), 0, 1), {onError() {}});
        await until(() => live.subscribed && present[0] === `bob${id}`);
        bob.client.presence(room, ({users}) => present.fill(String(users), 1), {onError() {}});
        await ann.client.publish(room, 6);
        await until(() => late.all.length === 3 && live.all.length === 1 && present[1] === `bob${id}`);
        const {messages} = await bob.client.history(room, {before: late.all[0].position, limit: 2});
        assert.deepEqual([late.data(), live.data(), messages.map(({data}) => data)], [[4, 5, 6], [6], [2, 3]]);
        assert.deepEqual([late.all[0].user, live.all[0].user, messages[0].user], Array(3).fill(`ann${id}`));
        const ages = [...late.all, ...messages].map(({time}) => Date.now() - Date.parse(time ?? ''));
        assert.ok(
            ages.every((age) => age >= 0 && age < 600_000),
            `the messages are ${ages} ms old`,
        );
        await askApi('DELETE', `users/bob${id}/subscriptions?channel=${room}`);
        await until(() => late.reason === 'removed' && live.reason === 'removed');
    });

    test('many history calls at once succeed, also through a pattern', {skip: !secret}, async (t) => {
        const {client, watch} = open(t, 'eve', {url: url.replace(/^http/, 'ws')});
        const rooms = Array.from({length: 12}, (_, n) => `/rooms/${id}${n}`);
        await Promise.all(rooms.map((room) => client.publish(room, room)));
        watch('/rooms/*');
        const pages = await Promise.all(rooms.map((room) => client.history(room)));
        assert.deepEqual(
            pages.flatMap(({messages}) => messages.map(({data}) => data)),
            rooms,
        );
    });

    test('a session outlives its first token, and gets the messages to its user', {skip: !secret}, async (t) => {
        const {client} = open(t, '', {token: () => makeToken(`cy${id}`, 6)});
        await until(() => client.state.clientId);
        const {state} = client;
        let notice = '';
        client.listen('/notice', ({data}) => {
            notice = data;
        });
        await pause(9500); // a comet looks for expired tokens each second
        await askApi('POST', 'publish', {user: `cy${id}`, channel: '/notice', data: 'hello'});
        await until(() => notice === 'hello');
        assert.deepEqual([client.state, state.user, state.comet], [state, `cy${id}`, 'comet']);
    });

    test('refusals have their causes', {skip: !secret}, async (t) => {
        const [stranger, dee] = [open(t, '', {token: () => 'forged'}), open(t, 'dee')];
        const closed = dee.watch('/closed');
        const unlisted = await new Promise((onError) => dee.client.presence('/limited', () => {}, {onError}));
        assert.equal(unlisted.reason, 'no_presence');
        await dee.client.publish('/limited', 1);
        await assert.rejects(dee.client.publish('/limited', 2), {code: 429, reason: 'publish_limit'});
        await assert.rejects(dee.client.publish('/plain/large', 'x'.repeat(200_000)), {code: 413, reason: 'too_large'});
        await dee.client.publish('/plain/large', 'small');
        await until(() => stranger.client.state.error?.code === 403);
        assert.deepEqual([closed.reason, stranger.client.state.error?.reason], ['denied_by_not_granting', 'handshake_denied']);
    });
}

describe('connect', {concurrency: true}, () => {
    for (const transport of /** @type {const} */ (['websocket', 'long-polling'])) {
        describe(transport, {concurrency: true}, () => testOver(transport));
    }
});
