// @ts-check
/** @import {Options} from './positions.mjs' */
/** @import {Reader} from './reader.mjs' */
/** @import {Message} from './wire.mjs' */
import {isPostponed, Subscriber} from './subscriber.mjs';
import {clean, EXT, namesOf, startOf} from './wire.mjs';

// CometD sends a batch in one piece, and a comet takes 64 KiB by default. So many characters of subscribes may be unanswered.
// Those with a position lose nothing by waiting, and leave most of that to the rest of their batch.
const BATCH_ROOM = 56_000;
const SHARE_WITH_POSITION = 1 / 4;

// So many subscribes are repeated at a time.
const MAX_REPEATS = 100;

/**
 * @typedef {{channel: string, scope: unknown, callback: Function, listener: boolean}} Handle What subscribe returns.
 * @typedef {{name: string, reader: Reader, callback: Function, props: object, onReply?: Function}} Binding
 */

/** Connects a Subscriber to CometD's client. No extension sees callbacks come and go, so it also wraps those methods. */
export class CometDAdapter {
    /** @param {any} client @param {Options} options */
    constructor(client, options) {
        this.client = client;
        this.subscriber = new Subscriber(options, (names) => this.sendSubscribes(names));
        /** @type {Map<Handle, Binding>} The callbacks that the client has. */
        this.bindings = new Map();
        /** @type {WeakMap<Handle, Binding>} Also those that it had. */
        this.everBound = new WeakMap();
        /** @type {Set<Binding>} Those whose subscribe the application has yet to hear of. */
        this.unanswered = new Set();
        /** @type {WeakMap<Message, boolean>} Whether the application should see a failure of the transport. */
        this.failures = new WeakMap();
        /** Whom the current message is for. */
        this.audience = 'all';
        this.room = BATCH_ROOM;
        this.lastId = 0;
        this.removeListener = client.removeListener?.bind(client);
        this.addListener = client.addListener.bind(client);
    }

    install() {
        const {client} = this;
        client.registerExtension(EXT, {incoming: this.incoming.bind(this), outgoing: this.outgoing.bind(this)});
        this.watchReplies();
        const {subscribe, resubscribe, clearSubscriptions, clearListeners} = client;
        client.subscribe = (/** @type {any[]} */ ...args) => this.subscribe(subscribe, args);
        client.addListener = (/** @type {any[]} */ ...args) => this.guardListener(this.addListener(...args));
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
        const answer = (/** @type {Message} */ reply) => this.isShown(reply) && this.answerSubscribe(binding, reply);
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

    /** Keeps further copies of a message, and failures that will be made good, from a listener. @param {Handle} handle */
    guardListener(handle) {
        const {callback} = handle;
        handle.callback = (/** @type {Message} */ message) => {
            if (message.successful === undefined ? this.audience !== 'copy' : this.isShown(message)) {
                callback.call(handle.scope, message);
            }
        };
        return handle;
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
        this.addListener('/meta/connect', (/** @type {Message} */ reply) => this.isShown(reply));
        this.addListener('/meta/unsubscribe', (/** @type {Message} */ reply) => this.isShown(reply));
        this.addListener('/meta/subscribe', (/** @type {Message} */ reply) => {
            const names = this.isShown(reply) ? namesOf(reply) : [];
            this.answerSubscribes(
                reply,
                names.filter((name) => !this.subscriber.requests.has(name)),
            );
        });
    }

    /**
     * Reports whether the application should see a reply. A failure of the transport passes no extension, and is taken here.
     * @param {Message & {failure?: {websocketCode?: number, httpCode?: number, exception?: unknown}}} reply
     */
    isShown(reply) {
        const {failure} = reply;
        if (failure && !this.failures.has(reply)) {
            const tooLarge = failure.websocketCode === 1009 || failure.httpCode === 413;
            if (tooLarge && reply.channel === '/meta/subscribe' && this.subscriber.requests.size === 1) {
                this.room /= 2; // once for a batch
            }
            this.failures.set(reply, this.subscriber.incoming(reply) !== 'none' || this.client.isDisconnected());
        }
        return this.failures.get(reply) ?? true;
    }

    unansweredSize() {
        return [...this.subscriber.requests.values()].reduce((sum, {size}) => sum + size, 0);
    }

    /** @param {Message} message */
    incoming(message) {
        const names = message.channel === '/meta/subscribe' && !message.successful ? namesOf(message) : [];
        const postponed = isPostponed(message) && names.some((name) => this.subscriber.requests.get(name)?.id === message.id);
        const refused = names.length > 0 ? [...this.bindings.values()].filter(({name}) => names.includes(name)) : [];
        this.audience = this.subscriber.incoming(message);
        if (this.audience === 'none' && !postponed) {
            return null;
        }
        if (refused.length > 0) {
            this.dropCallbacks((binding) => refused.includes(binding));
        }
        return message;
    }

    /** @param {Message} message */
    outgoing(message) {
        const {subscriber} = this;
        subscriber.outgoing(message);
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
