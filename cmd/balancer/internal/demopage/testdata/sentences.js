// What the scripts of the page are to say, by example.
'use strict';
const assert = require('node:assert/strict');

module.exports = ({ time, many, inAList, calm, ofTab, ofDown, ofFault, newsFor, ofKind, Account, aLine, aTab, laterOf }) => {
  // A space that does not break is one.
  const plain = (value) => JSON.parse((JSON.stringify(value) ?? 'null').replaceAll('\u00a0', ' '));
  const is = (got, want) => assert.deepEqual(plain(got), plain(want));

  for (const [ms, want] of [[0.4, '0.4 ms'], [9.97, '10 ms'], [999.4, '999 ms'], [999.6, '1.00 s'], [12_340, '12.3 s'], [190_000, '3 min 10 s']]) is(time(ms), want);
  is([0, 1, 1200].map((n) => many(n, 'message')), ['0 messages', '1 message', '1,200 messages']);
  is(inAList(['a', 'b', 'c'], 2), 'a, b, c');
  is(inAList(['a', 'b', 'c', 'd'], 2), 'a, b and 2 more');

  // A session that comes and goes is not counted. One that stays is, and at once if the page knows whose it is.
  let had;
  const counted = [[5, 0], [6, 500], [5, 1000], [6, 5500], [6, 7000], [6, 7500], [9, 8000], [10, 8500, 10], [3, 9000]].map(([n, now, known = 2]) => {
    had = calm(had, n, known, now);
    return had.sessions;
  });
  is(counted, [5, 5, 5, 5, 5, 6, 9, 10, 3]);

  // Clients of one transport: how many there are, had to move, have no comet yet.
  const says = (clients, hit, away, missed = 0, lonely = away) => Object.values(ofKind({ clients, hit, away, missed, median_ms: 20, worst_ms: 30 }, lonely)).filter(Boolean).join(': ');
  is(ofKind(undefined, 0).text, 'No clients yet. Add some.');
  is(says(15, 0, 0), '0 missed: 15 clients, and none had to move.');
  is(says(1, 0, 0), '0 missed: 1 client, and it did not have to move.');
  is(ofKind({ clients: 15, hit: 0, away: 0, moved: 5, missed: 0 }, 0), { missed: '0 missed', text: '5 of 15 clients moved and kept their sessions.' });
  is(says(15, 0, 0, 0, 15), '…: 15 clients, and no comet for them yet.');
  is(says(15, 1, 0, 1), '1 missed: 1 of 15 clients had to move. It was back after 30 ms.');
  is(says(15, 6, 0, 2), '2 missed: 6 of 15 clients had to move. Half of them were back within 20 ms, the last after 30 ms.');
  is(ofKind({ clients: 15, hit: 6, away: 0, missed: 0, caught: 1200, median_ms: 20, worst_ms: 30 }, 0).caught, '1,200 caught up');
  is(says(15, 6, 1), '0 missed: 6 of 15 clients had to move. 5 are back, 1 has no comet yet.');
  is(says(15, 2, 1), '0 missed: 2 of 15 clients had to move. 1 is back, 1 has no comet yet.');
  is(says(15, 15, 15), '…: All 15 clients had to move, and have no comet yet.');
  is(says(1, 1, 1), '…: The only client had to move, and has no comet yet.');

  // Where a tab is, in words for somebody who has never seen one.
  const where = (...how) => Object.values(ofTab(...how)).join(': ');
  is([
    where('connecting', undefined, false, true), where('connected', 'comet-1', false, false), where('connected', undefined, false, true),
    where('connected', undefined, true, false), where('connected', undefined, false, false),
    where('session unknown', 'comet-1', true, false), where('the socket closed (1012)', 'comet-1', true, false), where('no comet', undefined, true, true),
    where('the socket closed (1013)', undefined, true, false),
  ], [
    'none at the moment: connecting', 'comet-1: connected', 'unknown: connected',
    'none at the moment: looking for a comet', 'none at the moment: connecting',
    'none at the moment: looking for a comet', 'comet-1: connection lost, reconnecting', 'none at the moment: waiting for a comet',
    'none at the moment: waiting for a comet',
  ]);

  is([{ starts: true }, { returns: true }, {}].map(ofDown), ['down', 'down; Docker will restart it', 'down until someone starts it']);
  is([{ what: '' }, { what: 'a was killed' }, { what: 'a was killed', silent_ms: 4100 }].map(ofFault), [
    'Kill or drain a comet to find out.', 'a was killed.', 'a was killed. For 4.10 s there were no messages, because the publisher was cut off, too.',
  ]);

  // A window that was opened after a fault tells nothing of it: 30 clients are there, and have missed one message since.
  const over = { what: 'a was killed', ago_ms: 9000, last_ms: 8000, silent_ms: 900, kinds: [{ transport: 'websocket', clients: 15, hit: 5, away: 0, missed: 7, median_ms: 20, worst_ms: 30 }] };
  const thirty = Array(30).fill({ transport: 'websocket' }), seen = { kinds: [{ transport: 'websocket', missed: 6 }] };
  is(newsFor(over, thirty, 8500, seen), over);
  const none = newsFor(over, thirty, 7500, seen);
  is([ofFault(none), ofKind(none.kinds[0], 0)], ['Kill or drain a comet to find out.', { missed: '1 missed', text: '30 clients, and none had to move.' }]);
  is(newsFor({ what: '', ago_ms: 0, last_ms: 0, kinds: [] }, [], 5, seen).kinds, []);

  const a = { name: 'a', label: 'comet-a' }, b = { name: 'b', label: 'comet-b' }, first = 7 * 2 ** 20;
  const hears = (account, comet, ...numbers) => numbers.forEach((n) => account.hear(n, comet));
  const kept = new Account();
  kept.follow(first);
  hears(kept, a, first + 1);
  hears(kept, b, first + 2);
  is(kept.says(), { missed: '0 missed', text: 'This tab moved from comet-a to comet-b, kept its session and missed 0 messages.' });

  const tab = new Account();
  is(tab.says(), undefined);
  hears(tab, a, first + 1); // before the page knows which numbers are the balancer's
  tab.follow(first + 1);
  hears(tab, a, first + 2, first + 2);
  is(tab.says(), { missed: '0 missed', text: 'This tab is on comet-a and has not missed any messages. Kill that comet to see what happens.' });
  hears(tab, a, 'x', null, [5], -3, 1.5, 10 ** 15, Number.MAX_SAFE_INTEGER);
  is(tab.says().missed, '0 missed');
  tab.lost(1000, 'It is away.');
  tab.lost(1500, 'It is away still.');
  is(tab.says(), { missed: '…', text: 'It is away.' });
  tab.back(1800);
  hears(tab, b, first + 4);
  is(tab.says().text, 'This tab moved from comet-a to comet-b after 800 ms and missed 1 message.');

  // Another comet's end, which this tab outlives, is a new story: with what was missed since.
  tab.settle(1500); // it was at this one
  is(tab.says().missed, '1 missed');
  tab.hear(first + 7, b, 9000);
  is(tab.says().missed, '3 missed');
  tab.settle(8000);
  is(tab.says(), { missed: '2 missed', text: 'This tab is on comet-b and has missed 2 messages.' });

  // What is lost again before a message came is one absence.
  tab.lost(15_000, '');
  tab.back(15_100);
  tab.lost(15_200, '');
  tab.back(17_000);
  hears(tab, b, first + 8);
  is(tab.says().text, 'This tab lost comet-b and was back on it after 2.00 s and missed 0 messages.');

  // Its comet is gone before its client notices. A comet that only seemed to be has it back with the next message.
  tab.gone(20_000, 'It is gone.');
  tab.lost(22_000, 'It has noticed.');
  is(tab.says().text, 'It is gone.');
  tab.back(22_500);
  hears(tab, a, first + 9);
  is(tab.says().text, 'This tab moved from comet-b to comet-a after 2.50 s and missed 0 messages.');
  tab.gone(30_000, '');
  tab.hear(first + 10, a, 31_000);
  is(tab.says().text, 'This tab lost comet-a and was back on it after 1.00 s and missed 0 messages.');
  tab.lost(32_000, '');
  tab.back(33_000);
  hears(tab, b, first + 11);

  // Another process publishes from now on. Its first two numbers were not for this tab.
  const next = 8 * 2 ** 20;
  tab.lost(38_000, '');
  tab.back(39_000);
  hears(tab, b, next + 3);
  tab.follow(next + 3);
  hears(tab, b, next + 4);
  is(tab.says().text, 'This tab lost comet-b and was back on it after 1.00 s and missed 2 messages.');

  // Caught up is what the log had at the subscribe, whether it comes before the answer or after. It hides no loss.
  const at = (n) => tab.hear(next + n, a, 41_000, 100 + n), counts = () => [tab.says().missed, tab.says().caught];
  tab.lost(40_000, '');
  tab.subscribes();
  at(5);
  tab.subscribed(108);
  [5, 6, 8, 9].forEach(at);
  is(counts(), ['1 missed', '3 caught up']);
  tab.lost(42_000, '');
  tab.subscribes();
  at(10);
  tab.subscribed(109);
  is(counts(), ['0 missed', undefined]);

  // A line that comes late belongs before what its speaker said later, wherever others spoke.
  const lines = [{ tab: 'x', order: 1 }, { tab: 'y', order: 9 }, { tab: 'x', order: 4 }, { tab: '', order: 0 }, { tab: 'x', order: 5 }];
  is([['x', 3], ['x', 5], ['y', 8], ['z', 1], ['', 0], ['x', 0]].map(([tab, order]) => lines.indexOf(laterOf(lines, { tab, order }))), [2, -1, 1, -1, -1, -1]);

  // Anybody may publish anything.
  is(['hello', null, [1], {}, { text: 7 }].map((data) => aLine(data).text), ['hello', 'null', '[1]', '{}', '{"text":7}']);
  is(aLine({ user: 'me', text: 'hello' }), { tab: '', name: '', order: 0, user: 'me', comet: '', text: 'hello' });
  is([3, 0, -1, 1.5, '2', 10 ** 400].map((order) => aLine({ order }).order), [3, 0, 0, 0, 0, 0]);
  is(aLine({ user: {}, text: 'x'.repeat(9000) }).text.length, 500);
  is(aLine('😀'.repeat(400)).text.at(-2), '\uDE00'); // no half character before the dots
  is([null, 'x', [], {}, { tab: 7 }].map(aTab), Array(5).fill(undefined));
  is(aTab({ tab: 'x', user: 'y'.repeat(99), tag: 5, ws: 'yes' }), { tab: 'x', user: `${'y'.repeat(23)}…`, tag: '', ws: false, gone: false, back: false });
};
