// @ts-check
/** @import {Transport} from '../halley.js' */
/** @import {Message} from './wire.mjs' */
import {COUNTED_EXT, RECEIVED_EXT, SESSION_EXT} from './wire.mjs';

/**
 * Tells the server, with each connect, which messages of one session have arrived. After a broken connection the server
 * resends the others. The handshake's reply chooses the way:
 *
 * - By count: a comet pushes messages at once, and the client counts them. The Go package comet describes the wire.
 * - By batch: with CometD's acknowledgement extension, messages come only ahead of a numbered connect reply.
 * - Not at all, at other servers.
 */
export class Acknowledgements {
    /** @param {Message} [handshakeReply] */
    constructor(handshakeReply) {
        const {ack, [SESSION_EXT]: facts} = handshakeReply?.ext ?? {};
        this.byCount = facts?.push === true;
        this.byBatch = !this.byCount && (ack === true || !!ack?.enabled);
        this.isComet = !!facts;
        this.received = 0;
        this.receivedAtLastReply = 0;
        /** @type {number} */
        this.lastBatch = ack?.batch ?? 0;
        /**
         * A CometD server leaves a message behind that is published while it writes a connect reply. It sends that with the
         * next connect at once only if the connect names no timeout. This is likely while messages come, and after a connect
         * that was not held.
         */
        this.serverMayHaveMore = false;
    }

    /** Is called for all that the server sends, and counts what is not a reply. @param {Message} message */
    countMessage({successful, ext}) {
        if (successful === undefined || ext?.[COUNTED_EXT]) {
            this.received++;
        }
    }

    /** @param {Message['ext']} ext That of a successful reply. @param {boolean} wasHeld */
    takeConnectReply(ext, wasHeld) {
        if (typeof ext?.ack === 'number') {
            this.lastBatch = ext.ack;
        }
        const broughtMessages = this.received > this.receivedAtLastReply;
        this.receivedAtLastReply = this.received;
        this.serverMayHaveMore = this.byBatch && !this.isComet && (broughtMessages || !wasHeld);
    }

    /** @param {Transport} transport @returns {Message['ext']} */
    connectExt(transport) {
        if (!this.byCount) {
            return this.byBatch ? {ack: this.lastBatch} : {};
        }
        // The key ack tells a balancer that the comet resends what a poll has lost. On a WebSocket, the balancer would take it
        // to mean that messages wait for a connect.
        return {[RECEIVED_EXT]: this.received, ...(transport !== 'websocket' && {ack: true})};
    }
}
