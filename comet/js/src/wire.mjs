// @ts-check
// Channels and marks. The Go package bayeux/resume describes the wire.

/**
 * @typedef {import('../halley.js').Gap} Gap
 * @typedef {{channel: string, id?: string, successful?: boolean, error?: string, subscription?: string | string[],
 *     data?: unknown, connectionType?: string, ext?: Record<string, any>, clientId?: string, version?: string,
 *     supportedConnectionTypes?: string[], advice?: {reconnect?: string, interval?: number, timeout?: number},
 *     failure?: any}} Message
 * @typedef {{position: number, serial: number, gap: Gap['reason'] | '', after: number}} Mark
 * @typedef {{position?: number, seconds?: number, last?: number}} Start Where a callback is to begin. The last 0 mean now.
 */

export const EXT = 'halley.resume';
export const SERIAL_EXT = 'halley.serial';
export const SESSION_EXT = 'halley.session';
export const MOVE_EXT = 'halley.move';
export const RECEIVED_EXT = 'halley.received';
export const COUNTED_EXT = 'halley.counted';
export const HISTORY_EXT = 'halley.history';
export const USER_EXT = 'halley.user';
export const STORED_AT_EXT = 'halley.storedAt';
export const PRESENCE_EXT = 'halley.presence';
export const HISTORY_CHANNEL = '/meta/history';
export const GAP_CHANNEL = '/service/resume';

/** Returns 0, which no store issues, for what is no position. @param {any} n @returns {number} */
export const asPosition = (n) => (Number.isSafeInteger(n) && n > 0 ? n : 0);

/** @param {string} channel */
export const isBroadcast = (channel) => !/^\/(meta|service)\//.test(channel);

/** Comets and CometD use the code 402 for a session that has ended, and Faye 401. @param {Message} reply */
export const isSessionUnknown = ({error}) => /^(402:|401:[^:]*:Unknown client)/.test(error ?? '');

/** @param {string} name */
export const clean = (name) => name.replace(/(.)\/$/, '$1');

/** @param {Message} message */
export const namesOf = (message) =>
    [message.subscription].flat().flatMap((name) => (typeof name === 'string' ? [clean(name)] : []));

/** Returns a channel and all patterns that match it. @param {string} channel */
export function namesCovering(channel) {
    const names = [channel, `${channel.slice(0, channel.lastIndexOf('/'))}/*`];
    for (let slash = 0; slash >= 0; slash = channel.indexOf('/', slash + 1)) {
        names.push(`${channel.slice(0, slash)}/**`);
    }
    return names;
}

/** @param {Message} message @returns {Map<string, Mark>} */
export function marksOf(message) {
    const value = message.ext?.[EXT];
    return new Map(
        Object.entries(typeof value === 'object' && value ? value : {}).map(([name, mark]) => [
            name,
            {
                position: asPosition(mark?.position),
                serial: asPosition(mark?.serial),
                gap: typeof mark?.gap === 'string' ? mark.gap : '',
                after: asPosition(mark?.after),
            },
        ]),
    );
}

/**
 * Returns the start that the application has put into a subscribe. A bad position becomes 0, for which the comet tells a gap.
 * @param {Message['ext']} ext @param {string} name @returns {Start | undefined}
 */
export function startOf(ext, name) {
    const {position, seconds, last} = ext?.[EXT]?.[name] ?? ext?.[EXT]?.[`${name}/`] ?? {};
    if (position !== undefined && position !== null) {
        return {position: asPosition(Number(position))};
    }
    if (asPosition(last)) {
        return {last};
    }
    return seconds > 0 ? {seconds: Math.ceil(seconds)} : undefined;
}

/** Returns nothing for what is not a list of messages, such as a proxy's page. @param {string} text @returns {Message[] | undefined} */
export function parseMessages(text) {
    try {
        const messages = [JSON.parse(text)].flat();
        return messages.every(({channel}) => typeof channel === 'string') ? messages : undefined;
    } catch {
        return undefined;
    }
}
