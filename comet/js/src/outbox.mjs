// @ts-check
/** @import {HalleyError} from '../halley.js' */
/** @import {Link} from './links.mjs' */
/** @import {Message} from './wire.mjs' */
import {makeError} from './errors.mjs';
import {EXT, isBroadcast} from './wire.mjs';

// For so many milliseconds a request waits to be sent, and then for its answer.
const REQUEST_TIME = 30_000;

// So many requests of the application may be open, with so many characters.
const MAX_REQUESTS = 1000;
const MAX_CHARACTERS = 4_000_000;

// So many characters are sent in one piece. They fit into the 64 KiB that a comet takes by default.
const PIECE = 16_000;

/**
 * @typedef {object} Request
 * @property {string} channel
 * @property {string} text The message without its clientId.
 * @property {'control' | 'request' | 'call'} kind Those of the kind control go first, and end with their session.
 * @property {'queued' | 'sent' | 'confirmed'} stage A confirmed call waits for its result.
 * @property {(reply: Message) => void} answer
 * @property {string} [clientId] The session in which it was sent.
 * @property {any} [timer]
 */

/** The requests other than handshakes and connects. Each gets one answer, and none is repeated that may have arrived. */
export class Outbox {
    /** @param {() => void} flush Has takePiece called, if there is a connection. */
    constructor(flush) {
        this.flush = flush;
        /** @type {Map<string, Request>} By id, the oldest first. */
        this.requests = new Map();
        this.lastId = 0;
        this.count = 0;
        this.characters = 0;
        this.room = PIECE;
        this.flushing = false;
    }

    /** The id comes first, since a balancer takes a client that puts it last for Faye's. @param {Message} fields @returns {Message & {id: string}} */
    makeMessage(fields) {
        return {id: String(++this.lastId), ...fields};
    }

    /** @param {Message & {id: string}} message @param {Request['kind']} kind @param {Request['answer']} answer */
    addRequest(message, kind, answer) {
        /** @type {Request} */
        const request = {channel: message.channel, text: JSON.stringify(message), kind, stage: 'queued', answer};
        this.requests.set(message.id, request);
        this.countRequest(request, 1);
        if (kind !== 'control' && (this.count > MAX_REQUESTS || this.characters > MAX_CHARACTERS)) {
            this.failRequest(message.id, makeError('queue_full'));
            return;
        }
        this.startTimer(message.id, request);
        this.flushSoon();
    }

    flushSoon() {
        if (!this.flushing) {
            this.flushing = true;
            queueMicrotask(() => {
                this.flushing = false;
                this.flush();
            });
        }
    }

    /** @param {Request} request @param {number} sign */
    countRequest({kind, text}, sign) {
        if (kind !== 'control') {
            this.count += sign;
            this.characters += sign * text.length;
        }
    }

    /** @param {string} id @param {Request} request */
    startTimer(id, request) {
        clearTimeout(request.timer);
        request.timer = setTimeout(() => this.failRequest(id, makeError('offline')), REQUEST_TIME);
    }

    /** Returns the next messages, as texts. @param {Link} link @param {string} clientId @param {boolean} hasHistory */
    takePiece(link, clientId, hasHistory) {
        const queued = [...this.requests].filter(([, {stage}]) => stage === 'queued');
        const texts = [];
        let room = this.room;
        for (const [id, request] of queued.sort(([, a], [, b]) => +(b.kind === 'control') - +(a.kind === 'control'))) {
            room -= request.text.length + clientId.length;
            if (request.clientId === clientId || (room < 0 && texts.length > 0)) {
                break;
            }
            if (request.channel === '/meta/history' && !hasHistory) {
                this.failRequest(id, makeError('unsupported'));
                continue;
            }
            // A browser repeats a request whose connection breaks before the answer.
            const ext = link.type !== 'websocket' && isBroadcast(request.channel) ? {[EXT]: {nonce: id}} : undefined;
            texts.push(`${request.text.slice(0, -1)},${JSON.stringify({clientId, ext}).slice(1)}`);
            Object.assign(request, {stage: 'sent', clientId});
            this.startTimer(id, request);
        }
        return texts;
    }

    isIdle() {
        return ![...this.requests.values()].some(({stage}) => stage === 'sent');
    }

    /** Reports whether a message is a reply. Those of other clients have ids too. @param {Message} message @param {Link} link */
    takeReply(message, link) {
        const {id = '', channel, successful, data, error} = message;
        const request = this.requests.get(id);
        if (request?.channel !== channel || request.stage === 'queued' || (successful === undefined && request.kind !== 'call')) {
            return successful !== undefined && id !== '';
        }
        if (request.kind !== 'control' && link.type === 'websocket' && /^402:/.test(error ?? '')) {
            request.stage = 'queued'; // for the next session. Over HTTP, this may be the answer to the browser's repeat.
        } else if (request.kind === 'call' && successful && data === undefined) {
            request.stage = 'confirmed';
        } else {
            this.endRequest(id, {successful: true, ...message});
        }
        return true;
    }

    /** @param {string} id @param {Message} reply */
    endRequest(id, reply) {
        const request = this.requests.get(id);
        if (request) {
            this.requests.delete(id);
            this.countRequest(request, -1);
            clearTimeout(request.timer);
            request.answer(reply);
        }
    }

    /** @param {string} id @param {HalleyError} error */
    failRequest(id, error) {
        const {channel = '', stage} = this.requests.get(id) ?? {};
        const failure = stage === 'queued' ? error : makeError('unanswered', {cause: stage === 'sent' ? error : undefined});
        this.endRequest(id, {id, channel, successful: false, failure});
    }

    /** @param {HalleyError} error @param {(request: Request) => boolean} matches */
    failRequests(error, matches) {
        for (const [id] of [...this.requests].filter(([, request]) => matches(request))) {
            this.failRequest(id, error);
        }
    }

    /** Notes that the link has ended. @param {HalleyError} error */
    loseSent(error) {
        if (error.code === 413) {
            const sent = [...this.requests].filter(([, {stage, text}]) => stage === 'sent' && text.length > this.room);
            if (sent.length === 1) {
                sent[0][1].stage = 'queued'; // it has not arrived
                this.failRequest(sent[0][0], error);
            } else if (sent.length === 0) {
                this.room = Math.max(PIECE / 16, this.room / 2); // this server takes less
            }
        }
        this.failRequests(error, ({stage}) => stage === 'sent');
    }
}
