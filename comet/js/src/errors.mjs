// @ts-check
/** @import {HalleyError} from '../halley.js' */
/** @import {Message} from './wire.mjs' */

/** @param {string} reason @param {object} [more] @returns {HalleyError} */
export const makeError = (reason, more) =>
    Object.assign(new Error(reason), {name: /** @type {const} */ ('HalleyError'), code: 0, reason}, more);

/** Returns the error of an unsuccessful reply. Bayeux writes it as "code:argument:text". @param {Message} reply */
export function errorOf({error, data, failure}) {
    const message = String(error ?? /** @type {any} */ (data)?.error ?? 'failed');
    const [, code, argument, text] = /^(\d+):([^:]*):(.*)/.exec(message) ?? [];
    return failure ?? makeError(argument || text || message, {message, code: Number(code ?? 0), data});
}

/** Calls the application, whose exception must not keep a message from others. @param {Function | undefined} callback @param {unknown} value */
export function callSafely(callback, value) {
    try {
        callback?.(value);
    } catch (error) {
        console.error('halley.js: a callback failed', error);
    }
}

/** @param {unknown} holds @param {string} complaint */
export function checkArgument(holds, complaint) {
    if (!holds) {
        throw new TypeError(`halley.js: ${complaint}`);
    }
}
