// @ts-check
// The page of Rooms. The browser sends the login cookie with each handshake, so there is no token to look after.
/** @import {Message} from './node_modules/cometd/cometd.js' */
import {AckExtension, CometD} from './node_modules/cometd/cometd.js';

/** @typedef {{user: string, room: string, text: string}} Said */
/** @typedef {{users?: string[], joined?: string[], left?: string[], count: number}} Presence */

const element = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const roomName = new URLSearchParams(location.search).get('room')?.match(/^\w+$/)?.[0] ?? 'lobby';
const room = `/rooms/${roomName}`;
const cometd = new CometD();
let present = new Set(/** @type {string[]} */ ([]));
let admission = ''; // the answer to this session's subscribe to the room

/** @type {{user: string | null, cometd: string}} */
const session = await (await fetch('/session')).json();
element(session.user ? 'app' : 'login').hidden = false;
if (session.user) {
    await start(session.user);
}

/** @param {string} user */
async function start(user) {
    element('me').textContent = user;
    element('room').textContent = `# ${roomName}`;
    document.querySelector(`nav a[href="?room=${roomName}"]`)?.setAttribute('aria-current', 'page');
    element('say').addEventListener('submit', (event) => {
        event.preventDefault();
        const input = /** @type {HTMLInputElement} */ (element('text'));
        say(input.value, crypto.randomUUID());
        input.value = '';
    });

    await import(`${session.cometd}/halley.js`);
    cometd.configure({url: session.cometd, maxBackoff: 5000});
    cometd.unregisterTransport('callback-polling'); // comets take no login cookie over JSONP
    cometd.registerExtension('ack', new AckExtension());
    cometd.registerExtension('history', {outgoing: askForHistory});
    Halley.resume(cometd, {onGap: () => note('Some messages are no longer kept.')});

    // A new session has no subscriptions, so they are made after every handshake.
    cometd.addListener('/meta/handshake', (reply) => {
        if (reply.successful) {
            admission = 'Connecting…';
            subscribe(user);
        } else if (reply.advice?.reconnect === 'none') {
            showStatus('Disconnected');
            setTimeout(() => location.reload(), 2000); // most likely, the login has ended
        } else {
            showStatus('Waiting for the server…');
        }
    });
    cometd.addListener('/meta/connect', (reply) => showStatus(reply.successful ? admission : 'Reconnecting…'));
    addEventListener('pagehide', () => cometd.disconnect()); // the others need not wait for the session to expire
    addEventListener('pageshow', (event) => event.persisted && location.reload());
    cometd.handshake();
}

/** @param {string} user */
function subscribe(user) {
    cometd.batch(() => {
        cometd.subscribe(`/inbox/${user}`, ({data}) => showMessage('inbox', `${data.user} in ${data.room}`, data));
        cometd.subscribe(`/presence${room}`, ({data}) => showPresence(data));
        cometd.subscribe(
            room,
            ({data}) => showMessage('messages', data.user, data),
            (reply) => {
                // If the backend has not answered, the comet soon tells the client to handshake again.
                const refused = /^403:(?!backend_unavailable)/.test(reply.error ?? '');
                element('say').hidden = refused;
                admission = reply.successful ? 'Connected' : refused ? 'Members only' : 'Reconnecting…';
                showStatus(admission);
            },
        );
    });
}

/** Makes a subscription that has no position yet begin an hour ago. @param {Message} message */
function askForHistory(message) {
    const channel = String(message.subscription);
    if (message.channel === '/meta/subscribe' && !channel.startsWith('/presence/')) {
        /** @type {Record<string, any>} */ (message.ext)['halley.resume'][channel] ??= {seconds: 3600};
    }
    return message;
}

/** Calls the backend until it answers. The id keeps it from publishing twice. @param {string} text @param {string} id */
function say(text, id) {
    cometd.remoteCall('say', {room, text, id}, (reply) => {
        if (reply.successful) {
            note(reply.data.notified.length > 0 ? `Notified ${reply.data.notified.join(', ')}.` : '');
        } else if (reply.data?.error && reply.data.error !== 'backend_unavailable') {
            note(`Not sent (${reply.data.error}): ${text}`);
        } else {
            note(`Still sending: ${text}`);
            setTimeout(say, 1000, text, id);
        }
    });
}

/** The first message has all users, later ones the changes. A crowd has only its count. @param {Presence} change */
function showPresence({users, joined, left, count}) {
    if (users || !(joined || left)) {
        present = new Set(users);
    }
    for (const user of joined ?? []) present.add(user);
    for (const user of left ?? []) present.delete(user);
    element('count').textContent = String(count);
    element('users').replaceChildren(...[...present].sort().map((user) => create('li', user)));
}

/** @param {string} list @param {string} from @param {Said} said */
function showMessage(list, from, {text}) {
    const item = create('li', create('b', from), create('span', text));
    element(list).append(item);
    item.scrollIntoView({block: 'nearest'});
}

/** @param {string} text */
function showStatus(text) {
    element('status').textContent = text;
    element('status').classList.toggle('connected', text === 'Connected');
}

/** @param {string} text */
function note(text) {
    element('note').textContent = text;
}

/** Strings become text nodes, never markup. @param {string} tag @param {(Node | string)[]} children */
function create(tag, ...children) {
    const made = document.createElement(tag);
    made.append(...children);
    return made;
}
