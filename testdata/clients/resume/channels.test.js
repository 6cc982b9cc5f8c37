// @ts-check
'use strict';

// Tests what the callbacks of connect's client get. e2e/resume runs it.

const assert = require('node:assert/strict');
const {test} = require('node:test');
const {settle} = require('./clock.js');
const {follow, open, overBoth} = require('./network.js');

overBoth('the last messages lead into live ones, and a new session continues them', async (options) => {
    const {comet, watch} = await open(options);
    const room = watch('/durable', {last: 2});
    await settle();
    await comet.append();
    await comet.expire();
    await comet.append(2);
    await settle(1000);
    assert.deepEqual([room.got, room.subscribed], [[99, 100, 101, 102, 103], 2]);
});

overBoth('each callback begins where it has asked, in whichever order they come', async (options) => {
    const starts = [{}, {last: 2}, {after: 96}];
    const want = [[101], [99, 100, 101], [97, 98, 99, 100, 101]];
    for (const order of ['012', '021', '102', '120', '201', '210']) {
        for (const apart of [false, true]) {
            const {comet, watch} = await open(options);
            const all = [];
            for (const i of [...order].map(Number)) {
                all[i] = watch('/durable', starts[i]);
                await (apart && settle());
            }
            await settle();
            await comet.append();
            assert.deepEqual(
                all.map(({got, subscribed}) => [got, subscribed]),
                want.map((got) => [got, 1]),
                `${order} ${apart}`,
            );
        }
    }
});

overBoth('an unsubscribe that is undone at once costs nothing, and one that stays is sent', async (options) => {
    const {comet, watch} = await open(options);
    watch('/durable', {last: 1}).stop();
    const first = watch('/durable', {last: 1});
    await settle();
    first.stop();
    first.stop();
    const second = watch('/durable');
    await comet.append();
    assert.deepEqual([first.got, second.got, comet.on('/meta/subscribe').length], [[100], [101], 1]);
    second.stop();
    await settle();
    assert.deepEqual([comet.on('/meta/unsubscribe').length, comet.cursors.size], [1, 0]);
});

test('a room that is entered again has its last messages again, also without a connection', async () => {
    const {comet, watch} = await open();
    const first = watch('/durable', {last: 2});
    await settle();
    await comet.setNetwork('refuses');
    first.stop();
    await settle(100);
    const second = watch('/durable', {last: 2});
    await comet.setNetwork('up');
    await settle(2000);
    assert.deepEqual(second.got, [99, 100]);
});

overBoth('a lost subscribe and a lost unsubscribe are repeated', async (options) => {
    const {comet, watch} = await open(options);
    const lost = () => ({successful: false, error: '502::comet_lost'});
    const old = watch('/durable');
    await settle();
    comet.replies = {'/meta/subscribe': lost, '/meta/unsubscribe': lost};
    old.stop();
    const room = watch('/plain');
    await settle();
    comet.replies = {};
    await settle(3000);
    assert.deepEqual([room.subscribed, room.errors, comet.cursors.size], [1, [], 0]);
});

overBoth('a refusal and a removal end the callbacks with their cause, and a later subscribe is asked anew', async (options) => {
    const {comet, watch} = await open(options);
    comet.replies['/meta/subscribe'] = () => ({successful: false, error: '403:denied_by_not_granting:subscribe_denied'});
    const refused = watch('/plain');
    await settle();
    comet.replies = {};
    const removed = watch('/plain');
    await settle();
    const notice = {
        channel: '/meta/unsubscribe',
        subscription: '/plain',
        successful: false,
        error: '403:removed:subscribe_denied',
    };
    await comet.push({channel: '/plain', data: 1}, notice, {channel: '/plain', data: 2});
    await comet.expire();
    await settle(1000);
    assert.deepEqual([refused.errors[0].reason, refused.got, refused.subscribed], ['denied_by_not_granting', [], 0]);
    assert.deepEqual([removed.errors[0].reason, removed.got, comet.on('/meta/subscribe').length], ['removed', [1], 2]);
});

test('a callback that throws harms no other, and each has the sender', async (t) => {
    const logged = t.mock.method(console, 'error', () => {});
    const {client, comet} = await open();
    /** @type {object[]} */
    const got = [];
    client.subscribe('/a/b', () => assert.fail());
    client.subscribe('/a/*', (message) => got.push(message));
    client.listen('/**', (message) => got.push(message));
    await settle();
    await comet.push({channel: '/a/b', data: 1, ext: {'halley.user': 'ann'}}, {channel: '/notice', data: 2});
    const first = {channel: '/a/b', data: 1, user: 'ann'};
    assert.deepEqual([got, logged.mock.callCount()], [[first, first, {channel: '/notice', data: 2}], 1]);
});

test('presence is a list, which a second subscriber gets at once', async () => {
    const {client, comet} = await open();
    /** @type {string[][]} */
    const [a, b] = [[], []];
    /** @param {object[]} all */
    const tell = (...all) => comet.push(...all.map((data) => ({channel: '/presence/room', data})));
    client.presence('/room', ({users, count}) => a.push(`${users} ${count}`));
    await settle();
    await tell(
        {joined: ['early'], left: [], count: 1},
        {users: ['cy', 'bob'], count: 2},
        {joined: ['ann'], left: ['cy'], count: 2},
    );
    client.presence('/room', ({users, count}) => b.push(`${users} ${count}`));
    await settle();
    await tell({count: 201});
    assert.deepEqual([a, b], [['bob,cy 2', 'ann,bob 2', ' 201'], a.slice(1)]);
});

test('presence asks for a list in each session, and is refused where none is kept', async () => {
    const {client, comet, watch} = await open();
    /** @type {string[]} */
    const reasons = [];
    client.presence('/room', () => {}, {onError: ({reason}) => reasons.push(reason)});
    const plain = watch('/plain');
    await settle();
    comet.replies['/meta/subscribe'] = ({ext}) =>
        ext?.['halley.presence'] ? {successful: false, error: '400::no_presence'} : undefined;
    await comet.expire();
    await settle(1000);
    assert.deepEqual([reasons, plain.errors, plain.subscribed], [['no_presence'], [], 2]);
});

test('presence can be ended at a server that tells no facts', async () => {
    const {client, comet} = await open({}, (c) => Object.assign(c, {facts: undefined}));
    const stop = client.presence('/room', () => {});
    await settle();
    stop();
    await settle();
    assert.equal(comet.on('/meta/unsubscribe')[0].subscription, '/presence/room');
});

test('history follows its subscribe, and goes on through empty pages', async () => {
    const {client, comet, watch} = await open();
    const message = {channel: '/durable', data: 7, position: 7, user: 'ann'};
    comet.replies['/meta/history'] = ({ext}) => ({
        ext: {'halley.history': ext['halley.history'].before ? {messages: [message], before: 7} : {messages: [], before: 50}},
    });
    watch('/durable');
    const outcome = follow(client.history('/durable'));
    await settle();
    assert.deepEqual(outcome.value, {messages: [message], before: 7});
    assert.ok(comet.got.indexOf(comet.on('/meta/subscribe')[0]) < comet.got.indexOf(comet.on('/meta/history')[0]));
});
