// The sentences of the page. They are right for none, for one and for many.
'use strict';

const grouped = (n) => n.toLocaleString('en');
// short cuts a text, and no character in two.
const short = (text, most) => text.length > most ? `${text.slice(0, most - 1).replace(/[\uD800-\uDBFF]$/, '')}…` : text;
const many = (n, what) => `${grouped(n)} ${what}${n === 1 ? '' : 's'}`;

// caughtUp stands beside what was missed, if there is anything to say.
const caughtUp = (n) => n ? `${grouped(n)} caught up` : undefined;

// time has no break before its unit.
function time(ms) {
  if (ms < 9.95) return `${ms.toFixed(1)}\u00a0ms`;
  if (ms < 999.5) return `${Math.round(ms)}\u00a0ms`;
  if (ms < 99_950) return `${(ms / 1000).toFixed(ms < 9_995 ? 2 : 1)}\u00a0s`;
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)}\u00a0min ${seconds % 60}\u00a0s`;
}

// calm is a count of sessions without one that is gone within two seconds, as that of a health check is. had is what calm
// gave before, known how many sessions the page knows of: those count at once.
function calm(had, sessions, known, now) {
  const since = had && sessions === had.sessions + 1 && sessions > known ? had.since || now : 0;
  return since && now - since < 2000 ? { sessions: had.sessions, since } : { sessions, since: 0 };
}

// ofKind says what the last fault did to the clients of one transport: {missed, caught, text}. kind is what the server
// found, or undefined; away is how many of them have no comet.
function ofKind(kind, away) {
  if (!kind) return { missed: '–', text: 'No clients yet. Add some.' };
  const missed = `${grouped(kind.missed)} missed`, one = kind.hit === 1, all = kind.hit === kind.clients;
  if (!kind.hit) {
    if (away === kind.clients) return { missed: '…', text: `${many(away, 'client')}, and no comet for ${away === 1 ? 'it' : 'them'} yet.` };
    if (kind.moved) return { missed, text: `${kind.moved} of ${many(kind.clients, 'client')} moved and kept ${kind.moved === 1 ? 'its session' : 'their sessions'}.` };
    return { missed, text: kind.clients === 1 ? '1 client, and it did not have to move.' : `${many(kind.clients, 'client')}, and none had to move.` };
  }
  const who = all ? one ? 'The only client' : `All ${kind.clients} clients` : `${kind.hit} of ${many(kind.clients, 'client')}`;
  if (kind.away === kind.hit) return { missed: '…', text: `${who} had to move, and ${one ? 'has' : 'have'} no comet yet.` };
  const back = kind.hit - kind.away;
  let took = `Half of them were back within ${time(kind.median_ms)}, the last after ${time(kind.worst_ms)}.`;
  if (back === 1) took = `${one ? 'It' : 'One'} was back after ${time(kind.worst_ms)}.`;
  if (kind.away) took = `${back} ${back === 1 ? 'is' : 'are'} back, ${kind.away} ${kind.away === 1 ? 'has' : 'have'} no comet yet.`;
  return { missed, caught: caughtUp(kind.caught), text: `${who} had to move. ${took}` };
}

const inWords = (reason) => reason.replaceAll('_', ' ');

// What the client of a tab says, and what that means.
const meanings = {
  connecting: 'connecting',
  connected: 'connected',
  refused: 'refused by the server',
  'no comet': 'waiting for a comet',
  'the socket closed (1013)': 'waiting for a comet', // try again later
  'session unknown': 'looking for a comet',
  'too many requests': 'waiting for its turn',
};

// ofTab says where this tab is: {comet, state}. comet is the label of the one that has it, as far as that is known; lost
// says that it has none, which its client may not have noticed, and nameless that no comet can be told from others.
function ofTab(says, comet, lost, nameless) {
  if (says === 'connected' && !lost && (comet || nameless)) return { comet: comet || 'unknown', state: says };
  const state = says !== 'connected' ? meanings[says] ?? 'connection lost, reconnecting' : lost ? meanings['session unknown'] : 'connecting';
  return { comet: state !== meanings['session unknown'] && comet || 'none at the moment', state };
}

// ofDown says what becomes of a comet that is down. Where the page can start it, a button says so.
function ofDown({ starts, returns }) {
  if (starts) return 'down';
  return returns ? 'down; Docker will restart it' : 'down until someone starts it';
}

// ofFault says what was done last, and why so little is missing where the messages had stopped.
function ofFault({ what, silent_ms: silent }) {
  const says = what ? [`${what}.`] : [];
  if (silent) says.push(`For ${time(silent)} there were no messages, because the publisher was cut off, too.`);
  return says.join(' ') || 'Kill or drain a comet to find out.';
}

// ofSwitch is the label of the switch. durable is whether this tab's comet keeps the numbers; undefined: it has had none yet.
const ofSwitch = (durable) => durable === false ? 'No catching up: the channel is not durable' : 'Catch up on durable channels';

// newsFor is what a window tells of the last fault. What was over before it was opened is no news there: age is that of
// the window, and first the fault that it saw first.
function newsFor(fault, clients, age, first) {
  if (!fault.last_ms || fault.last_ms <= age) return fault;
  const kinds = fault.kinds.map((kind) => {
    const before = first.kinds.find((other) => other.transport === kind.transport)?.missed ?? 0;
    return { ...kind, clients: clients.filter((c) => c.transport === kind.transport).length, hit: 0, away: 0, moved: 0, missed: Math.max(0, kind.missed - before) };
  });
  return { what: '', ago_ms: 0, last_ms: 0, silent_ms: 0, kinds };
}

// inAList names some, and counts the rest.
function inAList(names, most) {
  const rest = names.length - most;
  return rest > 1 ? `${names.slice(0, most).join(', ')} and ${rest} more` : names.join(', ');
}
