// @ts-check
'use strict';

// Faye's server at /cometd. A subscribe needs ext.password, and no client may publish. The server passes on what is published
// in Redis, quoted twice and among traffic of its own. It prints one line of JSON when it listens.

const {randomUUID} = require('node:crypto');
const http = require('node:http');
const {parseArgs} = require('node:util');
// @ts-expect-error: it has no types
const faye = require('faye');
// @ts-expect-error: it has no types
const redis = require('redis');

/** @typedef {{channel: string, error?: string, ext?: {password?: string}, data?: {key?: string}}} Message */

const {values} = parseArgs({options: {listen: {type: 'string'}, redis: {type: 'string'}}});
const url = new URL(`http://${values.listen}/cometd`);
const key = randomUUID();

const server = http.createServer((_, response) => response.writeHead(404).end());
const bayeux = new faye.NodeAdapter({mount: url.pathname});
bayeux.addExtension({
    /** @type {(message: Message, next: (message: Message) => void) => void} */
    incoming(message, next) {
        const isStranger = message.channel === '/meta/subscribe' && message.ext?.password !== 'sesame';
        const isClientsPublish = !message.channel.startsWith('/meta/') && message.data?.key !== key;
        if (isStranger || isClientsPublish) {
            message.error = '403::forbidden';
        }
        delete message.data?.key;
        next(message);
    },
});
bayeux.attach(server);

/** @type {(pattern: string, channel: string, text: string) => void} */
function passOn(_pattern, channel, text) {
    bayeux.getClient().publish(channel, {key, title: `New: ${text}`, body: JSON.stringify({text})});
    bayeux.getClient().publish(channel, {key, title: 'The stock has changed.'});
}

const queue = redis.createClient(`redis://${values.redis}`);
queue.on('pmessage', passOn);
queue.on('error', console.error);
queue.psubscribe('/*', () => {
    server.listen(Number(url.port), url.hostname, () => console.log(JSON.stringify({event: 'ready', url})));
});
process.stdin.resume().on('end', () => process.exit(0));
