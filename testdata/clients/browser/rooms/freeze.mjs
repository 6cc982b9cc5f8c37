// @ts-check
// Two users write in examples/rooms, while its store or its backend hangs. Prints each step that has passed.
//
//   node freeze.mjs WHAT-RUN.PY-PRINTED API-TOKEN FOLDER-FOR-SCREENSHOTS WAIT-FOR-TIMEOUTS
import assert from 'node:assert/strict';
import {launch} from '../chromium.mjs';
import {api, find, origin, passed} from './example.mjs';
import {User, until} from './user.mjs';

const waitsForTimeouts = process.argv[5] === 'true';
const store = Number(find('kill -STOP (\\d+) +# the store'));
const backend = Number(find('kill -STOP (\\d+) +# the backend'));
const LOADING = 'Loading messages…';
const COMPLETE = 'There are no earlier messages.';
const UNCONFIRMED = 'Not confirmed yet.';

/** @param {number} pid @param {() => Promise<void>} act */
async function whileFrozen(pid, act) {
    process.kill(pid, 'SIGSTOP');
    try {
        await act();
    } finally {
        process.kill(pid, 'SIGCONT');
    }
}

/** @param {string} room @returns {Promise<{id: string, text: string}[]>} */
async function stored(room) {
    // After a freeze, each comet reconnects to the store in its own time, and the API may use another comet than the page.
    const {messages} = await until(() => api('GET', `history?channel=/rooms/${room}`));
    return messages.map((/** @type {{data: unknown}} */ message) => message.data);
}

/** Sees that the store and the page have exactly these lines, and that none is left to send. @param {User} user @param {string} room @param {string[]} want */
async function isPostedOnce(user, room, want) {
    await user.shows('#outbox li', []);
    await user.say('The end'); // Whatever came twice would stand before this.
    await user.shows('#outbox li', []);
    const texts = (await stored(room)).map(({text}) => text);
    assert.deepEqual(texts.map((text) => text.replace(/^rolls a [1-6]$/, '/roll')).sort(), [...want, 'The end'].sort());
    await user.shows('#messages span', texts);
}

/** Presses each Retry at once, since a line that appears takes its button away. @param {User} user */
const retryAll = (user) =>
    user.page.getByRole('button', {name: 'Retry'}).evaluateAll((all) => {
        for (const button of all) /** @type {HTMLElement} */ (button).click();
    });

/** @param {User} user */
const retryUntilSent = (user) =>
    until(async () => {
        await retryAll(user);
        assert.equal(await user.page.locator('#outbox li').count(), 0);
    });

/** @param {User} user @param {string} room */
async function enterEmpty(user, room) {
    await user.page.goto(`${origin}/#/rooms/${room}`);
    await user.shows('#room, #history', [`# ${room}`, COMPLETE]);
}

/** Returns the distances of the view from both ends of the list, once the page is drawn. @param {User} user */
const viewOf = (user) =>
    user.page.locator('#log').evaluate(async (log) => {
        await new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)));
        return {above: Math.round(log.scrollTop), below: Math.round(log.scrollHeight - log.clientHeight - log.scrollTop)};
    });

const seeds = Array.from({length: 45}, (_, i) => `Seed ${i + 1}`);
await api(
    'POST',
    'publish',
    seeds.map((data) => ({channel: '/rooms/garden', data})),
);
const browser = await launch();
const [ann, bob] = await Promise.all([
    User.logIn(browser, `${origin}/#/rooms/garden`, 'ann', 'websocket'),
    User.logIn(browser, `${origin}/#/rooms/garden`, 'bob', 'long-polling'),
]);
await ann.page.setViewportSize({width: 390, height: 700});
await ann.shows('#room', ['# garden']);
await ann.shows('#messages span', seeds.slice(-20));
assert.equal((await viewOf(ann)).below, 0);
await passed('the login opens the room of the address', ann);

await ann.page.click('#earlier');
await ann.shows('#messages span', seeds.slice(-40));
await ann.page.locator('#log').evaluate((log) => log.scrollTo(0, 0));
await bob.say('   ');
await bob.say('Hello');
await ann.shows('#messages span', [...seeds.slice(-40), 'Hello']);
await bob.shows('#messages span', [...seeds.slice(-20), 'Hello']);
assert.equal((await viewOf(ann)).above, 0);
assert.equal((await viewOf(bob)).below, 0);
await passed('spaces are not sent, and the view of a reader stays', ann);

await enterEmpty(ann, 'reload');
await ann.say('Before');
await ann.shows('#messages span', ['Before']);
await whileFrozen(store, async () => {
    const lines = ['On its way', '/roll'];
    for (const line of lines) await ann.say(line);
    await ann.shows('#outbox small', ['Sending…', 'Sending…']);
    await ann.page.reload();
    await ann.comet();
    await ann.shows('#outbox span', lines);
    await ann.shows('#outbox small', [UNCONFIRMED, UNCONFIRMED]);
    assert.match((await ann.page.textContent('#history')) ?? '', /^(Loading messages|The history is unavailable)/);
    await passed('a reload keeps the lines, and the room is loading', ann);
    await retryAll(ann);
});
await ann.shows('#history', [COMPLETE]);
await retryUntilSent(ann);
// A retry at the moment at which the store continues may overtake its first attempt, so only the page is sure to have one copy.
await until(async () => {
    const texts = await ann.page.locator('#messages span').allTextContents();
    assert.match(texts.sort().join(), /^Before,On its way,rolls a [1-6]$/);
});
const [copy] = await stored('reload');
await api('POST', 'publish', [
    {channel: '/rooms/reload', data: copy, sender: 'ann'},
    {channel: '/rooms/reload', data: {id: copy.id, text: 'The same id'}, sender: 'bob'},
]);
await ann.shows('#messages span:text-matches("Before|The same id")', ['Before', 'The same id']);
await passed('a line is shown once', ann);

// The line arrives, but the page is elsewhere and gets no reply. When it returns, the line is too old to be shown.
await enterEmpty(bob, 'busy');
await bob.page.route('**/cometd**', async (route) => {
    const isLine = route.request().postData()?.includes('Buried');
    if (!isLine) return route.continue();
    await route.fetch();
    await route.abort();
});
await whileFrozen(store, async () => {
    await bob.say('Buried');
    await bob.page.click('nav a[href$=garden]');
    await bob.shows('#room', ['# garden']);
});
await until(async () => assert.equal((await stored('busy')).length, 1));
await api(
    'POST',
    'publish',
    seeds.map((data) => ({channel: '/rooms/busy', data})),
);
await bob.page.unrouteAll();
await bob.page.goto('about:blank'); // A new page has no subscription that could still bring the line.
await bob.page.goto(`${origin}/#/rooms/busy`);
await bob.shows('#messages span', seeds.slice(-20));
await bob.page.getByRole('button', {name: 'Retry'}).click();
await bob.shows('#outbox li', []);
assert.equal((await stored('busy')).length, 1 + seeds.length);
await passed('a retry finds its line in the history', bob);

await enterEmpty(bob, 'offline');
await bob.page.route('**/cometd**', (route) => {
    const isLine = /Never sent|Not wanted|service\/roll/.test(route.request().postData() ?? '');
    return isLine ? route.abort() : route.continue();
});
for (const line of ['Never sent', '/roll', 'Not wanted']) await bob.say(line);
await bob.shows('#outbox small', [UNCONFIRMED, UNCONFIRMED, UNCONFIRMED]);
await bob.page.unrouteAll();
await bob.page.reload();
await bob.shows('#history, #outbox small', [COMPLETE, UNCONFIRMED, UNCONFIRMED, UNCONFIRMED]);
await bob.page.getByRole('button', {name: 'Dismiss'}).last().click();
await retryAll(bob);
await isPostedOnce(bob, 'offline', ['Never sent', '/roll']);
await passed('a retry posts the lines that were never sent', bob);

await whileFrozen(backend, async () => {
    await ann.page.click('nav a[href$=staff]');
    await ann.shows('#room, #history, #count', ['# staff', LOADING, '']);
    await passed('the staff room is loading', ann);
});
await ann.shows('#history', [COMPLETE]);

if (waitsForTimeouts) {
    const cat = await User.logIn(browser, origin, 'cat', 'websocket');
    await enterEmpty(cat, 'timeout');
    await whileFrozen(store, async () => {
        await cat.say('Late');
        await cat.shows('#outbox small', [UNCONFIRMED]);
        await passed('the store has timed out', cat);
    });
    await cat.shows('#messages span', ['Late']);
    assert.equal(await cat.page.inputValue('#text'), '');
    await isPostedOnce(cat, 'timeout', ['Late']);
    await passed('the note goes when the line appears', cat);

    await enterEmpty(cat, 'outage');
    const lines = ['One', 'Two', 'Three', '/roll'];
    await whileFrozen(store, async () => {
        await ann.page.goto(`${origin}/#/rooms/garden`);
        await ann.shows('#history', ['The history is unavailable. Still trying…']);
        await passed('the history is unavailable', ann);
        for (const line of lines) await cat.say(line);
        const unconfirmed = lines.map(() => UNCONFIRMED);
        await cat.shows('#outbox small', unconfirmed);
        await retryAll(cat);
        await cat.shows('#outbox small', unconfirmed);
        await cat.shows('#outbox span', lines);
        await passed('each unsent line is kept', cat);
    });
    await ann.shows('#messages span', [...seeds.slice(-19), 'Hello']);
    await retryUntilSent(cat);
    await isPostedOnce(cat, 'outage', lines);
    await passed('after the outage, each line is posted once', cat);
    assert.deepEqual(cat.errors, []);
}

assert.deepEqual([...ann.errors, ...bob.errors], []);
await browser.close();
