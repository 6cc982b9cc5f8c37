// @ts-check
// The page of Rooms. The browser sends the login cookie with each handshake, so there is no token to look after.
/** @import {Client, HalleyError, Message, Presence, State} from '../../../comet/js/halley.js' */

const element = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id));
const note = (/** @type {string} */ text) => element('note').replaceChildren(text);

/** @type {{user: string | null, cometd: string}} */
const session = await (await fetch('/session')).json();
element(session.user ? 'app' : 'login').hidden = false;
if (session.user) {
    element('me').textContent = session.user;
    const client = Halley.connect({url: session.cometd, onGap: () => note('Some messages are no longer kept.')});
    client.onState(showState);
    let leave = enterRoom(client);
    addEventListener('hashchange', () => {
        leave();
        leave = enterRoom(client);
    });
}

/** Shows the room that the address names. Returns the function that leaves it. @param {Client} client */
function enterRoom(client) {
    const room = location.hash.match(/^#(\/(rooms|teams)\/\w+)$/)?.[1] ?? '/rooms/lobby';
    const messages = /** @type {HTMLElement} */ (element('messages').cloneNode()); // a late page goes to the old list
    /** @type {number | undefined} Where scrolling back goes on. */
    let before;
    element('messages').replaceWith(messages);
    element('room').textContent = `# ${room.split('/')[2]}`;
    for (const link of document.links) link.ariaCurrent = link.hash === `#${room}` ? 'page' : null;
    element('earlier').hidden = true;
    element('say').hidden = false;
    showUsers({users: [], count: 0});
    note('');

    /** @param {Message} message */
    function showMessage(message) {
        before ??= message.position;
        messages.appendChild(render(message)).scrollIntoView({block: 'nearest'});
        if (messages.children.length === 20) element('earlier').hidden = false;
    }

    /** @param {Presence} presence */
    function showUsers({users, count}) {
        element('count').textContent = String(count);
        element('users').replaceChildren(...users.map((user) => create('li', create('span', user), ...offerRemoval(user))));
    }

    /** @param {string} member */
    function offerRemoval(member) {
        const button = create('button', 'Remove');
        button.onclick = () => client.call('remove', {team: room, member}).catch(showFailure);
        return room.startsWith('/teams/') && member !== session.user ? [button] : [];
    }

    /** @param {HalleyError} error */
    function onError({reason}) {
        element('say').hidden = element('earlier').hidden = true;
        showUsers({users: [], count: 0});
        note(reason === 'removed' ? 'You have been removed from this room.' : 'Members only.');
    }

    element('earlier').onclick = async () => {
        element('earlier').hidden = true;
        const page = await client.history(room, {before}).catch(showFailure);
        if (page) {
            messages.prepend(...page.messages.map(render));
            before = page.before;
        }
        if (messages.isConnected) element('earlier').hidden = before === undefined;
    };
    element('say').onsubmit = (event) => {
        event.preventDefault();
        const text = element('text').value;
        element('text').value = '';
        note('');
        const sending = text === '/roll' ? client.call('roll', {room}) : client.publish(room, text);
        sending.catch((error) => {
            element('text').value ||= text;
            showFailure(error);
        });
    };
    const stops = [client.subscribe(room, showMessage, {last: 20, onError}), client.presence(room, showUsers, {onError})];
    return () => {
        for (const stop of stops) stop();
    };
}

/** @param {State} state */
function showState({status, comet, transport}) {
    element('status').textContent = status === 'connected' ? `Comet ${comet}, ${transport}` : 'Connecting…';
    element('status').className = status;
    element('app').hidden = status === 'refused'; // the login has ended
    element('login').hidden = status !== 'refused';
}

/** @param {HalleyError} error */
function showFailure({code, reason, data}) {
    note(code === 429 ? 'Not so fast. Try again in a moment.' : `That may not have worked: ${data?.error ?? reason}`);
}

/** The comet vouches for the user, but the data is whatever a client has sent. @param {Message} message */
function render({user = 'Rooms', data}) {
    return create('li', create('b', user), create('span', typeof data === 'string' ? data : JSON.stringify(data)));
}

/** Strings become text nodes, never markup. @param {string} tag @param {(Node | string)[]} children */
function create(tag, ...children) {
    const made = document.createElement(tag);
    made.append(...children);
    return made;
}
