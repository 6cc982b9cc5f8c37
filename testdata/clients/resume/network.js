// @ts-check
'use strict';

// A comet and the network to it, for the tests of connect: fetch and WebSocket in virtual time. A message's data is its position.

const assert = require('node:assert/strict');
const {test} = require('node:test');
const {setImmediate: runMicrotasks} = require('node:timers/promises');
const {resetClock, settle} = require('./clock.js');
const {connect} = require('../../../comet/js/halley.js');

const EXT = 'halley.resume';

/** @typedef {(messages: object[]) => void} Answer */

// Comets push messages and get their count. CometD sends batches ahead of a connect's reply.
const PROTOCOLS = /** @type {const} */ (['count', 'batch']);

/** @type {(typeof PROTOCOLS)[number]} That of the running test. */
let protocol = 'count';

// With so many unacknowledged messages, the comet answers the held connect to get their count.
const ACK_AT = 10;

const SERVER_TIMEOUT = 30_000;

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
        /** @type {{body: string, signal?: AbortSignal, keepalive?: boolean}[]} Those over HTTP. */
        this.requests = [];
        this.end = 100;
        this.sessions = 0;
        this.clientId = '';
        /** @type {Map<string, {serial: number, position: number}>} Only /durable has one. */
        this.cursors = new Map();
        this.protocol = protocol;
        /** @type {any[]} The messages that the client has not acknowledged. */
        this.queue = [];
        this.batch = {number: 0, size: 0};
        /** How many messages the client has acknowledged by count, and how many the socket has been given. */
        this.count = {acknowledged: 0, written: 0};
        /** @type {Answer | undefined} The socket on which messages are pushed. */
        this.socket = undefined;
        /** @type {object[]} They are published while the next batch is written, and stay behind as at a CometD server. */
        this.racing = [];
        this.leftBehind = 0;
        /** @type {((fields?: object) => void) | undefined} Answers the held connect. */
        this.release = undefined;
    }

    /** @param {string} channel */
    on(channel) {
        return this.got.filter((message) => message.channel === channel);
    }

    /** A server without facts has no way to accept counting. */
    get counts() {
        return this.protocol === 'count' && !!this.facts;
    }

    /** @param {any[]} messages */
    async push(...messages) {
        for (const message of messages) {
            const needsMark = this.counts && 'successful' in message;
            this.queue.push(needsMark ? {...message, ext: {...message.ext, 'halley.counted': true}} : message);
        }
        this.deliver();
        await settle();
    }

    deliver() {
        const {count, queue, socket} = this;
        if (socket) {
            socket(queue.slice(count.written - count.acknowledged));
            count.written = count.acknowledged + queue.length;
        }
        if (!socket || queue.length >= ACK_AT) {
            this.release?.();
        }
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
                setTimeout(() => this.deliver());
            }
        }
    }

    async expire() {
        this.clientId = '';
        this.cursors.clear();
        this.queue = [];
        this.socket = undefined;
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
            const fields = change === null ? null : (change ?? this.handle(message, transport, answer));
            return fields ? [{id, channel, subscription, successful: true, ...fields}] : [];
        });
        if (replies.length > 0) {
            answer(replies);
        }
    }

    /** @param {any} message @param {string} transport @param {Answer} answer */
    handle(message, transport, answer) {
        const {channel, clientId, subscription, ext} = message;
        if (channel === '/meta/handshake') {
            Object.assign(this, {clientId: `c${++this.sessions}`, batch: {number: 0, size: 0}, queue: [], cursors: new Map()});
            Object.assign(this, {count: {acknowledged: 0, written: 0}, socket: undefined});
            assert.deepEqual([ext.ack, ext['halley.session']], [true, {push: true}]);
            const accepted = this.counts
                ? {'halley.session': {...this.facts, push: true}}
                : {ack: true, 'halley.session': this.facts};
            return {clientId: this.clientId, advice: {timeout: SERVER_TIMEOUT}, ext: accepted};
        }
        if (clientId !== this.clientId) {
            return {successful: false, error: '402::session_unknown', advice: {reconnect: 'handshake'}};
        }
        if (channel === '/meta/connect') {
            if (this.counts) {
                this.connectByCount(message, transport, answer);
            } else {
                this.connectByBatch(message, answer);
            }
            return null;
        }
        if (channel === '/meta/unsubscribe') {
            this.cursors.delete(subscription);
        } else if (channel === '/meta/subscribe' && subscription === '/durable') {
            const tenYears = 10 * 365 * 86_400; // This is the age of its five stored messages.
            const {position, seconds, last = seconds > tenYears ? 5 : 0} = ext[EXT][subscription] ?? {};
            const mark = {serial: ext['halley.serial'], position: position ?? this.end - last};
            this.cursors.set(subscription, {...mark});
            this.feed();
            return {ext: {[EXT]: {[subscription]: last ? {...mark, position: 0} : mark}}}; // it has yet to find the last ones
        }
        return {};
    }

    /** @param {any} message @param {string} transport @param {Answer} answer */
    connectByCount({id, channel, advice, ext}, transport, answer) {
        const {count} = this;
        const received = ext['halley.received'];
        const isSocket = transport === 'websocket';
        assert.ok(received >= count.acknowledged && received <= count.acknowledged + this.queue.length, `the count ${received}`);
        assert.equal(ext.ack, isSocket ? undefined : true);
        this.queue.splice(0, received - count.acknowledged);
        count.acknowledged = received;
        if (answer !== this.socket) {
            count.written = received; // a new connection gets what the count leaves out
        }
        this.socket = isSocket ? answer : undefined;
        const isAnswerDue = !isSocket && this.queue.length > 0;
        this.holdConnect(isAnswerDue ? 0 : advice.timeout, (fields) =>
            answer([...(isSocket ? [] : this.queue), {id, channel, successful: true, ...fields}]),
        );
        if (isSocket) {
            this.deliver();
        }
    }

    /** @param {any} message @param {Answer} answer */
    connectByBatch({id, channel, advice, ext}, answer) {
        this.queue.splice(0, ext.ack === this.batch.number ? this.batch.size : 0);
        this.batch.size = 0;
        // What was left behind hurries only a connect that names no timeout.
        const isAnswerDue = this.queue.length > (advice ? this.leftBehind : 0);
        this.holdConnect(isAnswerDue ? 0 : (advice?.timeout ?? SERVER_TIMEOUT), (fields) => {
            this.batch = {number: this.batch.number + 1, size: this.queue.length};
            answer([...this.queue, {id, channel, successful: true, ext: {ack: this.batch.number}, ...fields}]);
            const late = this.racing.splice(0, 1);
            this.queue.push(...late);
            this.leftBehind = late.length;
        });
    }

    /** @param {number} time @param {(fields: object) => void} reply */
    holdConnect(time, reply) {
        const release = (fields = {}) => {
            if (this.release === release) {
                this.release = undefined;
                reply(fields);
            }
        };
        this.release = release;
        setTimeout(release, time);
    }

    /** @param {string} _ @param {any} init */
    fetch(_, {body, signal, keepalive}) {
        this.requests.push({body, signal, keepalive});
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

    /** Its frames have one message each. @param {string} _ The URL. */
    openSocket(_) {
        const state = this.network.websocket;
        /** @type {Answer} */
        const answer = (all) => setTimeout(() => all.map(socket.emit));
        /** @type {any} */
        const socket = {
            silent: state === 'silent',
            cut: (code = 1006) => this.connections.delete(socket) && setTimeout(() => socket.onclose({code})),
            close: () => Object.assign(socket, {silent: true}).cut(1000),
            emit: (/** @type {object} */ message) => socket.silent || socket.onmessage({data: JSON.stringify([message])}),
            send: (/** @type {string} */ text) => {
                if (text === '[]') {
                    setTimeout(() => socket.silent || !this.facts || socket.onmessage({data: text})); // CometD gives no answer
                } else if (!socket.silent) {
                    this.serve(text, 'websocket', answer);
                }
            },
        };
        this.attempts++;
        this.connections.add(socket);
        setTimeout(() => (state === 'refuses' ? socket.cut() : socket.silent || socket.onopen()));
        return socket;
    }
}

/** The events of a window. As in a browser, and unlike in Node, capturing listeners go first, and microtasks run after each. */
class Page {
    constructor() {
        /** @type {{type: string, listener: Function, capture: boolean}[]} */
        this.listeners = [];
    }

    /** @param {string} type @param {Function} listener @param {{capture?: boolean}} [options] */
    addEventListener(type, listener, {capture = false} = {}) {
        if (!this.listeners.some((l) => l.type === type && l.listener === listener && l.capture === capture)) {
            this.listeners.push({type, listener, capture});
        }
    }

    /** @param {string} type @param {Function} listener @param {{capture?: boolean}} [options] */
    removeEventListener(type, listener, {capture = false} = {}) {
        this.listeners = this.listeners.filter((l) => l.type !== type || l.listener !== listener || l.capture !== capture);
    }

    /** @param {string} type @param {object} [fields] */
    async fire(type, fields) {
        for (const capture of [true, false]) {
            for (const entry of this.listeners.filter((l) => l.type === type && l.capture === capture)) {
                if (this.listeners.includes(entry)) {
                    entry.listener({type, ...fields});
                    await runMicrotasks();
                }
            }
        }
        await settle();
    }
}

/**
 * Returns a client that has had the time to connect, in a new page.
 * @param {Partial<import('../../../comet/js/halley.js').ConnectOptions>} [options]
 * @param {(comet: Comet, page: Page) => void} [prepare]
 */
async function open(options, prepare) {
    resetClock();
    const [comet, page] = [new Comet(), new Page()];
    prepare?.(comet, page);
    Object.assign(globalThis, {
        fetch: comet.fetch.bind(comet),
        WebSocket: new Proxy(Object, {construct: (_, [url]) => comet.openSocket(url)}),
        document: undefined,
        addEventListener: page.addEventListener.bind(page),
        removeEventListener: page.removeEventListener.bind(page),
    });
    const client = connect({url: 'http://comet.test/cometd', ...options});
    await settle();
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
    return {client, comet, page, fire: page.fire.bind(page), watch};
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

/** Runs a test once with each protocol. @param {string} name @param {(t: any) => Promise<void>} run */
function withBoth(name, run) {
    for (const each of PROTOCOLS) {
        test(`${each}, ${name}`, (t) => {
            protocol = each;
            return run(t);
        });
    }
}

/**
 * Runs a test with each protocol over each transport.
 * @param {string} name @param {(options: {transports: ['websocket' | 'long-polling']}, t: any) => Promise<void>} run
 */
function overBoth(name, run) {
    for (const transport of /** @type {const} */ (['websocket', 'long-polling'])) {
        withBoth(`${transport}: ${name}`, (t) => run({transports: [transport]}, t));
    }
}

module.exports = {follow, open, overBoth, withBoth};
