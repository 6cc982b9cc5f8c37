// @ts-check
// The page of Rooms. The browser sends the login cookie with each handshake, so there is no token to look after.
/** @import {Client, HalleyError, Message, Presence, State} from '../../../comet/js/halley.js' */
/** @import {Line} from './outbox.js' */
import {Outbox} from './outbox.js';

const element = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id));
const note = (/** @type {string} */ text) => element('note').replaceChildren(text);
const warnOfGap = () => note('Some messages may be missing.');
const scrollToEnd = followEnd(element('log'));

// The backend's redirect keeps the fragment, so the room that the address names opens after the login.
element('login').onsubmit = () => element('login').setAttribute('action', `/login${location.hash}`);

/** @type {{user: string | null, cometd: string}} */
const session = await (await fetch('/session')).json();
element(session.user ? 'app' : 'login').hidden = false;
if (session.user) {
    element('me').textContent = session.user;
    const client = Halley.connect({url: session.cometd, onGap: warnOfGap});
    const outbox = new Outbox(client, session.user);
    client.onState(showState);
    let leave = enterRoom(client, outbox);
    addEventListener('hashchange', () => {
        leave();
        leave = enterRoom(client, outbox);
    });
}

/** Shows the room that the address names. Returns the function that leaves it. @param {Client} client @param {Outbox} outbox */
function enterRoom(client, outbox) {
    const room = location.hash.match(/^#(\/(rooms|teams)\/\w+)$/)?.[1] ?? '/rooms/lobby';
    /** @type {Set<string | number>} */
    const shown = new Set();
    /** @type {number[]} The positions of the messages on the page, in order. */
    const positions = [];
    /** @type {'subscribing' | 'inside' | 'outside'} */
    let stage = 'subscribing';
    element('room').textContent = `# ${room.split('/')[2]}`;
    for (const link of document.links) link.ariaCurrent = link.hash === `#${room}` ? 'page' : null;
    for (const id of ['messages', 'users', 'count', 'note']) element(id).replaceChildren();
    element('history').textContent = 'Loading messages…';
    element('earlier').hidden = true;
    element('say').hidden = false;
    outbox.onChange = showOutbox;
    showOutbox();
    scrollToEnd();

    /** Puts a message in its place, and only once: the history and the subscription overlap. @param {Message} message */
    function showMessage(message) {
        const {user, data, position = 0} = message;
        const key = typeof data?.id === 'string' ? `${user} ${data.id}` : position; // A retry can overtake its first attempt.
        if (shown.has(key)) return;
        shown.add(key);
        positions.push(position);
        positions.sort((a, b) => a - b);
        const next = element('messages').children[positions.indexOf(position)];
        element('messages').insertBefore(render(message), next ?? null);
        outbox.confirm(message);
    }

    /** Shows the messages before a position, or the newest. It tries until the store responds. @param {number} [before] */
    async function loadHistory(before) {
        const page = await client.history(room, {before}).catch(() => undefined);
        if (stage === 'outside') return;
        if (!page) {
            element('history').textContent = 'The history is unavailable. Still trying…';
            setTimeout(() => stage === 'inside' && loadHistory(before), 2000);
            return;
        }
        for (const message of page.messages) showMessage(message);
        if (page.gap) warnOfGap();
        element('history').textContent = page.before === undefined ? 'There are no earlier messages.' : '';
        element('earlier').hidden = page.before === undefined;
        element('earlier').onclick = () => {
            element('earlier').hidden = true;
            element('history').textContent = 'Loading messages…';
            loadHistory(page.before);
        };
    }

    function showOutbox() {
        element('outbox').replaceChildren(...outbox.lines.filter((line) => line.room === room).map(renderLine));
    }

    /** @param {Line} line */
    function renderLine(line) {
        const actions = line.problem
            ? [button('Retry', () => outbox.send(line)), button('Dismiss', () => outbox.remove(line))]
            : [];
        return create('li', create('span', line.text), create('small', line.problem || 'Sending…'), ...actions);
    }

    /** @param {Presence} presence */
    function showUsers({users, count}) {
        element('count').textContent = String(count);
        element('users').replaceChildren(...users.map((user) => create('li', create('span', user), ...offerRemoval(user))));
    }

    /** @param {string} member */
    function offerRemoval(member) {
        const remove = () => client.call('remove', {team: room, member}).catch(() => note(`${member} may still be a member.`));
        return room.startsWith('/teams/') && member !== session.user ? [button('Remove', remove)] : [];
    }

    /** The subscription brings every message from now on, also in later sessions, so the history is needed only once. */
    function onSubscribed() {
        if (stage !== 'subscribing') return;
        stage = 'inside';
        loadHistory();
    }

    /** @param {HalleyError} error */
    function onError({reason}) {
        leave();
        element('say').hidden = element('earlier').hidden = true;
        for (const id of ['history', 'users', 'count']) element(id).replaceChildren();
        note(reason === 'removed' ? 'You have been removed from this room.' : 'Members only.');
    }

    element('say').onsubmit = (event) => {
        event.preventDefault();
        const text = element('text').value.trim();
        if (text) outbox.add(room, text, positions.at(-1) ?? 0);
        element('text').value = '';
        scrollToEnd();
    };
    const stops = [client.subscribe(room, showMessage, {onSubscribed, onError}), client.presence(room, showUsers, {onError})];

    function leave() {
        stage = 'outside';
        for (const stop of stops) stop();
    }
    return leave;
}

/** Keeps the end of a list in view, unless the user has scrolled away. Returns the function that goes back there. @param {Element} log */
function followEnd(log) {
    let end = 0;
    function scrollToEnd() {
        end = log.scrollHeight - log.clientHeight;
        log.scrollTop = end;
    }
    const observer = new ResizeObserver(() => {
        const wasAtEnd = log.scrollTop >= end - 5;
        end = log.scrollHeight - log.clientHeight;
        if (wasAtEnd) scrollToEnd();
    });
    for (const part of [log, ...log.children]) observer.observe(part);
    return scrollToEnd;
}

/** @param {State} state */
function showState({status, comet, transport}) {
    element('status').textContent = status === 'connected' ? `Comet ${comet}, ${transport}` : 'Connecting…';
    element('status').className = status;
    element('app').hidden = status === 'refused'; // the login has ended
    element('login').hidden = status !== 'refused';
}

/** The comet vouches for the user, but the data is whatever a client has sent. @param {Message} message */
function render({user = 'Rooms', data}) {
    const text = data?.text ?? data;
    return create('li', create('b', user), create('span', typeof text === 'string' ? text : JSON.stringify(text)));
}

/** @param {string} label @param {() => void} onclick */
function button(label, onclick) {
    return Object.assign(create('button', label), {onclick});
}

/** Strings become text nodes, never markup. @param {string} tag @param {(Node | string)[]} children */
function create(tag, ...children) {
    const made = document.createElement(tag);
    made.append(...children);
    return made;
}
