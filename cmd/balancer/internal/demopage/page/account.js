// What this tab has lost, by the numbers that it hears. Those of one balancer's process follow each other; each process
// has a range of its own, so that neither a second balancer nor anybody else who publishes is mistaken for it.
'use strict';

const rangeOf = (n) => Math.floor(n / 2 ** 20);

class Account {
  constructor() {
    this.range = 0; // that of the balancer at which the page looks
    this.last = 0; // the highest number that came
    this.early = []; // numbers of a range that is not known yet
    this.got = 0;
    this.from = 0; // when what it tells began: it came, lost a comet, or kept it through a fault of another
    this.missed = 0; // since then
    this.caught = 0; // since then: numbers that were published before its subscribe, and came all the same
    this.end = 0; // the position at which the log ended at that subscribe; null: it is not answered yet
    this.unsure = []; // positions of the numbers that came before that answer
    this.gaps = []; // the last times that it missed some: {at, missed}
    this.on = null; // the comet: {name, label}
    this.since = 0; // when it was lost; 0: it was not
    this.took = 0; // until there was another
    this.moved = null; // the last time: {from, to, took}, or {from, to, kept} if the session went on
  }

  // lost notes that the tab has no comet any more. why is what people read until it has one.
  lost(now, why) {
    if (!this.on) return;
    if (!this.since) Object.assign(this, { since: now, from: now, missed: 0, caught: 0, why });
    this.took = 0;
  }

  // gone notes that the comet has ended. Over long-polling the client does not know that yet: its poll waits for another.
  gone(now, why) {
    if (!this.since) this.lost(now, why);
  }

  back(now) {
    if (this.since && !this.took) this.took = now - this.since;
  }

  // subscribes notes that the tab asks for the numbers in a new session.
  subscribes() {
    Object.assign(this, { end: null, unsure: [] });
  }

  // subscribed takes the position at which the log ended then; 0: there is none.
  subscribed(end) {
    this.caught += this.unsure.filter((position) => position <= end).length;
    Object.assign(this, { end, unsure: [] });
  }

  // settle takes when the last fault began. What this tab has lost at an earlier one is an old story, if it has kept its
  // comet since. Faults that are less than two seconds apart are one.
  settle(began) {
    if (this.since || this.from > began - 2000) return;
    this.from = began;
    this.moved = null;
    this.caught = 0;
    this.missed = this.gaps.reduce((sum, gap) => gap.at < began ? sum : sum + gap.missed, 0);
  }

  // follow takes the last number that the balancer published.
  follow(number) {
    const range = rangeOf(number);
    if (!range || range === this.range) return;
    this.range = range;
    if (this.last) this.last = range * 2 ** 20; // the tab was there before this balancer, and so misses what it does not hear
    const early = this.early;
    this.early = [];
    for (const n of early) this.hear(n, this.on);
  }

  // hear takes what came as a number, and the comet that the tab is on, if that is known. position is its place in the log.
  hear(n, comet, now = performance.now(), position = 0) {
    if (!Number.isSafeInteger(n) || n <= 0) return;
    if (rangeOf(n) !== this.range) {
      this.early.push(n);
      if (this.early.length > 400) this.early.shift();
      return;
    }
    this.got++;
    if (n > this.last) { // else it was published once more, since nobody knew whether it had been taken
      const missed = this.last ? n - this.last - 1 : 0;
      if (missed) this.gaps = [...this.gaps.slice(-20), { at: now, missed }];
      this.missed += missed;
      this.last = n;
      if (position && this.end === null) this.unsure.push(position);
      else if (position && position <= this.end) this.caught++;
    }
    if (!comet) return;
    this.back(now); // what it hears from a comet that is there has come to a client that is
    if (this.since) {
      this.moved = { from: this.on, to: { name: comet.name, label: short(comet.label, 28) }, took: this.took };
      this.since = 0;
    } else if (this.on && this.on.name !== comet.name) {
      this.from = now;
      this.moved = { from: this.on, to: { name: comet.name, label: short(comet.label, 28) }, kept: true };
    }
    this.on = { name: comet.name, label: short(comet.label, 28) };
  }

  // says is {missed, caught, text}, or undefined before there is anything to say.
  says() {
    const { on, moved } = this;
    if (!on) return undefined;
    if (this.since) return { missed: '…', text: this.why };
    const missed = `${grouped(this.missed)} missed`, messages = many(this.missed, 'message');
    if (!moved) {
      return { missed, text: this.missed ? `This tab is on ${on.label} and has missed ${messages}.` : `This tab is on ${on.label} and has not missed any messages. Kill that comet to see what happens.` };
    }
    if (moved.kept) return { missed, text: `This tab moved from ${moved.from.label} to ${moved.to.label}, kept its session and missed ${messages}.` };
    const way = moved.from.name === moved.to.name ? `lost ${moved.from.label} and was back on it` : `moved from ${moved.from.label} to ${moved.to.label}`;
    return { missed, caught: caughtUp(this.caught), text: `This tab ${way} after ${time(moved.took)} and missed ${messages}.` };
  }
}
