// @ts-check

/**
 * @typedef {object} PageObserver
 * @property {(type: 'online' | 'offline') => void} changeNetwork
 * @property {() => void} prepareToLeave The page is being left, but its other listeners may still publish.
 * @property {() => void} leave
 * @property {() => void} comeBack The browser has restored the page from its back/forward cache.
 */

/** Also true in Node and in workers, which have no document. */
const isInvisible = () => /** @type {any} */ (globalThis).document?.visibilityState !== 'visible';

/**
 * Follows the browser's events. In Node it does nothing.
 *
 * A page that is left runs no more timers, so the session has to end within a listener. That has to be the page's last one,
 * or the application could not publish from its own. Two events come, in either order:
 *
 * - After pagehide, a page that is still visible gets visibilitychange. A listener that is added then is the last.
 * - In a page that is already hidden, pagehide is the last event. Its listener is moved to the end beforehand.
 */
export class Page {
    /** @param {PageObserver} observer */
    constructor(observer) {
        this.window = /** @type {any} */ (globalThis);
        this.observer = observer;
        /** @type {'here' | 'leaving' | 'left' | 'closed'} */
        this.stage = 'here';
        this.onPageHide = () => {
            this.beginLeaving();
            if (isInvisible()) {
                this.finishLeaving();
            } else {
                this.listenLast('visibilitychange', this.onVisibilityChange);
            }
        };
        this.onVisibilityChange = () => {
            if (this.stage === 'leaving') {
                this.finishLeaving();
            }
            this.listenLastForPageHide();
        };
        /** @type {[string, () => void, {capture: boolean}?][]} */
        this.listeners = [
            ['online', () => this.stage === 'here' && observer.changeNetwork('online')],
            ['offline', () => this.stage === 'here' && observer.changeNetwork('offline')],
            ['pagehide', () => this.beginLeaving(), {capture: true}],
            ['pagehide', this.onPageHide],
            ['visibilitychange', this.onVisibilityChange],
            ['pageshow', () => this.comeBack(), {capture: true}],
        ];
        for (const listener of this.listeners) {
            this.window.addEventListener?.(...listener);
        }
    }

    /** A page that returns is visible before its pageshow, and may publish from then on. */
    get isAway() {
        return this.stage === 'left' && isInvisible();
    }

    /** @param {string} type @param {() => void} listener */
    listenLast(type, listener) {
        this.window.removeEventListener?.(type, listener);
        this.window.addEventListener?.(type, listener);
    }

    listenLastForPageHide() {
        if (this.stage === 'here') {
            this.listenLast('pagehide', this.onPageHide);
        }
    }

    beginLeaving() {
        if (this.stage === 'here') {
            this.stage = 'leaving';
            this.observer.prepareToLeave();
        }
    }

    finishLeaving() {
        this.stage = 'left';
        this.observer.leave();
    }

    comeBack() {
        if (this.stage === 'leaving') {
            this.finishLeaving(); // this browser has sent no visibilitychange
        }
        if (this.stage === 'left') {
            this.stage = 'here';
            this.observer.comeBack();
        }
    }

    close() {
        this.stage = 'closed';
        for (const listener of this.listeners) {
            this.window.removeEventListener?.(...listener);
        }
    }
}
