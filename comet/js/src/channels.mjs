// @ts-check
/** @import {ConnectOptions, HalleyError, Presence, WatchOptions} from '../halley.js' */
/** @import {Reader} from './reader.mjs' */
/** @import {Session} from './session.mjs' */
/** @import {Message, Start} from './wire.mjs' */
import {callSafely, errorOf} from './errors.mjs';
import {Subscriber} from './subscriber.mjs';
import {changeList, copyList, shareMessage} from './values.mjs';
import {clean, EXT, marksOf, namesCovering, namesOf, PRESENCE_EXT, STORED_AT_EXT, USER_EXT} from './wire.mjs';

// After so many milliseconds, a lost unsubscribe is repeated.
const UNSUBSCRIBE_PAUSE = 2000;

/**
 * @typedef {object} Wish What the application has passed to subscribe or presence.
 * @property {Function} callback
 * @property {WatchOptions} options
 * @property {Start} [start]
 * @property {boolean} [wantsList] It gets the list of who is present, not the messages.
 */

/**
 * @typedef {Wish & {reader: Reader, toldIn?: string, isDenied?: boolean}} Watcher toldIn is the session in which onSubscribed was
 * called. A denied watcher has been told so, and waits for a session in which its subscribe is accepted.
 */

/**
 * @typedef {object} Topic The watchers of one channel or pattern. It lasts until the server has ended the subscription too.
 * @property {Set<Watcher>} watchers
 * @property {string} [acceptedIn] The session in which the server has accepted the subscribe.
 * @property {boolean} [asksForList] Its subscribes fail where the comet keeps no list of who is present.
 * @property {Presence} [list]
 */

/** The callbacks of the application. It has each subscribed in every session, and hands out the messages. */
export class Channels {
    /** @param {ConnectOptions} options @param {Session} session */
    constructor(options, session) {
        this.session = session;
        this.subscriber = new Subscriber(options, (names) => {
            for (const name of names) {
                this.sendSubscribe(name);
            }
        });
        /** @type {Map<string, Topic>} */
        this.topics = new Map();
        /** @type {Set<{name: string, callback: Function}>} */
        this.listeners = new Set();
    }

    /** Returns the function that ends the watcher. @param {string} name @param {Wish} wish */
    addWatcher(name, wish) {
        const {callback, start, wantsList} = wish;
        /** @type {Topic} */
        const topic = this.topics.get(name) ?? {watchers: new Set()};
        // An application that subscribes again by itself would get each message twice.
        for (const denied of [...topic.watchers].filter(({isDenied}) => isDenied)) {
            topic.watchers.delete(denied);
            this.detachReader(name, denied);
            this.subscriber.positions.subscriptionOf(name).endCursor();
            topic.asksForList = false;
        }
        const othersHaveStarts = [...topic.watchers].some((other) => other.start);
        /** @type {Watcher} */
        const watcher = {...wish, reader: this.subscriber.attachExactly(name, callback, start, othersHaveStarts)};
        const {list} = topic;
        this.topics.set(name, topic);
        topic.watchers.add(watcher);
        if (wantsList && !topic.asksForList) {
            topic.asksForList = true;
            topic.acceptedIn = undefined;
            this.subscriber.repeatSubscribe(name);
        }
        this.subscriber.ensureSubscribe(name);
        this.session.outbox.flushSoon();
        queueMicrotask(() => {
            this.tellSubscribed(name);
            const isListCurrent = list && list === topic.list; // otherwise the watcher has had a newer one
            if (wantsList && isListCurrent && topic.watchers.has(watcher)) {
                callSafely(callback, copyList(list));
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

    /**
     * Ends the callbacks that a refusal applies to. After a denial by the rules they stay, because a comet ends the session
     * when its rules grant the subscription.
     * @param {string} name @param {HalleyError} error
     */
    refuseWatchers(name, error) {
        const topic = this.topics.get(name);
        if (!topic) {
            return;
        }
        if (error.reason === 'denied_by_not_granting') {
            this.suspendWatchers(name, topic, error);
            return;
        }
        const lacksOnlyList = topic.asksForList && error.reason === 'no_presence';
        const refused = [...topic.watchers].filter(({wantsList}) => wantsList || !lacksOnlyList);
        topic.asksForList = false;
        for (const watcher of refused) {
            topic.watchers.delete(watcher);
            this.detachReader(name, watcher);
        }
        if (topic.watchers.size > 0) {
            this.subscriber.repeatSubscribe(name); // as an ordinary channel
        } else {
            this.sendUnsubscribe(name);
        }
        for (const watcher of refused) {
            this.tellError(name, watcher, error);
        }
    }

    /** @param {string} name @param {Topic} topic @param {HalleyError} error */
    suspendWatchers(name, topic, error) {
        const untold = [...topic.watchers].filter(({isDenied}) => !isDenied);
        topic.acceptedIn = undefined;
        topic.list = undefined;
        for (const watcher of untold) {
            watcher.isDenied = true;
        }
        for (const watcher of untold) {
            this.tellError(name, watcher, error);
        }
    }

    /** @param {string} name @param {Wish} wish @param {HalleyError} error */
    tellError(name, {options}, error) {
        if (options.onError) {
            callSafely(options.onError, error);
        } else {
            console.error(`halley.js: not subscribed to ${name}; pass onError to handle this`, error);
        }
    }

    /** @param {string} channel @param {string} name @param {(reply: Message) => void} takeReply Only within the session. */
    sendRequest(channel, name, takeReply) {
        const {session} = this;
        const {clientId, outbox} = session;
        const ext = this.topics.get(name)?.asksForList ? {[PRESENCE_EXT]: true} : undefined;
        const message = outbox.makeMessage({channel, subscription: name, ext});
        this.subscriber.outgoing(message);
        if (message.ext?.[EXT]?.[name]?.last && !session.facts.history) {
            message.ext[EXT] = {}; // this server cannot begin with the last messages
        }
        outbox.addRequest(message, 'control', (reply) => {
            if (clientId === session.clientId) {
                takeReply({...reply, subscription: name});
            }
        });
    }

    /** @param {string} name */
    sendSubscribe(name) {
        this.sendRequest('/meta/subscribe', name, (reply) => {
            const topic = this.topics.get(name);
            const isLast = this.subscriber.requests.get(name)?.id === reply.id;
            const willBeRepeated = this.subscriber.incoming(reply) === 'none';
            if (willBeRepeated || !isLast || !topic) {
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
            const isLost = reply.failure || /^(429|50[234]):/.test(reply.error ?? '');
            const isUnwatched = this.topics.get(name)?.watchers.size === 0;
            if (isLost) {
                /** @type {any} */
                const timer = setTimeout(() => this.sendUnsubscribe(name), UNSUBSCRIBE_PAUSE);
                timer.unref?.();
            } else if (isUnwatched && this.subscriber.positions.subscriptionOf(name).state === 'idle') {
                this.topics.delete(name);
            }
        });
    }

    /** Tells the callbacks that have begun in this session. @param {string} name */
    tellSubscribed(name) {
        const {clientId} = this.session;
        const topic = this.topics.get(name);
        if (topic?.acceptedIn !== clientId) {
            return;
        }
        for (const watcher of topic.watchers) {
            watcher.isDenied = false;
            const {start, durable, position} = watcher.reader;
            const {state, plain} = this.subscriber.positions.subscriptionOf(name);
            const isSettled = state === 'sent' && !this.subscriber.requests.has(name);
            const hasBegun = !start || plain || isSettled;
            if (hasBegun && watcher.toldIn !== clientId) {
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
        const shown = this.showMessage({
            channel,
            data,
            position: mark?.position,
            time: ext?.[STORED_AT_EXT],
            user: ext?.[USER_EXT],
        });
        const listeners = audience === 'copy' ? [] : [...this.listeners].filter(({name}) => names.includes(name));
        const own = this.topics.get(channel);
        if (own && channel.startsWith('/presence/')) {
            own.list = changeList(own.list, data);
        }
        const topics = names.flatMap((name) => this.topics.get(name) ?? []);
        // These are listed first, since a callback may add and remove others.
        const watchers = topics.flatMap((topic) => [...topic.watchers].map((watcher) => ({watcher, topic})));
        const takeMessage = shareMessage(shown, watchers.length + listeners.length);
        for (const {watcher, topic} of watchers) {
            const isForWatcher =
                topic.watchers.has(watcher) && (audience === 'all' ? !watcher.isDenied : watcher.reader.claimMessage());
            if (isForWatcher && !watcher.wantsList) {
                callSafely(watcher.callback, takeMessage());
            } else if (isForWatcher && topic.list) {
                callSafely(watcher.callback, copyList(topic.list));
            }
        }
        for (const listener of listeners) {
            if (this.listeners.has(listener)) {
                callSafely(listener.callback, takeMessage());
            }
        }
    }

    /**
     * Only a comet that has said so keeps publishers from naming a user, or the time of a stored message.
     * @param {import('../halley.js').Message} message
     */
    showMessage({channel, data, position, time, user}) {
        const {senders, times} = this.session.facts;
        const isTimeVerified = time && position && times;
        const isUserVerified = user && senders;
        return {channel, data, ...(position && {position}), ...(isTimeVerified && {time}), ...(isUserVerified && {user})};
    }

    /** Ends the callbacks, but keeps their positions for the storage. */
    close() {
        for (const {watchers} of this.topics.values()) {
            watchers.clear();
        }
        this.listeners.clear();
    }
}
