// @ts-check
// The outbox keeps each line that the user has written until it is known to be stored, also across a reload.
// A failed publish may still have been stored, so each line has an id by which the page recognizes it.
/** @import {Client, HalleyError, Message} from '../../../comet/js/halley.js' */

/**
 * @typedef {object} Line
 * @property {string} id
 * @property {string} room
 * @property {string} text
 * @property {number} after The line can only be stored after this position.
 * @property {string} problem Empty while the line is on its way.
 */

const NOT_CONFIRMED = 'Not confirmed yet.';

export class Outbox {
    /** @param {Client} client @param {string} user */
    constructor(client, user) {
        this.client = client;
        this.user = user;
        this.onChange = () => {};
        /** @type {Line[]} */
        this.lines = JSON.parse(sessionStorage.getItem(`outbox ${user}`) ?? '[]');
        for (const line of this.lines) line.problem ||= NOT_CONFIRMED; // The reply went to the page before the reload.
    }

    /** @param {string} room @param {string} text @param {number} after */
    add(room, text, after) {
        const line = {id: crypto.getRandomValues(new Uint32Array(2)).join('-'), room, text, after, problem: ''};
        this.lines.push(line);
        this.send(line);
    }

    /** Sends a line, unless an earlier attempt has stored it. @param {Line} line */
    async send(line) {
        const {id, room, text} = line;
        const isRetry = line.problem !== '';
        line.problem = '';
        this.save();
        try {
            const isStored = isRetry && (await this.isInHistory(line));
            if (!isStored)
                await (text === '/roll' ? this.client.call('roll', {id, room}) : this.client.publish(room, {id, text}));
            this.remove(line);
        } catch (error) {
            line.problem = explain(/** @type {HalleyError} */ (error));
            this.save();
        }
    }

    /** @param {Line} line */
    async isInHistory(line) {
        /** @type {number | undefined} */
        let before;
        do {
            const page = await this.client.history(line.room, {before, limit: 100});
            if (page.messages.some((message) => this.matches(line, message))) return true;
            before = page.before;
        } while (before !== undefined && before > line.after);
        return false;
    }

    /** Removes the line that has come back as this message, if there is one. @param {Message} message */
    confirm(message) {
        const line = this.lines.find((line) => this.matches(line, message));
        if (line) this.remove(line);
    }

    /** @param {Line} line @param {Message} message */
    matches(line, {user, data}) {
        return user === this.user && data?.id === line.id;
    }

    /** @param {Line} line */
    remove(line) {
        this.lines = this.lines.filter((other) => other !== line);
        this.save();
    }

    save() {
        sessionStorage.setItem(`outbox ${this.user}`, JSON.stringify(this.lines));
        this.onChange();
    }
}

/** @param {HalleyError} error */
function explain({reason}) {
    if (reason === 'publish_limit') return 'Not so fast. Try again in a moment.';
    if (['denied_by_not_granting', 'not_subscribed', 'members only'].includes(reason)) return 'Only members can write here.';
    return NOT_CONFIRMED;
}
