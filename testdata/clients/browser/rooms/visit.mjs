// @ts-check
// Several users visit examples/rooms, while a comet is killed and the backend hangs. Prints each step that has passed.
//
//   node visit.mjs WHAT-RUN.PY-PRINTED API-TOKEN [FOLDER FOR SCREENSHOTS]
import assert from 'node:assert/strict';
import {launch} from '../chromium.mjs';
import {api, cometd, find, origin, passed, printed} from './example.mjs';
import {checkOrigins} from './origins.mjs';
import {User, until} from './user.mjs';

/** @param {User} user @returns {Promise<{id: string, comet: string, transport: string}[]>} */
const sessionsOf = async (user) => (await api('GET', `users/${user.name}`)).sessions;

/** @param {User[]} users @param {string} selector @param {string[]} want */
const allShow = (users, selector, want) => Promise.all(users.map((user) => user.shows(selector, want)));
const names = (/** @type {User[]} */ users) => users.map((user) => user.name).sort();

const browser = await launch();
const users = await Promise.all(
    ['ann', 'bob', 'cat', 'dan', 'eve'].map((name, i) => User.logIn(browser, origin, name, i % 2 ? 'long-polling' : 'websocket')),
);
const [ann, bob, cat] = users;
/** All that is said in the lobby, in order. */
const lobby = ['Hello <img src=x onerror="alert(1)"> & <b>all</b>'];

await allShow(users, '#users span', names(users));
await ann.say(lobby[0]);
await allShow(users, '#messages span', lobby);
await allShow(users, '#messages b', ['ann']);
await passed('a message with its sender', bob);

// The garden has a past, of which only the end is shown at first.
const garden = Array.from({length: 45}, (_, i) => `Seed ${i + 1}`);
await api(
    'POST',
    'publish',
    garden.map((data) => ({channel: '/rooms/garden', data})),
);
const [member, other, stranger] = await Promise.all(
    [ann, bob, cat].map(async (user) => {
        const tab = new User(user.name, await user.page.context().newPage());
        tab.page.on('pageerror', (error) => user.errors.push(String(error)));
        await tab.page.goto(`${origin}/#/rooms/garden`);
        await tab.shows('#messages span', garden.slice(-20));
        tab.page.on('load', () => user.errors.push('the page was loaded again'));
        return tab;
    }),
);
for (const shown of [40, 45]) {
    await member.page.click('#earlier');
    await member.shows('#messages span', garden.slice(-shown));
}
await member.shows('#earlier:visible', []);
await passed('scrolled back to the start', member);

await until(async () => {
    await stranger.say('More!');
    assert.match((await stranger.page.textContent('#outbox')) ?? '', /Not so fast/);
});
await passed('too many messages', stranger);

// Two members and somebody else go on to the room of the staff.
const tabs = [member, other, stranger];
await Promise.all(tabs.map((tab) => tab.page.click('nav a[href$=staff]')));
await stranger.shows('#note', ['Members only.']);
await allShow([member, other], '#users span', ['ann', 'bob']);
await stranger.page.evaluate(() => document.getElementById('say')?.removeAttribute('hidden'));
await stranger.say('Let me in');
await stranger.shows('#outbox small', ['Only members can write here.']);
await member.say('Not for cat');
await allShow([member, other], '#messages span', ['Not for cat']);
await stranger.shows('#messages li, #users li', []);
await passed('members only', member);

await member.page.click('#users button');
await other.shows('#note', ['You have been removed from this room.']);
await member.say('Nor for bob');
await member.shows('#messages span', ['Not for cat', 'Nor for bob']);
await other.shows('#messages span', ['Not for cat']);
await passed('a member is removed', other);
await other.page.click('nav a[href$=lobby]');
await other.shows('#messages span', lobby);
await other.page.click('nav a[href$=staff]');
await other.shows('#note', ['Members only.']);
await Promise.all(tabs.map((tab) => tab.page.close()));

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
            assert.ok(printed.includes(`comet ${await user.comet()} at ${new URL(inLobby[0].comet).host}\n`));
            return inLobby[0].comet;
        }),
    ),
);
const victim = homes.find((home, i) => homes.indexOf(home) !== i) ?? assert.fail('no comet has two users');
const isAtVictim = (/** @type {User} */ user) => homes[users.indexOf(user)] === victim;
const speakers = users.filter((user) => user !== cat); // cat has used up her limit on messages
const mover = speakers.find(isAtVictim) ?? assert.fail('nobody at the comet can speak');
const bystander = speakers.find((user) => !isAtVictim(user)) ?? mover;
const sleeper = users.find((user) => isAtVictim(user) && user !== mover) ?? assert.fail('nobody at the comet can sleep');
const awake = users.filter((user) => user !== sleeper);
const guest = await User.logIn(browser, origin, 'fay', 'websocket');
await guest.shows('#messages span', lobby); // from before she came
await allShow(users, '#users span', names([...users, guest]));
for (const user of users) user.lists = [];

const wake = await sleeper.sleep();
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

await allShow(awake, '#users span', names(awake));
for (const user of awake) {
    const short = user.lists.find((list) => !names(awake).every((name) => list.includes(name)));
    assert.equal(short, undefined, `${user.name} has seen somebody leave who was there: ${short}`);
    assert.ok(user.lists.length > 0);
}
await passed('only the sleeper and the closed tab have left', mover);
await wake();
await allShow(users, '#users span', names(users));
await allShow(users, '#messages span', lobby);
await passed('the sleeper has caught up', sleeper);

// While the backend hangs, two users lose their sessions. The others go on talking.
const backend = Number(find('kill -STOP (\\d+)'));
process.kill(backend, 'SIGSTOP');
await Promise.all([ann, bob].map((user) => api('DELETE', `users/${user.name}?reconnect=true`)));
await allShow([ann, bob], '#status', ['Connecting…']);
await ann.say('Said without a connection');
await cat.say('Said while the backend hangs');
await cat.shows('#messages span', [...lobby, 'Said while the backend hangs']);
await allShow([ann, bob], '#messages span', lobby);
await passed('the backend hangs', ann);
process.kill(backend, 'SIGCONT');
lobby.push('Said while the backend hangs', 'Said without a connection');
await bob.shows('#messages span', lobby);
await bob.say('All there?'); // whatever came twice would stand before this
lobby.push('All there?');
await allShow(users, '#messages span', lobby);
await allShow(users, '#users span', names(users));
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
