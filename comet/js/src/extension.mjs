// @ts-check
/** @import {Options} from './positions.mjs' */
/** @import {Subscription} from './subscription.mjs' */
/** @import {Message, Start} from './wire.mjs' */
import {Subscriber} from './subscriber.mjs';
import {namesOf, startOf} from './wire.mjs';

/** A Subscriber inside a library, whose application may also subscribe past it, and may not look at replies. */
export class Extension extends Subscriber {
    /**
     * @param {Options} options @param {(names: string[]) => void} sendSubscribes
     * @param {(name: string) => boolean} [awaitsReply] Whether the application would learn of a refusal without a gap.
     */
    constructor(options, sendSubscribes, awaitsReply) {
        super(options, sendSubscribes);
        this.awaitsReply = awaitsReply;
        /** @type {WeakSet<Subscription>} Those whose callbacks are attached. Any other has one reader, the client. */
        this.managed = new WeakSet();
        /** @type {WeakMap<Subscription, number | undefined>} The last position that an extension has given. */
        this.given = new WeakMap();
    }

    /** @param {string} name @param {unknown} callback @param {Start} [start] */
    attach(name, callback, start) {
        this.managed.add(this.positions.subscriptionOf(name));
        return super.attach(name, callback, start);
    }

    /** @param {string} name */
    hasCallbacks(name) {
        return super.hasCallbacks(name) && this.managed.has(this.positions.subscriptionOf(name));
    }

    /** @param {Message} message */
    outgoing(message) {
        for (const name of namesOf(message)) {
            const subscription = this.positions.subscriptionOf(name);
            if (message.channel === '/meta/subscribe') {
                this.prepareSubscribe(subscription, startOf(message.ext, name));
            } else if (message.channel === '/meta/unsubscribe') {
                subscription.forgetReaders(() => !this.managed.has(subscription));
            }
        }
        super.outgoing(message);
        for (const name of message.channel === '/meta/subscribe' ? namesOf(message) : []) {
            this.requests.set(name, {id: message.id, size: JSON.stringify(message).length});
        }
    }

    /** @param {Message} message */
    incoming(message) {
        const {positions} = this;
        const audience = super.incoming(message);
        if (message.channel === '/meta/handshake' && message.successful && message.ext?.reload) {
            // An earlier page has made the session, and its cursors are still there.
            positions.inheritedSerial = Date.now();
            for (const [name, subscription] of positions.subscriptions) {
                subscription.raiseSerial(positions.inheritedSerial);
                positions.unnamed.set(name, undefined);
            }
        }
        return audience;
    }

    /** @param {Subscription} subscription @param {Start} [start] What an extension has put into the subscribe. */
    prepareSubscribe(subscription, start) {
        if (!this.managed.has(subscription) && subscription.attached.length === 0) {
            subscription.attach(undefined);
        }
        const {attached} = subscription;
        if (start && (start.position !== this.given.get(subscription) || attached.every((reader) => !reader.position))) {
            this.given.set(subscription, start.position);
            for (const reader of attached) {
                reader.beginAt(start);
            }
            subscription.alignCursor();
        }
    }

    /** @param {string} name */
    endRequest(name) {
        super.endRequest(name);
        if (this.requests.size === 0) {
            this.setTimer(0); // for those that were deferred
        }
    }

    /** Takes back a subscribe that the client will not send now. It is due when the others are answered. @param {string} name */
    deferSubscribe(name) {
        this.requests.delete(name);
        this.positions.subscriptionOf(name).state = 'due';
    }

    /**
     * Tells of a denial once, since the application may answer each gap by subscribing or loading the page again.
     * @param {Subscription} subscription
     */
    takeDenial(subscription) {
        const untold = subscription.attached.filter(({durable, refused}) => durable && !refused);
        if (untold.length > 0 && !this.awaitsReply?.(subscription.name)) {
            for (const reader of untold) {
                reader.refused = true;
            }
            subscription.tellGap('refused');
            this.positions.saveSoon();
        }
    }
}
