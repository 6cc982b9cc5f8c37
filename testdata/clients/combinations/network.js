// @ts-check
'use strict';

// The network of one page: fetch, XMLHttpRequest and WebSocket, which share a user's address and cookies as in a browser.
// A real browser cannot give each tab an address of its own.

const http = require('node:http');
const {createRequire} = require('node:module');
const {text} = require('node:stream/consumers');

// The packages are loaded without types, so that the check of this file does not depend on their being installed.
const Socket = createRequire(__filename)('ws');

// Browsers compress their WebSockets. On a busy machine, that falls far behind with the defaults, by which ws has only
// ten messages in work at a time, and each waits for one of four threads to be scheduled.
const perMessageDeflate = {concurrencyLimit: 1000};
process.env.UV_THREADPOOL_SIZE = '1';

/**
 * @typedef {object} User
 * @property {string} origin That of the only site that the user visits.
 * @property {string} address
 * @property {Map<string, string>} cookies Each "name=value" by its name.
 * @property {(transport: string) => void} countRequest It is called for each request, upgrade and WebSocket message that is sent.
 *
 * @typedef {{method?: string, headers?: Record<string, string>, body?: string, signal?: AbortSignal}} Init
 * @typedef {(url: string, init?: Init) => Promise<Response>} Fetch
 */

/** @param {User} user */
function browserHeaders({origin, cookies}) {
    return {Origin: origin, ...(cookies.size > 0 && {Cookie: [...cookies.values()].join('; ')})};
}

/** @param {User} user @param {http.IncomingMessage} response */
function storeCookies(user, response) {
    for (const line of response.headers['set-cookie'] ?? []) {
        user.cookies.set(line.split('=')[0], line.split(';')[0]);
    }
}

/** @param {User} user @param {http.Agent} agent @param {string} url @param {Init} init
 * @returns {Promise<http.IncomingMessage | undefined>} Nothing, if a reused connection broke before the response began. */
function send(user, agent, url, init) {
    user.countRequest('http');
    const {method, signal, body} = init;
    const request = http.request(url, {agent, method, signal, headers: {...browserHeaders(user), ...init.headers}});
    return new Promise((resolve, reject) => {
        request.on('response', resolve);
        request.on('error', (/** @type {NodeJS.ErrnoException} */ error) => {
            const wasStale = request.reusedSocket && error.code === 'ECONNRESET';
            wasStale ? resolve(undefined) : reject(error);
        });
        request.end(body);
    });
}

/** Returns as much of XMLHttpRequest as CometD and Faye use. @param {Fetch} fetch */
function requestClass(fetch) {
    return class {
        static UNSENT = 0;
        readyState = 0;
        status = 0;
        statusText = '';
        responseText = '';
        onreadystatechange = () => {};
        onload = () => {};
        onerror = () => {};
        #target = {method: '', url: ''};
        #aborter = new AbortController();
        /** @type {Record<string, string>} */
        #headers = {};

        /** @param {string} method @param {string} url */
        open(method, url) {
            this.#target = {method, url};
            this.readyState = 1;
        }

        /** @param {string} name @param {string} value */
        setRequestHeader(name, value) {
            this.#headers[name] = value;
        }

        abort() {
            this.#aborter.abort();
        }

        /** @param {string} body */
        async send(body) {
            const {method, url} = this.#target;
            try {
                const response = await fetch(url, {method, body, headers: this.#headers, signal: this.#aborter.signal});
                this.responseText = await response.text();
                this.status = response.status;
            } catch (error) {
                this.statusText = String(error);
            }
            this.readyState = 4;
            this.onreadystatechange?.();
            this.status ? this.onload() : this.onerror();
        }
    };
}

/** @param {User} user @param {AbortSignal} left */
function socketClass(user, left) {
    return class extends Socket {
        /** @param {string} url */
        constructor(url) {
            super(url, {perMessageDeflate, localAddress: user.address, headers: browserHeaders(user)});
            user.countRequest('websocket');
            this.on('upgrade', (/** @type {http.IncomingMessage} */ response) => storeCookies(user, response));
            this.on('error', () => {}); // Node would end the process if the library had no listener of its own.
            left.addEventListener('abort', () => this.terminate());
        }

        /** @param {string} message */
        send(message) {
            user.countRequest('websocket');
            super.send(message);
        }
    };
}

/**
 * Returns the globals by which a page reaches the network.
 * @param {User} user
 * @param {AbortSignal} left It tells that the user has left the page, which ends its connections.
 */
module.exports = (user, left) => {
    const agent = new http.Agent({keepAlive: true, localAddress: user.address});
    /** @type {Fetch} */
    const fetch = async (url, init = {}) => {
        left.throwIfAborted();
        const response = await send(user, agent, url, init);
        if (!response) {
            return fetch(url, init); // Chromium repeats such a request too.
        }
        storeCookies(user, response);
        return new Response(await text(response), {status: response.statusCode});
    };
    left.addEventListener('abort', () => agent.destroy());
    return {fetch, XMLHttpRequest: requestClass(fetch), WebSocket: socketClass(user, left)};
};
