// @ts-check
/** @import {HalleyError} from '../halley.js' */
/** @import {Link} from './links.mjs' */
/** @import {Message} from './wire.mjs' */
import {makeError} from './errors.mjs';
import {EXT, HISTORY_CHANNEL, isBroadcast, isSessionUnknown} from './wire.mjs';

// For so many milliseconds a request waits to be sent, and then for its answer.
const REQUEST_TIME = 30_000;

// So many requests of the application may be open, with so many characters.
const MAX_REQUESTS = 1000;
const MAX_CHARACTERS = 4_000_000;

// So many characters are sent in one piece. They fit into the 64 KiB that a comet takes by default.
const PIECE = 16_000;

// So many history requests are sent at a time, and the others wait. A comet refuses a session's fifth search, and may still
// be busy with those of a connection that has broken.
const MAX_SEARCHES = 2;

/**
 * @typedef {object} Request
 * @property {string} channel
 * @property {string} text The message without its clientId.
 * @property {'control' | 'request' | 'call'} kind Those of the kind control go first, and end with their session.
 * @property {'queued' | 'sent' | 'confirmed'} stage A confirmed call waits for its result.
 * @property {(reply: Message) => void} answer
 * @property {string} [clientId] The session in which it was sent.
 * @property {boolean} [awaitsTurn] It is a history request that has had to wait for others.
 * @property {any} [timer]
 */

/** Adds fields to the JSON of an object, without parsing it again. @param {string} json @param {object} fields */
const addFields = (json, fields) => `${json.slice(0, -1)},${JSON.stringify(fields).slice(1)}`;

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
        const isFull = this.count > MAX_REQUESTS || this.characters > MAX_CHARACTERS;
        if (isFull && kind !== 'control') {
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
        const expire = () => this.failRequest(id, makeError(request.awaitsTurn ? 'queue_full' : 'offline'));
        request.timer = setTimeout(expire, REQUEST_TIME);
    }

    /** @param {(request: Request) => boolean} matches */
    findRequests(matches) {
        return [...this.requests].filter(([, request]) => matches(request));
    }

    /** Returns the next messages, as texts. @param {Link} link @param {string} clientId @param {boolean} hasHistory */
    takePiece(link, clientId, hasHistory) {
        const queued = [
            ...this.findRequests(({stage, kind}) => stage === 'queued' && kind === 'control'),
            ...this.findRequests(({stage, kind}) => stage === 'queued' && kind !== 'control'),
        ];
        let searches = this.findRequests(({stage, channel}) => stage === 'sent' && channel === HISTORY_CHANNEL).length;
        let room = this.room;
        const texts = [];
        for (const [id, request] of queued) {
            const isSearch = request.channel === HISTORY_CHANNEL;
            if (isSearch && !hasHistory) {
                this.failRequest(id, makeError('unsupported'));
                continue;
            }
            if (isSearch && searches >= MAX_SEARCHES) {
                request.awaitsTurn = true;
                continue;
            }
            room -= request.text.length + clientId.length;
            const isPieceFull = room < 0 && texts.length > 0;
            const awaitsNextSession = request.clientId === clientId; // the server no longer knows this one
            if (isPieceFull || awaitsNextSession) {
                break;
            }
            // A browser repeats a request whose connection breaks before the answer.
            const needsNonce = link.type !== 'websocket' && isBroadcast(request.channel);
            texts.push(addFields(request.text, {clientId, ext: needsNonce ? {[EXT]: {nonce: id}} : undefined}));
            searches += isSearch ? 1 : 0;
            request.stage = 'sent';
            request.clientId = clientId;
            this.startTimer(id, request);
        }
        return texts;
    }

    isIdle() {
        return this.findRequests(({stage}) => stage === 'sent').length === 0;
    }

    /** Reports whether a message is a reply. Those of other clients have ids too. @param {Message} message @param {Link} link */
    takeReply(message, link) {
        const {id = '', channel, successful, data} = message;
        const request = this.requests.get(id);
        const isAwaited = request?.channel === channel && request.stage !== 'queued';
        const looksLikeReply = successful !== undefined;
        const isForRequest = isAwaited && (looksLikeReply || request.kind === 'call'); // a call's result may be a plain message
        if (!isForRequest) {
            return looksLikeReply && id !== '';
        }
        if (isSessionUnknown(message) && request.kind !== 'control' && link.type === 'websocket') {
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
        for (const [id] of this.findRequests(matches)) {
            this.failRequest(id, error);
        }
    }

    /** Notes that the link has ended. @param {HalleyError} error */
    loseSent(error) {
        if (error.code === 413) {
            const oversized = this.findRequests(({stage, text}) => stage === 'sent' && text.length > this.room);
            // Among several, an earlier one may have been accepted, so none can be blamed.
            if (oversized.length === 1) {
                const [[id, request]] = oversized;
                request.stage = 'queued'; // it has not arrived, so it fails as too large and not as unanswered
                this.failRequest(id, error);
            } else if (oversized.length === 0) {
                this.room = Math.max(PIECE / 16, this.room / 2); // this server takes less
            }
        }
        this.failRequests(error, ({stage}) => stage === 'sent');
    }
}
