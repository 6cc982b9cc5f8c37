// @ts-check
'use strict';

// Faye's server at /cometd, with its sessions and queues in Redis. It prints one line of JSON when it listens.

const http = require('node:http');
const {parseArgs} = require('node:util');
// @ts-expect-error: it has no types
const faye = require('faye');
// @ts-expect-error: it has no types
const engine = require('faye-redis');

const {values} = parseArgs({options: {listen: {type: 'string'}, redis: {type: 'string'}, timeout: {type: 'string'}}});
const url = new URL(`http://${values.listen}/cometd`);
const redis = new URL(`redis://${values.redis}`);

const server = http.createServer((_, response) => response.writeHead(404).end());
new faye.NodeAdapter({
    mount: url.pathname,
    timeout: Number(values.timeout),
    engine: {type: engine, host: redis.hostname, port: Number(redis.port)},
}).attach(server);
server.listen(Number(url.port), url.hostname, () => console.log(JSON.stringify({event: 'ready', url})));
process.stdin.resume().on('end', () => process.exit(0));
