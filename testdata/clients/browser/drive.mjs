// Drives the demo's page in a real browser, as a person would: by its buttons
// and its text. Prints one line of JSON per step, so that a failure tells how
// far it came; ends with status 1 on the first thing that is not so.
//
//   node drive.mjs BASE-URL websocket|long-polling [FOLDER FOR SCREENSHOTS [restarts|plain]]
//
// restarts says that something starts a comet again that was killed, as compose does.
// plain says that the comets have no durable channels; then only what the page says of that is checked.
import { join } from 'node:path';
import { launch } from './chromium.mjs';

const [base, transport, shots, mode] = process.argv.slice(2);
const restarts = mode === 'restarts';
const patience = 20_000;
const size = { width: 1000, height: 900 };

const browser = await launch();

function step(name, facts = {}) {
  console.log(JSON.stringify({ step: name, ...facts }));
}

function must(condition, what) {
  if (!condition) throw new Error(what);
}

// Tab is one page in a browser context of its own: own cookies, own session.
class Tab {
  static async open(name, url) {
    const context = await browser.newContext({ viewport: size });
    const tab = new Tab();
    tab.name = name;
    tab.page = await context.newPage();
    tab.problems = [];
    tab.foreign = [];
    tab.page.on('pageerror', (error) => tab.problems.push(String(error)));
    const known = new Set(['localhost', '127.0.0.1']);
    tab.page.on('request', (request) => {
      if (!known.has(new URL(request.url()).hostname)) tab.foreign.push(request.url());
    });
    // What the page says of the numbers that it missed is held against those that came over the wire.
    tab.numbers = [];
    const read = (text) => {
      const messages = text.includes('/demo/count') ? JSON.parse(text) : [];
      for (const m of messages) if (m.channel === '/demo/count' && m.data !== undefined) tab.numbers.push(m.data);
    };
    tab.sent = [];
    tab.page.on('request', (request) => tab.sent.push(request.postData() ?? ''));
    tab.page.on('websocket', (socket) => {
      socket.on('framereceived', (frame) => read(String(frame.payload)));
      socket.on('framesent', (frame) => tab.sent.push(String(frame.payload)));
    });
    tab.page.on('response', (response) => {
      if (response.url().endsWith('/cometd')) response.text().then(read, () => {});
    });
    await tab.page.goto(url);
    await tab.page.fill('#who', name);
    await tab.until(() => document.getElementById('state').textContent === 'connected', 'connected');
    await tab.until(() => document.getElementById('holder').dataset.comet, 'held by a comet');
    return tab;
  }

  until(condition, what, arg) {
    return this.page.waitForFunction(condition, arg, { timeout: patience, polling: 25 })
      .catch((error) => { throw new Error(`${this.name}: never ${what}: ${error.message}`); });
  }

  holder() { return this.page.getAttribute('#holder', 'data-comet'); }
  label(comet) { return this.page.textContent(`#comets li[data-name="${comet}"] h3`); }
  async handshakes() { return Number(await this.page.textContent('#handshakes')); }

  async say(text) {
    await this.page.fill('#text', text);
    await this.page.click('#say button');
  }

  // shows says something, and makes sure that it stands there at once, marked as being sent.
  async shows(text) {
    const mark = await this.page.evaluate((words) => {
      document.getElementById('text').value = words;
      document.getElementById('say').requestSubmit();
      return [...document.querySelectorAll('#chat li')].find((item) => item.textContent.includes(words))?.dataset.way;
    }, text);
    must(mark === 'sending', `${this.name}: ${text} is ${mark}`);
  }

  // hears waits for a message that came, then makes sure that it stands there once.
  async hears(text) {
    await this.until((wanted) => [...document.querySelectorAll('#chat li:not([data-way])')].some((item) => item.textContent.includes(wanted)), `hears ${text}`, text);
    const lines = await this.page.$$eval('#chat li', (items) => items.map((item) => item.textContent));
    must(lines.filter((line) => line.includes(text)).length === 1, `${this.name}: ${text} is there ${lines}`);
  }

  anotherThan(comet) {
    return this.until((old) => ![old, ''].includes(document.getElementById('holder').dataset.comet), 'held by another comet', comet);
  }

  // move clicks the button and waits for another comet.
  async move() {
    const from = await this.holder();
    const handshakes = await this.handshakes();
    await this.page.click('#move');
    await this.until((n) => Number(document.getElementById('handshakes').textContent) > n, 'handshakes to move', handshakes);
    await this.anotherThan(from);
    await this.until(() => document.getElementById('state').textContent === 'connected', 'connected after the move');
    return { from, to: await this.holder() };
  }

  cometState(name, state) {
    return this.until(([n, s]) => document.querySelector(`#comets li[data-name="${n}"]`).dataset.state === s,
      `sees ${name} ${state}`, [name, state]);
  }

  press(comet, button) { return this.page.click(`#comets li[data-name="${comet}"] [data-do=${button}]`); }

  // account waits until the page tells what a move has cost, and makes sure that it is so.
  async account(from, to, within) {
    const told = from === to ? `lost ${await this.label(from)} and was back on it` : `moved from ${await this.label(from)} to ${await this.label(to)}`;
    await this.until((text) => document.getElementById('mine').textContent.includes(text), `says that it ${told}`, told);
    const text = await this.page.textContent('#mine');
    const [, took, unit, missed] = text.match(/after ([\d.]+)\s(ms|s) and missed (\d+) messages?/);
    const millis = took * (unit === 's' ? 1000 : 1);
    must(millis > 0 && millis <= within, `${this.name}: "${text}", and it took ${within} ms at most`);
    const numbers = [...new Set(this.numbers)].sort((a, b) => a - b);
    const gaps = numbers.slice(1).reduce((sum, n, i) => sum + n - numbers[i] - 1, 0);
    must(gaps === Number(missed), `${this.name}: "${text}", and ${gaps} are missing of those from ${numbers[0]} to ${numbers.at(-1)}`);
    const big = await this.page.textContent('#mine-missed');
    must(big === `${gaps} missed`, `${this.name}: "${text}" stands below "${big}"`);
    return { millis, missed: gaps, caught: parseInt(await this.page.textContent('#mine-caught') || '0', 10) };
  }

  async shot(name) {
    if (shots) await this.page.screenshot({ path: join(shots, `${transport}-${name}.png`), fullPage: true });
  }
}

// stranger publishes with a client that knows nothing of the page.
async function stranger() {
  const post = async (message) => {
    const response = await fetch(`${base}/cometd`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify([message]) });
    return (await response.json()).find((reply) => reply.channel === message.channel);
  };
  const { clientId } = await post({ channel: '/meta/handshake', version: '1.0', supportedConnectionTypes: ['long-polling'], id: '1' });
  return async (channel, data) => {
    const reply = await post({ channel, clientId, data, id: '7' });
    must(reply.successful, `a stranger may not publish: ${JSON.stringify(reply)}`);
  };
}

// strangers has things come on the page's channels that it does not expect.
async function strangers(tabs) {
  for (const tab of tabs) await tab.until(() => /missed/.test(document.getElementById('mine').textContent), 'tells of itself');
  const publish = await stranger(), before = await Promise.all(tabs.map((tab) => tab.page.textContent('#mine')));
  for (const data of [null, 'a bare text', [1, 2], { text: null }, { tab: { a: 1 }, user: 7 }, 1e15, -1, 'wide'.repeat(5000)]) {
    for (const channel of ['/chat/demo', '/demo/here', '/demo/count']) await publish(channel, data);
  }
  // Whatever comes late stands where it was said.
  for (const order of [1, 3, 2]) await publish('/chat/demo', { tab: 'late', order, user: 'lena', text: `line ${order}` });
  await publish('/chat/demo', { user: 'me', text: 'from a terminal' });
  for (const [i, tab] of tabs.entries()) {
    await tab.hears('me: from a terminal');
    await tab.hears('somebody: a bare text');
    await tab.hears('somebody: [1,2]');
    const text = await tab.page.textContent('#chat');
    must(text.includes('lena: line 1lena: line 2lena: line 3'), `${tab.name}: the order is ${text}`);
    must(!/undefined|object Object/.test(text) && text.length < 3000, `${tab.name}: the chat is ${text}`);
    const now = await tab.page.textContent('#mine');
    must(now === before[i], `${tab.name}: a stranger's numbers made "${before[i]}" into "${now}"`);
  }
}

async function chat(tabs, word) {
  for (const tab of tabs) {
    await tab.say(`${word} from ${tab.name}`);
    for (const other of tabs) await other.hears(`${word} from ${tab.name}`);
  }
}

// away moves a tab, and holds back its subscribes while the other says a line and at least three numbers are published.
async function away(tab, other, words) {
  await tab.until(() => /missed/.test(document.getElementById('mine').textContent), 'tells of itself');
  await tab.page.evaluate(() => {
    const held = new Promise((resolve) => { window.release = resolve; });
    resumer.prepare = (keep) => {
      delete resumer.prepare;
      return held.then(() => resumer.prepare(keep));
    };
  });
  tab.numbers.splice(0, tab.numbers.length - 1);
  const began = Date.now(), { from, to } = await tab.move();
  await other.until((n) => account.last >= n, 'hears more numbers', await other.page.evaluate(() => account.last + 5));
  await other.say(words);
  await other.hears(words);
  const published = () => other.sent.filter((text) => text.includes(words)).length, before = published();
  const last = await other.page.evaluate(() => account.last);
  // What came over the wire while the old client was closing has not reached the page.
  const heard = await tab.page.evaluate(() => account.last);
  tab.numbers.splice(0, Infinity, ...tab.numbers.filter((n) => n <= heard));
  await tab.page.evaluate(() => window.release());
  await tab.hears(words);
  await tab.until((n) => account.last > n, 'hears new numbers', last);
  // Pushed messages can overtake the reply that tells which of them were caught up on.
  await tab.until(() => account.end !== null, 'knows where the log ended');
  return { ...await tab.account(from, to, Date.now() - began), saidAgain: published() > before };
}

// switchTo sets the switch in one tab, and waits until the other shows it.
async function switchTo(on, tab, other) {
  await tab.page.setChecked('#resume', on);
  await other.until((wanted) => document.getElementById('resume').checked === wanted, `has the switch at ${on}`, on);
}

async function withAndWithout(anna, ben) {
  const on = await away(ben, anna, 'kept for ben');
  must(on.missed === 0 && on.caught >= 3 && !on.saidAgain, `with the switch on: ${JSON.stringify(on)}`);
  await ben.shot('1-caught-up');
  await switchTo(false, anna, ben);
  const off = await away(ben, anna, 'repeated for ben');
  must(off.missed >= 3 && off.caught === 0, `with the switch off: ${JSON.stringify(off)}`);
  await ben.shot('1-switched-off');
  await switchTo(true, anna, ben);
  step('switch', { on, off });
}

async function plain(anna, ben) {
  const cost = await away(ben, anna, 'repeated for ben');
  must(cost.missed >= 3 && cost.caught === 0, `without durable channels: ${JSON.stringify(cost)}`);
  await ben.until(() => /not durable/.test(document.getElementById('switch').textContent), 'says that nothing is durable');
  must(await ben.page.isDisabled('#resume') && !await ben.page.isChecked('#resume'), 'the switch promises something');
  must(ben.problems.length === 0, `ben: ${ben.problems}`);
  await ben.shot('plain');
  step('plain', cost);
}

// fromElsewhere opens the same page from another origin: localhost is not 127.0.0.1.
async function fromElsewhere(tabs) {
  const other = new URL(base);
  const cometd = `${base}/cometd`;
  other.hostname = other.hostname === 'localhost' ? '127.0.0.1' : 'localhost';
  const cora = await Tab.open('cora', `${other.origin}/?transport=${transport}&cometd=${encodeURIComponent(cometd)}`);
  await chat([...tabs, cora], 'third');
  const news = await cora.page.textContent('#fault');
  must(news === 'Kill or drain a comet to find out.', `what was over before cora came is news to her: ${news}`);
  await cora.shot('4-cross-origin');
  step('cross-origin', { page: other.origin, cometd });
  return cora;
}

async function tour(anna, ben) {
  if (await anna.holder() === await ben.holder()) await ben.move();
  must(await anna.holder() !== await ben.holder(), 'two tabs on one comet');
  step('two comets', { anna: await anna.holder(), ben: await ben.holder() });

  await ben.until(() => document.getElementById('state').textContent === 'connected', 'connected');
  await chat([anna, ben], 'first');
  await strangers([anna, ben]);
  await anna.shot('1-chat');
  step('chat');

  // On a telephone, with a word longer than a line. Nothing stands where nobody sees it.
  await anna.say(`https://example.com/${'long'.repeat(30)}`);
  await anna.hears('longlong');
  await anna.page.setViewportSize({ width: 390, height: 844 });
  const [content, screen] = await anna.page.evaluate(() => [document.documentElement.scrollWidth, document.documentElement.clientWidth]);
  must(content <= screen, `the page is ${content} px wide on a screen of ${screen}`);
  await anna.shot('1-telephone');
  // On a laptop, you can type without scrolling.
  await anna.page.setViewportSize({ width: 1280, height: 800 });
  await anna.until(() => document.getElementById('say').getBoundingClientRect().bottom + scrollY <= 800, 'has the chat input on the first screen');
  await anna.page.setViewportSize(size);
  step('telephone');

  // However fast the transport is changed, the tab comes back as one client.
  const times = await ben.handshakes();
  await ben.page.$eval('#transport', (select, changes) => {
    for (const other of changes) {
      select.value = other;
      select.dispatchEvent(new Event('change'));
    }
  }, ['websocket', 'long-polling', 'websocket', transport]);
  await ben.until(() => document.getElementById('state').textContent === 'connected', 'connected after the changes');
  await chat([anna, ben], 'changed');
  must(await ben.handshakes() === times + 1, `ben came back ${await ben.handshakes() - times} times from one change`);
  const moved = await ben.move();
  await chat([anna, ben], 'moved');
  step('moved', moved);
  await withAndWithout(anna, ben);
  // The client pauses before it replaces a session that is younger than 5 s, so that a failing server gets no storm.
  const bensSessionHasLasted = ben.page.waitForTimeout(5000);
  // A stop is for the comet of one tab: where the move led to the other's, that one makes room.
  if (await anna.holder() === await ben.holder()) {
    await anna.move();
    must(await anna.holder() !== await ben.holder(), 'the move of anna led nowhere');
  }

  await anna.page.click('#more');
  await anna.until(() => [...document.querySelectorAll('.tile[data-kind] p')].every((p) => p.textContent === '15 clients, and none had to move.'), 'has 30 clients');
  await anna.shot('1-thirty-clients');
  step('thirty clients');

  await bensSessionHasLasted;
  const dead = await ben.holder();
  const handshakes = await ben.handshakes();
  ben.numbers.splice(0, ben.numbers.length - 1);
  // The pages note the times themselves: on a busy machine, driving the browser takes longer than the move.
  await anna.page.evaluate(() => addEventListener('click', () => { window.clickedAt = Date.now(); }, { capture: true, once: true }));
  await ben.page.evaluate((n) => new MutationObserver((_, observer) => {
    if (Number(document.getElementById('handshakes').textContent) <= n) return;
    window.backAt = Date.now();
    observer.disconnect();
  }).observe(document.getElementById('handshakes'), { childList: true }), handshakes);
  const from = Date.now();
  await anna.press(dead, 'kill');
  const said = Promise.all([anna, ben].map((tab) => tab.shows(`meanwhile from ${tab.name}`)));
  await ben.until((n) => Number(document.getElementById('handshakes').textContent) > n, 'handshakes again', handshakes);
  await ben.anotherThan(restarts ? '' : dead); // one that is back at once may have its clients again
  const millis = await ben.page.evaluate(() => window.backAt) - await anna.page.evaluate(() => window.clickedAt);
  must(millis > 0, `ben had a new session ${millis} ms after the click`);
  step('stopped', { comet: dead, now: await ben.holder(), millis });
  const within = Date.now() - from + 100;
  await said;
  must(await ben.handshakes() === handshakes + 1, 'ben shook hands more than once');
  const cost = await ben.account(dead, await ben.holder(), within);
  must(cost.missed === 0, `the kill cost ben ${cost.missed} messages`);
  step('told', cost);
  for (const kind of ['long-polling', 'websocket']) {
    await ben.until((k) => /(was|were) back (within|after)|none had to move/.test(document.querySelector(`.tile[data-kind=${k}] p`).textContent),
    `tells of the clients over ${kind}`, kind);
  }
  if (!restarts) await anna.cometState(dead, 'down');
  await ben.until(() => document.getElementById('state').textContent === 'connected', 'connected');
  for (const tab of [anna, ben]) { // nothing that was said while ben had no comet is lost
    await tab.hears('meanwhile from anna');
    await tab.hears('meanwhile from ben');
  }
  await chat([anna, ben], 'second');
  const tiles = await ben.page.locator('.tile b').allTextContents();
  must(tiles.every((text) => text === '0 missed'), `after the kill: ${tiles}`);
  await ben.shot('2-after-the-kill');

  if (!restarts) await anna.press(dead, 'start');
  await anna.cometState(dead, 'healthy');
  await anna.shot('3-started-again');
  step('started again', { comet: dead });

  const tabs = [anna, ben];
  if (!restarts) tabs.push(await fromElsewhere(tabs));
  const log = await ben.page.textContent('#log');
  must(log.includes('looking for a comet') && !/\(\d+\)|unknown/.test(log), `ben reads ${log}`);
  for (const tab of tabs) {
    must(tab.problems.length === 0, `${tab.name}: ${tab.problems}`);
    must(tab.foreign.length === 0, `${tab.name} asked elsewhere: ${tab.foreign}`);
  }
  step('done');
}

try {
  const url = `${base}/?transport=${transport}`;
  await (mode === 'plain' ? plain : tour)(await Tab.open('anna', url), await Tab.open('ben', url));
} catch (error) {
  console.log(JSON.stringify({ failed: error.message }));
  process.exitCode = 1;
} finally {
  await browser.close();
}
