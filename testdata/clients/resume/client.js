// @ts-check
'use strict';

// Clients of all libraries in one process, with halley.js at hand. ../README.md has the commands and events.

const {createRequire} = require('node:module');
const load = require('./libraries.js');
const runner = require('../runner.cjs');

/** @typedef {(event: string, fields: object) => void} Emit */

/**
 * Drives jsforce as its manual says for durable streaming: a client with a Replay extension for its one channel.
 * @param {{url: string, transport: string}} opts @param {Emit} emit
 */
function salesforce(opts, emit) {
    const {Connection} = require('@jsforce/jsforce-node');
    const {StreamingExtension} = require('@jsforce/jsforce-node/lib/api/streaming');
    const connection = new Connection({instanceUrl: new URL(opts.url).origin, accessToken: 'token'});
    /** @type {any} */
    let client;
    const observer = {
        /** @param {any} message @param {(message: object) => void} next */
        incoming(message, next) {
            if (message.channel === '/meta/handshake') {
                emit('handshake', {ok: message.successful, clientId: message.clientId});
            }
            next(message);
        },
    };
    return {
        /** @param {{channel: string, replayId: number}} command */
        subscribe({channel, replayId}) {
            client = connection.streaming.createClient([new StreamingExtension.Replay(channel, replayId), observer]);
            if (opts.transport !== 'websocket') {
                client.disable('websocket');
            }
            client
                .subscribe(channel, (/** @type {unknown} */ data) => emit('message', {channel, data}))
                .then(
                    () => emit('subscribed', {channel, ok: true}),
                    (/** @type {unknown} */ error) => emit('subscribed', {channel, ok: false, error: String(error)}),
                );
        },
        disconnect: () => client?.disconnect(),
    };
}

/**
 * Drives the client of halley.js's connect.
 * @param {{url: string, transport: string}} opts @param {Emit} emit @param {any} halley
 */
function connect(opts, emit, halley) {
    /** @type {import('../../../comet/js/halley.js').Client} */
    const client = halley.connect({
        url: opts.url,
        transports: [opts.transport],
        WebSocket: createRequire(require.resolve('../node9/package.json'))('ws'),
        onGap: (/** @type {any} */ gap) => emit('gap', {channel: gap.subscription, error: gap.reason}),
    });
    return {
        /** @param {{channel: string}} command */
        subscribe({channel}) {
            client.subscribe(channel, (message) => emit('message', {channel: message.channel, data: message.data}), {
                onSubscribed: () => emit('subscribed', {channel, ok: true}),
                onError: ({message}) => emit('subscribed', {channel, ok: false, error: message}),
            });
        },
        disconnect: () => client.close(),
    };
}

load({cookies: runner.cookies()}).then((libraries) => {
    /** @param {unknown} _ @param {{library: string, url: string, transport: string, script?: string}} opts
     * @param {Emit} emit */
    const drive = (_, opts, emit) => {
        if (opts.library === 'resume') {
            return salesforce(opts, emit);
        }
        const Halley = require(opts.script || '../../../comet/js');
        if (opts.library === 'halley') {
            return connect(opts, emit, Halley);
        }
        Object.assign(globalThis, {Halley});
        const driver = opts.library === 'faye' ? require('../faye.cjs') : require('../cometd.cjs');
        return driver(libraries[opts.library], opts, emit);
    };
    runner.run(drive, undefined, runner.options());
});
