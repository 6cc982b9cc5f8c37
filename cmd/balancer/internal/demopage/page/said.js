// Lines of the chat have names. One that may have been lost with a comet is said again, and shown once.
'use strict';

class Said {
  // publish sends a line, and gives the promise of that; false: there is no connection.
  constructor(publish) {
    this.publish = publish;
    this.own = []; // {line, at}: those of this tab that may have to be said again
    this.shown = new Set(); // names
  }

  // say sends a line until the server has taken it, or ten seconds are over. It gives why it did not; empty: it did.
  async say(line) {
    const at = Date.now(), entry = { line, at };
    this.own = [...this.recent(), entry];
    let why = '';
    do {
      try {
        if (await this.publish(line) !== false) return '';
        why = 'this tab has no comet';
      } catch ({ code, reason }) {
        why = ['session_unknown', 'no_comet'].includes(reason) ? 'this tab has no comet' : code ? inWords(reason) : 'the connection was lost';
      }
      await new Promise((resolve) => setTimeout(resolve, 250));
    } while (Date.now() - at < 10_000);
    this.own = this.own.filter((other) => other !== entry);
    return `not sent: ${why}`;
  }

  // recent are those that somebody may have missed, and those that have not come back to this tab.
  recent() { return this.own.filter(({ line, at }) => Date.now() - at < 15_000 || !this.shown.has(line.name)).slice(-100); }

  // again says once more what somebody who was away may have missed.
  again() {
    for (const { line } of this.recent()) this.publish(line).catch(() => {});
  }

  // isNew tells whether a line has not been shown yet. Those of other programs have no names.
  isNew(name) {
    if (name && this.shown.has(name)) return false;
    if (name) this.shown.add(name);
    if (this.shown.size > 1000) this.shown.delete(this.shown.values().next().value);
    return true;
  }
}
