// @ts-check
'use strict';

// node stream.js OPTIONS: a client of connect that subscribes to /stream. OPTIONS is the JSON object
// {script, url, transports}. Each line on stdout is "subscribed" or a message's data.

const {createRequire} = require('node:module');

const WebSocket = createRequire(require.resolve('../node9/package.json'))('ws');

/** @type {{script: string, url: string, transports: string[]}} */
const {script, url, transports} = JSON.parse(process.argv[2]);

require(script)
    .connect({url, transports, WebSocket})
    .subscribe('/stream', (/** @type {{data: number}} */ {data}) => process.stdout.write(`${data}\n`), {
        onSubscribed: () => process.stdout.write('subscribed\n'),
    });
process.stdin.on('end', () => process.exit(0)).resume();
