// @ts-check
/** @import {HistoryPage} from '../halley.js' */
/** @import {Message} from './wire.mjs' */
import {HISTORY_CHANNEL, HISTORY_EXT} from './wire.mjs';

/**
 * Returns the messages before a position. A comet searches only so far for one request, so this goes on through empty pages.
 * @param {(fields: Message) => Promise<Message>} request @param {string} channel @param {{before?: number, limit: number}} range
 * @returns {Promise<HistoryPage>}
 */
export async function fetchHistory(request, channel, {before, limit}) {
    let gap = '';
    for (;;) {
        const reply = await request({channel: HISTORY_CHANNEL, subscription: channel, ext: {[HISTORY_EXT]: {before, limit}}});
        const found = reply.ext?.[HISTORY_EXT] ?? {};
        const messages = found.messages ?? [];
        gap = gap || found.gap;
        const hasEarlierPage = found.before < (before ?? Infinity);
        if (messages.length > 0 || !hasEarlierPage) {
            return {messages, ...(found.before && {before: found.before}), ...(gap && {gap})};
        }
        before = found.before;
    }
}
