// @ts-check
// The values that callbacks get. Each callback has its own, so that it may change them.
/** @import {Message, Presence} from '../halley.js' */

/**
 * Returns a function that gives each of a number of callbacks its own message. The last one gets the original, so the usual
 * single callback costs no copy.
 * @param {Message} message @param {number} callbacks
 */
export function shareMessage(message, callbacks) {
    let remaining = callbacks;
    let json = '';
    return () => {
        if (--remaining === 0) {
            return message;
        }
        json = json || JSON.stringify(message);
        return JSON.parse(json);
    };
}

/** @param {Presence} list @returns {Presence} */
export const copyList = ({users, count}) => ({users: [...users], count});

/**
 * Applies a message of presence, which has all users, what has changed, or only a crowd's count.
 * @param {Presence | undefined} list @param {any} data @returns {Presence | undefined}
 */
export function changeList(list, data) {
    const {users, joined, left, count} = data ?? {};
    const isChange = joined || left;
    if (!isChange) {
        return {users: [users ?? []].flat().sort(), count};
    }
    if (!list) {
        return undefined; // the whole list is still to come
    }
    const present = new Set(list.users.concat(joined ?? []));
    for (const user of [left].flat()) {
        present.delete(user);
    }
    return {users: [...present].sort(), count};
}
