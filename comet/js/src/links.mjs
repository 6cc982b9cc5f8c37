// @ts-check
// The transports. A link carries texts until it fails or is closed; then a new one takes its place.
/** @import {HalleyError, Transport} from '../halley.js' */
import {makeError} from './errors.mjs';

/**
 * @typedef {object} LinkEvents None comes from within a call of the link.
 * @property {() => void} progress The server has sent something on the connection that carries the connects.
 * @property {(text: string) => void} receive
 * @property {(error: HalleyError) => void} fail
 * @typedef {SocketLink | PollLink} Link
 */

/** For so many milliseconds a connection may be silent while an answer is due. */
export const SILENCE = 14_000;

// A request of at most so many characters may outlive its page. Browsers allow 64 KiB for all such requests together.
const MAX_KEEPALIVE = 4000;

/** @param {unknown} cause @param {boolean} [tooLarge] */
export const linkError = (cause, tooLarge) =>
    tooLarge ? makeError('too_large', {code: 413}) : makeError('connection_lost', {cause});

export class SocketLink {
    /** @param {string} url @param {LinkEvents} events @param {any} Socket @param {number} openingTime */
    constructor(url, events, Socket, openingTime) {
        /** @type {Transport} */
        this.type = 'websocket';
        /** It would send a text at once. */
        this.free = false;
        /** @type {string[]} */
        this.unsent = [];
        const failToOpen = () => events.fail(linkError('the WebSocket did not open'));
        try {
            this.socket = Object.assign(new Socket(url.replace(/^http/, 'ws')), {
                onopen: () => {
                    clearTimeout(this.timer);
                    this.free = true;
                    for (const text of this.unsent.splice(0)) {
                        this.send(text);
                    }
                },
                onmessage: (/** @type {{data: string}} */ {data}) => {
                    events.progress();
                    events.receive(data);
                },
                onerror: () => {
                    if (!this.free) {
                        failToOpen(); // an open socket reports its failure with onclose
                    }
                },
                onclose: (/** @type {{code: number}} */ {code}) =>
                    events.fail(linkError(`the WebSocket closed with code ${code}`, code === 1009)),
            });
            this.timer = setTimeout(failToOpen, openingTime);
        } catch (error) {
            this.timer = setTimeout(() => events.fail(linkError(error))); // there is no WebSocket, or the page may not use it
        }
    }

    /** @param {string} text */
    send(text) {
        if (this.free) {
            this.socket.send(text);
        } else {
            this.unsent.push(text);
        }
    }

    /** @param {string} [lastText] */
    close(lastText) {
        clearTimeout(this.timer);
        if (lastText) {
            this.send(lastText);
        }
        this.socket?.close(1000);
    }
}

/** Has a poll, and at most one other request, since two could overtake each other. */
export class PollLink {
    /** @param {string} url @param {LinkEvents} events @param {Map<string, string>} cookies Only used outside browsers. */
    constructor(url, events, cookies) {
        /** @type {Transport} */
        this.type = 'long-polling';
        this.url = url;
        this.events = events;
        this.cookies = cookies;
        this.free = true;
        /** @type {Set<{controller: AbortController, keepalive: boolean, timer?: any}>} */
        this.openRequests = new Set();
    }

    /** @param {string} text @param {boolean} [isPoll] The session watches the silence of those. */
    async send(text, isPoll) {
        const {events} = this;
        // A page that has just been hidden may be about to close, and this may be its last publish.
        const isHidden = /** @type {any} */ (globalThis).document?.visibilityState === 'hidden';
        const keepalive = isHidden && !isPoll && text.length <= MAX_KEEPALIVE;
        const request = {controller: new AbortController(), keepalive, timer: /** @type {any} */ (undefined)};
        const noteProgress = () => {
            if (isPoll) {
                events.progress();
            } else {
                clearTimeout(request.timer);
                request.timer = setTimeout(() => events.fail(linkError('the server is silent')), SILENCE);
            }
        };
        this.openRequests.add(request);
        if (!isPoll) {
            this.free = false;
        }
        noteProgress();
        const answer = await this.post(text, {signal: request.controller.signal, keepalive})
            .then((response) => readAnswer(response, noteProgress))
            .catch((error) => linkError(error));
        clearTimeout(request.timer);
        this.openRequests.delete(request);
        if (!isPoll) {
            this.free = true;
        }
        if (typeof answer === 'string') {
            events.receive(answer);
        } else {
            events.fail(answer);
        }
    }

    /** @param {string} body @param {object} options */
    async post(body, options) {
        const cookie = [...this.cookies.values()].join('; ');
        const headers = {'Content-Type': 'application/json;charset=UTF-8', ...(cookie && {cookie})};
        const response = await fetch(this.url, {method: 'POST', credentials: 'include', headers, body, ...options});
        for (const line of response.headers.getSetCookie?.() ?? []) {
            this.cookies.set(line.split('=')[0], line.split(';')[0]);
        }
        return response;
    }

    /** @param {string} [lastText] */
    close(lastText) {
        for (const {controller, keepalive, timer} of this.openRequests) {
            clearTimeout(timer);
            const mayFinish = keepalive && !!lastText;
            if (!mayFinish) {
                controller.abort();
            }
        }
        if (lastText) {
            this.post(lastText, {keepalive: true}).catch(() => {});
        }
    }
}

/** Reads piece by piece, so that a slow answer is not taken for silence. @param {Response} response @param {() => void} progress */
async function readAnswer(response, progress) {
    const reader = response.body?.getReader();
    if (!response.ok) {
        reader?.cancel().catch(() => {});
        return linkError(`HTTP status ${response.status}`, response.status === 413);
    }
    if (!reader) {
        return response.text();
    }
    const decoder = new TextDecoder();
    let text = '';
    for (;;) {
        const {done, value} = await reader.read();
        text += decoder.decode(value, {stream: !done});
        if (done) {
            return text;
        }
        progress();
    }
}
