// @ts-check
/** @import {Settings} from './arguments.mjs' */
/** @import {Link, LinkEvents} from './links.mjs' */
import {PollLink, SILENCE, SocketLink} from './links.mjs';

// For so many milliseconds a WebSocket may take to open if there is another transport, and a spare to answer.
export const OPENING_TIME = 5000;

// While a later transport is in use, the first is tried after pauses that double between these milliseconds.
const FIRST_UPGRADE = 5000;
const LONGEST_UPGRADE = 300_000;

/** Chooses the transport, and gives none up for good. Only the current link's events are passed on. */
export class Dialer {
    /** @param {Settings} options @param {LinkEvents} events */
    constructor({url, transports, WebSocket}, events) {
        this.url = url;
        this.transports = transports;
        this.Socket = WebSocket;
        this.events = events;
        this.cookies = new Map();
        /** @type {Link | undefined} */
        this.link = undefined;
        /** @type {Link | undefined} One of the first transport, which is to replace the link. */
        this.spare = undefined;
        this.spareOpenedAt = 0;
        /** The spare follows one that has answered a probe, or needs no probe. */
        this.isSpareUsable = false;
        /** The transport of the link, or of the next one. */
        this.index = 0;
        /** A connect has succeeded on the link. */
        this.proven = false;
        /** The transport on which a connect has last succeeded. New links begin with it. */
        this.best = 0;
        this.upgradePause = FIRST_UPGRADE;
        this.upgradeAt = 0;
    }

    /** The link has replaced one that works, and no connect has succeeded on it yet. Requests on it could get lost. */
    get isOnTrial() {
        return !this.proven && this.index < this.best;
    }

    /**
     * Returns the link for the next handshake or connect.
     * @param {boolean} mayChange No answer is due on the present one.
     * @param {boolean} canProbe The server answers an empty batch, with which a spare proves that it carries frames both ways.
     */
    chooseLink(mayChange, canProbe) {
        const isSpareDeaf = !this.isSpareUsable && Date.now() - this.spareOpenedAt > 2 * OPENING_TIME;
        if (isSpareDeaf) {
            this.spare?.close();
            this.spare = undefined;
        }
        const {spare} = this;
        const isUpgradeDue = this.proven && this.index > 0 && Date.now() >= this.upgradeAt;
        if (spare?.free && this.isSpareUsable && mayChange) {
            this.spare = undefined;
            this.closeLink();
            this.link = spare;
            this.index = 0;
        } else if (isUpgradeDue && !spare) {
            this.spare = this.openLink(0);
            this.spareOpenedAt = Date.now();
            this.isSpareUsable = !canProbe || this.spare.type !== 'websocket';
            if (!this.isSpareUsable) {
                this.spare.send('[]');
            }
            this.upgradePause = Math.min(LONGEST_UPGRADE, this.upgradePause * 2);
            this.upgradeAt = Date.now() + this.upgradePause;
        }
        if (!this.link) {
            this.link = this.openLink(this.index);
            this.upgradeAt = Date.now() + this.upgradePause;
        }
        return this.link;
    }

    /**
     * Returns a link that can send a page's last text at once, if there is one. Browsers may cut a page's connections just
     * before they tell it that it is being left.
     */
    chooseLastLink() {
        const isSocketOpen = this.link?.type === 'websocket' && this.link.free;
        if (isSocketOpen || this.link?.type === 'long-polling') {
            return this.link;
        }
        const index = this.transports.indexOf('long-polling');
        this.closeLink();
        this.link = index >= 0 ? this.openLink(index) : undefined;
        return this.link;
    }

    /** @param {number} index @returns {Link} */
    openLink(index) {
        /** @type {LinkEvents} */
        const events = {
            progress: () => link === this.link && this.events.progress(),
            receive: (text) => {
                if (link === this.link) {
                    this.events.receive(text);
                } else if (link === this.spare && !this.isSpareUsable) {
                    // A balancer finds the session by a WebSocket's first message, and the probe has named none.
                    this.spare = this.openLink(0);
                    this.isSpareUsable = true;
                    link.close();
                }
            },
            fail: (error) => {
                if (link === this.link) {
                    this.events.fail(error);
                } else if (link === this.spare) {
                    this.spare = undefined;
                    link.close();
                }
            },
        };
        const hasFallback = this.transports.length > 1;
        const link =
            this.transports[index] === 'websocket'
                ? new SocketLink(this.url, events, this.Socket, hasFallback ? OPENING_TIME : SILENCE)
                : new PollLink(this.url, events, this.cookies);
        return link;
    }

    confirmLink() {
        this.proven = true;
        this.best = this.index;
        if (this.index === 0) {
            this.upgradePause = FIRST_UPGRADE;
        }
    }

    /** Gives up a link that has failed, and reports whether another transport has yet to be tried. */
    abandonLink() {
        const {proven, index} = this;
        this.closeLink();
        this.index = proven ? index : (index + 1) % this.transports.length;
        return this.index !== this.best;
    }

    /** @param {string} [lastText] */
    closeLink(lastText) {
        const {link, spare} = this;
        this.link = undefined;
        this.spare = undefined;
        this.index = this.best;
        this.proven = false;
        link?.close(lastText);
        spare?.close();
    }
}
