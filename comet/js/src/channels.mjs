// @ts-check
/** @import {ConnectOptions, HalleyError, Presence, WatchOptions} from '../halley.js' */
/** @import {Reader} from './reader.mjs' */
/** @import {Session} from './session.mjs' */
/** @import {Message, Start} from './wire.mjs' */
import {callSafely, errorOf} from './errors.mjs';
import {Subscriber} from './subscriber.mjs';
import {clean, EXT, marksOf, namesCovering, namesOf, USER_EXT} from './wire.mjs';

// After so many milliseconds, a lost unsubscribe is repeated.
const UNSUBSCRIBE_PAUSE = 2000;

/**
 * @typedef {object} Watcher A callback that has subscribed.
 * @property {Function} callback
 * @property {WatchOptions} options
 * @property {Reader} reader
 * @property {Start} [start]
 * @property {true} [wantsList] It gets the list of who is present, not the messages.
 * @property {string} [toldIn] The session in which onSubscribed was called.
 * @typedef {{watchers: Set<Watcher>, acceptedIn?: string, list?: Presence, ext?: Message['ext']}} Topic
 *     It lasts until the server has ended it too.
 */

/** The callbacks of the application. It has each subscribed in every session, and hands out the messages. */
export class Channels {
    /** @param {ConnectOptions} options @param {Session} session */
    constructor(options, session) {
        this.session = session;
        this.subscriber = new Subscriber(options, (names) => names.map(this.sendSubscribe, this));
        /** @type {Map<string, Topic>} */
        this.topics = new Map();
        /** @type {Set<{name: string, callback: Function}>} */
        this.listeners = new Set();
    }

    /**
     * @param {string} name @param {Function} callback @param {WatchOptions} options @param {Start} [start]
     * @param {true} [wantsList]
     */
    addWatcher(name, callback, options, start, wantsList) {
        /** @type {Topic} */
        const topic = this.topics.get(name) ?? {watchers: new Set(), ext: wantsList && {'halley.presence': true}};
        const reader = this.subscriber.attachExactly(
            name,
            callback,
            start,
            [...topic.watchers].some((other) => other.start),
        );
        /** @type {Watcher} */
        const watcher = {callback, options, reader, start, wantsList};
        const {list} = topic;
        this.topics.set(name, topic);
        topic.watchers.add(watcher);
        this.subscriber.ensureSubscribe(name);
        this.session.outbox.flushSoon();
        queueMicrotask(() => {
            this.tellSubscribed(name);
            if (wantsList && list && list === topic.list && topic.watchers.has(watcher)) {
                callSafely(callback, list);
            }
        });
        return () => {
            if (topic.watchers.delete(watcher)) {
                this.detachReader(name, watcher);
                setTimeout(() => this.sendUnsubscribe(name)); // not if it is undone at once
            }
        };
    }

    /** @param {string} name @param {Watcher} watcher */
    detachReader(name, {reader}) {
        const {positions} = this.subscriber;
        positions.leave(name, reader);
        positions.subscriptionOf(name).forgetReaders((other) => other === reader && !!reader.start); // nobody inherits a start
    }

    /** Ends all callbacks of a subscription. @param {string} name @param {HalleyError} error */
    refuseWatchers(name, error) {
        const {watchers = new Set()} = this.topics.get(name) ?? {};
        const refused = [...watchers];
        watchers.clear();
        for (const watcher of refused) {
            this.detachReader(name, watcher);
        }
        this.sendUnsubscribe(name);
        for (const {options} of refused) {
            callSafely(options.onError ?? (() => console.error(`halley.js: ${name} failed`, error)), error);
        }
    }

    /** @param {string} channel @param {string} name @param {(reply: Message) => void} takeReply Only within the session. */
    sendRequest(channel, name, takeReply) {
        const {session} = this;
        const {clientId, outbox} = session;
        const message = outbox.makeMessage({channel, subscription: name, ext: this.topics.get(name)?.ext});
        this.subscriber.outgoing(message);
        if (!session.facts.history && message.ext?.[EXT]?.[name]?.last) {
            message.ext[EXT] = {};
        }
        outbox.addRequest(
            message,
            'control',
            (reply) => clientId === session.clientId && takeReply({...reply, subscription: name}),
        );
    }

    /** @param {string} name */
    sendSubscribe(name) {
        this.sendRequest('/meta/subscribe', name, (reply) => {
            const topic = this.topics.get(name);
            const isLast = this.subscriber.requests.get(name)?.id === reply.id;
            if (this.subscriber.incoming(reply) === 'none' || !isLast || !topic) {
                return;
            }
            if (reply.successful) {
                topic.acceptedIn = this.session.clientId;
                this.tellSubscribed(name);
            } else {
                this.refuseWatchers(name, errorOf(reply));
            }
        });
    }

    /** @param {string} name */
    sendUnsubscribe(name) {
        const topic = this.topics.get(name);
        if (!topic || topic.watchers.size > 0) {
            return;
        }
        if (!this.session.clientId) {
            this.topics.delete(name);
            return;
        }
        topic.acceptedIn = undefined;
        this.sendRequest('/meta/unsubscribe', name, (reply) => {
            this.subscriber.incoming(reply);
            if (reply.failure || /^(429|50[234]):/.test(reply.error ?? '')) {
                /** @type {any} */ (setTimeout(() => this.sendUnsubscribe(name), UNSUBSCRIBE_PAUSE)).unref?.();
            } else if (
                this.topics.get(name)?.watchers.size === 0 &&
                this.subscriber.positions.subscriptionOf(name).state === 'idle'
            ) {
                this.topics.delete(name);
            }
        });
    }

    /** Tells the callbacks that have begun in this session. @param {string} name */
    tellSubscribed(name) {
        const {clientId} = this.session;
        const topic = this.topics.get(name);
        for (const watcher of topic?.acceptedIn === clientId ? topic.watchers : []) {
            const {start, durable, position} = watcher.reader;
            const {state, plain} = this.subscriber.positions.subscriptionOf(name);
            const isSettled = state === 'sent' && !this.subscriber.requests.has(name);
            if (watcher.toldIn !== clientId && (!start || plain || isSettled)) {
                watcher.toldIn = clientId;
                callSafely(watcher.options.onSubscribed, {durable, position: (durable && position) || undefined});
            }
        }
    }

    /** Sends the subscribes that are due, without waiting for their timer. */
    flush() {
        if (this.subscriber.timerEnd <= Date.now()) {
            this.subscriber.sendDue(Date.now());
        }
    }

    /** Takes a message, or the reply to a handshake or connect. @param {Message} message */
    incoming(message) {
        if (message.channel === '/meta/unsubscribe') {
            for (const name of namesOf(message)) {
                this.refuseWatchers(name, errorOf(message));
            }
            return;
        }
        const audience = this.subscriber.incoming(message);
        if (message.channel === '/meta/handshake') {
            for (const name of this.topics.keys()) {
                this.subscriber.ensureSubscribe(name);
                if (!this.subscriber.hasCallbacks(name)) {
                    this.topics.delete(name);
                }
            }
        } else if (message.data !== undefined && audience !== 'none') {
            this.deliverMessage(message, audience);
        }
    }

    /** @param {Message} message @param {string} audience */
    deliverMessage(message, audience) {
        const {data, ext} = message;
        const channel = clean(message.channel);
        const names = namesCovering(channel);
        const [mark] = audience === 'all' ? [] : marksOf(message).values();
        const shown = this.showMessage({channel, data, position: mark?.position, user: ext?.[USER_EXT]});
        const listeners = audience === 'copy' ? [] : [...this.listeners].filter(({name}) => names.includes(name));
        const own = this.topics.get(channel);
        if (own && channel.startsWith('/presence/')) {
            own.list = changeList(own.list, data);
        }
        const topics = names.flatMap((name) => this.topics.get(name) ?? []);
        for (const {watcher, topic} of topics.flatMap((topic) => [...topic.watchers].map((watcher) => ({watcher, topic})))) {
            const value = watcher.wantsList ? topic.list : shown;
            if (value && topic.watchers.has(watcher) && (audience === 'all' || watcher.reader.claimMessage())) {
                callSafely(watcher.callback, value);
            }
        }
        for (const listener of listeners) {
            if (this.listeners.has(listener)) {
                callSafely(listener.callback, shown);
            }
        }
    }

    /** Only a comet that has said so keeps publishers from naming a user. @param {import('../halley.js').Message} message */
    showMessage({channel, data, position, user}) {
        return {channel, data, ...(position && {position}), ...(this.session.facts.senders && user && {user})};
    }

    /** Ends the callbacks, but keeps their positions for the storage. */
    close() {
        for (const {watchers} of this.topics.values()) {
            watchers.clear();
        }
        this.listeners.clear();
    }
}

/** A message has all users, what has changed, or only a crowd's count. @param {Presence | undefined} list @param {any} data */
function changeList(list, data) {
    const {users, joined, left, count} = data ?? {};
    if (!joined && !left) {
        return {users: [users ?? []].flat().sort(), count};
    }
    const gone = new Set([left].flat());
    return list && {users: [...new Set(list.users.concat(joined ?? []))].filter((user) => !gone.has(user)).sort(), count};
}
