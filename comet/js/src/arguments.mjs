// @ts-check
// Checks what an application passes to connect and to its client. A wrong value throws, and an unknown option only warns.
/** @import {ConnectOptions, SubscribeOptions, Transport} from '../halley.js' */
/** @import {Start} from './wire.mjs' */
import {checkArgument, describeValue, isObject, warn} from './errors.mjs';
import {clean} from './wire.mjs';

/** @typedef {ConnectOptions & {transports: Transport[]}} Settings The options, with their defaults and an absolute HTTP URL. */

const KNOWN_OPTIONS = {
    connect: ['url', 'token', 'ext', 'onGap', 'storage', 'key', 'transports', 'WebSocket'],
    subscribe: ['last', 'after', 'onSubscribed', 'onError'],
    presence: ['onSubscribed', 'onError'],
    history: ['before', 'limit'],
};

/** @type {Transport[]} */
const TRANSPORTS = ['websocket', 'long-polling'];

// No store has a message that is so many seconds old.
const BEYOND_RETENTION = 1e9;

/** @param {unknown} value @param {string} name */
export function checkFunction(value, name) {
    checkArgument(typeof value === 'function', `${name} is not a function, but ${describeValue(value)}`);
}

/** Also accepts false and null, so that `condition && callback` works. @param {unknown} value @param {string} name */
function checkOptionalFunction(value, name) {
    if (value) {
        checkFunction(value, name);
    }
}

/** @param {number | null | undefined} value @param {string} name @param {number} [least] */
function checkOptionalCount(value, name, least = 0) {
    const count = value ?? least;
    const isCount = Number.isSafeInteger(count) && count >= least;
    checkArgument(isCount, `${name} is not a whole number of ${least} or more, but ${describeValue(value)}`);
}

/** @param {keyof typeof KNOWN_OPTIONS} functionName @param {unknown} options */
function warnOfUnknownOptions(functionName, options) {
    const known = KNOWN_OPTIONS[functionName];
    if (!isObject(options)) {
        warn(`${functionName} ignores ${describeValue(options)}; its options are an object with ${known.join(', ')}`);
        return;
    }
    for (const name of Object.keys(options).filter((key) => !known.includes(key))) {
        warn(`${functionName} ignores the unknown option "${name}"; its options are ${known.join(', ')}`);
    }
}

/** Returns the channel without a slash at its end. @param {string} channel */
export function checkChannel(channel) {
    const isChannel = typeof channel === 'string' && /^\/./.test(channel);
    checkArgument(isChannel, `${describeValue(channel)} is not a channel such as "/rooms/1"`);
    checkArgument(!channel.startsWith('/meta/'), `"${channel}" is not a channel for applications: /meta/ is reserved`);
    return clean(channel);
}

/** Returns the channel of a remote call. @param {string} name */
export function checkCallName(name) {
    const isName = typeof name === 'string' && /^[^/]/.test(name);
    checkArgument(isName, `${describeValue(name)} is not a name such as "help", which calls /service/help`);
    return clean(`/service/${name}`);
}

/** Returns an absolute URL with http or https. The WebSocket's URL is derived from that. @param {string} url */
function resolveUrl(url) {
    checkArgument(url, 'connect needs a url, such as "https://example.com/cometd"');
    const {document, location} = /** @type {any} */ (globalThis);
    const base = document?.baseURI ?? location?.href;
    let absolute;
    try {
        absolute = new URL(url, base).href;
    } catch {
        const hint = base ? '' : '; outside a page, as in server-side rendering, it must be absolute';
        throw new TypeError(`halley.js: the url ${describeValue(url)} is invalid${hint}`);
    }
    checkArgument(/^(http|ws)s?:/.test(absolute), `the url "${url}" does not begin with http://, https://, ws:// or wss://`);
    return absolute.replace(/^ws/, 'http');
}

/** @param {ConnectOptions} options @returns {Settings} */
export function checkConnectOptions(options) {
    checkArgument(isObject(options), `connect needs options such as {url: "/cometd"}, not ${describeValue(options)}`);
    warnOfUnknownOptions('connect', options);
    const {token, ext, onGap, storage, key, WebSocket = /** @type {any} */ (globalThis).WebSocket} = options;
    const {transports = WebSocket ? TRANSPORTS : TRANSPORTS.filter((name) => name !== 'websocket')} = options;
    const url = resolveUrl(options.url);
    const areTransports = Array.isArray(transports) && transports.length > 0 && transports.every((t) => TRANSPORTS.includes(t));
    checkArgument(areTransports, 'transports is not a list of "websocket", "long-polling" or both');
    // The value is left out of these messages, since it may be a secret.
    checkArgument(!token || typeof token === 'function', 'token is not a function that returns the token');
    checkArgument(!ext || typeof ext === 'function' || isObject(ext), 'ext is not an object, or a function that returns one');
    checkOptionalFunction(onGap, 'onGap');
    if (transports.includes('websocket') && typeof WebSocket !== 'function') {
        warn('there is no WebSocket class; in Node before 22, pass that of the package ws as the option WebSocket');
    }
    return {url, token, ext, onGap, storage, key, transports: [...transports], WebSocket};
}

/** @param {'subscribe' | 'presence'} functionName @param {unknown} callback @param {SubscribeOptions} options */
export function checkWatchArguments(functionName, callback, options) {
    checkFunction(callback, `the callback of ${functionName}`);
    warnOfUnknownOptions(functionName, options);
    checkOptionalFunction(options.onSubscribed, 'onSubscribed');
    checkOptionalFunction(options.onError, 'onError');
}

/** Returns where a subscription is to begin. @param {SubscribeOptions} options @returns {Start | undefined} */
export function checkStart({last, after}) {
    checkOptionalCount(last, 'last');
    checkOptionalCount(after, 'after');
    if (after === 0) {
        return {seconds: BEYOND_RETENTION}; // On the wire, the position 0 means that the client has lost its position.
    }
    if (typeof after === 'number') {
        return {position: after};
    }
    return typeof last === 'number' ? {last} : undefined;
}

/** @param {{before?: number, limit?: number}} options */
export function checkHistoryOptions(options) {
    warnOfUnknownOptions('history', options);
    const {before, limit = 20} = options;
    checkOptionalCount(before, 'before');
    checkOptionalCount(limit, 'limit', 1);
    return {before, limit};
}
