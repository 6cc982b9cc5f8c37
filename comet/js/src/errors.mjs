// @ts-check
/** @import {HalleyError} from '../halley.js' */
/** @import {Message} from './wire.mjs' */

/** @param {string} reason @param {object} [more] @returns {HalleyError} */
export const makeError = (reason, more) =>
    Object.assign(new Error(reason), {name: /** @type {const} */ ('HalleyError'), code: 0, reason}, more);

// The code of a refusal that names none, such as a backend's. The code 0 is only for the client's own errors.
const REFUSED = 400;

/** Returns the error of an unsuccessful reply. Bayeux writes it as "code:argument:text". @param {Message} reply @returns {HalleyError} */
export function errorOf({error, data, failure}) {
    if (failure) {
        return failure;
    }
    const message = String(error ?? /** @type {any} */ (data)?.error ?? 'failed');
    const [, code, argument, text] = /^(\d+):([^:]*):(.*)/.exec(message) ?? [];
    return makeError(argument || text || message, {message, code: Number(code) || REFUSED, data});
}

/** Calls the application, whose exception must not keep a message from others. @param {Function | undefined} callback @param {unknown} value */
export function callSafely(callback, value) {
    try {
        if (callback) {
            callback(value);
        }
    } catch (error) {
        console.error('halley.js: a callback failed', error);
    }
}

/** @param {string} text */
export const warn = (text) => console.warn(`halley.js: ${text}`);

/** @param {unknown} value @returns {value is object} */
export const isObject = (value) => typeof value === 'object' && value !== null && !Array.isArray(value);

/** Names a wrong value in an error. @param {unknown} value */
export function describeValue(value) {
    if (typeof value === 'function') {
        return 'a function';
    }
    if (typeof value === 'object' && value !== null) {
        return Array.isArray(value) ? 'an array' : 'an object';
    }
    return typeof value === 'string' ? `"${value}"` : String(value);
}

/** @param {unknown} holds @param {string} complaint */
export function checkArgument(holds, complaint) {
    if (!holds) {
        throw new TypeError(`halley.js: ${complaint}`);
    }
}
