// @ts-check
/** @import {ConnectOptions} from '../halley.js' */
/** @import {Message} from './wire.mjs' */
import {fetchToken} from './credentials.mjs';
import {errorOf} from './errors.mjs';
import {SESSION_EXT} from './wire.mjs';

// A token is renewed when this share of its remaining time has passed, and so again after a failure.
const RENEWAL_SHARE = 0.7;
const SHORTEST_RENEWAL = 1000;
const LONGEST_TIMER = 2 ** 31 - 1;

/** Replaces the token of one session before it expires. */
export class Renewal {
    /** @param {ConnectOptions['token']} source @param {(token: string) => Promise<Message>} sendToken */
    constructor(source, sendToken) {
        this.source = source;
        this.sendToken = sendToken;
        this.expiresAt = 0;
        this.dueAt = Infinity;
        /** @type {any} */
        this.timer = undefined;
    }

    /** @param {Message} reply That to a handshake, or to a new token. */
    takeExpiry(reply) {
        if (!reply.successful) {
            throw errorOf(reply);
        }
        this.expiresAt = Date.now() + 1000 * (reply.ext?.[SESSION_EXT]?.expiresIn ?? 0);
    }

    scheduleRenewal() {
        const left = this.expiresAt - Date.now();
        if (this.source && left > SHORTEST_RENEWAL) {
            const share = RENEWAL_SHARE * (1 - Math.random() / 5); // clients that began together do not renew together
            const pause = Math.min(LONGEST_TIMER, Math.max(SHORTEST_RENEWAL, left * share));
            this.dueAt = Date.now() + pause;
            this.timer = setTimeout(() => this.renewToken(), pause);
        }
    }

    /** Is called with each connect, since timers are late in a hidden tab and after a sleep. */
    renewIfDue() {
        if (Date.now() >= this.dueAt) {
            this.renewToken();
        }
    }

    async renewToken() {
        clearTimeout(this.timer);
        this.dueAt = Infinity;
        try {
            const token = await fetchToken(this.source);
            const isStopped = !this.source;
            if (token && !isStopped) {
                this.takeExpiry(await this.sendToken(token));
            }
        } catch (error) {
            console.warn('halley.js: renewing the token failed', error);
        }
        this.scheduleRenewal();
    }

    stop() {
        clearTimeout(this.timer);
        this.source = undefined;
    }
}
