// @ts-check
'use strict';

// Virtual time for the libraries and halley.js. Load it before them.

const {setImmediate: flush} = require('node:timers/promises');

/** @type {Set<{at: number, run: () => void}>} */
const timers = new Set();
let now = 1.8e12;

Date.now = () => now;
Object.assign(globalThis, {
    /** @param {() => void} run */
    setTimeout(run, delay = 0) {
        const timer = {at: now + delay, run};
        timers.add(timer);
        return timer;
    },
    clearTimeout: (/** @type {any} */ timer) => timers.delete(timer),
});

/** Lets milliseconds pass, and runs all that is due. */
async function settle(time = 0) {
    const end = now + time;
    for (;;) {
        await flush();
        const [next] = [...timers].filter(({at}) => at <= end).sort((a, b) => a.at - b.at);
        if (!next) {
            now = end;
            return;
        }
        timers.delete(next);
        now = Math.max(now, next.at);
        next.run();
    }
}

module.exports = {settle, resetClock: () => timers.clear()};
