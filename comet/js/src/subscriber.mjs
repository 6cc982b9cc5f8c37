// @ts-check
/** @import {Options} from './positions.mjs' */
/** @import {Subscription} from './subscription.mjs' */
/** @import {Message, Start} from './wire.mjs' */
import {Positions} from './positions.mjs';
import {Reader} from './reader.mjs';
import {isSessionUnknown, marksOf, namesOf} from './wire.mjs';

// The pause before a failed subscribe is repeated doubles between these milliseconds.
const FIRST_PAUSE = 500;
const LONGEST_PAUSE = 30_000;

// After so many refusals in a row that may pass, the application is told. The attempts go on.
const QUIET_REFUSALS = 5;

/** The comet asks its backend again by itself, and ends the session when it has an answer. @param {Message} reply */
export const isPostponed = ({error}) => /^403:backend_unavailable:/.test(error ?? '');

/** Follows a client's messages, and repeats subscribes until each callback has a cursor. It knows no library. */
export class Subscriber {
    /** @param {Options} options @param {(names: string[]) => void} sendSubscribes */
    constructor(options, sendSubscribes) {
        this.positions = new Positions(options);
        this.sendSubscribes = sendSubscribes;
        this.hasSession = false;
        /** @type {Map<string, {id?: string, size?: number}>} The last subscribe for each name, until it is answered. */
        this.requests = new Map();
        /** @type {Map<string, {failures: number, refusals: number, next: number}>} */
        this.retries = new Map();
        /** @type {any} */
        this.timer = undefined;
        this.timerEnd = Infinity;
    }

    /** @param {string} name @param {unknown} callback @param {Start} [start] */
    attach(name, callback, start) {
        const reader = this.positions.attach(name, callback, start);
        this.scheduleSubscribe(name);
        return reader;
    }

    /**
     * Attaches a callback that shares no start with another. With one, it begins there whatever an earlier callback has had.
     * @param {string} name @param {unknown} callback @param {Start | undefined} start @param {boolean} othersHaveStarts
     */
    attachExactly(name, callback, start, othersHaveStarts) {
        const subscription = this.positions.subscriptionOf(name);
        if (!start && !othersHaveStarts) {
            return this.attach(name, callback);
        }
        const hasReaderToContinue = subscription.readers.some((r) => r.state !== 'attached');
        if (!start && hasReaderToContinue) {
            return this.attach(name, callback, {last: 0}); // begins now, unless that reader has a position
        }
        // Callbacks that have yet to learn their position must not begin at this one's start.
        for (const other of subscription.attached.filter((r) => !r.position && !r.durable)) {
            other.beginAt({last: 0});
        }
        // Attaching continues the reader whose last callback matches. A key of its own makes it choose this new reader.
        const key = Symbol();
        const reader = new Reader();
        reader.callback = key;
        subscription.readers.push(reader);
        return this.attach(name, key, start ?? {last: 0});
    }

    /** @param {string} name */
    hasCallbacks(name) {
        return !!this.positions.subscriptions.get(name)?.attached.length;
    }

    /** @param {boolean} connected */
    setConnected(connected) {
        const returned = connected && this.hasSession && !this.positions.connectedAt;
        this.positions.setConnected(connected && this.hasSession);
        if (returned) {
            for (const [name, retry] of this.retries) {
                retry.next = 0;
                this.scheduleSubscribe(name);
            }
        }
    }

    endSession() {
        this.hasSession = false;
        this.requests.clear();
        this.retries.clear();
        this.setConnected(false);
    }

    /** @param {Message} message */
    outgoing(message) {
        const {positions} = this;
        if (message.channel === '/meta/connect') {
            positions.markConnect(message);
        } else if (message.channel === '/meta/handshake' || message.channel === '/meta/disconnect') {
            this.endSession();
        } else if (message.channel === '/meta/subscribe') {
            positions.markSubscribe(message);
            for (const name of namesOf(message)) {
                this.requests.set(name, message);
            }
        } else if (message.channel === '/meta/unsubscribe') {
            for (const name of namesOf(message)) {
                positions.subscriptionOf(name).endCursor();
                this.endRequest(name);
                this.retries.delete(name);
            }
        }
    }

    /**
     * Says whom a message is for, as Positions.takeMessage does. A failure that will be made good is for nobody.
     * @param {Message} message
     */
    incoming(message) {
        const {positions} = this;
        const {channel, successful} = message;
        /** @type {ReturnType<Positions['takeMessage']>} */
        let audience = 'all';
        if (channel === '/meta/handshake' && successful) {
            this.endSession();
            this.hasSession = true;
            positions.beginSession();
        } else if (channel === '/meta/subscribe') {
            const outcomes = namesOf(message).map((name) => this.takeSubscribeReply(name, message));
            audience = outcomes.includes(false) ? 'none' : 'all';
        } else if (channel === '/meta/unsubscribe') {
            for (const name of namesOf(message)) {
                this.takeUnsubscribeReply(name, message);
            }
        } else if (typeof channel === 'string') {
            audience = positions.takeMessage(message);
        }
        if (channel === '/meta/connect') {
            this.setConnected(!!successful);
            if (successful) {
                positions.confirmConnect();
            }
        }
        for (const name of [...marksOf(message).keys(), ...namesOf(message)]) {
            this.scheduleSubscribe(name);
        }
        positions.tellGaps();
        return audience;
    }

    /** Reports whether the application should see the reply. @param {string} name @param {Message} reply */
    takeSubscribeReply(name, reply) {
        const request = this.requests.get(name);
        if (!request || request.id !== reply.id) {
            const mark = marksOf(reply).get(name);
            if (reply.successful && mark) {
                this.positions.takeEarlierReply(name, mark);
            }
            return !!reply.successful || !this.hasCallbacks(name);
        }
        this.endRequest(name);
        if (!reply.successful) {
            return this.takeFailure(this.positions.subscriptionOf(name), reply);
        }
        this.retries.delete(name);
        this.positions.takeReply(name, reply);
        return true;
    }

    /** Reports whether a subscribe has failed for good. @param {Subscription} subscription @param {Message} reply */
    takeFailure(subscription, reply) {
        const durable = subscription.attached.some((reader) => reader.durable);
        const lost = 'failure' in reply || isSessionUnknown(reply) || /^(429|50[234]):/.test(reply.error ?? '');
        const mayPass =
            isPostponed(reply) || (durable && /^(403:denied_by_limit:|403::subscribe_failed|500:)/.test(reply.error ?? ''));
        if (!lost && !mayPass) {
            this.takeDenial(subscription);
            return true;
        }
        const retry = this.retries.get(subscription.name) ?? {failures: 0, refusals: 0, next: 0};
        const pause = isPostponed(reply) ? LONGEST_PAUSE : Math.min(LONGEST_PAUSE, FIRST_PAUSE * 2 ** retry.failures);
        retry.next = Date.now() + (pause * (1 + Math.random())) / 2;
        retry.failures++;
        retry.refusals += lost ? 0 : 1;
        if (!lost && durable && retry.refusals === QUIET_REFUSALS) {
            subscription.tellGap('refused');
        }
        this.retries.set(subscription.name, retry);
        subscription.state = 'due';
        return !this.hasCallbacks(subscription.name);
    }

    /** Is called for a subscribe that has failed for good. @param {Subscription} _ */
    takeDenial(_) {}

    /** @param {string} name @param {Message} reply */
    takeUnsubscribeReply(name, reply) {
        if (reply.successful || /^400:/.test(reply.error ?? '')) {
            this.positions.confirmUnsubscribe(name);
        }
        // A later subscribe may have reached the comet before it.
        if (this.hasCallbacks(name)) {
            this.positions.subscriptionOf(name).state = 'due';
        }
    }

    /** @param {string} name */
    endRequest(name) {
        this.requests.delete(name);
    }

    /** Has a subscribe sent if the client has not done so for its callbacks. @param {string} name */
    ensureSubscribe(name) {
        if (this.hasCallbacks(name) && this.positions.subscriptionOf(name).state === 'idle') {
            this.repeatSubscribe(name);
        }
    }

    /** Has a subscribe sent, also if there has been one in this session. @param {string} name */
    repeatSubscribe(name) {
        this.positions.subscriptionOf(name).state = 'due';
        this.scheduleSubscribe(name);
    }

    /** Returns when a subscribe is to be sent. @param {string} name */
    dueTime(name) {
        const due = this.hasSession && this.positions.subscriptions.get(name)?.state === 'due' && this.hasCallbacks(name);
        return due ? (this.retries.get(name)?.next ?? 0) : Infinity;
    }

    /** @param {string} name */
    scheduleSubscribe(name) {
        this.setTimer(this.dueTime(name));
    }

    /** @param {number} end */
    setTimer(end) {
        if (end < this.timerEnd) {
            clearTimeout(this.timer);
            this.timerEnd = end;
            this.timer = setTimeout(() => this.sendDue(Math.max(end, Date.now())), Math.max(0, end - Date.now()));
            this.timer.unref?.();
        }
    }

    /** @param {number} now */
    sendDue(now) {
        const names = [];
        this.timerEnd = Infinity;
        for (const [name, subscription] of this.positions.subscriptions) {
            if (this.dueTime(name) <= now) {
                subscription.state = 'sent';
                names.push(name);
            }
            this.scheduleSubscribe(name);
        }
        if (names.length > 0) {
            this.sendSubscribes(names);
        }
    }
}
