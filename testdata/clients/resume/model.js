// @ts-check
'use strict';

// A model of a comet, for one page. Nothing moves until the test says so. A message's data is its position.

const {settle} = require('./clock.js');
const {EXT, mark, open} = require('./page.js');

/** @typedef {{serial: number, from: number, position: number}} Cursor */

/** @param {string} name @param {string} channel */
const covers = (name, channel) => name === channel || (name.endsWith('*') && channel.startsWith(name.replace(/\*+$/, '')));

class Model {
    /** @param {Awaited<ReturnType<typeof open>>} page */
    constructor(page) {
        this.page = page;
        /** The channel of each position. */
        this.log = Array(11).fill('');
        this.oldest = 5;
        this.session = 0;
        /** @type {Map<string, Cursor>} */
        this.cursors = new Map();
        /** @type {object[][]} What is on its way, for each session. */
        this.sockets = [[]];
        /** @type {any} */
        this.heldConnect = undefined;
        /** The error that subscribes get. */
        this.refusal = '';
    }

    /** @param {string[]} channels */
    publish(...channels) {
        this.log.push(...channels);
    }

    /** @param {any} request @param {object} [more] */
    reply({id, channel, subscription}, more) {
        this.sockets[this.session].push({id, channel, subscription, successful: true, ...more});
    }

    /** @param {any} request */
    serve(request) {
        if (request.channel === '/meta/handshake') {
            const advice = {reconnect: 'retry', interval: 0};
            this.reply(request, {
                clientId: `c${this.session}`,
                version: '1.0',
                supportedConnectionTypes: ['long-polling'],
                advice,
            });
        } else if (request.clientId !== `c${this.session}`) {
            const advice = request.channel === '/meta/connect' ? {reconnect: 'handshake', interval: 0} : undefined;
            this.reply(request, {successful: false, error: '402::session_unknown', advice});
        } else if (request.channel === '/meta/connect') {
            this.heldConnect = request;
        } else if (request.channel === '/meta/subscribe') {
            this.reply(request, this.refusal ? {successful: false, error: this.refusal} : this.subscribe(request));
        } else {
            this.cursors.delete(request.subscription);
            this.reply(request);
        }
    }

    /** @param {any} request */
    subscribe({subscription: name, ext}) {
        const end = this.log.length - 1;
        const after = ext[EXT][name]?.seconds ? this.oldest : (ext[EXT][name]?.position ?? end);
        const gap = after > end ? 'unknown' : after < this.oldest && 'expired';
        const from = gap ? end : after;
        let cursor = this.cursors.get(name);
        if (!cursor || cursor.serial < ext['halley.serial']) {
            cursor = {serial: ext['halley.serial'], from, position: from};
            this.cursors.set(name, cursor);
        }
        return {ext: mark(name, cursor.from, {serial: cursor.serial, ...(gap && {gap, after})})};
    }

    /** Moves each cursor by so many positions. */
    feed(steps = Infinity) {
        for (const [name, cursor] of this.cursors) {
            for (let i = 0; i < steps && cursor.position < this.log.length - 1; i++) {
                const data = ++cursor.position;
                if (covers(name, this.log[data])) {
                    this.sockets[this.session].push({
                        channel: this.log[data],
                        data,
                        ext: mark(name, data, {serial: cursor.serial}),
                    });
                }
            }
        }
    }

    answerConnect() {
        if (this.heldConnect) {
            this.reply(this.heldConnect, {ext: {[EXT]: structuredClone(Object.fromEntries(this.cursors))}});
            this.heldConnect = undefined;
        }
    }

    /** Ends the session, unless the page is still making it. */
    expire() {
        if (this.heldConnect) {
            this.sockets[++this.session] = [];
            this.cursors.clear();
            this.serve(this.heldConnect);
            this.heldConnect = undefined;
        }
    }

    deliver(count = Infinity, session = this.session) {
        for (const message of this.sockets[session].splice(0, count)) {
            this.page.receive(message);
        }
    }

    /** Serves the page until nothing is left to do, and for so many seconds more. */
    async run(seconds = 0) {
        for (let left = seconds; left >= 0; ) {
            await settle();
            for (const request of this.page.sent.splice(0)) {
                this.serve(request);
            }
            this.feed();
            if (this.sockets[this.session].length === 0) {
                await settle(left > 0 ? 1000 : 0);
                left--;
            }
            this.deliver();
        }
    }
}

/** Returns a connected page, its comet, and a way to make callbacks. @param {Parameters<typeof open>} args */
async function start(...args) {
    const page = await open(...args);
    const comet = new Model(page);
    await comet.run();
    /** A part of the application with one callback. @param {string} name @param {object} [from] */
    function component(name, from) {
        /** @type {number[]} */
        const got = [];
        const callback = (/** @type {any} */ message) => got.push(message.data ?? message);
        const self = {
            name,
            got,
            /** @type {boolean[]} */
            replies: [],
            /** @type {any} */
            handle: undefined,
            mount() {
                const onReply = (/** @type {any} */ reply) => self.replies.push(reply.successful);
                self.handle = page.client.subscribe(name, callback, from && {ext: {[EXT]: {[name]: from}}}, onReply);
                self.handle.then?.(
                    () => self.replies.push(true),
                    () => self.replies.push(false),
                );
            },
            unmount: () => page.unsubscribe(self.handle),
            /** Does what a page has to do after a handshake. */
            renew: () => args[0] === 'faye' || self.mount(),
        };
        self.mount();
        return self;
    }
    return {page, comet, component};
}

module.exports = {covers, start};
