// @ts-check
'use strict';

// Many users in one process, each with a page that runs the browser build of CometD's, Faye's or Halley's client.
// ../README.md has the commands and events.

const {readFileSync} = require('node:fs');
const {createRequire} = require('node:module');
const {setTimeout: sleep} = require('node:timers/promises');
const vm = require('node:vm');
const network = require('./network.js');
const runner = require('../runner.cjs');

const load = createRequire(__filename);

/**
 * @typedef {{library: string, url: string, transport: string, local: string, login: string}} Options
 * @typedef {(event: string, fields: {ok?: boolean, error?: string, [name: string]: unknown}) => void} Emit
 * @typedef {{subscribe(command: {channel: string}): void}} Driver
 */

/** How many milliseconds a user waits before a click or a reload. */
const PAUSE = 1000;

/** CometD comes as modules, which an application would bundle too. */
function bundleCometD() {
    const options = {entryPoints: [load.resolve('cometd')], bundle: true, globalName: 'CometD', write: false};
    return new vm.Script(load('esbuild').buildSync(options).outputFiles[0].text);
}

/** @param {string} name */
const script = (name) => new vm.Script(readFileSync(load.resolve(name), 'utf8'));

/** @param {any} halley @param {Options} options @param {Emit} emit @returns {Driver} */
function driveHalley(halley, {url, transport}, emit) {
    const client = halley.connect(transport === 'websocket' ? {url} : {url, transports: [transport]});
    let session = '';
    client.onState((/** @type {import('../../../comet/js/halley.js').State} */ {status, clientId, error}) => {
        if (clientId && clientId !== session) {
            session = clientId;
            emit('handshake', {ok: true, clientId});
        }
        if (status === 'refused') {
            emit('handshake', {ok: false, error: `${error?.code}::${error?.reason}`});
        } else {
            emit(status === 'connected' ? 'connected' : 'broken', {transport: client.state.transport, error: error?.message});
        }
    });
    return {
        subscribe: ({channel}) => client.subscribe(channel, (/** @type {any} */ {data}) => emit('message', {channel, data})),
    };
}

/** @type {Record<string, {code: vm.Script, global: string, drive(library: any, options: Options, emit: Emit): Driver}>} */
const libraries = {
    cometd: {code: bundleCometD(), global: 'CometD', drive: require('../cometd.cjs')},
    faye: {code: script('faye/client/faye-browser.js'), global: 'Faye', drive: require('../faye.cjs')},
    halley: {code: script('../../../comet/js/halley.js'), global: 'Halley', drive: driveHalley},
};

/**
 * Returns the global object of a page. It has no EventSource, so Faye does not use that transport.
 * @param {network.User} user @param {AbortSignal} left
 */
function openWindow(user, left) {
    const window = vm.createContext({
        ...network(user, left),
        ...{AbortController, TextDecoder, TextEncoder, URL, clearTimeout, console, performance, queueMicrotask},
        /** @param {() => void} callback @param {number} delay */
        setTimeout: (callback, delay) => setTimeout(() => left.aborted || callback(), delay),
        location: new URL(user.origin),
        navigator: {},
        addEventListener() {},
        removeEventListener() {},
    });
    vm.runInContext('globalThis.window = globalThis.self = globalThis', window);
    return window;
}

/** One user, who keeps an address, cookies and subscriptions from page to page. */
class Visit {
    /** @type {{channel: string}[]} */
    #subscriptions = [];
    /** @type {Driver | undefined} */
    #driver;
    #page = new AbortController();

    /** @param {Options} options @param {Emit} emit */
    constructor(options, emit) {
        this.options = options;
        this.emit = emit;
        const origin = new URL(options.url).origin;
        const countRequest = (/** @type {string} */ transport) => emit('request', {transport});
        this.user = {origin, address: options.local, cookies: new Map(), countRequest};
        this.#openPage();
    }

    /** @param {{channel: string}} command */
    subscribe(command) {
        this.#subscriptions.push(command);
        this.#driver?.subscribe(command);
    }

    disconnect() {
        this.#page.abort();
    }

    async #openPage() {
        this.#page = new AbortController();
        const left = this.#page.signal;
        const window = openWindow(this.user, left);
        if (this.options.login) {
            await this.#click(window);
        }
        const {code, global, drive} = libraries[this.options.library];
        code.runInContext(window);
        this.#driver = drive(window[global], this.options, (event, fields) => left.aborted || this.#report(event, fields));
        for (const command of this.#subscriptions) {
            this.#driver.subscribe(command);
        }
    }

    /** Passes an event on. A user whose handshake is denied loads the page again. @type {Emit} */
    #report = (event, fields) => {
        this.emit(event, fields);
        if (event === 'handshake' && fields.error?.startsWith('403')) {
            this.#page.abort();
            sleep(PAUSE).then(() => this.#openPage());
        }
    };

    /**
     * Sends an application request, which logs the user in if necessary, and goes on doing so while the page is open.
     * @param {vm.Context} window
     */
    async #click(window) {
        const response = await window.fetch(this.options.login, {method: 'POST'}).catch(() => undefined);
        if (response?.status === 201) {
            this.emit('login', {});
        }
        window.setTimeout(() => this.#click(window), PAUSE);
    }
}

runner.run(
    (/** @type {unknown} */ _, /** @type {Options} */ options, /** @type {Emit} */ emit) => new Visit(options, emit),
    undefined,
    runner.options(),
);
