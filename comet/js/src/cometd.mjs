// @ts-check
/** @import {Options} from './positions.mjs' */
/** @import {Reader} from './reader.mjs' */
/** @import {Message} from './wire.mjs' */
import {Extension} from './extension.mjs';
import {isPostponed} from './subscriber.mjs';
import {clean, EXT, isBroadcast, namesOf, startOf} from './wire.mjs';

// CometD sends a batch in one piece, and a comet takes 64 KiB by default. So many characters of subscribes may be unanswered.
// Those with a position lose nothing by waiting, and leave most of that to the rest of their batch.
const BATCH_ROOM = 56_000;
const SHARE_WITH_POSITION = 1 / 4;

// So many subscribes are repeated at a time.
const MAX_REPEATS = 100;

// A subscribe that is too large is given up after so many repeats. At first, another message may have been to blame.
const LARGE_REPEATS = 3;

const LAST_EXTENSION = 'halley.copies';

/**
 * @typedef {{channel: string, scope: unknown, callback: Function, listener: boolean}} Handle What subscribe returns.
 * @typedef {{name: string, reader: Reader, callback: Function, props: object, onReply?: Function}} Binding
 * @typedef {{websocketCode?: number, httpCode?: number, exception?: unknown}} Failure That of a transport.
 */

/** Connects a Subscriber to CometD's client. No extension sees callbacks come and go, so it also wraps those methods. */
export class CometDAdapter {
    /** @param {any} client @param {Options} options */
    constructor(client, options) {
        this.client = client;
        this.subscriber = new Extension(
            options,
            (names) => this.sendSubscribes(names),
            (name) => this.awaitsReply(name),
        );
        /** @type {Map<Handle, Binding>} The callbacks that the client has. */
        this.bindings = new Map();
        /** @type {WeakMap<Handle, Binding>} Also those that it had. */
        this.everBound = new WeakMap();
        /** @type {Set<Binding>} Those whose subscribe the application has yet to hear of. */
        this.unanswered = new Set();
        this.watchedTransports = new WeakSet();
        /** Whom the current message is for. */
        this.audience = 'all';
        this.room = BATCH_ROOM;
        this.lastId = 0;
        this.removeListener = client.removeListener?.bind(client);
    }

    install() {
        const {client} = this;
        client.registerExtension(EXT, {incoming: this.incoming.bind(this), outgoing: this.outgoing.bind(this)});
        this.watchReplies();
        this.keepTransports();
        const {subscribe, resubscribe, clearSubscriptions, clearListeners, registerExtension} = client;
        const last = {incoming: this.deliverCopy.bind(this)};
        client.registerExtension(LAST_EXTENSION, last);
        client.registerExtension = (/** @type {any[]} */ ...args) => {
            const registered = registerExtension.apply(client, args);
            client.unregisterExtension(LAST_EXTENSION);
            registerExtension.call(client, LAST_EXTENSION, last);
            return registered;
        };
        client.subscribe = (/** @type {any[]} */ ...args) => this.subscribe(subscribe, args);
        client.removeListener = (/** @type {Handle} */ handle) => this.unsubscribe(handle);
        client.resubscribe = (/** @type {Handle} */ handle, /** @type {object} */ props) => {
            const binding = this.everBound.get(handle);
            this.dropCallbacks((other) => other === binding);
            return resubscribe.call(client, binding ? {...handle, callback: binding.callback} : handle, props);
        };
        client.clearSubscriptions = () => {
            this.dropCallbacks(() => true);
            clearSubscriptions.call(client);
        };
        client.clearListeners = () => {
            this.dropCallbacks(() => true);
            clearListeners.call(client);
            this.watchReplies();
        };
    }

    /** @param {Function} subscribe @param {any[]} args The channel, [scope,] callback, [props,] [onReply]. */
    subscribe(subscribe, args) {
        const {client} = this;
        const head = args.slice(0, typeof args[1] === 'function' ? 2 : 3);
        const tail = args.slice(head.length);
        const [given, onReply] = typeof tail[0] === 'function' ? [undefined, tail[0]] : tail;
        const props = given?.ext ? {...given, ext: {...given.ext, [EXT]: undefined}} : given;
        /** @type {Binding} */
        let binding;
        const answer = (/** @type {Message} */ reply) => {
            if (reply.successful && isBroadcast(binding.name)) {
                this.subscriber.ensureSubscribe(binding.name); // CometD sends none if the channel has a listener
            }
            this.answerSubscribe(binding, reply);
        };
        client.startBatch(); // the subscribe must not leave before its reader is there
        try {
            /** @type {Handle} */
            const handle = subscribe.call(client, ...head, props, answer);
            const {callback} = handle;
            const name = clean(handle.channel);
            const reader = this.subscriber.attach(name, callback, startOf(given?.ext, name));
            binding = {name, reader, callback, props, onReply};
            this.bindings.set(handle, binding);
            this.everBound.set(handle, binding);
            this.unanswered.add(binding);
            handle.listener = true; // or any failed subscribe would remove it, even one of an earlier session
            handle.callback = (/** @type {Message} */ message) => {
                if (this.audience === 'all' || reader.claimMessage()) {
                    callback.call(handle.scope, message);
                }
            };
            return handle;
        } finally {
            client.endBatch();
        }
    }

    /** @param {Handle} handle It may be one of an earlier session, whose reader another callback has continued. */
    unsubscribe(handle) {
        this.removeListener(handle);
        const binding = this.everBound.get(handle);
        if (binding && (this.bindings.has(handle) || binding.reader.state === 'waiting')) {
            this.bindings.delete(handle);
            this.subscriber.positions.leave(binding.name, binding.reader);
        }
    }

    /** Removes callbacks as CometD would. Their readers wait for the next ones. @param {(binding: Binding) => boolean} matches */
    dropCallbacks(matches) {
        for (const [handle, binding] of this.bindings) {
            if (matches(binding)) {
                this.bindings.delete(handle);
                this.removeListener(handle);
                binding.reader.detach('waiting');
            }
        }
    }

    /** Hands a further copy of a message to its callbacks, after all extensions and past all listeners. @param {Message} message */
    deliverCopy(message) {
        if (this.audience !== 'copy') {
            return message;
        }
        for (const [handle, {reader}] of this.bindings) {
            try {
                if (reader.pending) {
                    handle.callback(message);
                }
            } catch (error) {
                this.reportException(error, handle, message);
            }
        }
        return null;
    }

    /** @param {unknown} error @param {Handle} handle @param {Message} message */
    reportException(error, handle, message) {
        try {
            this.client.onListenerException(error, handle, false, message);
        } catch {
            console.error('halley.js: a callback failed', error); // there is no handler, or it has failed too
        }
    }

    /** Reports whether each callback of a subscription will learn what becomes of its subscribe. @param {string} name */
    awaitsReply(name) {
        return [...this.bindings.values()].every((b) => b.name !== name || (b.onReply && this.unanswered.has(b)));
    }

    /** @param {Binding} binding @param {object} reply */
    answerSubscribe(binding, reply) {
        const waits = this.unanswered.delete(binding);
        if (waits && typeof binding.onReply === 'function') {
            binding.onReply.call(this.client, reply);
        }
    }

    /** Answers subscribes whose own reply the application has not seen. @param {object} reply @param {string[]} [names] */
    answerSubscribes(reply, names) {
        for (const binding of [...this.unanswered].filter(({name}) => names?.includes(name) ?? true)) {
            try {
                this.answerSubscribe(binding, {subscription: binding.name, ...reply});
            } catch (error) {
                console.error("halley.js: a subscribe's callback failed", error);
            }
        }
    }

    watchReplies() {
        const {client, subscriber} = this;
        for (const channel of ['/meta/connect', '/meta/unsubscribe']) {
            // A failure of the transport passes no extension.
            client.addListener(channel, (/** @type {Message} */ reply) => 'failure' in reply && subscriber.incoming(reply));
        }
        client.addListener('/meta/subscribe', (/** @type {Message} */ reply) => {
            const names = namesOf(reply).filter((name) => !subscriber.requests.has(name));
            this.answerSubscribes(reply, names);
        });
    }

    /** CometD gives up each transport that fails in a handshake, as all do in an outage. After the last, they get another turn. */
    keepTransports() {
        const {client} = this;
        const {onTransportFailure} = client;
        /** @param {Message} message @param {{cause: string}} failure @param {Function} handle */
        client.onTransportFailure = (message, failure, handle) => {
            if (message.channel === '/meta/handshake' && failure.cause === 'failure') {
                const registry = client.getTransportRegistry();
                const failed = client.getTransport();
                const wasJsonp = (failed?.type ?? failed?.getType()) === 'callback-polling'; // which is never given up
                if (wasJsonp || registry.findTransportTypes('1.0', true, client.getURL()).length === 0) {
                    registry.reset(false);
                }
            }
            return onTransportFailure.call(client, message, failure, handle);
        };
    }

    /** Keeps the client from hearing of lost subscribes that will be repeated, or the application might repeat them too. */
    watchTransport() {
        const transport = this.client.getTransport?.();
        if (!transport || this.watchedTransports.has(transport)) {
            return;
        }
        this.watchedTransports.add(transport);
        const {send} = transport;
        transport.send = (/** @type {any} */ envelope, /** @type {unknown[]} */ ...rest) => {
            const {onFailure} = envelope;
            /** @param {unknown} conduit @param {Message[]} messages @param {Failure} failure */
            envelope.onFailure = (conduit, messages, failure) =>
                onFailure.call(envelope, conduit, this.takeLost(messages, failure), failure);
            return send.call(transport, envelope, ...rest);
        };
    }

    /** Returns those of the lost messages that the client should hear of. @param {Message[]} messages @param {Failure} failure */
    takeLost(messages, failure) {
        const {subscriber} = this;
        const tooLarge =
            failure.websocketCode === 1009 || failure.httpCode === 413 || /maxSendBayeux/.test(String(failure.exception));
        return messages.filter((message) => {
            const {id, channel, subscription} = message;
            if (channel !== '/meta/subscribe') {
                return true;
            }
            if (tooLarge && subscriber.requests.size === 1) {
                this.room /= 2; // once for a batch
            }
            const repeats = subscriber.retries.get(namesOf(message)[0])?.failures ?? 0;
            const hopeless = tooLarge && messages.length === 1 && repeats >= LARGE_REPEATS;
            const reply = {id, channel, subscription, successful: false, ...(!hopeless && {failure})};
            return this.takeSubscribeFailure(reply) || this.client.isDisconnected();
        });
    }

    /** Reports whether the application should see the reply. Then it loses its callbacks. @param {Message} reply */
    takeSubscribeFailure(reply) {
        const names = namesOf(reply);
        const postponed = isPostponed(reply) && names.some((name) => this.subscriber.requests.get(name)?.id === reply.id);
        const refused = [...this.bindings.values()].filter(({name}) => names.includes(name));
        const shown = this.subscriber.incoming(reply) !== 'none' || postponed;
        if (shown) {
            this.dropCallbacks((binding) => refused.includes(binding));
        }
        return shown;
    }

    unansweredSize() {
        return [...this.subscriber.requests.values()].reduce((sum, {size = 0}) => sum + size, 0);
    }

    /** @param {Message} message */
    incoming(message) {
        if (message.channel === '/meta/subscribe' && !message.successful) {
            this.audience = this.takeSubscribeFailure(message) ? 'all' : 'none';
        } else {
            this.audience = this.subscriber.incoming(message);
        }
        return this.audience === 'none' ? null : message;
    }

    /** @param {Message} message */
    outgoing(message) {
        const {subscriber} = this;
        this.watchTransport();
        subscriber.outgoing(message);
        const transport = this.client.getTransport?.();
        if (isBroadcast(message.channel) && (transport?.type ?? transport?.getType()) !== 'websocket') {
            // A browser repeats a request whose connection breaks before the answer.
            message.ext = {...message.ext, [EXT]: {nonce: Math.random().toString(36).slice(2)}};
        }
        if (message.channel === '/meta/handshake') {
            this.answerSubscribes({channel: '/meta/subscribe', successful: false, error: '402::session_unknown'});
            this.dropCallbacks(() => true);
        }
        const [name, ...more] = message.channel === '/meta/subscribe' ? namesOf(message) : [];
        if (name && more.length === 0 && subscriber.hasCallbacks(name) && subscriber.requests.size > 1) {
            const share = message.ext?.[EXT][name] ? SHARE_WITH_POSITION : 1;
            if (this.unansweredSize() > this.room * share) {
                subscriber.deferSubscribe(name);
                return null;
            }
        }
        return message;
    }

    /** @param {string[]} names */
    sendSubscribes(names) {
        const {client} = this;
        const props = new Map([...this.bindings.values()].reverse().map((binding) => [binding.name, binding.props]));
        for (const name of names.splice(MAX_REPEATS)) {
            this.subscriber.deferSubscribe(name);
        }
        client.batch(() => {
            for (const name of client.isDisconnected() ? [] : names) {
                client.send({...props.get(name), id: `h${++this.lastId}`, channel: '/meta/subscribe', subscription: name});
            }
        });
    }
}
