// @ts-check
// Users log in to testdata/clients/flask and out again, while their tabs stay open. See e2e/rooms/flask_test.go.
/** @import {Page} from 'playwright-core' */
import assert from 'node:assert/strict';
import {launch} from '../chromium.mjs';
import {until} from './user.mjs';

/** @type {{origin: string, cometd: string, api: string, token: string, pids: Record<string, number>, flags: string[]}} */
const setup = JSON.parse(process.argv[2]);
const browser = await launch(...setup.flags);

/** @param {string} method @param {string} path @param {unknown} [body] */
async function api(method, path, body) {
    const headers = {Authorization: `Bearer ${setup.token}`};
    const answer = await fetch(`${setup.api}/${path}`, {method, headers, body: JSON.stringify(body)});
    assert.equal(answer.status, 200);
    return answer.json();
}

/** @param {Page} tab @param {string} path */
async function post(tab, path) {
    assert.equal(await tab.evaluate(async (url) => (await fetch(url, {method: 'POST'})).status, path), 200);
}

/** Opens a tab on a device of its own. @param {string} user */
async function logIn(user) {
    const tab = await (await browser.newContext()).newPage();
    await tab.goto(setup.origin);
    await post(tab, `/login/${user}`);
    return tab;
}

/** @param {Page} tab */
function connect(tab) {
    return tab.evaluate(async ({origin, cometd: url}) => {
        const cometd = new (await import(`${origin}/cometd/cometd.js`)).CometD();
        /** @type {unknown[]} */
        const notices = [];
        Object.assign(window, {cometd, notices});
        cometd.configure({url});
        const note = (/** @type {{data: unknown}} */ message) => notices.push(message.data);
        cometd.addListener('/notice', note);
        cometd.addListener('/meta/handshake', (/** @type {{successful: boolean}} */ reply) => {
            if (reply.successful) cometd.subscribe('/news', note);
        });
        cometd.handshake();
    }, setup);
}

let step = 0;

/** Sees that a tab gets the messages for all and for its user, and never another's. @param {Page} tab @param {string} [user] */
async function belongsTo(tab, user) {
    step++;
    /** @type {() => Promise<{step: number, to: string}[]>} */
    const notices = () => tab.evaluate('notices');
    await until(async () => {
        const personal = ['ann', 'bob', 'cy'].map((to) => ({channel: '/notice', user: to, data: {step, to}}));
        await api('POST', 'publish', [...personal, {channel: '/news', data: {step, to: 'all'}}]);
        const got = (await notices()).filter((notice) => notice.step === step).map((notice) => notice.to);
        assert.deepEqual(new Set(got), new Set(['all', user ?? 'all']));
    });
    assert.equal(await tab.evaluate('cometd.getTransport().type'), 'websocket');
}

const [laptop, phone] = [await logIn('ann'), await logIn('ann')];
for (const tab of [laptop, phone]) {
    await connect(tab);
    await belongsTo(tab, 'ann');
}
console.log('Ann has two devices');

await post(laptop, '/gates/logout/close');
const logout = post(laptop, '/logout');
await post(laptop, '/gates/logout/await');
await belongsTo(laptop, 'ann');
await post(laptop, '/gates/logout/open');
await logout;
await belongsTo(laptop);
await belongsTo(phone, 'ann');
console.log('she has logged out of one, slowly');

const tablet = await logIn('cy');
await post(tablet, '/gates/handshake/close');
await connect(tablet);
await post(tablet, '/gates/handshake/await');
await post(tablet, '/logout');
await post(tablet, '/login/bob');
await post(tablet, '/gates/handshake/open');
await belongsTo(tablet, 'bob');
console.log("a logout has overtaken the backend's yes, and the tab is the next user's");

const {sessions} = await api('GET', 'users/ann');
assert.equal(sessions.length, 1);
await post(phone, '/login/cy');
process.kill(setup.pids[sessions[0].comet], 'SIGKILL');
await belongsTo(phone, 'cy');
await belongsTo(tablet, 'bob');
await belongsTo(laptop);
console.log('after a kill, each tab is who its cookie says');

await browser.close();
