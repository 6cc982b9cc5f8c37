// @ts-check
// Durable channels for the JavaScript clients of CometD and Faye. halley.d.ts says how to use it. The Go package
// bayeux/resume describes the wire, and Tracker below follows its rules.
/** @import {CometDClient, FayeClient, Gap, Options} from './halley' */
((root, factory) => {
    const amd = root.define;
    if (typeof exports === 'object' && typeof module === 'object') {
        factory(exports);
    } else if (typeof amd === 'function' && amd.amd) {
        amd(['exports'], factory);
    } else {
        root.Halley = {};
        factory(root.Halley);
    }
})(/** @type {any} */ (globalThis), (/** @type {any} */ exports) => {
    'use strict';

    /**
     * @typedef {{channel: string, successful?: boolean, subscription?: string | string[],
     *     connectionType?: string, ext?: Record<string, any>}} Message
     * @typedef {{position: number, gap: Gap['reason'] | '', after: number}} Mark
     * @typedef {object} Place How far a subscription has come.
     * @property {number} start The first position that it knew.
     * @property {number} position
     * @property {boolean} known A server has called it durable.
     * @property {number} [heard] The position before the first message that came while nobody listened.
     * @typedef {{name: string, start: number, position: number}} Stretch The messages after start, up to position.
     * @typedef {[string, Place & {past?: boolean}][]} Snapshot
     */

    const EXT = 'halley.resume';
    const GAP_CHANNEL = '/service/resume';

    // The characters that positions may take in a connect. CometD sends no message above 8192, and no URL above 2000.
    const ROOM = 6000;
    const ROOM_IN_URL = 600;

    /** @param {any} n */
    const asPosition = (n) => (Number.isSafeInteger(n) && n > 0 ? n : 0);

    /** @param {string} channel */
    const isBroadcast = (channel) => !/^\/(meta|service)\//.test(channel);

    /** @param {string} name */
    const clean = (name) => name.replace(/(.)\/$/, '$1');

    /** @param {Message} message */
    const subscriptionsOf = (message) =>
        [message.subscription].flat().flatMap((name) => (typeof name === 'string' ? [clean(name)] : []));

    /** @param {string} name A channel or a pattern. @param {string} channel */
    function covers(name, channel) {
        if (name.endsWith('/**')) {
            return channel.startsWith(name.slice(0, -2));
        }
        return name === channel || name === `${channel.slice(0, channel.lastIndexOf('/'))}/*`;
    }

    /** @param {Message} message @returns {Map<string, Mark>} */
    function marksOf(message) {
        const value = message.ext?.[EXT];
        return new Map(
            Object.entries(typeof value === 'object' && value ? value : {}).map(([name, mark]) => [
                name,
                {
                    position: asPosition(mark?.position),
                    gap: typeof mark?.gap === 'string' ? mark.gap : '',
                    after: asPosition(mark?.after),
                },
            ]),
        );
    }

    /** Keeps the positions, across sessions. */
    class Tracker {
        constructor() {
            /** @type {Map<string, Place>} */
            this.places = new Map();
            /** @type {Stretch[]} What no place remembers, for as long as another subscription may bring it again. */
            this.past = [];
            /** @type {Gap[]} What the application has yet to be told. */
            this.gaps = [];
        }

        /** Returns the place of a subscription, which is new unless it can be continued. @param {string} name */
        subscribe(name) {
            let place = this.places.get(name);
            if (!place || place.heard === 0) {
                place = {start: 0, position: 0, known: false};
                this.places.set(name, place);
            } else if (place.heard) {
                this.gaps.push({subscription: name, reason: 'unheard'});
                place.heard = undefined;
            }
            return place;
        }

        /** @param {string} name */
        unsubscribe(name) {
            const place = this.places.get(name);
            if (place) {
                this.places.delete(name);
                this.remember(name, place.start, place.heard ?? place.position);
            }
        }

        /** Forgets the stretches that no subscription can bring again. */
        prune() {
            this.past = this.past.filter(({name, position}) => this.awaits(name, position));
        }

        /**
         * Reports whether a subscription that shares channels with name has yet to reach a position.
         * @param {string} name @param {number} position
         */
        awaits(name, position) {
            for (const [other, place] of this.places) {
                if (place.position < position && (covers(other, name) || covers(name, other))) {
                    return true;
                }
            }
            return false;
        }

        /** Keeps a stretch, if it may come again. @param {string} name @param {number} start @param {number} position */
        remember(name, start, position) {
            if (start < position && this.awaits(name, position)) {
                this.past.push({name, start, position});
            }
        }

        /**
         * Makes a subscription go on from a position, without having had what lies before it.
         * @param {string} name @param {Place} place @param {number} position
         */
        restart(name, place, position) {
            const old = {...place};
            Object.assign(place, {start: position, position, known: true});
            if (position < old.position) {
                this.past = []; // the store was restored, and will use these positions again
            } else {
                this.remember(name, old.start, old.heard ?? old.position);
            }
        }

        /** Ends the tracking of a subscription that a server has accepted without a mark. @param {string} name */
        notDurable(name) {
            const place = this.places.get(name);
            this.places.delete(name);
            if (place?.known) {
                this.gaps.push({subscription: name, reason: 'not_durable'});
            }
        }

        /** Takes a mark that is not a message's. @param {string} channel @param {string} name @param {Mark} mark */
        move(channel, name, {position, gap, after}) {
            const place = this.places.get(name);
            if (!place) {
                return;
            }
            if (gap) {
                if (place.position < position || place.position === after) {
                    this.restart(name, place, position);
                    place.heard = undefined;
                    this.gaps.push({subscription: name, reason: gap});
                }
            } else if (place.position === 0 || (channel === '/meta/subscribe' && place.position < position)) {
                this.restart(name, place, position);
            } else {
                place.position = Math.max(place.position, position);
            }
        }

        /**
         * Notes a message, and reports whether it is new. One that was on its way during an unsubscribe names a
         * subscription that has ended or begun anew, and the comet does not send it again for the others.
         * @param {string} channel @param {string} name @param {number} at @param {boolean} heard It has a callback.
         */
        take(channel, name, at, heard) {
            const place = this.places.get(name);
            const isNew = (!place || place.position < at || this.awaits(channel, at)) && !this.had(channel, at);
            if (place) {
                if (place.position === 0) {
                    place.start = at - 1;
                }
                place.position = Math.max(place.position, at);
                place.known = true;
            }
            if (isNew && heard && (!place || at <= place.start)) {
                this.remember(channel, at - 1, at);
            }
            return isNew;
        }

        /** Reports whether any subscription has brought a message already. @param {string} channel @param {number} at */
        had(channel, at) {
            /** @param {string} name @param {Place | Stretch} stretch */
            const has = (name, {start, position}) => start < at && at <= position && covers(name, channel);
            for (const [name, place] of this.places) {
                if (has(name, place)) {
                    return true;
                }
            }
            return this.past.some((stretch) => has(stretch.name, stretch));
        }

        /** Notes that a message is about to reach nobody. @param {string} channel */
        unheard(channel) {
            for (const [name, place] of this.places) {
                if (covers(name, channel)) {
                    place.heard = place.heard ?? place.position;
                }
            }
        }

        /** Returns what the application has seen. */
        snapshot() {
            /** @type {Snapshot} */
            const all = this.past.map(({name, start, position}) => [name, {start, position, known: true, past: true}]);
            for (const [name, {start, position, known, heard}] of this.places) {
                if (heard !== 0) {
                    all.push([name, {start, position: heard ?? position, known}]);
                }
            }
            return all;
        }

        /** @param {Snapshot} snapshot It may come from a storage, and be anything. */
        restore(snapshot) {
            this.places = new Map();
            this.past = [];
            for (const [name, {start, position, known, past}] of snapshot) {
                const stretch = {start: asPosition(start), position: asPosition(position)};
                if (past) {
                    this.past.push({name: clean(name), ...stretch});
                } else {
                    this.places.set(clean(name), {...stretch, known: !!known});
                }
            }
        }
    }

    /** Connects a tracker to the messages of a client. */
    class Extension {
        /** @param {Options} options */
        constructor({onGap, storage, key = EXT}) {
            this.onGap = onGap ?? ((gap) => console.warn('halley.js: messages may be missing', gap));
            this.storage = storage;
            this.key = key;
            this.tracker = new Tracker();
            /** @type {Set<string>} The subscriptions for which the application has a callback. */
            this.listening = new Set();
            /** @type {Set<string>} Those for which a subscribe was sent in this session. */
            this.sent = new Set();
            /** @type {Set<string>} Those for which a mark has come since a connect named them. */
            this.due = new Set();
            /** @type {string[]} Those that the last connect has named, until one is answered. */
            this.unanswered = [];
            /** The session is that of an earlier page, and has its subscriptions (CometD's reload extension). */
            this.inherited = false;
            this.saving = false;
            this.warned = false;
            this.useStorage((from) => this.tracker.restore(JSON.parse(from.getItem(key) ?? '[]')));
        }

        /** @param {Message} message */
        outgoing(message) {
            const {tracker} = this;
            if (message.channel === '/meta/subscribe') {
                const names = subscriptionsOf(message);
                for (const name of names) {
                    this.listening.add(name);
                    this.sent.add(name);
                }
                this.addPositions(
                    message,
                    names.filter((name) => tracker.subscribe(name).known),
                );
                this.changed();
            } else if (message.channel === '/meta/unsubscribe') {
                for (const name of subscriptionsOf(message)) {
                    this.unsubscribe(name);
                }
            } else if (message.channel === '/meta/connect') {
                tracker.prune();
                const names = this.takeDue(message.connectionType === 'callback-polling' ? ROOM_IN_URL : ROOM);
                this.unanswered = names;
                if (names.length > 0) {
                    this.addPositions(message, names);
                }
            }
        }

        /** @param {Message} message @param {string[]} names */
        addPositions(message, names) {
            const marks = names.map((name) => [name, {position: this.tracker.places.get(name)?.position}]);
            message.ext = {...message.ext, [EXT]: Object.fromEntries(marks)}; // the application may use its ext again
        }

        /** Returns the subscriptions that a connect names. Those without room come first in the next. @param {number} room */
        takeDue(room) {
            const names = [];
            let used = 0;
            this.due = new Set([...this.unanswered, ...this.due]);
            for (const name of this.due) {
                const place = this.tracker.places.get(name);
                if (place?.position) {
                    used += JSON.stringify({[name]: {position: place.position}}).length;
                    if (used > room && names.length > 0) {
                        break;
                    }
                    names.push(name);
                }
                this.due.delete(name);
            }
            return names;
        }

        /** @param {string} name */
        unsubscribe(name) {
            const forget = () => {
                if (!this.listening.has(name)) {
                    this.tracker.unsubscribe(name);
                    this.changed();
                }
            };
            this.listening.delete(name);
            if (this.sent.has(name)) {
                forget();
            } else {
                // After a handshake, many applications of CometD end their old subscriptions and make them again.
                queueMicrotask(forget);
            }
        }

        /** Begins a session without subscriptions. It can bring again what nobody has heard. */
        newSession() {
            this.listening.clear();
            this.sent.clear();
            this.inherited = false;
            this.tracker.restore(this.tracker.snapshot());
        }

        /** Reports whether the client should go on with a message. @param {Message} message */
        incoming(message) {
            const {channel, successful} = message;
            const marks = marksOf(message);
            if (channel === '/meta/handshake' && message.ext?.reload) {
                this.inherited = true;
                this.due = new Set(this.tracker.places.keys());
            } else if (channel === '/meta/connect' && successful) {
                this.unanswered = [];
            } else if (channel === '/meta/subscribe' && successful) {
                for (const name of subscriptionsOf(message).filter((name) => !marks.has(name))) {
                    this.tracker.notDurable(name);
                }
                this.changed();
            }
            let pass = channel !== GAP_CHANNEL || message.ext?.[EXT] === undefined;
            for (const [name, mark] of marks) {
                pass = this.take(clean(channel), name, mark) && pass;
            }
            if (marks.size > 0) {
                this.changed();
            }
            return pass;
        }

        /** @param {string} channel @param {string} name @param {Mark} mark */
        take(channel, name, mark) {
            const {tracker} = this;
            const isReply = channel.startsWith('/meta/');
            if (!this.sent.has(name)) {
                if (!this.inherited && tracker.places.has(name)) {
                    return isReply; // it is late, and comes again after the next subscribe
                }
                if (this.inherited && !isReply && !tracker.places.has(name)) {
                    tracker.subscribe(name); // the comet repeats it until a connect names it
                }
            }
            if (tracker.places.has(name)) {
                this.due.add(name); // also if the message came before: then the comet does not know that
            }
            if (mark.gap || mark.position === 0 || !isBroadcast(channel)) {
                tracker.move(channel, name, mark);
                return true;
            }
            const heard = this.listening.has(name) || [...this.listening].some((s) => covers(s, channel));
            if (!heard) {
                tracker.unheard(channel);
            }
            return tracker.take(channel, name, mark.position, heard);
        }

        /** Tells the application of gaps, and saves the positions once the client has handed it the current message. */
        changed() {
            for (const gap of this.tracker.gaps.splice(0)) {
                try {
                    this.onGap(gap);
                } catch (error) {
                    console.error('halley.js: onGap failed', gap, error);
                }
            }
            if (this.storage && !this.saving) {
                this.saving = true;
                queueMicrotask(() => {
                    this.saving = false;
                    this.useStorage((to) => to.setItem(this.key, JSON.stringify(this.tracker.snapshot())));
                });
            }
        }

        /** @param {(storage: NonNullable<Options['storage']>) => void} use */
        useStorage(use) {
            try {
                if (this.storage) {
                    use(this.storage);
                }
            } catch (error) {
                if (!this.warned) {
                    console.warn('halley.js: the storage of positions failed', error);
                }
                this.warned = true;
            }
        }
    }

    /** @param {CometDClient} client @param {Extension} extension */
    function extendCometD(client, extension) {
        client.registerExtension(EXT, {
            incoming: (/** @type {Message} */ message) => (extension.incoming(message) ? message : null),
            outgoing(/** @type {Message} */ message) {
                if (message.channel === '/meta/handshake') {
                    extension.newSession();
                }
                extension.outgoing(message);
                return message;
            },
        });
        // CometD adds and removes callbacks in three ways that no extension sees in time.
        const {subscribe, clearSubscriptions} = client;
        client.subscribe = (channel, ...rest) => {
            const subscription = subscribe.call(client, channel, ...rest);
            extension.listening.add(clean(channel));
            return subscription;
        };
        client.clearSubscriptions = () => {
            clearSubscriptions.call(client);
            extension.listening.clear();
        };
        client.addListener('/meta/subscribe', (/** @type {Message} */ reply) => {
            for (const name of reply.successful ? [] : subscriptionsOf(reply)) {
                extension.listening.delete(name);
            }
        });
    }

    /** @typedef {(message: Message, next: (message: Message | null) => void) => void} FayeStage */
    /** @param {FayeClient} client @param {Extension} extension */
    function extendFaye(client, extension) {
        client.addExtension({
            /** @type {FayeStage} */
            incoming(message, next) {
                next(extension.incoming(message) ? message : null);
            },
            /** @type {FayeStage} */
            outgoing(message, next) {
                if (message.channel === '/meta/disconnect') {
                    extension.listening.clear(); // as Faye does, also when the page is left, while messages still come
                }
                extension.outgoing(message);
                next(message);
            },
        });
    }

    /** The clients that have the extension. A second one would overwrite the positions that the first sends. */
    const extended = new WeakSet();

    /** @type {typeof import('./halley').resume} */
    function resume(client, options = {}) {
        if (options.onGap !== undefined && typeof options.onGap !== 'function') {
            throw new TypeError('halley.js: onGap is not a function');
        }
        if (extended.has(client)) {
            throw new Error('halley.js: resume was called twice for one client');
        }
        if (client && 'registerExtension' in client) {
            extendCometD(client, new Extension(options));
        } else if (client && 'addExtension' in client) {
            extendFaye(client, new Extension(options));
        } else {
            throw new TypeError('halley.js: resume needs a client of CometD or Faye');
        }
        extended.add(client);
    }

    exports.resume = resume;
});
