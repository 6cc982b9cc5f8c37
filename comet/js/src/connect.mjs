// @ts-check
/** @import {State} from '../halley.js' */
/** @import {Wish} from './channels.mjs' */
/** @import {Message} from './wire.mjs' */
import {
    checkCallName,
    checkChannel,
    checkConnectOptions,
    checkFunction,
    checkHistoryOptions,
    checkStart,
    checkWatchArguments,
} from './arguments.mjs';
import {Channels} from './channels.mjs';
import {callSafely, checkArgument, errorOf, makeError} from './errors.mjs';
import {fetchHistory} from './history.mjs';
import {Page} from './page.mjs';
import {Session} from './session.mjs';

/** @type {typeof import('../halley.js').connect} */
export function connect(options) {
    const settings = checkConnectOptions(options);

    /** @type {State} */
    let state = {status: 'connecting'};
    /** @type {Set<{callback: Function}>} */
    const observers = new Set();
    const isActive = () => state.status === 'connecting' || state.status === 'connected';

    const session = new Session(settings, {
        outgoing: (message) => channels.subscriber.outgoing(message),
        incoming: (message) => channels.incoming(message),
        flush: () => channels.flush(),
        change: changeState,
    });
    const channels = new Channels(settings, session);
    const page = new Page({
        changeNetwork: (type) => isActive() && session.replaceLink(type),
        prepareToLeave: () => isActive() && session.prepareToLeave(),
        leave: () => isActive() && session.leave('connecting', makeError('page_left')),
        comeBack: () => isActive() && session.takeStep(),
    });

    /** @param {State} next */
    function changeState(next) {
        if (!session.clientId) {
            channels.subscriber.endSession();
        }
        channels.subscriber.setConnected(next.status === 'connected');
        if (JSON.stringify(next) === JSON.stringify(state)) {
            return;
        }
        state = next;
        page.listenLastForPageHide(); // for a page that is never visible
        for (const {callback} of observers) {
            const isStillCurrent = state === next; // an earlier callback may have called close or reconnect
            if (isStillCurrent) {
                callSafely(callback, next);
            }
        }
    }

    /** @param {Message} fields @param {'request' | 'call'} kind @returns {Promise<Message>} */
    function request(fields, kind = 'request') {
        return new Promise((resolve, reject) => {
            if (!isActive()) {
                throw state.error ?? makeError('closed');
            }
            if (page.isAway) {
                throw makeError('page_left');
            }
            const {outbox} = session;
            outbox.addRequest(outbox.makeMessage(fields), kind, (reply) =>
                reply.successful ? resolve(reply) : reject(errorOf(reply)),
            );
        });
    }

    /** Returns the function that removes the entry. @template T @param {Set<T>} set @param {T} entry */
    function addEntry(set, entry) {
        set.add(entry);
        return () => {
            set.delete(entry);
        };
    }

    /** @param {string} name @param {Wish} wish */
    function watch(name, wish) {
        if (state.status === 'closed') {
            queueMicrotask(() => channels.tellError(name, wish, makeError('closed')));
            return () => {};
        }
        return channels.addWatcher(name, wish);
    }

    session.takeStep();

    return {
        get state() {
            return state;
        },
        onState(callback) {
            checkFunction(callback, 'the callback of onState');
            return addEntry(observers, {callback});
        },
        listen(channel, callback) {
            const name = checkChannel(channel);
            checkFunction(callback, 'the callback of listen');
            return addEntry(channels.listeners, {name, callback});
        },
        subscribe(channel, callback, given) {
            const options = given ?? {};
            const name = checkChannel(channel);
            checkWatchArguments('subscribe', callback, options);
            return watch(name, {callback, options, start: checkStart(options)});
        },
        presence(channel, callback, given) {
            const options = given ?? {};
            const name = `/presence${checkChannel(channel)}`;
            checkWatchArguments('presence', callback, options);
            return watch(name, {callback, options, wantsList: true});
        },
        async publish(channel, data) {
            const name = checkChannel(channel);
            checkArgument(data !== undefined, 'publish needs data; pass null for a message without any');
            await request({channel: name, data});
        },
        async call(name, data = {}) {
            const reply = await request({channel: checkCallName(name), data}, 'call');
            return /** @type {any} */ (reply.data);
        },
        async history(channel, options) {
            const found = await fetchHistory(request, checkChannel(channel), checkHistoryOptions(options ?? {}));
            return {...found, messages: found.messages.map((message) => channels.showMessage(message))};
        },
        reconnect() {
            if (state.status === 'closed') {
                return;
            }
            session.stop('connecting');
            // A callback of that change may have closed the client.
            if (isActive() && !page.isAway) {
                session.takeStep();
            }
        },
        close() {
            page.close();
            channels.close();
            session.leave('closed', makeError('closed'));
        },
    };
}
