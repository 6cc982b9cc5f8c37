// @ts-check
// The running examples/rooms, as the first three arguments of visit.mjs and freeze.mjs describe it.
/** @import {User} from './user.mjs' */
import assert from 'node:assert/strict';
import {join} from 'node:path';

export const printed = process.argv[2];
const [token, shots] = process.argv.slice(3);
export const find = (/** @type {string} */ pattern) =>
    printed.match(pattern)?.[1] ?? assert.fail(`run.py has not printed ${pattern}`);
export const origin = find('Open (http://[0-9.:]+)');
export const {cometd} = await (await fetch(`${origin}/session`)).json();

/** @param {string} method @param {string} path @param {object} [body] */
export async function api(method, path, body) {
    const headers = {Authorization: `Bearer ${token}`, 'Content-Type': 'application/json'};
    // Node's fetch sends Sec-Fetch-Mode but not Sec-Fetch-Site, so the API does not take it for a browser.
    const answer = await fetch(new URL(`/halley/v1/${path}`, cometd), {method, headers, body: JSON.stringify(body)});
    assert.equal(answer.status, 200, `${method} ${path}: ${await answer.clone().text()}`);
    return answer.json();
}

/** @param {string} name @param {User} user Whose page is shown. */
export async function passed(name, user) {
    if (shots) await user.page.screenshot({path: join(shots, `rooms ${name}.png`)});
    console.log(`${process.uptime().toFixed(1)} s: ${name}`);
}
