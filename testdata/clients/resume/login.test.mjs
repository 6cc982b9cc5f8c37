// @ts-check
// node login.test.mjs URL: tests connect against ../java-server/LoginServer.java. e2e/java runs it.

import assert from 'node:assert/strict';
import {createRequire} from 'node:module';
import {test} from 'node:test';
import {connect} from '../../../comet/js/src/index.mjs';

/** @import {Client, ConnectOptions, State} from '../../../comet/js/halley.js' */

const [url] = process.argv.slice(2);
const WebSocket = createRequire(new URL('../node9/', import.meta.url))('ws');

/** @param {Client} client @returns {Promise<State>} */
const outcomeOf = (client) =>
    new Promise((resolve) => client.onState((state) => state.status === 'connecting' || resolve(state)));

for (const transport of /** @type {const} */ (['websocket', 'long-polling'])) {
    /** @param {any} t @param {ConnectOptions['ext']} ext */
    function open(t, ext) {
        const client = connect({url, transports: [transport], WebSocket, ext});
        t.after(client.close);
        return client;
    }

    test(`${transport}: the server sees the login in the handshake's ext`, {timeout: 60_000}, async (t) => {
        const logins = ['expired', 'ann'];
        const exts = [{login: 'ann'}, async () => ({login: logins.shift()}), {login: 'eve'}];
        const states = await Promise.all(exts.map((ext) => outcomeOf(open(t, ext))));
        assert.deepEqual(
            states.map(({status}) => status),
            ['connected', 'connected', 'refused'],
        );
    });

    // If each of the four late messages waited for a connect's timeout, they would take 40 s.
    test(`${transport}: no message of a burst waits for a timeout`, {timeout: 60_000}, async (t) => {
        const client = open(t, {login: 'ann'});
        await outcomeOf(client);
        /** @type {number[]} */
        const got = [];
        const complete = new Promise((resolve) => client.listen('/burst', ({data}) => got.push(data) === 5 && resolve(got)));
        const began = Date.now();
        await client.publish('/service/burst', {});
        assert.deepEqual(await complete, [1, 2, 3, 4, 5]);
        assert.ok(Date.now() - began < 9000, `${Date.now() - began} ms`);
    });
}
