// @ts-check
'use strict';

// node stream.js LISTENERS: each listener is a client of connect that subscribes to /stream. LISTENERS is a JSON array of
// {script, url, transports}. Each line on stdout has a listener's index, and then "subscribed" or a message's data.

const {createRequire} = require('node:module');

const WebSocket = createRequire(require.resolve('../node9/package.json'))('ws');

/** @type {{script: string, url: string, transports: string[]}[]} */
const listeners = JSON.parse(process.argv[2]);

listeners.forEach(({script, url, transports}, index) => {
    require(script)
        .connect({url, transports, WebSocket})
        .subscribe('/stream', (/** @type {{data: number}} */ {data}) => console.log(`${index} ${data}`), {
            onSubscribed: () => console.log(`${index} subscribed`),
        });
});
process.stdin.on('end', () => process.exit(0)).resume();
