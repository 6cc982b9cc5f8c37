// @ts-check
/** @import {ConnectOptions, HalleyError, State, Transport} from '../halley.js' */
/** @import {Message} from './wire.mjs' */
import {Acknowledgements} from './acknowledgements.mjs';
import {Dialer, OPENING_TIME} from './dialer.mjs';
import {errorOf, makeError} from './errors.mjs';
import {linkError, SILENCE} from './links.mjs';
import {Outbox} from './outbox.mjs';
import {fetchToken, Renewal} from './renewal.mjs';
import {SESSION_EXT} from './wire.mjs';

// The server is asked to answer a connect within so many milliseconds, which tells a quiet connection from a dead one.
const HOLD = 10_000;

// The pause after a failure doubles between these milliseconds. It begins anew after a connection that has lasted.
const FIRST_BACKOFF = 400;
const LONGEST_BACKOFF = 10_000;
const LASTING = 5000;

// So many tokens in a row are tried. One may have expired on its way.
const MAX_TOKENS = 3;

/**
 * @typedef {object} Observer
 * @property {(message: Message) => void} outgoing Gets handshakes and connects, and may add to them.
 * @property {(message: Message) => void} incoming Gets their replies, and all that is no reply.
 * @property {() => void} flush May add requests that have to go before the application's.
 * @property {(state: State) => void} change
 */

/** Keeps a client connected: the handshakes and connects of one session after the other, and the pauses between them. */
export class Session {
    /** @param {ConnectOptions & {transports: Transport[]}} options @param {Observer} observer */
    constructor(options, observer) {
        this.source = options.token;
        this.observer = observer;
        this.outbox = new Outbox(() => this.flush());
        this.dialer = new Dialer(options, {
            progress: () => this.watchLink(SILENCE),
            receive: (text) => this.receive(text),
            fail: (error) => this.loseLink(error),
        });
        /** @type {Message | undefined} The handshake or connect that has yet to be answered. */
        this.awaited = undefined;
        /** @type {any} Ends either its time or a pause. */
        this.timer = undefined;
        /** @type {Promise<string | undefined> | undefined} The token for the next handshake, until a server has judged it. */
        this.token = undefined;
        this.refusals = 0;
        this.failures = 0;
        /** 0 without a connection. */
        this.connectedAt = 0;
        /** Rises with each step, and so tells one that has waited for a token whether it is still wanted. */
        this.step = 0;

        // What belongs to one session.
        this.clientId = '';
        this.begunAt = 0;
        /** @type {{comet?: string, user?: string, senders?: boolean, history?: boolean, push?: boolean}} */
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
            this.setTimer(time, () => this.loseLink(linkError('silence')));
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
        this.token = this.token ?? fetchToken(this.source);
        this.token.then(
            (token) => step === this.step && this.sendHandshake(token),
            (error) => {
                if (step === this.step) {
                    this.token = undefined;
                    this.retry(error);
                }
            },
        );
    }

    /** @param {string} [token] */
    sendHandshake(token) {
        const ext = {token, ack: true, [SESSION_EXT]: {push: true}};
        this.dialer.chooseLink(false);
        this.sendStep({channel: '/meta/handshake', version: '1.0', supportedConnectionTypes: this.dialer.transports, ext});
    }

    sendConnect() {
        const {clientId, dialer, acks} = this;
        const connectionType = dialer.chooseLink(this.outbox.isIdle()).type;
        const mayBeHeld = dialer.proven && this.connectedAt && !acks.serverMayHaveMore;
        const timeout = mayBeHeld ? Math.min(HOLD, this.advice.timeout || HOLD) : 0;
        const ext = acks.connectExt(connectionType);
        this.sendStep({channel: '/meta/connect', clientId, connectionType, advice: {timeout}, ext});
        this.renewal?.renewIfDue();
    }

    /** @param {Message} fields */
    sendStep(fields) {
        this.awaited = this.outbox.makeMessage(fields);
        this.observer.outgoing(this.awaited);
        this.dialer.link?.send(JSON.stringify([this.awaited]), true);
        // A spare that is deaf must be given up before the session expires.
        this.watchLink(this.connectedAt && !this.dialer.proven ? OPENING_TIME : SILENCE);
    }

    flush() {
        const {link} = this.dialer;
        while (this.connectedAt && link?.free) {
            this.observer.flush();
            const texts = this.outbox.takePiece(link, this.clientId, !!this.facts.history);
            if (texts.length === 0) {
                return;
            }
            link.send(`[${texts}]`);
        }
    }

    /** @param {string} text */
    receive(text) {
        const {link} = this.dialer;
        const messages = parseMessages(text);
        if (!messages) {
            this.loseLink(linkError('the answer is not Bayeux'));
        }
        for (const message of messages ?? []) {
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
        this.flush();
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
            this.takeSuccess(reply);
        } else {
            const error = errorOf(reply);
            const ended = !!this.clientId && (advice.reconnect === 'handshake' || error.code === 402);
            if (!this.clientId) {
                this.closeLink(error); // the next one has the current cookies
            } else if (ended) {
                this.endSession(error);
            }
            this.retry(error, ended && Date.now() - this.begunAt > LASTING, advice.interval);
        }
    }

    /** @param {Message} reply */
    beginSession(reply) {
        const facts = reply.ext?.[SESSION_EXT] ?? {};
        if (this.facts.user && this.facts.user !== facts.user) {
            this.outbox.failRequests(makeError('closed'), () => true); // nobody sends in another's name
        }
        Object.assign(this, {clientId: reply.clientId, begunAt: Date.now(), facts, advice: {}, token: undefined, refusals: 0});
        this.acks = new Acknowledgements(reply);
        this.renewal = new Renewal(this.source, (token) => {
            const message = this.outbox.makeMessage({channel: '/meta/token', ext: {token}});
            return new Promise((resolve) => this.outbox.addRequest(message, 'control', resolve));
        });
        this.renewal.takeExpiry(reply);
        this.renewal.scheduleRenewal();
    }

    /** @param {Message} reply */
    takeSuccess({channel, advice, ext}) {
        const {clientId, dialer, facts} = this;
        const transport = dialer.link?.type;
        this.advice = {...this.advice, ...advice};
        if (channel === '/meta/connect') {
            dialer.confirmLink();
            this.acks.takeConnectReply(ext);
        }
        this.scheduleStep(channel === '/meta/connect' ? (this.advice.interval ?? 0) : 0);
        this.connectedAt = this.connectedAt || Date.now();
        this.observer.change({status: 'connected', transport, clientId, comet: facts.comet, user: facts.user});
    }

    /** @param {HalleyError} error */
    takeRefusal(error) {
        if (this.clientId || !this.source || ++this.refusals >= MAX_TOKENS) {
            this.stop('refused', error);
        } else {
            this.token = undefined;
            this.closeLink(error);
            this.retry(error, this.refusals === 1);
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

    /** @param {HalleyError} error @param {boolean} [atOnce] @param {number} [advised] The least pause. */
    retry(error, atOnce, advised = 0) {
        this.failures = this.connectedAt && Date.now() - this.connectedAt > LASTING ? 0 : this.failures;
        this.connectedAt = 0;
        const backoff = atOnce ? 0 : Math.min(LONGEST_BACKOFF, FIRST_BACKOFF * 2 ** this.failures++);
        this.scheduleStep(Math.max(advised, backoff * (1 - 0.75 * Math.random())));
        this.observer.change({status: 'connecting', error});
    }

    /** Goes on at once and on a new link, since the network has changed. */
    replaceLink() {
        const error = linkError('online');
        this.closeLink(error);
        this.failures = 0;
        this.token = undefined; // its request may hang
        this.retry(error, true);
    }

    /** @param {HalleyError} error */
    endSession(error) {
        this.clientId = '';
        this.renewal?.stop();
        this.outbox.failRequests(error, ({kind, stage}) => kind === 'control' || stage === 'confirmed');
    }

    /**
     * Ends the session, and takes no further step.
     * @param {State['status']} status @param {HalleyError} [error] @param {boolean} [leaving] What is queued goes with the goodbye.
     */
    stop(status, error, leaving) {
        const {clientId, outbox} = this;
        const {link} = this.dialer;
        const cause = error ?? makeError('closed');
        const texts = link && this.connectedAt && leaving ? outbox.takePiece(link, clientId, false) : [];
        texts.push(JSON.stringify(outbox.makeMessage({channel: '/meta/disconnect', clientId})));
        this.cancelStep();
        Object.assign(this, {token: undefined, refusals: 0, failures: 0, connectedAt: 0});
        this.endSession(cause);
        this.closeLink(cause, clientId && `[${texts}]`);
        outbox.failRequests(cause, () => !leaving || status !== 'connecting'); // a page that is left may come back
        this.facts = leaving ? this.facts : {};
        this.observer.change({status, error});
    }
}

/** Returns nothing for what is not a list of messages, such as a proxy's page. @param {string} text @returns {Message[] | undefined} */
function parseMessages(text) {
    try {
        const messages = [JSON.parse(text)].flat();
        return messages.every(({channel}) => typeof channel === 'string') ? messages : undefined;
    } catch {
        return undefined;
    }
}
