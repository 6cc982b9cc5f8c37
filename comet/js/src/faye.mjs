// @ts-check
/** @import {Options} from './positions.mjs' */
/** @import {Reader} from './reader.mjs' */
/** @import {Message} from './wire.mjs' */
import {Extension} from './extension.mjs';
import {clean, namesOf} from './wire.mjs';

/**
 * @typedef {(message: Message | null) => void} Next
 * @typedef {{name: string, handle: unknown, call: (message: Message) => void}} FayeBinding
 * @typedef {{first: boolean, recipients: {reader: Reader, binding: FayeBinding}[]}} Delivery That of a durable message.
 */

// So many failures of one subscription are kept back. Further ones are of repeats, for which nobody waits.
const MAX_HELD = 100;

/** Connects a Subscriber to Faye's client. A client that has nothing but addExtension counts as one callback. */
export class FayeAdapter {
    /** @param {any} client @param {Options} options */
    constructor(client, options) {
        this.client = client;
        this.subscriber = new Extension(options, (names) => client.subscribe(names, true)); // as after a handshake
        /** @type {Map<Reader, FayeBinding>} The callbacks that the client has. */
        this.bindings = new Map();
        /** @type {Map<string, Next[]>} The failed subscribes that Faye has not been told of. */
        this.held = new Map();
        /** @type {WeakMap<Message, Delivery | undefined>} */
        this.deliveries = new WeakMap();
        /** @type {Delivery | undefined} */
        this.lastDelivery = undefined;
    }

    install() {
        const {client, subscriber} = this;
        client.addExtension({incoming: this.incoming.bind(this), outgoing: this.outgoing.bind(this)});
        const {subscribe, unsubscribe, _deliverMessage: deliver} = client;
        if (!deliver) {
            return;
        }
        client.on('transport:down', () => subscriber.setConnected(false));
        client.on('transport:up', () => subscriber.setConnected(true));
        client.subscribe = (/** @type {unknown} */ channel, /** @type {any[]} */ ...rest) => {
            const handle = subscribe.call(client, channel, ...rest);
            if (typeof channel === 'string' && rest[0] !== true && handle.apply) {
                this.bindCallback(channel, handle, rest[0]);
            }
            return handle;
        };
        client.unsubscribe = (/** @type {unknown} */ channel, /** @type {any[]} */ ...rest) => {
            for (const [reader, {name, handle}] of typeof channel === 'string' ? this.bindings : []) {
                if (name === clean(String(channel)) && (!rest[0] || rest[0] === handle)) {
                    this.bindings.delete(reader);
                    subscriber.positions.leave(name, reader);
                }
            }
            return unsubscribe.call(client, channel, ...rest);
        };
        // Faye adds a callback some time after subscribe has returned, so it cannot be left to hand out durable messages.
        client._deliverMessage = (/** @type {Message} */ message) => this.deliverMessage(message, deliver);
    }

    /** @param {string} channel @param {any} handle @param {unknown} callback */
    bindCallback(channel, handle, callback) {
        const name = clean(channel);
        const reader = this.subscriber.attach(name, callback);
        const isBound = () => this.bindings.get(reader)?.handle === handle;
        const {apply} = handle;
        const call = (/** @type {Message} */ message) => {
            try {
                if (isBound()) {
                    apply.call(handle, undefined, [message]);
                }
            } catch (error) {
                // Thrown here, it would keep the rest of the answer from all callbacks.
                setTimeout(() => {
                    throw error;
                });
            }
        };
        this.bindings.set(reader, {name, handle, call});
        handle.apply = (/** @type {unknown} */ _, /** @type {Message[]} */ [message]) =>
            this.deliveryOf(message) || call(message);
        handle.then(
            () => isBound() || this.client.unsubscribe(channel, handle), // Faye ignores a cancel that comes early
            () => isBound() && this.dropCallback(reader),
        );
    }

    /** @param {Reader} reader */
    dropCallback(reader) {
        this.bindings.delete(reader);
        reader.detach('waiting');
    }

    /** A later extension may have delayed the message, or replaced it. @param {Message} message */
    deliveryOf(message) {
        return this.deliveries.has(message) ? this.deliveries.get(message) : this.lastDelivery;
    }

    /** @param {Message} message @param {Function} deliver Faye's own way, for the callbacks that are not bound. */
    deliverMessage(message, deliver) {
        const delivery = message.data === undefined ? undefined : this.deliveryOf(message);
        for (const {reader, binding} of delivery?.recipients ?? []) {
            if (this.bindings.get(reader) === binding) {
                reader.claimMessage();
                binding.call(message);
            }
        }
        if (delivery?.first ?? true) {
            deliver.call(this.client, message);
        }
    }

    /** @param {Message} message @param {Next} next */
    incoming(message, next) {
        const audience = this.subscriber.incoming(message);
        const [name] = message.channel === '/meta/subscribe' ? namesOf(message) : [];
        if (name) {
            // Faye drops the callback of a subscribe that fails, so it gets only the last reply.
            const waiting = [...(this.held.get(name) ?? []).slice(0, MAX_HELD), next];
            this.held.set(name, waiting);
            if (audience !== 'none') {
                this.held.delete(name);
                for (const pass of waiting) {
                    pass(message);
                }
            }
            return;
        }
        const recipients = this.subscriber.positions.takers.flatMap((reader) => {
            const binding = this.bindings.get(reader);
            return binding && reader.pending ? [{reader, binding}] : [];
        });
        this.lastDelivery = audience === 'all' ? undefined : {first: audience === 'first', recipients};
        this.deliveries.set(message, this.lastDelivery);
        next(audience === 'none' || (audience === 'copy' && recipients.length === 0) ? null : message);
    }

    /** @param {Message} message @param {Next} next */
    outgoing(message, next) {
        if (message.channel === '/meta/disconnect') {
            for (const reader of this.bindings.keys()) {
                this.dropCallback(reader); // as Faye does, also when the page is left, while messages still come
            }
        }
        this.subscriber.outgoing(message);
        // A balancer knows Faye by the order of its fields, and tells it that a lost subscribe has succeeded. We want the truth.
        const repeatable = message.channel === '/meta/subscribe' && this.subscriber.hasCallbacks(namesOf(message)[0]);
        next(repeatable ? {id: message.id, ...message} : message);
    }
}
