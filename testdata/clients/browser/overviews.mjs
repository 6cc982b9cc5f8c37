// Checks what the admin dashboard makes of overviews that a real balancer would give only briefly, or with much effort.
// operate.mjs calls this.
import assert from 'node:assert/strict';

const markup = '<img src=x>';
const paused = {polls: 0, tunnels: 0, paused: `No other server lets users in. ${markup}`};

// Each case has the servers, and the severity and text that the header must show.
const cases = [
    [[{}], 'ok', '1 server healthy'],
    [[{}, {state: 'draining'}], 'ok', '1 of 2 servers draining'],
    [[{name: 'a'}, {name: 'a', state: 'down', drains: ['superseded']}], 'ok', '1 server healthy'],
    [[{}, {state: 'suspect'}, {state: 'suspect'}], 'warning', '2 of 3 servers suspect'],
    [[{}, {store: 'down'}], 'warning', '1 of 2 servers with a store problem'],
    [[{state: 'draining'}, {state: 'suspect'}, {state: 'down'}], 'error', '1 of 3 servers down, 1 suspect, 1 draining'],
    [[{state: 'down'}], 'error', '1 of 1 server down'],
    [[{state: 'draining'}], 'error', '1 of 1 server draining; no server accepts new users'],
    [[], 'error', 'No servers'],
    [[{}, {state: 'draining', drain: paused}], 'warning', '1 of 2 servers with a paused drain'],
];

// expectSummary waits until the header shows a text, and then checks the severity and the title.
export async function expectSummary(page, severity, text) {
    const summary = page.locator('#summary');
    try {
        await summary.and(page.getByText(text, {exact: true})).waitFor();
    } catch (cause) {
        throw new Error(`the header reads "${await summary.textContent()}", want "${text}"`, {cause});
    }
    assert.equal(await summary.getAttribute('data-severity'), severity);
    assert.equal(await page.title(), severity === 'ok' ? 'Halley balancer' : `${text} – Halley balancer`);
}

function overviewOf(servers) {
    const now = new Date().toISOString();
    const usual = {state: 'healthy', since: now, gossips: true, load: 0, held: 0, tunnels: 0};
    return {
        now,
        version: 'test',
        interval: 5,
        history: [],
        comets: servers.map((server, i) => ({name: `server-${i}`, url: `http://127.0.0.1:${i + 1}`, ...usual, ...server})),
        events: [{time: now, level: 'warn', summary: `${markup} is down.`, details: markup}],
    };
}

// brokenWords runs in the page, and returns the words in the table of servers that lie on more than one line.
function brokenWords() {
    const broken = [];
    const texts = document.createTreeWalker(document.querySelector('#comets'), NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
        for (const {0: word, index} of texts.currentNode.textContent.matchAll(/\w+/g)) {
            const range = new Range();
            range.setStart(texts.currentNode, index);
            range.setEnd(texts.currentNode, index + word.length);
            if (range.getClientRects().length > 1) broken.push(word);
        }
    }
    return broken;
}

export async function checkOverviews(browser, base) {
    const page = await browser.newPage();
    page.setDefaultTimeout(20_000);
    await page.clock.install();
    let overview = overviewOf([]);
    await page.route('**/overview', (route) => (overview ? route.fulfill({json: overview}) : route.abort()));
    await page.route('**/log-level', (route) => route.fulfill({json: {level: 'info'}}));
    await page.goto(base);
    await expectSummary(page, 'error', 'No servers');

    const refreshWith = async (next) => {
        overview = next;
        await page.clock.fastForward(2000);
    };
    for (const [servers, severity, text] of cases) {
        await refreshWith(overviewOf(servers));
        await expectSummary(page, severity, text);
    }
    assert.equal(await page.textContent('td.paused'), `drain paused${paused.paused}`);
    assert.equal(await page.textContent('#events li span'), `Warning: ${markup} is down. ${markup}`);

    const urls = ['http://127.0.0.1:8081/cometd', 'https://comet1.messaging.production.svc.cluster.local:8443/application/cometd'];
    await refreshWith(overviewOf(urls.map((url) => ({url, state: 'down', checkError: `${url} does not respond. `.repeat(5)}))));
    await expectSummary(page, 'error', '2 of 2 servers down');
    for (const width of [390, 1280]) {
        await page.setViewportSize({width, height: 900});
        assert.deepEqual(await page.evaluate(brokenWords), [], `words are broken at a width of ${width}`);
    }

    await refreshWith(null);
    await expectSummary(page, 'error', 'Balancer not responding');
    assert.match(await page.textContent('#fresh'), /The data below is from \d/);
    await refreshWith(overviewOf([{}]));
    await expectSummary(page, 'ok', '1 server healthy');
    await page.close();
}
