// @ts-check
/** @import {HalleyError, State} from '../halley.js' */
/** @import {Settings} from './arguments.mjs' */
/** @import {Link} from './links.mjs' */
/** @import {Message} from './wire.mjs' */
import {Acknowledgements} from './acknowledgements.mjs';
import {Credentials} from './credentials.mjs';
import {Dialer, OPENING_TIME} from './dialer.mjs';
import {errorOf, makeError} from './errors.mjs';
import {linkError, SILENCE} from './links.mjs';
import {Outbox} from './outbox.mjs';
import {Renewal} from './renewal.mjs';
import {isSessionUnknown, MOVE_EXT, parseMessages, SESSION_EXT} from './wire.mjs';

// The server is asked to answer a connect within so many milliseconds, which tells a quiet connection from a dead one.
const HOLD = 10_000;

// The pause after a failure doubles between these milliseconds. It begins anew after a connection that has lasted.
const FIRST_BACKOFF = 400;
const LONGEST_BACKOFF = 10_000;
const LASTING = 5000;

// A connection that has broken within so many milliseconds before the page is left was probably cut by the browser.
const JUST_NOW = 2000;

/**
 * @typedef {object} Observer
 * @property {(message: Message) => void} outgoing Gets handshakes and connects, and may add to them.
 * @property {(message: Message) => void} incoming Gets their replies, and all that is no reply.
 * @property {() => void} flush May add requests that have to go before the application's.
 * @property {(state: State) => void} change
 */

/** Keeps a client connected: the handshakes and connects of one session after the other, and the pauses between them. */
export class Session {
    /** @param {Settings} options @param {Observer} observer */
    constructor(options, observer) {
        this.credentials = new Credentials(options);
        this.observer = observer;
        this.outbox = new Outbox(() => this.flush());
        this.dialer = new Dialer(options, {
            progress: () => this.watchLink(this.allowedSilence),
            receive: (text) => this.receive(text),
            fail: (error) => this.loseLink(error),
        });
        /** @type {Message | undefined} The handshake or connect that has yet to be answered. */
        this.awaited = undefined;
        this.awaitedSince = 0;
        /** @type {any} Ends either its time or a pause. */
        this.timer = undefined;
        /** For so many milliseconds the link may be silent until that reply. */
        this.allowedSilence = SILENCE;
        /** The page is being left. */
        this.isLeaving = false;
        this.failures = 0;
        /** 0 without a connection. */
        this.connectedAt = 0;
        this.disconnectedAt = 0;
        /** Rises with each step, and so tells one that has waited for a token whether it is still wanted. */
        this.step = 0;

        // What belongs to one session.
        this.clientId = '';
        this.begunAt = 0;
        /** @type {{comet?: string, user?: string, senders?: boolean, history?: boolean, times?: boolean, push?: boolean}} */
        this.facts = {};
        /** @type {NonNullable<Message['advice']>} */
        this.advice = {};
        this.acks = new Acknowledgements();
        /** @type {Message[]} The next batch. It comes again if the link breaks before its end. */
        this.batch = [];
        /** @type {Renewal | undefined} */
        this.renewal = undefined;
    }

    /** @param {number} time @param {() => void} run */
    setTimer(time, run) {
        clearTimeout(this.timer);
        this.timer = setTimeout(run, time);
    }

    /** @param {number} time For how long it may be silent. */
    watchLink(time) {
        if (this.awaited) {
            this.setTimer(time, () => this.loseLink(linkError('the server is silent')));
        }
    }

    cancelStep() {
        clearTimeout(this.timer);
        this.awaited = undefined;
        return ++this.step;
    }

    /** Without a pause it needs no timer, which a hidden tab would delay. @param {number} pause */
    scheduleStep(pause) {
        this.cancelStep();
        if (pause > 0) {
            this.setTimer(pause, () => this.takeStep());
        } else {
            this.takeStep();
        }
    }

    takeStep() {
        const step = this.cancelStep();
        if (this.clientId) {
            this.sendConnect();
            return;
        }
        this.credentials.fetchForHandshake().then(
            (credentials) => {
                if (step === this.step) {
                    this.sendHandshake(credentials);
                }
            },
            (error) => {
                if (step === this.step) {
                    this.credentials.forgetToken();
                    this.retry(error);
                }
            },
        );
    }

    /** @param {object} credentials */
    sendHandshake(credentials) {
        const ext = {...credentials, ack: true, [SESSION_EXT]: {push: true}};
        this.dialer.chooseLink(false, false);
        this.sendStep({channel: '/meta/handshake', version: '1.0', supportedConnectionTypes: this.dialer.transports, ext});
    }

    sendConnect() {
        const {clientId, dialer, acks} = this;
        const connectionType = dialer.chooseLink(this.outbox.isIdle(), acks.isComet).type;
        const timeout = this.chooseTimeout();
        const advice = timeout === undefined ? undefined : {timeout};
        const ext = acks.connectExt(connectionType);
        this.sendStep({channel: '/meta/connect', clientId, connectionType, advice, ext}, timeout ?? this.advice.timeout);
        this.renewal?.renewIfDue();
    }

    /** Returns for how long the server may hold the next connect, or undefined to leave that to the server. */
    chooseTimeout() {
        const isLinkKnownToWork = this.dialer.proven && this.connectedAt;
        if (!isLinkKnownToWork) {
            return 0;
        }
        const serverTimeout = this.advice.timeout;
        if (this.acks.serverMayHaveMore && serverTimeout) {
            return undefined;
        }
        return Math.min(HOLD, serverTimeout || HOLD);
    }

    /** @param {Message} fields @param {number} hold For how long the server may hold it. */
    sendStep(fields, hold = 0) {
        this.awaited = this.outbox.makeMessage(fields);
        this.awaitedSince = Date.now();
        this.allowedSilence = SILENCE + Math.max(0, hold - HOLD);
        this.observer.outgoing(this.awaited);
        this.dialer.link?.send(JSON.stringify([this.awaited]), true);
        // A spare that is deaf must be given up before the session expires.
        const isTryingSpare = this.connectedAt && !this.dialer.proven;
        this.watchLink(isTryingSpare ? OPENING_TIME : this.allowedSilence);
    }

    flush() {
        const {link} = this.dialer;
        if (this.isLeaving && link?.type === 'long-polling') {
            return; // the requests go with the disconnect, which could overtake a request of their own
        }
        while (this.connectedAt && link?.free && !this.dialer.isOnTrial) {
            this.observer.flush();
            const texts = this.takePiece(link);
            if (texts.length === 0) {
                return;
            }
            link.send(`[${texts.join(',')}]`);
        }
    }

    /** @param {Link} link */
    takePiece(link) {
        return this.outbox.takePiece(link, this.clientId, !!this.facts.history);
    }

    /** @param {string} text */
    receive(text) {
        const {link} = this.dialer;
        const messages = parseMessages(text);
        if (!messages) {
            this.loseLink(linkError('the response is not Bayeux'));
            return;
        }
        for (const message of messages) {
            if (!link || link !== this.dialer.link) {
                return;
            }
            this.acks.countMessage(message);
            if (message.channel === this.awaited?.channel && message.id === this.awaited.id) {
                this.takeStepReply(message);
            } else if (message.channel === '/meta/disconnect') {
                this.takeStepReply({channel: '/meta/connect', advice: {reconnect: 'none'}});
            } else if (!this.outbox.takeReply(message, link)) {
                this.batch.push(message);
            }
            if (!this.acks.byBatch) {
                this.deliverBatch();
            }
        }
        this.replaceOverdueConnect();
        this.flush();
    }

    /** On a slow link, the reply to a connect waits behind pushed messages. Without another connect, the session would expire. */
    replaceOverdueConnect() {
        const isPushed = this.acks.byCount && this.dialer.link?.type === 'websocket';
        const isOverdue = this.awaited?.channel === '/meta/connect' && Date.now() - this.awaitedSince > this.allowedSilence;
        if (isPushed && isOverdue) {
            this.takeStep();
        }
    }

    deliverBatch() {
        const {step} = this;
        for (const message of this.batch.splice(0)) {
            if (step === this.step) {
                this.observer.incoming(message);
            }
        }
    }

    /** The application may end the step from any of its callbacks. @param {Message} reply */
    takeStepReply(reply) {
        const wasHeld = this.awaited?.advice?.timeout !== 0;
        const step = this.cancelStep();
        const advice = reply.advice ?? {};
        this.deliverBatch();
        if (step === this.step) {
            if (reply.successful && !this.clientId) {
                this.beginSession(reply);
            }
            this.observer.incoming(reply);
        }
        if (step !== this.step) {
            return;
        }
        if (advice.reconnect === 'none') {
            this.takeRefusal(reply.error ? errorOf(reply) : makeError('disconnected'));
        } else if (reply.successful && advice.reconnect !== 'handshake') {
            this.takeSuccess(reply, wasHeld);
        } else {
            this.takeFailure(reply);
        }
    }

    /** @param {Message} reply */
    takeFailure(reply) {
        const error = errorOf(reply);
        const advice = reply.advice ?? {};
        const hasEnded = !!this.clientId && (advice.reconnect === 'handshake' || isSessionUnknown(reply));
        if (!this.clientId) {
            this.credentials.takeFailure(error.reason);
            this.closeLink(error); // the next one has the current cookies
        } else if (hasEnded) {
            this.endSession(error);
        }
        const hasLasted = Date.now() - this.begunAt > LASTING;
        this.retry(error, hasEnded && hasLasted, advice.interval);
    }

    /** @param {Message} reply */
    beginSession(reply) {
        const facts = reply.ext?.[SESSION_EXT] ?? {};
        if (this.facts.user && this.facts.user !== facts.user) {
            this.outbox.failRequests(makeError('closed'), () => true); // nobody sends in another's name
        }
        this.clientId = reply.clientId ?? '';
        this.begunAt = Date.now();
        this.facts = facts;
        this.advice = {};
        this.credentials.reset();
        this.acks = new Acknowledgements(reply);
        this.renewal = new Renewal(this.credentials.tokenSource, (token) => {
            const message = this.outbox.makeMessage({channel: '/meta/token', ext: {token}});
            return new Promise((resolve) => this.outbox.addRequest(message, 'control', resolve));
        });
        this.renewal.takeExpiry(reply);
        this.renewal.scheduleRenewal();
    }

    /** @param {Message} reply @param {boolean} wasHeld */
    takeSuccess({channel, advice, ext}, wasHeld) {
        const {clientId, dialer, facts} = this;
        const transport = dialer.link?.type;
        this.advice = {...this.advice, ...advice};
        if (channel === '/meta/connect') {
            dialer.confirmLink();
            this.acks.takeConnectReply(ext, wasHeld);
            facts.comet = ext?.[MOVE_EXT]?.comet ?? facts.comet;
        }
        this.scheduleStep(channel === '/meta/connect' ? (this.advice.interval ?? 0) : 0);
        this.connectedAt = this.connectedAt || Date.now();
        this.observer.change({status: 'connected', transport, clientId, comet: facts.comet, user: facts.user});
    }

    /** @param {HalleyError} error */
    takeRefusal(error) {
        const isHandshakeRefused = !this.clientId;
        const pause = isHandshakeRefused ? this.credentials.takeRefusal() : undefined;
        if (pause === undefined) {
            this.stop('refused', error);
        } else {
            this.closeLink(error);
            this.retry(error, true, pause);
        }
    }

    /** @param {HalleyError} error */
    loseLink(error) {
        const hasAnother = this.dialer.abandonLink();
        this.forgetLink(error);
        this.retry(error, hasAnother);
    }

    /** @param {HalleyError} error @param {string} [lastText] */
    closeLink(error, lastText) {
        this.dialer.closeLink(lastText);
        this.forgetLink(error);
    }

    /** @param {HalleyError} error */
    forgetLink(error) {
        this.batch = [];
        this.outbox.loseSent(error);
    }

    /** @param {HalleyError} error @param {boolean} [withoutBackoff] @param {number} [leastPause] */
    retry(error, withoutBackoff, leastPause = 0) {
        const hasLasted = this.connectedAt && Date.now() - this.connectedAt > LASTING;
        if (hasLasted) {
            this.failures = 0;
        }
        if (this.connectedAt) {
            this.disconnectedAt = Date.now();
        }
        this.connectedAt = 0;
        const backoff = withoutBackoff ? 0 : Math.min(LONGEST_BACKOFF, FIRST_BACKOFF * 2 ** this.failures++);
        this.scheduleStep(Math.max(leastPause, backoff * (1 - 0.75 * Math.random())));
        this.observer.change({status: 'connecting', error});
    }

    /**
     * Goes on at once and on a new link, since the network has changed. That is tried when offline too: the browser can be
     * wrong about that, as for a server on localhost or behind a VPN.
     * @param {'online' | 'offline'} network
     */
    replaceLink(network) {
        const error = linkError(`the browser has gone ${network}`);
        this.closeLink(error);
        this.failures = 0;
        this.credentials.forgetToken(); // its request may hang
        this.retry(error, true);
    }

    /** @param {HalleyError} error */
    endSession(error) {
        this.clientId = '';
        this.renewal?.stop();
        this.outbox.failRequests(error, ({kind, stage}) => kind === 'control' || stage === 'confirmed');
    }

    prepareToLeave() {
        this.isLeaving = true;
    }

    /**
     * Ends the session and takes no further step. The queued requests go with the disconnect, as far as they fit.
     * @param {State['status']} status @param {HalleyError} cause The error for the other requests.
     */
    leave(status, cause) {
        const link = this.isLeaving && this.clientId ? this.dialer.chooseLastLink() : this.dialer.link;
        const wasCutByBrowser = this.isLeaving && Date.now() - this.disconnectedAt < JUST_NOW;
        const mayArrive = this.clientId && (this.connectedAt || wasCutByBrowser);
        this.disconnect(cause, link && mayArrive ? this.takePiece(link) : []);
        this.observer.change({status});
    }

    /** Ends the session, fails the requests, and takes no further step. @param {State['status']} status @param {HalleyError} [error] */
    stop(status, error) {
        this.disconnect(error ?? makeError('closed'), []);
        this.facts = {};
        this.observer.change({status, error});
    }

    /** @param {HalleyError} cause @param {string[]} lastRequests */
    disconnect(cause, lastRequests) {
        const {clientId, outbox} = this;
        const texts = [...lastRequests, JSON.stringify(outbox.makeMessage({channel: '/meta/disconnect', clientId}))];
        this.cancelStep();
        this.credentials.reset();
        this.failures = 0;
        this.connectedAt = 0;
        this.isLeaving = false;
        this.endSession(cause);
        this.closeLink(cause, clientId ? `[${texts.join(',')}]` : undefined);
        outbox.failRequests(cause, () => true);
    }
}
