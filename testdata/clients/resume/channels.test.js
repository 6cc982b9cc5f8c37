// @ts-check
'use strict';

// Tests what the callbacks of connect's client get. e2e/resume runs it.

const assert = require('node:assert/strict');
const {settle} = require('./clock.js');
const {follow, open, overBoth, withBoth} = require('./network.js');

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

overBoth('after 0 begins with the oldest stored message, but only in the first session', async (options) => {
    const {comet, watch} = await open(options);
    const inbox = watch('/durable', {after: 0, last: 1});
    const live = watch('/durable');
    await settle();
    await comet.expire();
    await comet.append();
    await settle(1000);
    assert.deepEqual([inbox.got, inbox.subscribed, live.got], [[96, 97, 98, 99, 100, 101], 2, [101]]);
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

withBoth('a room that is entered again has its last messages again, also without a connection', async () => {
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

overBoth('what the rules have denied continues in the first session that is granted it', async (options) => {
    const {comet, watch} = await open(options);
    const denial = {successful: false, error: '403:denied_by_not_granting:subscribe_denied'};
    const revoked = watch('/durable');
    await settle();
    await comet.append();
    comet.cursors.clear();
    await comet.push({channel: '/meta/unsubscribe', subscription: '/durable', ...denial});
    comet.replies['/meta/subscribe'] = () => denial;
    const [refused, abandoned] = [watch('/plain'), watch('/other')];
    await settle(1000);
    abandoned.stop();
    await comet.append();
    await settle(1000);
    assert.deepEqual(
        comet.on('/meta/unsubscribe').map(({subscription}) => subscription),
        ['/other'],
    );
    await comet.expire();
    await settle(1000);
    comet.replies = {};
    await comet.expire();
    await settle(1000);
    await comet.push({channel: '/plain', data: 1}, {channel: '/other', data: 2});
    await settle(1000);
    assert.deepEqual([revoked.got, revoked.errors.length, revoked.subscribed], [[101, 102], 1, 2]);
    assert.deepEqual([refused.got, refused.errors.length, refused.subscribed], [[1], 1, 1]);
    assert.deepEqual([abandoned.got, abandoned.subscribed], [[], 0]);
});

withBoth('a callback that throws harms no other, and each has the sender', async (t) => {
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

withBoth('presence is a list, which a second subscriber gets at once', async () => {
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

withBoth('presence asks for a list in each session, and is refused where none is kept', async () => {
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

withBoth('presence can be ended at a server that tells no facts', async () => {
    const {client, comet} = await open({}, (c) => Object.assign(c, {facts: undefined}));
    const stop = client.presence('/room', () => {});
    await settle();
    stop();
    await settle();
    assert.equal(comet.on('/meta/unsubscribe')[0].subscription, '/presence/room');
});

withBoth('history follows its subscribe, and goes on through empty pages', async () => {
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

withBoth('history tells of a gap in a page that it has gone through', async () => {
    const {client, comet} = await open();
    const pages = [{messages: [], before: 50, gap: 'too_large'}, {messages: []}];
    comet.replies['/meta/history'] = () => ({ext: {'halley.history': pages.shift()}});
    const outcome = follow(client.history('/durable'));
    await settle();
    assert.deepEqual(outcome.value, {messages: [], gap: 'too_large'});
});

overBoth('parallel history calls take turns, and do not hold up a publish', async (options) => {
    const {client, comet} = await open(options);
    comet.replies['/meta/history'] = () => null;
    const all = Array.from({length: 8}, (_, n) => follow(client.history(`/rooms/${n}`)));
    if (options.transports[0] === 'websocket') {
        const published = follow(client.publish('/plain', 1));
        await settle();
        assert.deepEqual([comet.on('/meta/history').length, published.value], [2, 'done']);
    }
    await settle();
    await comet.setNetwork('refuses');
    comet.replies['/meta/history'] = ({subscription}) => ({ext: {'halley.history': {messages: [{data: subscription}]}}});
    await comet.setNetwork('up');
    await settle(1000);
    const outcomes = all.map(({value}) => value.messages?.[0].data ?? value);
    assert.deepEqual(outcomes, ['unanswered', 'unanswered', ...[2, 3, 4, 5, 6, 7].map((n) => `/rooms/${n}`)]);
});

withBoth('history calls wait for their turn only so long, and only so many', async () => {
    const {client, comet} = await open();
    comet.replies['/meta/history'] = () => null;
    const all = Array.from({length: 1001}, () => follow(client.history('/durable')));
    await settle();
    assert.deepEqual([all[999].value, all[1000].value], ['open', 'queue_full']);
    await settle(30_000);
    assert.equal(all[999].value, 'queue_full');
});

withBoth('no callback can change the message of another', async () => {
    const {client, comet} = await open();
    /** @type {string[]} */
    const got = [];
    /** @param {any} message */
    function spoil(message) {
        got.push(JSON.stringify(message));
        message.user = 'eve';
        message.data.tags.push('spoiled');
    }
    for (const register of [client.subscribe, client.subscribe, client.listen, client.listen]) {
        register('/a', spoil);
    }
    await settle();
    await comet.push({channel: '/a', data: {tags: []}, ext: {'halley.user': 'ann'}});
    assert.deepEqual(got, Array(4).fill('{"channel":"/a","data":{"tags":[]},"user":"ann"}'));
});

withBoth('no callback can change the list of who is present', async () => {
    const {client, comet} = await open();
    /** @type {string[]} */
    const got = [];
    const takeUsers = () => client.presence('/room', ({users}) => got.push(users.splice(0).join()));
    takeUsers();
    await settle();
    await comet.push({channel: '/presence/room', data: {users: ['ann'], count: 1}});
    takeUsers();
    await settle();
    await comet.push({channel: '/presence/room', data: {joined: ['bob'], count: 2}});
    assert.deepEqual(got, ['ann', 'ann', 'ann,bob', 'ann,bob']);
});

overBoth('presence is refused also after a subscribe to its channel, which goes on', async (options) => {
    const {client, comet, watch} = await open(options);
    comet.replies['/meta/subscribe'] = ({ext}) =>
        ext?.['halley.presence'] ? {successful: false, error: '400::no_presence'} : undefined;
    const plain = watch('/presence/room');
    await settle();
    /** @type {string[]} */
    const told = [];
    client.presence('/room', () => told.push('list'), {
        onError: ({reason}) => told.push(reason),
        onSubscribed: () => told.push('subscribed'),
    });
    await settle();
    await comet.push({channel: '/presence/room', data: 1});
    await comet.expire();
    await settle(1000);
    assert.deepEqual([told, plain.got, plain.errors, plain.subscribed], [['no_presence'], [1], [], 2]);
});

withBoth('a stored message has its time, if the comet vouches for it', async () => {
    const time = '2026-01-02T03:04:05.678Z';
    for (const times of [true, false]) {
        const {client, comet} = await open({}, (comet) => Object.assign(comet.facts ?? {}, {times}));
        /** @type {unknown[]} */
        const got = [];
        for (const channel of ['/durable', '/plain']) {
            client.subscribe(channel, (message) => got.push(message.time));
        }
        await settle();
        const mark = {'/durable': {...comet.cursors.get('/durable'), position: comet.end + 1}};
        await comet.push(
            {channel: '/durable', data: 1, ext: {'halley.resume': mark, 'halley.storedAt': time}},
            {channel: '/plain', data: 2, ext: {'halley.storedAt': time}},
        );
        assert.deepEqual(got, [times ? time : undefined, undefined]);
    }
});
