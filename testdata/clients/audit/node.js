// @ts-check
'use strict';

// node node.js HALLEY.JS: runs page.js with commands on stdin and reports on descriptor 3.

const {writeFileSync} = require('node:fs');
const {createRequire} = require('node:module');
const {createInterface} = require('node:readline');
const load = require('../resume/libraries.js');
const runner = require('../runner.cjs');
const page = require('./page.js');

const WebSocket = createRequire(require.resolve('../node9/package.json'))('ws');

// As in a browser, an exception in one handler does not end the page. What it costs shows at the callbacks.
process.on('uncaughtException', (error) => console.error(error.stack));

load({cookies: runner.cookies()}).then((libraries) => {
    const obey = page({...libraries, halley: WebSocket}, require(process.argv[2]), (report) => writeFileSync(3, report));
    createInterface({input: process.stdin})
        .on('line', (line) => obey(JSON.parse(line)))
        .on('close', () => process.exit(0));
});
