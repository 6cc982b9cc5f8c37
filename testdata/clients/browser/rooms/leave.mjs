// @ts-check
// node leave.mjs URL PORT: pages publish from their last events while they are closed or left, over both transports. Their
// messages must arrive, and their sessions must end long before they would expire. The pages are served on the port.
import assert from 'node:assert/strict';
import {createHmac} from 'node:crypto';
import {createServer} from 'node:http';
import {setTimeout as pause} from 'node:timers/promises';
import {connect} from '../../../../comet/js/src/index.mjs';
import {launch} from '../chromium.mjs';

const [url, port] = process.argv.slice(2);
const {SECRET = '', API_TOKEN} = process.env;

/** @param {string} sub */
function makeToken(sub) {
    const parts = [{alg: 'HS256'}, {sub, exp: Math.ceil(Date.now() / 1000) + 600}];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`;
}

/** @param {number} seconds @param {() => unknown} holds @param {() => string} describe */
async function until(seconds, holds, describe) {
    for (const end = Date.now() + 1000 * seconds; !(await holds()); await pause(50)) {
        assert.ok(Date.now() < end, describe());
    }
}

/** @param {string} user */
async function hasSession(user) {
    const response = await fetch(new URL(`/halley/v1/users/${user}`, url), {headers: {Authorization: `Bearer ${API_TOKEN}`}});
    return (await response.text()).includes('/rooms/1');
}

/** @param {string} user @param {string} transport */
const pageOf = (user, transport) => `<script src="${url}/halley.js"></script><script>
    const client = Halley.connect({url: '${url}', token: () => '${makeToken(user)}', transports: ['${transport}']});
    client.subscribe('/rooms/1', () => {});
    const say = ({type}) => client.publish('/bye', '${user} ' + type).catch(() => {});
    addEventListener('pagehide', say);
    document.addEventListener('visibilitychange', say);
</script>`;

const cases = ['websocket', 'long-polling'].flatMap((transport) =>
    ['closes', 'navigates'].map((way) => ({user: `${transport}-${way}`, transport, way})),
);
const server = createServer((request, response) => {
    const found = cases.find(({user}) => request.url === `/${user}`);
    response.setHeader('Content-Type', 'text/html').end(found ? pageOf(found.user, found.transport) : 'elsewhere');
}).listen(Number(port), '127.0.0.1');

/** @type {string[]} */
const heard = [];
/** @type {string[]} */
let present = [];
const observer = connect({url, token: () => makeToken('observer')});
observer.subscribe('/bye', ({data}) => heard.push(data));
observer.presence('/rooms/1', ({users}) => {
    present = users;
});

const browser = await launch();
try {
    const tabs = [];
    for (const {user, way} of cases) {
        const page = await browser.newPage();
        await page.goto(`http://127.0.0.1:${port}/${user}`);
        tabs.push({page, user, way});
    }
    const describePresence = () => `present: ${present}`;
    await until(60, () => present.length === cases.length, describePresence);
    for (const {page, user, way} of tabs) {
        assert.ok(await hasSession(user));
        await (way === 'closes' ? page.close() : page.goto(`http://127.0.0.1:${port}/elsewhere`));
        const hasEnded = async () => !(await hasSession(user));
        await until(8, hasEnded, () => `${user} still has a session`);
    }
    // Presence keeps a user for 10 s after the session. A session that expired would add 45 s.
    await until(25, () => present.length === 0, describePresence);
    const expected = cases.flatMap(({user}) => [`${user} pagehide`, `${user} visibilitychange`]);
    assert.deepEqual(heard.sort(), expected.sort());
} finally {
    observer.close();
    server.close();
    await browser.close();
}
