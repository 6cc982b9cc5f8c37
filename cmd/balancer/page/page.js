import { summarize } from './summary.js';

const $ = (id) => document.getElementById(id);
const every = 2000; // milliseconds between two looks
const patience = 10_000; // A balancer that has not responded within this many milliseconds counts as unreachable.
const tokenKey = `token ${location.pathname}`; // other prefixes of this origin may be other balancers
storeTokenFromURL();
let token = sessionStorage.getItem(tokenKey) || '';
addEventListener('hashchange', () => {
  storeTokenFromURL();
  if ((sessionStorage.getItem(tokenKey) || '') !== token) location.reload();
});

// storeTokenFromURL takes the token out of a URL that `balancer page` has printed.
function storeTokenFromURL() {
  const given = new URLSearchParams(location.hash.slice(1)).get('token');
  if (!given || /\p{Cc}/u.test(given)) return; // no header can carry control characters
  sessionStorage.setItem(tokenKey, given);
  window.history.replaceState(null, '', location.href.split('#')[0]);
}

// ask asks the admin. Without the right token it asks for that first.
async function ask(path, options = {}) {
  for (;;) {
    const bytes = String.fromCharCode(...new TextEncoder().encode(token)); // fetch refuses a header with other characters
    const headers = { ...options.headers, ...(token && { Authorization: `Bearer ${bytes}` }) };
    const signal = AbortSignal.timeout(patience);
    const answer = await fetch(`.${path}`, { ...options, headers, signal }); // a proxy may serve the page under a prefix
    if (answer.status === 401) {
      await enter();
      continue;
    }
    if (!answer.ok) throw new Error((await answer.text()).trim() || `HTTP status ${answer.status}`);
    return answer.json();
  }
}

let entering = null; // the one question for the token, however many wait for it

function enter() {
  entering ??= new Promise((done) => {
    const dialog = $('entry');
    dialog.oncancel = (event) => event.preventDefault();
    dialog.onclose = () => {
      token = $('token').value.trim();
      sessionStorage.setItem(tokenKey, token);
      $('token').value = '';
      entering = null;
      done();
    };
    showSummary({ severity: 'unknown', text: 'Admin token needed' }, '');
    put($('wrong'), token && 'The balancer does not accept this token.');
    dialog.showModal();
  });
  return entering;
}

// sure asks before something is done, does it, and tells why when it did not work.
// With offersKeep, the dialog also asks what a drain should do with the server's clients.
function sure(question, word, act, { offersKeep = false } = {}) {
  const dialog = $('ask'), yes = dialog.querySelector('.do');
  $('question').textContent = question;
  $('said').textContent = '';
  dialog.querySelector('form').reset();
  $('drain-kind').hidden = !offersKeep;
  yes.textContent = word;
  yes.onclick = async (event) => {
    event.preventDefault();
    yes.disabled = true;
    $('said').textContent = '';
    try {
      await act();
      dialog.close();
      look();
    } catch (error) {
      $('said').textContent = error.message;
    } finally {
      yes.disabled = false;
      if (dialog.open) yes.focus(); // The button lost the focus while it was disabled.
    }
  };
  dialog.showModal();
}

// shellWord quotes a text if a shell would not take it as one plain word.
const shellWord = (text) => /^[\w.:/-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

// confirmDrain asks whether and how to drain the server whose admin routes begin with path.
function confirmDrain(name, called, path) {
  const drain = async () => {
    const keepsClients = $('drain-kind').querySelector(':checked').value === 'keep';
    try {
      await ask(`${path}drain${keepsClients ? '?keep=true' : ''}`, { method: 'POST' });
    } catch (error) {
      const isLastServer = error.message.includes('no other comet accepts new sessions');
      if (!isLastServer) throw error;
      const command = `balancer drain --force ${keepsClients ? '--keep ' : ''}${shellWord(name)}`;
      throw new Error(`No other server accepts new sessions, so new users would have nowhere to go. To drain this server anyway, run:\n${command}`);
    }
  };
  sure(`Drain ${called}? It will get no new users until you undrain it.`, 'Drain', drain, { offersKeep: true });
}

const number = (n) => n >= 100 || Number.isInteger(n) ? Math.round(n).toLocaleString('en') : n.toPrecision(2);

function ago(then, now) {
  const s = Math.max(0, Math.round((now - then) / 1000));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  if (s < 86400) return `${Math.floor(s / 3600)} h`;
  return `${Math.floor(s / 86400)} days`;
}

// put changes a text only when it is another, so that what is selected stays so.
function put(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

// plot draws values that are interval seconds apart. The time scale grows with the history, in round steps.
function plot(figure, values, interval) {
  const minutes = [2, 4, 6, 10].find((m) => m * 60 >= (values.length - 1) * interval) ?? 15;
  const width = minutes * 60 / interval, from = width + 1 - values.length;
  const peak = Math.max(0, ...values), last = values.at(-1) ?? 0;
  put(figure.querySelector('b'), values.length ? number(last) : '–');
  put(figure.querySelector('small'), values.length ? `peak ${number(peak)}` : '');
  const [start, middle] = figure.querySelector('.scale').children;
  put(start, `${minutes} min ago`);
  put(middle, `${minutes / 2} min ago`);
  const svg = figure.querySelector('svg');
  svg.setAttribute('viewBox', `0 0 ${width} 100`);
  svg.setAttribute('aria-label', `now ${number(last)}, at most ${number(peak)} in the last ${minutes} minutes`);
  const height = (v) => (98 - 90 * v / Math.max(1, peak)).toFixed(1);
  const line = values.map((v, i) => `${from + i} ${height(v)}`).join('L');
  const [area, edge] = svg.children;
  area.setAttribute('d', line && `M${from} 100L${line}V100`);
  edge.setAttribute('d', line && `M${line}`);
}

const names = ['Server', 'State', 'Since', 'Sessions', 'Polls', 'WebSockets', 'Requests/s', 'Messages/s', 'Response', 'Handshakes', ''];
const rows = new Map(); // by comet: its row, which stays while it is there

const stores = new Map([['up', 'store up'], ['down', 'STORE DOWN'], ['mismatch', 'DISAGREES ABOUT THE STORE']]);

// about is what a comet says of itself in the gossip.
function about({ version, links, store }) {
  return [
    version && (version === 'devel' ? 'development build' : `version ${version}`),
    links !== undefined && `${links} ${links === 1 ? 'link' : 'links'}`,
    stores.get(store),
  ].filter(Boolean).join(' · ');
}

// handshakes returns the share of a comet's recent handshakes that it accepted, and the details.
function handshakes({ accepted = 0, denied = 0, errors = 0, medianMillis = 0 } = {}) {
  const total = accepted + denied + errors;
  if (!total) return ['–'];
  const details = [errors && `${errors} failed`, denied && `${denied} denied`, `${number(medianMillis)} ms`];
  return [`${accepted} of ${total}`, details.filter(Boolean).join('\n')];
}

// shownState tells the phases of a drain apart, because the JSON says "draining" until the drain is undone.
function shownState({ state, drain }) {
  if (state !== 'draining' || !drain) return state;
  if (drain.paused) return 'paused';
  const hasMovedAllClients = drain.done && !drain.keep;
  return hasMovedAllClients ? 'drained' : state;
}

// withBreaks returns a text as nodes, in which a URL may wrap before a segment of its path, a part of its host name, or its port.
function withBreaks(text) {
  const [first, ...rest] = String(text).split(/\b(?=\/\w|\.[a-z]|:\d)/i);
  return [first, ...rest.flatMap((part) => [document.createElement('wbr'), part])];
}

function comet(c, now, latest) {
  const key = `${c.name} ${c.tag ?? ''} ${c.url}`;
  let row = rows.get(key);
  if (!row) {
    row = document.createElement('tr');
    for (const name of names) {
      const cell = row.insertCell();
      cell.dataset.name = name;
    }
    const button = document.createElement('button');
    row.cells[10].append(button);
    rows.set(key, row);
  }
  const called = c.label || (c.gossips ? c.name : new URL(c.url).host);
  const drains = (c.drains ?? []).length > 0 || c.state === 'draining';
  const fill = (i, text, more = '') => {
    const cell = row.cells[i], key = `${text}\n${more}`;
    if (cell.dataset.text === key) return;
    cell.dataset.text = key;
    cell.replaceChildren(...withBreaks(text));
    if (more) cell.appendChild(document.createElement('small')).append(...withBreaks(more));
  };
  fill(0, called, [called !== c.url && c.url, about(c)].filter(Boolean).join('\n'));
  const reason = c.reason?.replaceAll('_', ' ');
  const explained = c.explanation?.replace(/\.$/, '') || reason;
  const why = c.checkError?.endsWith(reason) ? explained : [explained, c.checkError].filter(Boolean).join(': ');
  const state = shownState(c);
  const notes = [why];
  if (state === 'down' && drains) {
    notes.push('When it is back, it will get no new sessions');
  } else {
    if (state === 'paused') notes.push(c.drain.paused.replace(/\.$/, ''));
    notes.push(...(c.warnings ?? []).map((warning) => `Warning: ${warning}`));
  }
  fill(1, state === 'paused' ? 'drain paused' : state, notes.filter(Boolean).join('. '));
  row.cells[1].className = `state ${state}`;
  fill(2, ago(new Date(c.since), now), c.drain && drains ? drainProgress(c.drain) : '');
  fill(3, c.state === 'down' ? '–' : number(c.load));
  fill(4, number(c.held));
  fill(5, number(c.tunnels));
  fill(6, number(latest('requests', c.name) ?? 0));
  const answer = latest('answer', c.name);
  fill(7, number(latest('messages', c.name) ?? 0));
  fill(8, answer ? `${number(answer)} ms` : '–');
  fill(9, ...handshakes(c.handshakes));
  const button = row.cells[10].firstElementChild;
  put(button, drains ? 'Undrain' : 'Drain');
  button.setAttribute('aria-label', `${drains ? 'Undrain' : 'Drain'} ${called}`);
  const path = `/comets/${encodeURIComponent(c.name)}/`;
  button.onclick = () => drains
    ? sure(`Send new sessions to ${called} again? Clients that have moved stay where they are.`, 'Undrain', () => ask(`${path}undrain`, { method: 'POST' }))
    : confirmDrain(c.name, called, path);
  return [key, row];
}

const levelWords = new Map([['warn', 'Warning: '], ['error', 'Error: ']]);

// event returns the list item for an event, whose sentences the balancer has written.
function event(e) {
  const item = document.createElement('li'), time = document.createElement('time'), text = document.createElement('span');
  const at = new Date(e.time);
  time.dateTime = e.time;
  time.textContent = at.toLocaleTimeString('en', { hour12: false });
  item.className = e.level;
  const summary = document.createElement('b');
  summary.append(levelWords.get(e.level) ?? '', ...withBreaks(e.summary));
  text.append(summary);
  if (e.details) text.append(' ', ...withBreaks(e.details));
  item.append(time, text);
  return item;
}

// drainProgress says what a drain has done to the clients.
function drainProgress(d) {
  return d.keep ? 'keeps its users' : moves(d.polls + d.tunnels, d.denied);
}

function moves(moved, denied) {
  return `${number(moved)} moved${denied ? `, ${number(denied)} denied` : ''}`;
}

// rebalancing says how far the latest rebalancing has got, or what came of it.
function rebalancing(r, now) {
  if (!r) return '';
  if (!r.ended) return r.moved + r.left ? `Rebalancing: ${number(r.moved)} moved, ${number(r.left)} to go` : 'Rebalancing: counting the clients';
  const result = r.even ? 'even' : r.unmovable ? `still uneven, since ${number(r.unmovable)} cannot be moved` : 'still uneven';
  return `Rebalanced ${ago(new Date(r.ended), now)} ago: ${moves(r.moved, r.denied)}, ${r.stopped ? 'and therefore stopped' : result}`;
}

let shownEvents = ''; // This is the JSON of the listed events. An event can change while it is not the newest one.

function show(o) {
  const now = new Date(o.now);
  const series = (what, of = '') => o.history.find((s) => s.what === what && (s.of ?? '') === of)?.values ?? [];
  put($('version'), `Version ${o.version}`);
  for (const figure of document.querySelectorAll('figure')) plot(figure, series(figure.dataset.what), o.interval);
  const all = o.comets.map((c) => comet(c, now, (what, of) => series(what, of).at(-1)));
  for (const [key, row] of rows) {
    if (!all.some(([k]) => k === key)) {
      row.remove();
      rows.delete(key);
    }
  }
  all.forEach(([, row], i) => {
    if ($('comets').rows[i] !== row) $('comets').insertBefore(row, $('comets').rows[i] ?? null);
  });
  $('none').hidden = all.length > 0;
  put($('rebalancing'), rebalancing(o.rebalancing, now));
  $('rebalance').disabled = Boolean(o.rebalancing && !o.rebalancing.ended);
  const events = JSON.stringify(o.events);
  if (events !== shownEvents) {
    shownEvents = events;
    $('events').replaceChildren(...o.events.map(event));
  }
}

// showSummary fills the header. Unless all is well, it also puts the summary into the title, which a background tab shows.
function showSummary({ severity, text }, freshness) {
  put($('summary'), text);
  $('summary').dataset.severity = severity;
  put($('fresh'), freshness);
  document.title = severity === 'ok' ? 'Halley balancer' : `${text} – Halley balancer`;
}

let timer = 0;
let lastUpdate = ''; // This is the time of day at which the page last got an overview.

async function look() {
  clearTimeout(timer);
  try {
    const overview = await ask('/overview');
    show(overview);
    showSummary(summarize(overview.comets), 'Live');
    lastUpdate = new Date().toLocaleTimeString('en', { hour12: false });
    document.querySelector('main').classList.remove('stale');
  } catch (error) {
    const cause = error.name === 'TimeoutError' ? `No response within ${patience / 1000} s` : error.message;
    const age = lastUpdate && ` The data below is from ${lastUpdate}.`;
    showSummary({ severity: 'error', text: 'Balancer not responding' }, `${cause.replace(/\.$/, '')}.${age}`);
    document.querySelector('main').classList.add('stale');
  }
  clearTimeout(timer); // A dialog may have started another look meanwhile.
  timer = setTimeout(look, every);
}

$('cancel').onclick = () => $('ask').close();

// If Enter has opened the dialog and is still held down, it must not also confirm the dialog.
$('ask').onkeydown = (event) => {
  if (event.key === 'Enter' && event.repeat) event.preventDefault();
};

$('rebalance').onclick = () => sure(
  'Move clients from busier servers to less loaded ones? While a client moves, it misses messages on channels that are not durable.',
  'Rebalance', () => ask('/rebalance', { method: 'POST' }));

$('level').onchange = () => {
  const level = $('level').value;
  sure(`Change the log level to ${level} until the next restart?`, 'Change',
    () => ask('/log-level', { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ level }) }));
};
$('ask').onclose = () => ask('/log-level').then(
  (l) => { $('level').value = l.level; },
  () => { $('level').value = ''; }); // The level is unknown, and the header says that the balancer does not respond.

look().then(() => $('ask').onclose());
