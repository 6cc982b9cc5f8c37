// @ts-check
'use strict';

// A comet and the network to it, for the tests of connect: fetch and WebSocket in virtual time. A message's data is its position.

const {resetClock, settle} = require('./clock.js');
const {connect} = require('../../../comet/js/halley.js');

const EXT = 'halley.resume';

/** @typedef {(messages: object[]) => void} Answer */

class Comet {
    constructor() {
        /** @type {Record<string, 'up' | 'refuses' | 'silent'>} */
        this.network = {websocket: 'up', 'long-polling': 'up'};
        /** @type {any[]} All that has reached it, with the transport and the time. */
        this.got = [];
        /** @type {Record<string, (message: any) => object | null | undefined>} Changes the reply on a channel; null drops it. */
        this.replies = {};
        /** @type {object | undefined} */
        this.facts = {comet: 'a', senders: true, history: true};
        /** @type {Set<{cut: (code?: number) => void, silent?: boolean}>} */
        this.connections = new Set();
        this.attempts = 0;
        this.end = 100;
        this.sessions = 0;
        this.clientId = '';
        /** @type {Map<string, {serial: number, position: number}>} Only /durable has one. */
        this.cursors = new Map();
        /** @type {object[]} */
        this.queue = [];
        this.batch = {number: 0, size: 0};
        /** @type {((fields?: object) => void) | undefined} Answers the held connect. */
        this.release = undefined;
    }

    /** @param {string} channel */
    on(channel) {
        return this.got.filter((message) => message.channel === channel);
    }

    /** @param {object[]} messages */
    async push(...messages) {
        this.queue.push(...messages);
        this.release?.();
        await settle();
    }

    /** Publishes on /durable. */
    async append(count = 1) {
        this.end += count;
        this.feed();
        await settle();
    }

    feed() {
        for (const [channel, cursor] of this.cursors) {
            while (cursor.position < this.end) {
                this.queue.push({channel, data: ++cursor.position, ext: {[EXT]: {[channel]: {...cursor}}}});
                setTimeout(() => this.release?.());
            }
        }
    }

    async expire() {
        this.clientId = '';
        this.cursors.clear();
        this.queue = [];
        this.release?.({successful: false, error: '402::session_unknown', advice: {reconnect: 'handshake'}});
        await settle();
    }

    /** @param {'up' | 'refuses' | 'silent'} state @param {number} [code] */
    async setNetwork(state, code) {
        this.network = {websocket: state, 'long-polling': state};
        for (const connection of state === 'up' ? [] : [...this.connections]) {
            connection.silent = true;
            if (state === 'refuses') {
                connection.cut(code);
            }
        }
        await settle();
    }

    /** @param {string} text @param {string} transport @param {Answer} answer */
    serve(text, transport, answer) {
        const replies = JSON.parse(text).flatMap((/** @type {any} */ message) => {
            const {id, channel, subscription} = message;
            this.got.push({...message, transport, at: Date.now()});
            const change = this.replies[channel]?.(message);
            const fields = change === null ? null : (change ?? this.handle(message, answer));
            return fields ? [{id, channel, subscription, successful: true, ...fields}] : [];
        });
        if (replies.length > 0) {
            answer(replies);
        }
    }

    /** @param {any} message @param {Answer} answer */
    handle({id, channel, clientId, subscription, advice, ext}, answer) {
        if (channel === '/meta/handshake') {
            Object.assign(this, {clientId: `c${++this.sessions}`, batch: {number: 0, size: 0}, queue: [], cursors: new Map()});
            return {clientId: this.clientId, advice: {timeout: 30_000}, ext: {ack: true, 'halley.session': this.facts}};
        }
        if (clientId !== this.clientId) {
            return {successful: false, error: '402::session_unknown', advice: {reconnect: 'handshake'}};
        }
        if (channel === '/meta/connect') {
            this.queue.splice(0, ext.ack === this.batch.number ? this.batch.size : 0);
            this.batch.size = 0;
            const release = (fields = {}) => {
                if (this.release === release) {
                    this.release = undefined;
                    this.batch = {number: this.batch.number + 1, size: this.queue.length};
                    answer([...this.queue, {id, channel, successful: true, ext: {ack: this.batch.number}, ...fields}]);
                }
            };
            this.release = release;
            setTimeout(release, this.queue.length > 0 ? 0 : advice.timeout);
            return null;
        }
        if (channel === '/meta/unsubscribe') {
            this.cursors.delete(subscription);
        } else if (channel === '/meta/subscribe' && subscription === '/durable') {
            const {position, last = 0} = ext[EXT][subscription] ?? {};
            const mark = {serial: ext['halley.serial'], position: position ?? this.end - last};
            this.cursors.set(subscription, {...mark});
            this.feed();
            return {ext: {[EXT]: {[subscription]: last ? {...mark, position: 0} : mark}}}; // it has yet to find the last ones
        }
        return {};
    }

    /** @param {string} _ @param {any} init */
    fetch(_, {body, signal}) {
        const state = this.network['long-polling'];
        this.attempts++;
        return new Promise((resolve, reject) => {
            const connection = {
                silent: state === 'silent',
                cut: (code = 0) => (code ? resolve(new Response('', {status: 413})) : reject(new TypeError('fetch failed'))),
            };
            this.connections.add(connection);
            signal?.addEventListener('abort', () => connection.cut());
            if (state === 'refuses') {
                connection.cut();
            } else if (state === 'up') {
                this.serve(body, 'long-polling', (all) => connection.silent || resolve(new Response(JSON.stringify(all))));
            }
        });
    }

    /** Its frames have one message each. */
    openSocket() {
        const state = this.network.websocket;
        /** @type {any} */
        const socket = {
            silent: state === 'silent',
            cut: (code = 1006) => this.connections.delete(socket) && setTimeout(() => socket.onclose({code})),
            close: () => Object.assign(socket, {silent: true}).cut(1000),
            emit: (/** @type {object} */ message) => socket.silent || socket.onmessage({data: JSON.stringify([message])}),
            send: (/** @type {string} */ text) =>
                socket.silent || this.serve(text, 'websocket', (all) => setTimeout(() => all.map(socket.emit))),
        };
        this.attempts++;
        this.connections.add(socket);
        setTimeout(() => (state === 'refuses' ? socket.cut() : socket.silent || socket.onopen()));
        return socket;
    }
}

/**
 * Returns a client that has had the time to connect, in a new page.
 * @param {Partial<import('../../../comet/js/halley.js').ConnectOptions>} [options] @param {(comet: Comet) => void} [prepare]
 */
async function open(options, prepare) {
    resetClock();
    const [comet, page] = [new Comet(), new EventTarget()];
    prepare?.(comet);
    Object.assign(globalThis, {
        fetch: comet.fetch.bind(comet),
        WebSocket: new Proxy(Object, {construct: () => comet.openSocket()}),
        addEventListener: page.addEventListener.bind(page),
        removeEventListener: page.removeEventListener.bind(page),
    });
    const client = connect({url: 'http://comet.test/cometd', ...options});
    await settle();
    /** @param {string} type @param {object} [fields] */
    const fire = (type, fields) => settle(+!page.dispatchEvent(Object.assign(new Event(type), fields)));
    /** Subscribes, and collects what comes. @param {string} channel @param {object} [given] */
    function watch(channel, given) {
        const seen = {got: /** @type {any[]} */ ([]), errors: /** @type {any[]} */ ([]), subscribed: 0};
        const stop = client.subscribe(channel, ({data}) => seen.got.push(data), {
            onError: (error) => seen.errors.push(error),
            onSubscribed: () => seen.subscribed++,
            ...given,
        });
        return Object.assign(seen, {stop});
    }
    return {client, comet, fire, watch};
}

/** Returns an object whose value becomes that of a promise, or the reason of its error. @param {Promise<unknown>} promise */
function follow(promise) {
    /** @type {{value: any, error?: any}} */
    const outcome = {value: 'open'};
    promise.then(
        (value) => Object.assign(outcome, {value: value ?? 'done'}),
        (error) => Object.assign(outcome, {value: error.reason, error}),
    );
    return outcome;
}

/** @param {string} name @param {(options: {transports: ['websocket' | 'long-polling']}, t: any) => Promise<void>} run */
function overBoth(name, run) {
    for (const transport of /** @type {const} */ (['websocket', 'long-polling'])) {
        require('node:test').test(`${transport}: ${name}`, (t) => run({transports: [transport]}, t));
    }
}

module.exports = {follow, open, overBoth};
