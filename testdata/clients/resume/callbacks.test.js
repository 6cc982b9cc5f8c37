// @ts-check
'use strict';

// Tests the promise to each callback, against a model of a comet. e2e/resume runs it.

const assert = require('node:assert/strict');
const {settle} = require('./clock.js');
const {covers, start} = require('./model.js');
const {EXT, all, cometds, connected, each, mark, newStorage} = require('./page.js');

each(all, 'a subscribe that fails for a while is repeated', async (project) => {
    for (const [refusal, seconds, gaps] of /** @type {const} */ ([
        ['502::comet_lost', 100, []],
        ['403:denied_by_limit:create_denied', 2, []],
        ['403:denied_by_limit:create_denied', 100, ['/a refused']],
    ])) {
        const {page, comet, component} = await start(project);
        const a = component('/a');
        await comet.run();
        comet.expire();
        comet.refusal = refusal;
        comet.publish('/a');
        await comet.run();
        a.renew();
        await comet.run(seconds);
        comet.refusal = '';
        await comet.run(30);
        assert.deepEqual([a.got, page.got, a.replies], [[11], gaps, project === 'faye' ? [true] : [true, true]]);
    }
});

each(['faye'], 'a gap in the reply to an earlier subscribe is not told again on the next page', async (project) => {
    const storage = newStorage();
    const first = await connected(project, {storage});
    await first.follow('/a', 10);
    await settle();
    const second = await connected(project, {storage});
    second.unsubscribe(second.subscribe('/a'));
    second.subscribe('/a');
    await settle();
    await second.answer('subscribe', {ext: mark('/a', 20, {gap: 'expired', after: 10, serial: 1})});
    await settle();
    assert.deepEqual(second.got, ['/a expired']);
    const third = await connected(project, {storage});
    third.subscribe('/a');
    assert.deepEqual(await third.answer('subscribe'), {'/a': {position: 20}});
});

each(all, 'a refusal is told, and not repeated', async (project) => {
    const {page, comet, component} = await start(project);
    const a = component('/a');
    await comet.run();
    comet.expire();
    comet.refusal = '403:denied:subscribe_denied';
    await comet.run();
    a.renew();
    const b = component('/b');
    await comet.run();
    await settle(100_000);
    assert.deepEqual([page.got, a.replies], project === 'faye' ? [['/a refused'], [true]] : [[], [true, false]]);
    assert.deepEqual([b.replies, page.sent], [[false], []]);
});

each(['faye'], 'a postponed subscribe succeeds in the next session, and does not look like one of Faye', async (project) => {
    const {page, comet, component} = await start(project);
    comet.refusal = '403:backend_unavailable:subscribe_denied';
    const a = component('/a');
    await settle();
    assert.equal(Object.keys(page.sent[0])[0], 'id');
    await comet.run(5);
    assert.deepEqual(a.replies, []);
    comet.refusal = '';
    comet.expire();
    await comet.run();
    assert.deepEqual(a.replies, [true]);
});

each(cometds, 'a failure from the last session leaves the new callback alone', async (project) => {
    const {page, comet, component} = await start(project);
    const a = component('/a');
    const lost = await page.take('subscribe');
    comet.expire();
    await comet.run();
    a.renew();
    page.fail(lost);
    await comet.run();
    comet.publish('/a');
    await comet.run();
    assert.deepEqual([a.got, a.replies], [[11], [false, true]]);
});

each(cometds, 'callbacks that return one by one each catch up, and a listener hears it once', async (project) => {
    const {page, comet, component} = await start(project);
    page.client.addListener('/**', (/** @type {any} */ message) => message.data && page.got.push(message.data));
    const parts = ['/a/*', '/a/b', '/a/b'].map((name) => component(name));
    await comet.run();
    comet.expire();
    await comet.run();
    for (const part of parts) {
        comet.publish('/a/b');
        part.renew();
        await comet.run();
    }
    for (const {got} of [page, ...parts]) {
        assert.deepEqual(got, [11, 12, 13]);
    }
});

each(cometds, 'positions do not swell a batch beyond what the comet takes', async (project) => {
    for (const limit of [65536, 8192]) {
        const {page, comet, component} = await start(project);
        const parts = Array.from({length: 500}, (_, i) => component(`/orders/${1e9 + i}`));
        await comet.run();
        comet.expire();
        comet.publish(...parts.map(({name}) => name));
        await comet.run();
        page.client.batch(() => parts.map((part) => part.renew()));
        for (let i = 0; i < 60; i++) {
            const batch = page.sent.splice(0);
            const fits = JSON.stringify(batch).length < limit;
            assert.ok(fits || limit < 65536);
            for (const request of batch) {
                fits ? comet.serve(request) : page.fail(request, {httpCode: 413});
            }
            comet.feed();
            comet.deliver();
            await settle(1000);
        }
        assert.ok(parts.every(({got, replies}) => got.length === 1 && replies.length === 2));
    }
});

each(all, 'an unsubscribe without a connection keeps the position for a minute of the next', async (project) => {
    const {comet, component} = await start(project);
    const [a, b] = [component('/a'), component('/b')];
    await comet.run();
    a.unmount(); // before the client knows
    comet.expire();
    comet.deliver();
    b.unmount();
    comet.publish('/a', '/b');
    await settle(3600_000);
    for (const part of [a, b]) {
        await comet.run(40);
        comet.answerConnect();
        await comet.run();
        part.mount();
    }
    await comet.run();
    assert.deepEqual([a.got, b.got], [[11], []]);
});

each(cometds, "a page's position is honoured once, and touches no other callback", async (project) => {
    const {page, comet, component} = await start(project);
    const first = component('/a');
    await comet.run();
    comet.publish('/a', '/a');
    await comet.run();
    const starts = [{position: 11}, {position: 1}, {position: 99}, {seconds: 60}, {position: 'x'}];
    const parts = [first, ...starts.map((from) => component('/a', from))];
    await comet.run();
    comet.expire();
    comet.publish('/a');
    await comet.run();
    parts.map((part) => part.renew());
    await comet.run();
    assert.deepEqual(
        parts.map(({got}) => got),
        [[11, 12, 13], [12, 13], [13], [13], [11, 12, 13], [13]],
    );
    assert.deepEqual(page.got, ['/a expired', '/a unknown', '/a expired']);
});

each(['faye'], "an extension's position is honoured once", async (project) => {
    const {page, comet, component} = await start(project);
    /** @param {object} message @param {Function} next */
    const outgoing = (message, next) => next({...message, ext: {[EXT]: {'/a': {position: 11}}}});
    page.client._extensions.unshift({outgoing});
    comet.publish('/a', '/a');
    const a = component('/a');
    await comet.run();
    comet.expire();
    comet.publish('/a');
    await comet.run();
    assert.deepEqual(a.got, [12, 13]);
});

each(all, 'saved entries without "ahead" are continued, also under StrictMode', async (project) => {
    const storage = newStorage();
    storage.setItem(
        EXT,
        `[["/a/c",{"start":12,"position":13,"known":true,"past":true}],
        ["/a/*",{"start":8,"position":10,"known":true}],["/a/b",{"start":8,"position":12,"known":true}]]`,
    );
    const {comet, component} = await start(project, {storage});
    comet.publish('/a/c', '/a/b', '/a/c', '/a/b');
    const [pattern, b] = [component('/a/*'), component('/a/b')];
    b.unmount();
    b.mount();
    await comet.run();
    assert.deepEqual([pattern.got, b.got], [[11, 14], [14]]);
});

each(all, 'what a saved entry has had ahead of its position does not come again, on any later page', async (project) => {
    const storage = newStorage();
    storage.setItem(EXT, '[["/a/*",{"start":10,"position":10,"known":true,"ahead":[{"name":"/a/b","start":11,"position":12}]}]]');
    const first = await connected(project, {storage});
    await first.follow('/other', 10); // This makes the page save all entries again.
    await settle();
    const {comet, component} = await start(project, {storage});
    comet.publish('/a/c', '/a/b', '/a/b');
    const pattern = component('/a/*');
    await comet.run();
    assert.deepEqual(pattern.got, [11, 13]);
});

each(all, 'each callback gets the log, whatever happens in whichever order', async (project, t) => {
    let state = 0;
    const random = () => {
        state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
        return state / 2 ** 32;
    };
    const below = (/** @type {number} */ n) => Math.floor(random() * n);
    t.mock.method(Math, 'random', random);
    for (let seed = 1; seed <= Number(process.env.SEEDS ?? 20); seed++) {
        state = seed * 5 + all.indexOf(project);
        const {page, comet, component} = await start(project);
        const parts = ['/a/b', '/a/b', '/a/c', '/a/*', '/a/**'].map((name) => component(name));
        await comet.run();
        /** @type {typeof parts} Those that CometD has dropped. */
        let away = [];
        page.client.registerExtension?.('test', {
            outgoing(/** @type {any} */ message) {
                away = message.channel === '/meta/handshake' ? [...parts] : away;
            },
        });
        const serve = () => page.sent.splice(below(4) ? 0 : below(page.sent.length), 1).map((request) => comet.serve(request));
        const steps = [
            ...Array(4)
                .fill([serve, () => comet.deliver(below(6)), () => settle(below(100))])
                .flat(),
            ...Array(2)
                .fill([() => comet.publish(`/a/${'bcd'[below(3)]}`), () => comet.feed(below(5))])
                .flat(),
            () => comet.deliver(below(4), Math.max(0, comet.session - 1)), // an old socket
            () => (below(2) ? comet.expire() : comet.answerConnect()),
            () => away.splice(below(away.length), 1)[0]?.mount(),
            () => {
                const part = parts[below(parts.length)];
                if (!away.includes(part)) {
                    part.unmount();
                    part.mount();
                }
            },
            () => {
                const i = page.sent.findIndex((request) => request.subscription);
                for (const request of i < 0 ? [] : page.sent.splice(i, 1)) {
                    project === 'faye' ? comet.reply(request, {successful: false, error: '502::comet_lost'}) : page.fail(request);
                }
            },
        ];
        for (let i = 0; i < 500; i++) {
            await steps[below(steps.length)]();
        }
        await comet.run();
        away.map((part) => part.mount());
        comet.publish('/a/b', '/a/c');
        await comet.run(31);
        for (const {name, got} of parts) {
            const want = comet.log.flatMap((channel, position) => (covers(name, channel) ? [position] : []));
            assert.deepEqual({seed, name, got, gaps: page.got}, {seed, name, got: want, gaps: []});
        }
    }
});
