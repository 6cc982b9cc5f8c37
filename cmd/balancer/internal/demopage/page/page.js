'use strict';

const $ = (id) => document.getElementById(id);
const talk = '/chat/demo', numbers = '/demo/count', here = '/demo/here';
const asked = new URLSearchParams(location.search);
// Another origin's balancer can be named: /?cometd=http://127.0.0.1:8080/cometd
const url = asked.get('cometd') || 'cometd'; // relative, since a proxy may serve the page under a prefix
const base = asked.get('cometd') ? new URL('/', new URL(url, location.href)) : new URL('.', location.href);
const me = Math.random().toString(36).slice(2, 10);
const picture = new Picture($('picture'));
const account = new Account();
const resumer = new Resumer([talk, numbers, here], {
  message: take,
  subscribed,
  refused: (channel, reason) => log(`no messages of ${channel}: ${inWords(reason)}`),
  logEnds: (position) => {
    account.subscribed(position);
    tell();
  },
});
const chat = new Chat($('chat'));
const said = new Said(async (line) => isConnected() && client.publish(talk, { ...line, comet: holder()?.name }));

let client = null;
let session = ''; // its clientId, also while only the connection is lost
let resumed = false; // this session has begun with the positions of the last
let durable; // whether the comet of this tab keeps the numbers; undefined: it has had none yet
let chatKept = false; // the last session had a position in the chat
let spoken = 0; // lines of this tab
let condition = 'connecting'; // what the client says of its state
let handshakes = 0;
let seen = 0; // numbers that this tab had got when the picture last showed them
let presented = 0; // when this tab last told the others of itself
let state = { comets: [], clients: [], fault: { kinds: [] } };
let first; // the last fault when this window was opened
const tabs = new Map(); // the others, by their id: {user, tag, ws, at}
const tints = new Map(); // comets keep their colours
const counts = new Map(); // of their sessions, see calm

// complain tells for a while what went wrong.
function complain(why) {
  clearTimeout(complain.end);
  put($('trouble'), why && why[0].toUpperCase() + why.slice(1));
  complain.end = setTimeout(put, 10_000, $('trouble'), '');
}

// put changes a text only when it is another: a screen reader speaks of changes.
function put(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

function log(text, title = '') {
  line($('log'), null, `${new Date().toLocaleTimeString()}  ${text}`).title = title;
}

const labelOf = (name) => state.comets.find((comet) => comet.name === name)?.label ?? '';
// A clientId begins with the tag of the comet that made it. The balancer knows whether this tab's session has moved since.
const cometOf = (id) => id ? state.comets.find((comet) => comet.tag && id.startsWith(comet.tag)) : undefined;
const holder = () => cometOf(session && state.session === session && state.holder || session);
const isConnected = () => client?.state.status === 'connected';

// tell says what this tab has lost.
function tell() {
  const says = account.says();
  if (says) fill($('own'), says);
}

// fill writes into a tile how many messages were missed and caught up on, and what has happened.
function fill(tile, { missed, caught = '', text }) {
  tile.dataset.missed = /^\d/.test(missed) ? missed === '0 missed' ? 'none' : 'some' : '';
  put(tile.children[1], missed);
  put(tile.children[2], caught);
  put(tile.children[3], text);
}

const searching = () => `This tab has lost ${account.on?.label} and is looking for another comet.`;

function lost(why) {
  account.lost(performance.now(), why);
  tell();
}

// showTab says where this tab is. The word of its client is there for who knows it.
function showTab() {
  const comet = holder(), lost = account.since > 0 && !account.took;
  const is = ofTab(condition, comet?.label, lost, !state.comets.some((other) => other.tag));
  $('holder').dataset.comet = comet ? comet.name : '';
  put($('holder'), is.comet);
  $('state').title = condition === 'connected' ? '' : condition;
  if ($('state').textContent === is.state) return;
  put($('state'), is.state);
  if (is.state !== 'connecting') log(is.state, $('state').title);
}

function start() {
  client = Halley.connect({ url, transports: [$('transport').value], storage: resumer.storage, onGap });
  resumer.follow(client);
  client.onState(({ status, clientId, error }) => {
    if (status === 'closed') return;
    if (status === 'connected') account.back(performance.now());
    else if (error) lost(searching());
    condition = status === 'connecting' && error ? String(error.cause ?? inWords(error.reason)) : status;
    if (clientId && clientId !== session) beginSession(clientId);
    else if (error?.code) session = '';
    showTab();
  });
}

async function beginSession(clientId) {
  session = clientId;
  resumed = state.resume !== false;
  put($('handshakes'), String(++handshakes));
  account.subscribes();
  resumer.prepare(resumed);
  if (!holder()) await refresh();
  log(`new session on ${holder()?.label ?? 'a comet'}`, 'handshake');
  showTab();
}

// subscribed notes which channels are durable, and tells the other tabs that this one hears them.
async function subscribed(channel, start) {
  if (channel === numbers) durable = start.durable;
  if (channel !== talk) return;
  // Without a durable chat, the tabs say again what this one has missed, and what a dying comet has not passed on.
  const incomplete = handshakes > 1 && !(resumed && chatKept && start.position);
  chatKept = !!start.position;
  if (!holder()) await refresh();
  present(incomplete);
  if (incomplete) said.again();
}

function onGap({ subscription, reason }) {
  log(`messages of ${subscription} may be missing`, reason);
  if (subscription === talk) present(true);
}

function take(message) {
  const { channel, data } = message;
  if (channel === numbers) {
    account.hear(data, holder(), performance.now(), message.position);
    tell();
    if (Date.now() - presented > 2500) present(); // a tab in the background has slow clocks
  } else if (channel === here) {
    const tab = aTab(data);
    if (!tab || tab.tab === me) return;
    if (tab.back) said.again();
    if (tab.gone) tabs.delete(tab.tab);
    else if (cometOf(tab.tag) && (tabs.has(tab.tab) || tabs.size < 100)) tabs.set(tab.tab, { ...tab, at: Date.now() });
  } else if (channel === talk) {
    const heard = aLine(data);
    if (!heard.text || !said.isNew(heard.name)) return;
    picture.fly(heard.tab === me ? 'me' : `tab-${heard.tab}`, ['me'], 5);
    chat.show(heard, labelOf(heard.comet));
  }
}

const myName = () => $('who').value.trim() || 'somebody';

// present tells the other tabs of this one, and whether it has been away.
async function present(back = false) {
  const comet = holder();
  if (!comet || !isConnected()) return;
  presented = Date.now();
  try {
    await client.publish(here, { tab: me, user: myName(), tag: comet.tag, ws: client.state.transport === 'websocket', back });
  } catch { /* the next time */ }
}

function tint(name) {
  if (!tints.has(name)) tints.set(name, colors[tints.size % colors.length]);
  return tints.get(name);
}

// knownOn counts the sessions on a comet of which the page knows whose they are.
function knownOn(comet) {
  const windows = [holder()?.tag, ...[...tabs.values()].map((tab) => tab.tag)].filter((id) => cometOf(id) === comet);
  return windows.length + state.clients.filter((c) => c.comet === comet.name).length + (state.speaker === comet.name ? 1 : 0);
}

let asking = null;

// refresh shows how things are. Answers cannot overtake each other.
function refresh() {
  asking ??= look().finally(() => { asking = null; });
  return asking;
}

async function look() {
  const before = new Map(state.clients.map((c) => [c.number, c.got])), last = state.number, begin = performance.now();
  try {
    const asked = session;
    const response = await fetch(new URL(`demo/state?session=${encodeURIComponent(asked)}`, base), { credentials: 'include', signal: AbortSignal.timeout(5000) });
    if (!response.ok) throw new Error(`HTTP ${response.status}`);
    state = { ...await response.json(), session: asked };
    first ??= state.fault;
    state.fault = newsFor(state.fault, state.clients, begin, first);
    picture.answers = true;
    account.follow(state.number);
    for (const comet of state.comets) {
      counts.set(comet.name, calm(counts.get(comet.name), comet.sessions, knownOn(comet), begin));
      comet.sessions = counts.get(comet.name).sessions;
    }
    if (state.fault.ago_ms) account.settle(begin - state.fault.ago_ms);
    if (session && !holder()) account.gone(performance.now(), searching());
  } catch {
    // The comets may be there still. Nobody knows.
    state = { ...state, comets: state.comets.map((comet) => ({ ...comet, state: 'unknown', sessions: 0 })), clients: [], speaker: '' };
    picture.answers = false;
  }
  tell();
  showTab();
  showComets();
  showClients();
  showFault();
  showSwitch();
  const got = state.clients.filter((c) => c.got > (before.get(c.number) ?? c.got)).map((c) => `own-${c.number}`);
  if (account.got > seen) got.push('me');
  seen = account.got;
  if (got.length && state.number !== last) picture.fly('numbers', got);
}

function showClients() {
  const comet = holder(), gone = Date.now() - 7000, { answers } = picture;
  for (const [id, tab] of tabs) if (tab.at < gone) tabs.delete(id);
  const others = answers ? [...tabs].map(([id, tab]) => ({ key: `tab-${id}`, ws: tab.ws, at: cometOf(tab.tag), me: false, name: tab.user })) : [];
  const all = [
    { key: 'me', ws: $('transport').value === 'websocket', comet: answers && comet && !account.since ? comet.name : '', me: true, name: 'this tab' },
    ...others.map((tab) => ({ ...tab, comet: tab.at ? tab.at.name : '' })),
    ...(state.speaker ? [{ key: 'numbers', ws: false, comet: state.speaker, me: false, name: 'publisher' }] : []),
    ...state.clients.map((c) => ({ key: `own-${c.number}`, ws: c.transport === 'websocket', comet: c.comet, me: false, name: '' })),
  ];
  picture.show(state.comets.map((c) => ({ ...c, color: tint(c.name), state: c.running ? c.state : 'down' })), all);
  const says = state.comets.map((c) => c.running ? `${c.label} ${c.state}, ${many(c.sessions, 'session')}` : `${c.label} down`).join('; ');
  const label = answers ? `${many(all.length, 'client')} at one balancer, and behind it: ${says}` : 'The balancer is not answering';
  if ($('picture').getAttribute('aria-label') !== label) $('picture').setAttribute('aria-label', label);
  put($('present'), others.length
    ? `Here: you${comet ? ` on ${comet.label}` : ''}, ${inAList(others.map((tab) => tab.at ? `${tab.name} on ${tab.at.label}` : tab.name), 4)}`
    : 'Nobody else is here. Open this page in a second window.');
  $('fewer').disabled = !state.clients.length;
  $('more').disabled = !answers || state.clients.length >= 120;
}

const verbs = { kill: 'Kill', drain: 'Drain', undrain: 'Undrain', start: 'Start again' };

// buttonsOf are the commands that make sense now.
function buttonsOf(comet) {
  if (!picture.answers) return [];
  if (!comet.running) return comet.starts ? ['start'] : [];
  return ['kill', comet.drains ? 'undrain' : 'drain'];
}

function stateOf(comet) {
  if (!comet.running) return ofDown(comet);
  const state = comet.state === 'unknown' && picture.answers ? 'starting' : comet.state; // it has not been checked yet
  const what = !comet.drains ? state : comet.sessions ? 'draining' : 'drained';
  return picture.answers ? `${what}, ${many(comet.sessions, 'session').replace(' ', '\u00a0')}` : what;
}

function showComets() {
  const mine = holder(), list = $('comets'), most = Math.max(3, Math.floor(list.clientWidth / 125));
  list.style.setProperty('--columns', Math.ceil(state.comets.length / Math.ceil(state.comets.length / most)) || 1);
  state.comets.forEach((comet, at) => {
    let item = list.children[at];
    if (!item) {
      item = document.createElement('li');
      item.append(document.createElement('h3'), document.createElement('p'), document.createElement('div'));
      item.children[0].tabIndex = -1;
      list.append(item);
    }
    item.dataset.name = comet.name;
    item.dataset.state = comet.running ? comet.state : 'down';
    item.style.setProperty('--c', tint(comet.name));
    put(item.children[0], comet.label);
    item.children[0].title = comet.label;
    item.classList.toggle('here', comet === mine && picture.answers && !account.since);
    put(item.children[1], stateOf(comet));
    const wanted = buttonsOf(comet), buttons = item.children[2];
    if (buttons.dataset.has !== wanted.join()) {
      const had = buttons.contains(document.activeElement);
      buttons.dataset.has = wanted.join();
      buttons.replaceChildren(...wanted.map((verb) => {
        const button = document.createElement('button');
        button.type = 'button';
        button.dataset.do = verb;
        button.textContent = verbs[verb];
        button.onclick = () => command(`demo/comets/${encodeURIComponent(item.dataset.name)}/${verb === 'undrain' ? 'start' : verb}`, button);
        return button;
      }));
      // Who has pressed a button by the keyboard goes on where it was: at what takes it back.
      if (had) (buttons.lastElementChild ?? item.children[0]).focus();
    }
    for (const button of buttons.children) button.setAttribute('aria-label', `${button.textContent} ${comet.label}`);
  });
  while (list.children.length > state.comets.length) list.lastChild.remove();
}

function showFault() {
  if (!picture.answers) return put($('fault'), 'The balancer is not answering. This page will keep trying.');
  put($('fault'), ofFault(state.fault));
  for (const tile of document.querySelectorAll('.tile[data-kind]')) {
    const { kind } = tile.dataset, away = state.clients.filter((c) => c.transport === kind && !c.comet).length;
    fill(tile, ofKind(state.fault.kinds.find((k) => k.transport === kind), away));
  }
  return undefined;
}

function showSwitch() {
  const box = $('resume');
  box.disabled = !durable || !picture.answers;
  if (box.ariaBusy !== 'true') box.checked = durable !== false && state.resume === true;
  put(box.nextSibling, ofSwitch(durable));
}

// command has the balancer do something. Until it has answered, button takes no second press.
async function command(path, button) {
  if (button.ariaBusy === 'true') return false;
  button.ariaBusy = 'true';
  let why = 'the balancer is not answering';
  try {
    const response = await fetch(new URL(path, base), { method: 'POST', credentials: 'include', signal: AbortSignal.timeout(10_000) });
    why = response.ok ? '' : await response.text();
  } catch { /* said already */ }
  complain(why);
  await asking; // it may have been asked before the command was done
  await refresh();
  button.ariaBusy = 'false';
  return !why;
}

// restart has the tab come anew, with a client that continues where the last one was.
function restart() {
  client?.close();
  session = '';
  condition = 'connecting';
  lost(`This tab is leaving ${account.on?.label}.`);
  showTab();
  start();
}

$('move').onclick = async () => {
  const mine = holder();
  if (await command(`demo/move?from=${encodeURIComponent(mine ? mine.name : '')}`, $('move'))) restart();
};
$('transport').onchange = restart;
$('more').onclick = () => command('demo/clients?more=30', $('more'));
$('fewer').onclick = () => command('demo/clients?more=0', $('fewer'));
$('resume').onchange = () => command(`demo/resume/${$('resume').checked ? 'on' : 'off'}`, $('resume')).then(showSwitch);
$('who').onchange = () => present();
$('say').onsubmit = async (event) => {
  event.preventDefault();
  const text = $('text').value.trim();
  if (!text) return;
  $('text').value = '';
  const words = { tab: me, name: Math.random().toString(36).slice(2), order: ++spoken, user: myName(), text };
  chat.send(words);
  const why = await said.say(words), free = !$('text').value;
  if (!why || !chat.failed(words.name, free)) return; // it may have come though nobody said so
  complain(why);
  if (free) $('text').value = text;
};

async function follow() {
  if (!document.hidden) await refresh();
  setTimeout(follow, 500);
}

$('who').value = `guest-${Math.random().toString(36).slice(2, 6)}`;
$('transport').value = asked.get('transport') === 'long-polling' ? 'long-polling' : 'websocket';
refresh().then(() => client ?? start()).then(follow);
setInterval(() => present(), 2000);
document.onvisibilitychange = () => { if (!document.hidden) refresh(); };
onpagehide = () => {
  client?.publish(here, { tab: me, gone: true }).catch(() => {});
  client?.close();
};
onpageshow = (event) => { if (event.persisted) restart(); };
