// @ts-check
/** @import {State} from '../halley.js' */
/** @import {Message} from './wire.mjs' */
import {Channels} from './channels.mjs';
import {callSafely, checkArgument, errorOf, makeError} from './errors.mjs';
import {Session} from './session.mjs';
import {asPosition, clean, HISTORY_EXT} from './wire.mjs';

/** @param {unknown} value @param {string} name */
const checkFunction = (value, name) => checkArgument(typeof value === 'function', `${name} is not a function`);

/** @param {number | undefined} value @param {string} name */
const checkCount = (value, name) => checkArgument((value ?? 0) === asPosition(value), `${name} is not a whole number`);

/** @param {string} channel */
function checkChannel(channel) {
    checkArgument(typeof channel === 'string' && /^\/(?!meta\/)./.test(channel), `${channel} is not a channel`);
    return clean(channel);
}

/** @type {typeof import('../halley.js').connect} */
export function connect(options) {
    const page = /** @type {any} */ (globalThis);
    const {
        token,
        WebSocket = page.WebSocket,
        transports = WebSocket ? ['websocket', 'long-polling'] : ['long-polling'],
    } = options;
    const url = options.url && new URL(options.url, page.document?.baseURI ?? page.location?.href).href;
    checkArgument(/^https?:/.test(url), 'url is not http or https');
    checkArgument(transports[0] && transports.every((t) => /^(websocket|long-polling)$/.test(t)), 'unknown transports');
    checkFunction(token ?? connect, 'token');

    /** @type {State} */
    let state = {status: 'connecting'};
    /** @type {Set<{callback: Function}>} */
    const observers = new Set();
    const session = new Session(
        {token, url, transports, WebSocket},
        {
            outgoing: (message) => channels.subscriber.outgoing(message),
            incoming: (message) => channels.incoming(message),
            flush: () => channels.flush(),
            change: changeState,
        },
    );
    const channels = new Channels(options, session);
    const isActive = () => state.status.startsWith('connect');
    const pageEvents = Object.entries({
        online: () => isActive() && session.replaceLink(),
        pagehide: () => isActive() && session.stop('connecting', undefined, true),
        pageshow: (/** @type {{persisted: boolean}} */ event) => event.persisted && isActive() && session.takeStep(),
    });

    /** @param {State} next */
    function changeState(next) {
        if (!session.clientId) {
            channels.subscriber.endSession();
        }
        channels.subscriber.setConnected(next.status === 'connected');
        if (JSON.stringify(next) !== JSON.stringify(state)) {
            state = next;
            for (const {callback} of observers) {
                if (state === next) {
                    callSafely(callback, next);
                }
            }
        }
    }

    /** @param {Message} fields @param {'request' | 'call'} kind @returns {Promise<Message>} */
    const request = (fields, kind = 'request') =>
        new Promise((resolve, reject) => {
            if (!isActive()) {
                throw state.error ?? makeError('closed');
            }
            const {outbox} = session;
            outbox.addRequest(outbox.makeMessage(fields), kind, (reply) =>
                reply.successful ? resolve(reply) : reject(errorOf(reply)),
            );
        });

    /** @template {{callback: Function}} T @param {Set<T>} set @param {T} entry */
    function addEntry(set, entry) {
        checkFunction(entry.callback, 'the callback');
        set.add(entry);
        return () => void set.delete(entry);
    }

    /** @type {Channels['addWatcher']} */
    function watch(name, callback, watchOptions, start, wantsList) {
        checkFunction(callback, 'the callback');
        if (state.status !== 'closed') {
            return channels.addWatcher(name, callback, watchOptions, start, wantsList);
        }
        queueMicrotask(() => callSafely(watchOptions.onError ?? console.error, makeError('closed')));
        return () => {};
    }

    for (const [type, listener] of pageEvents) {
        page.addEventListener?.(type, listener);
    }
    session.takeStep();

    return {
        get state() {
            return state;
        },
        onState: (callback) => addEntry(observers, {callback}),
        listen: (channel, callback) => addEntry(channels.listeners, {name: checkChannel(channel), callback}),
        presence: (channel, callback, given = {}) => watch(`/presence${checkChannel(channel)}`, callback, given, undefined, true),
        subscribe(channel, callback, given = {}) {
            const {last, after} = given;
            checkCount(last, 'last');
            checkCount(after, 'after');
            const start = typeof after === 'number' ? {position: after} : typeof last === 'number' ? {last} : undefined;
            return watch(checkChannel(channel), callback, given, start);
        },
        async publish(channel, data) {
            checkArgument(data !== undefined, 'data is undefined');
            await request({channel: checkChannel(channel), data});
        },
        async call(name, data = {}) {
            checkArgument(typeof name === 'string' && /^[^/]/.test(name), `${name} is not a name`);
            return /** @type {any} */ ((await request({channel: clean(`/service/${name}`), data}, 'call')).data);
        },
        async history(channel, {before, limit = 20} = {}) {
            checkCount(before, 'before');
            checkCount(limit, 'limit');
            const subscription = checkChannel(channel);
            for (let end = before, gap = ''; ; ) {
                const reply = await request({channel: '/meta/history', subscription, ext: {[HISTORY_EXT]: {before: end, limit}}});
                const found = reply.ext?.[HISTORY_EXT] ?? {};
                const messages = (found.messages ?? []).map(channels.showMessage, channels);
                gap = gap || found.gap;
                // A comet searches only so far for one request.
                if (messages.length > 0 || !(found.before < (end ?? Infinity))) {
                    return {messages, ...(found.before && {before: found.before}), ...(gap && {gap})};
                }
                end = found.before;
            }
        },
        reconnect() {
            if (state.status !== 'closed') {
                session.stop('connecting');
            }
            if (isActive()) {
                session.takeStep();
            }
        },
        close() {
            for (const [type, listener] of pageEvents) {
                page.removeEventListener?.(type, listener);
            }
            channels.close();
            session.stop('closed', undefined, true);
        },
    };
}
