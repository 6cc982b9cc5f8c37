// @ts-check
// Several users visit examples/rooms, while a comet is killed and the backend hangs. Prints each step that has passed.
//
//   node visit.mjs WHAT-RUN.PY-PRINTED API-TOKEN [FOLDER FOR SCREENSHOTS]
import assert from 'node:assert/strict';
import {join} from 'node:path';
import {launch} from '../chromium.mjs';
import {checkOrigins} from './origins.mjs';
import {User, until} from './user.mjs';

const [printed, token, shots] = process.argv.slice(2);
const find = (/** @type {string} */ pattern) => printed.match(pattern)?.[1] ?? assert.fail(`run.py has not printed ${pattern}`);
const origin = find('Open (http://[0-9.:]+)');
const {cometd} = await (await fetch(`${origin}/session`)).json();

/** @param {string} method @param {string} path @param {object} [body] */
async function api(method, path, body) {
    const headers = {Authorization: `Bearer ${token}`, 'Content-Type': 'application/json'};
    // Node's fetch sends Sec-Fetch-Mode but not Sec-Fetch-Site, so the API does not take it for a browser.
    const answer = await fetch(new URL(`/halley/v1/${path}`, cometd), {method, headers, body: JSON.stringify(body)});
    assert.equal(answer.status, 200, `${method} ${path}: ${await answer.clone().text()}`);
    return answer.json();
}

/** @param {User} user @returns {Promise<{id: string, comet: string, transport: string}[]>} */
const sessionsOf = async (user) => (await api('GET', `users/${user.name}`)).sessions;

/** @param {string} name @param {User} user Whose page is shown. */
async function passed(name, user) {
    if (shots) await user.page.screenshot({path: join(shots, `rooms ${name}.png`)});
    console.log(`${process.uptime().toFixed(1)} s: ${name}`);
}

/** @param {User[]} users @param {string} selector @param {string[]} want */
const allShow = (users, selector, want) => Promise.all(users.map((user) => user.shows(selector, want)));
const names = (/** @type {User[]} */ users) => users.map((user) => user.name).sort();

const browser = await launch();
const users = await Promise.all(
    ['ann', 'bob', 'cat', 'dan', 'eve'].map((name, i) => User.logIn(browser, origin, name, i % 2 ? 'long-polling' : 'websocket')),
);
const [ann, bob, cat] = users;
/** All that is said in the lobby, in order. */
const lobby = ['Hello @bob <img src=x onerror="alert(1)"> & <b>all</b>'];

await allShow(users, '#users li', names(users));
await ann.say(lobby[0]);
await allShow(users, '#messages span', lobby);
await allShow(users, '#messages b', ['ann']);
await bob.shows('#inbox span', lobby);
await ann.shows('#note', ['Notified bob.']);
await passed('a message and a notification', bob);

// In second tabs: a member and somebody else try the room of the staff.
const [member, stranger] = await Promise.all([ann, cat].map(async (u) => new User(u.name, await u.page.context().newPage())));
await Promise.all([member, stranger].map((tab) => tab.page.goto(`${origin}/?room=staff`)));
await member.shows('#status', ['Connected']);
await stranger.shows('#status', ['Members only']);
await member.say('Not for @cat, but for @bob');
await member.shows('#messages span', ['Not for @cat, but for @bob']);
await member.shows('#users li', ['ann']);
await bob.shows('#inbox span', [lobby[0], 'Not for @cat, but for @bob']);
await stranger.page.evaluate(() => document.getElementById('say')?.removeAttribute('hidden'));
await stranger.say('Let me in');
await until(async () => assert.match((await stranger.page.textContent('#note')) ?? '', /^Not sent.*members only/));
await stranger.shows('#messages li, #users li, #inbox li', []);
await passed('members only', stranger);
await Promise.all([member, stranger].map((tab) => tab.page.close()));

// Five users on three comets: some comet has two. One of them will sleep, so that the others see when the grace time of the
// dead comet is over.
const homes = await Promise.all(
    users.map((user, i) =>
        until(async () => {
            const inLobby = (await sessionsOf(user)).filter((s) => JSON.stringify(s).includes('/rooms/lobby'));
            assert.deepEqual(
                inLobby.map((s) => s.transport),
                [i % 2 ? 'long-polling' : 'websocket'],
            );
            return inLobby[0].comet;
        }),
    ),
);
const victim = homes.find((home, i) => homes.indexOf(home) !== i) ?? assert.fail('no comet has two users');
const sleeper = users[homes.lastIndexOf(victim)];
const awake = users.filter((user) => user !== sleeper);
const guest = await User.logIn(browser, origin, 'fay', 'websocket');
await guest.shows('#messages span', lobby); // from before she came
await allShow(users, '#users li', names([...users, guest]));
for (const user of users) user.lists = [];

const wake = await sleeper.sleep();
const mover = users[homes.indexOf(victim)];
const bystander = users.find((_, i) => homes[i] !== victim) ?? mover;
process.kill(Number(find(`kill -9 (\\d+) .* ${new URL(victim).host}\\n`)), 'SIGKILL');
for (let i = 1; i <= 5; i++) {
    const speaker = i % 2 ? bystander : mover; // the first speaks while the other is on the way
    lobby.push(`Message ${i} after the kill`);
    await speaker.say(lobby[i]);
    await speaker.shows('#messages span', lobby);
}
await allShow([...awake, guest], '#messages span', lobby);
await guest.page.close({runBeforeUnload: true});
await passed('a comet is killed', mover);

await allShow(awake, '#users li', names(awake));
for (const user of awake) {
    const short = user.lists.find((list) => !names(awake).every((name) => list.includes(name)));
    assert.equal(short, undefined, `${user.name} has seen somebody leave who was there: ${short}`);
    assert.ok(user.lists.length > 0);
}
await passed('only the sleeper and the closed tab have left', mover);
await wake();
await allShow(users, '#users li', names(users));
await allShow(users, '#messages span', lobby);
await passed('the sleeper has caught up', sleeper);

// While the backend hangs, two users lose their sessions. The others go on receiving.
const backend = Number(find('kill -STOP (\\d+)'));
process.kill(backend, 'SIGSTOP');
await cat.say('Said while the backend hangs');
await Promise.all([ann, bob].map((user) => api('DELETE', `users/${user.name}?reconnect=true`)));
await allShow([ann, bob], '#status', ['Waiting for the server…']);
await api('POST', 'publish', {channel: '/rooms/lobby', data: {user: 'operator', text: 'Back soon'}});
await cat.shows('#messages span', [...lobby, 'Back soon']);
await cat.shows('#note', ['Still sending: Said while the backend hangs']);
await allShow([ann, bob], '#messages span', lobby);
await passed('the backend hangs', ann);
process.kill(backend, 'SIGCONT');
await allShow(users, '#status', ['Connected']);
await cat.shows('#note', ['']);
await bob.say('All there?'); // whatever came twice would stand before this
lobby.push('Back soon', 'Said while the backend hangs', 'All there?');
await allShow(users, '#messages span', lobby);
await allShow(users, '#users li', names(users));
await allShow([ann, ...users.slice(2)], '#inbox li', []);
await bob.shows('#inbox b', ['ann in /rooms/lobby', 'ann in /rooms/staff']);
await passed('all are back', bob);

await checkOrigins(ann.page.context(), origin, cometd, async () => (await sessionsOf(ann)).map((session) => session.id));
await ann.page.setViewportSize({width: 390, height: 700});
await passed('another origin gets nothing', ann);

const otherTab = await cat.page.context().newPage();
await otherTab.goto(origin);
await otherTab.click('nav button');
await cat.page.waitForSelector('#login');
await passed('a logout ends all tabs', cat);

assert.deepEqual(
    users.flatMap((user) => user.errors),
    [],
);
await browser.close();
