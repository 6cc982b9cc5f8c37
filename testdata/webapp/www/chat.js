// @ts-check
// The chat page. The client keeps all its defaults. What happens to it is also dispatched as an event, for the tests.
const {jQuery, org} = /** @type {any} */ (window);
const cometd = jQuery ? jQuery.cometd : new org.cometd.CometD();
const ROOM = '/chat/room';

/** @typedef {{successful?: boolean, clientId?: string, error?: string, data: string}} Message */

/** @param {string} event @param {object} fields */
function report(event, fields) {
    dispatchEvent(new CustomEvent('chat', {detail: {event, ...fields}}));
}

/** @param {Message} message */
function showMessage({data}) {
    document.querySelector('ul')?.append(Object.assign(document.createElement('li'), {textContent: data}));
    report('message', {channel: ROOM, data});
}

cometd.addListener('/meta/handshake', (/** @type {Message} */ reply) => {
    report('handshake', {ok: reply.successful, clientId: reply.clientId, error: reply.error});
    if (reply.successful) cometd.subscribe(ROOM, showMessage);
});
cometd.addListener('/meta/subscribe', (/** @type {Message} */ reply) => {
    const transport = cometd.getTransport();
    report('subscribed', {ok: reply.successful, channel: ROOM, transport: transport?.type ?? transport?.getType()});
});
cometd.addListener('/meta/connect', (/** @type {Message} */ reply) => {
    if (!reply.successful) report('broken', {error: reply.error});
});
document.forms[0].addEventListener('submit', (event) => {
    event.preventDefault();
    cometd.publish(ROOM, document.querySelector('input')?.value);
    document.forms[0].reset();
});
cometd.init({url: new URL('cometd', location.href).href});
