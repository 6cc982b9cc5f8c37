// @ts-check
/** @import {ConnectOptions} from '../halley.js' */
import {checkArgument, isObject, makeError, warn} from './errors.mjs';
import {SILENCE} from './links.mjs';

// After each refused handshake in a row, the client waits so many milliseconds and asks the application again. A token may
// have expired on its way, come from a stale cache, or be missing while the backend restarts.
const REFUSAL_PAUSES = [0, 1000, 2000, 4000, 8000, 14_000];

/**
 * How long a token is repeated while a comet waits for keys. The comet decides on an unknown key sooner, but only if it sees the
 * same token again. A longer wait is for a key that was withdrawn, and the application may have a newer token by then.
 */
const KEYS_PATIENCE = 25_000;

/** Calls a function of the application, but does not wait for ever. @param {() => unknown} source */
async function askApplication(source) {
    /** @type {any} */
    let timer;
    try {
        return await new Promise((resolve, reject) => {
            timer = setTimeout(() => reject(makeError('unanswered')), SILENCE);
            timer.unref?.();
            Promise.resolve().then(source).then(resolve, reject);
        });
    } finally {
        clearTimeout(timer);
    }
}

/** @param {ConnectOptions['token']} source @returns {Promise<string | undefined>} */
export async function fetchToken(source) {
    try {
        const token = source && (await askApplication(source));
        checkArgument(!token || typeof token === 'string', `the token function returned a value of type ${typeof token}`);
        return token || undefined;
    } catch (cause) {
        throw makeError('token_failed', {cause});
    }
}

/** @param {string} key */
const isReservedExtKey = (key) => key === 'token' || key === 'ack' || key.startsWith('halley.');

/** Returns the application's part of a handshake's ext. @param {ConnectOptions['ext']} source @returns {Promise<object>} */
async function fetchExt(source) {
    try {
        const given = (await (typeof source === 'function' ? askApplication(() => source()) : source)) || {};
        checkArgument(isObject(given), 'the ext function did not return an object');
        const ext = JSON.parse(JSON.stringify(given)); // fails here if it cannot be sent
        for (const key of Object.keys(ext).filter(isReservedExtKey)) {
            warn(`the key "${key}" of ext is ignored; token, ack and halley.* belong to the client`);
            delete ext[key];
        }
        return ext;
    } catch (cause) {
        throw makeError('ext_failed', {cause});
    }
}

/** What the application logs in with, and how often that is tried. */
export class Credentials {
    /** @param {ConnectOptions} options */
    constructor({token, ext}) {
        this.tokenSource = token;
        this.extSource = ext;
        /** @type {Promise<string | undefined> | undefined} It is kept until a server has judged it, so an outage costs one token. */
        this.token = undefined;
        this.refusals = 0;
        /** Since when the token has been refused with keys_pending. @type {number | undefined} */
        this.pendingSince = undefined;
    }

    /** Returns them as the ext of a handshake. */
    async fetchForHandshake() {
        this.token = this.token ?? fetchToken(this.tokenSource);
        const [token, ext] = await Promise.all([this.token, fetchExt(this.extSource)]);
        return {...ext, token};
    }

    forgetToken() {
        this.token = undefined;
        this.pendingSince = undefined;
    }

    /** Notes a handshake that has failed for now. @param {string} reason */
    takeFailure(reason) {
        if (reason === 'keys_pending') {
            this.pendingSince ??= Date.now();
            if (Date.now() - this.pendingSince > KEYS_PATIENCE) {
                this.forgetToken();
            }
        }
    }

    /** Notes a refused handshake. Returns the pause before the next one, or undefined if the refusal is final. */
    takeRefusal() {
        this.forgetToken();
        const mayChange = !!this.tokenSource || typeof this.extSource === 'function';
        return mayChange ? REFUSAL_PAUSES[this.refusals++] : undefined;
    }

    reset() {
        this.forgetToken();
        this.refusals = 0;
    }
}
