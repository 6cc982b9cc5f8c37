// @ts-check
/** @import {Stretch} from './reader.mjs' */
/** @import {Subscription} from './subscription.mjs' */
import {Reader} from './reader.mjs';
import {asPosition, clean, namesCovering} from './wire.mjs';

/**
 * There is an entry for each reader. Browsers keep these for any length of time, so two forms that are not written must
 * still be read: an entry without "ahead" counts for all that overlap it, and one that is "past" does nothing else.
 * @typedef {[string, {start: number, position: number, known: boolean, ahead?: Stretch[], past?: boolean, refused?: true}][]} Saved
 */

/** @param {Iterable<Subscription>} subscriptions */
export function encodeReaders(subscriptions) {
    /** @type {Saved} */
    const saved = [];
    for (const {name, readers} of subscriptions) {
        for (const {state, position, durable, ahead, start, refused} of readers) {
            if (state !== 'leaving' && (position || durable) && (!start || 'position' in start)) {
                saved.push([name, {start: position, position, known: durable, ahead, refused: refused || undefined}]);
            }
        }
    }
    return JSON.stringify(saved);
}

/** Throws if the text is not what was saved. @param {string} text */
export function decodeReaders(text) {
    /** @param {Stretch} stretch */
    const check = ({name, start, position}) => ({name: clean(name), start: asPosition(start), position: asPosition(position)});
    /** @type {Saved} */
    const saved = JSON.parse(text);
    const stretches = saved.map(([name, entry]) => check({...entry, name}));
    return saved.flatMap(([, {known, ahead, past, refused}], i) => {
        const {name, position} = stretches[i];
        const reader = new Reader(position, !!known);
        reader.refused = !!refused;
        const covering = namesCovering(name);
        /** @param {Stretch} other */
        const overlaps = (other) =>
            covering.includes(other.name) || (name.endsWith('*') && namesCovering(other.name).includes(name));
        reader.ahead = ahead?.map(check) ?? stretches.filter((other) => other.position > position && overlaps(other)).map(check);
        return past ? [] : [{name, reader}];
    });
}
