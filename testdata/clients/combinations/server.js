// @ts-check
'use strict';

// CometD for Node under Express, or Faye, at /cometd. It takes orders on stdin, which ../README.md describes.

const http = require('node:http');
const {createRequire} = require('node:module');
const {createInterface} = require('node:readline');
const {parseArgs} = require('node:util');

// The packages are loaded without types, so that the check of this file does not depend on their being installed.
const load = createRequire(__filename);

const {values} = parseArgs({options: {server: {type: 'string'}, listen: {type: 'string'}, timeout: {type: 'string'}}});
const url = new URL(`http://${values.listen}/cometd`);
const timeout = Number(values.timeout);

/**
 * @typedef {object} Application
 * @property {http.RequestListener} serve
 * @property {(request: http.IncomingMessage, socket: import('node:stream').Duplex, head: Buffer) => void} [upgrade]
 * @property {(channel: string, data: unknown) => void} publish
 */

/**
 * Only a user whose login is in this process's memory may handshake. Express's sessions make it respond in chunks.
 * @returns {Application}
 */
function express() {
    const cometd = load('cometd-nodejs-server').createCometDServer({timeout});
    cometd.addExtension(new (load('cometd-nodejs-server/ack-extension').AcknowledgedMessagesExtension)());
    cometd.policy = {
        /** @param {unknown} _session @param {unknown} _message @param {(error: null, isAllowed: boolean) => void} decide */
        canHandshake: (_session, _message, decide) => decide(null, cometd.context.request.session.isLoggedIn === true),
    };
    const app = load('express')();
    app.use(load('express-session')({secret: 'only for tests', resave: false, saveUninitialized: false}));
    app.post('/login', (/** @type {any} */ {session}, /** @type {any} */ response) => {
        const status = session.isLoggedIn ? 200 : 201;
        session.isLoggedIn = true;
        response.sendStatus(status);
    });
    app.use(url.pathname, cometd.handle);
    return {serve: app, publish: (channel, data) => cometd.getServerChannel(channel)?.publish(null, data)};
}

/** @returns {Application} */
function faye() {
    const adapter = new (load('faye').NodeAdapter)({mount: url.pathname, timeout: timeout / 1000});
    return {
        serve: (request, response) => adapter.handle(request, response),
        upgrade: (request, socket, head) => adapter.handleUpgrade(request, socket, head),
        publish: (channel, data) => adapter.getClient().publish(channel, data),
    };
}

const {serve, upgrade, publish} = values.server === 'faye' ? faye() : express();
let isFailing = false;

const server = http.createServer((request, response) => (isFailing ? response.writeHead(500).end() : serve(request, response)));
if (upgrade) {
    server.on('upgrade', (request, socket, head) =>
        isFailing
            ? socket.end('HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n')
            : upgrade(request, socket, head),
    );
}
server.listen(Number(url.port), url.hostname, () => console.log(JSON.stringify({event: 'ready', url})));

createInterface({input: process.stdin})
    .on('line', (line) => {
        const order = JSON.parse(line);
        if (order.cmd === 'publish') {
            publish(order.channel, order.data);
        } else {
            isFailing = order.cmd === 'fail';
        }
    })
    .on('close', () => process.exit(0));
