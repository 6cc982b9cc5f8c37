// @ts-check
// The subscriptions of the tab. Its client continues them by itself; this is for the switch that turns that off.
'use strict';

/** @typedef {import('../../../../../comet/js/halley.js').Client} Client */
/** @typedef {import('../../../../../comet/js/halley.js').Message} Message */
/** @typedef {{durable: boolean, position?: number}} Start */
/**
 * @typedef {object} Listener
 * @property {(message: Message) => void} message
 * @property {(channel: string, start: Start) => void} subscribed
 * @property {(channel: string, reason: string) => void} refused
 * @property {(position: number) => void} logEnds Where the log ended at the subscribes; 0: nothing is caught up on.
 */

// Nobody publishes here, so a subscription without a position begins at the end of the log.
const endOfLog = '/demo/now';

class Resumer {
  /** @param {string[]} channels @param {Listener} on */
  constructor(channels, on) {
    this.channels = channels;
    this.on = on;
    /** @type {Client | undefined} */
    this.client = undefined;
    /** @type {(() => void)[]} */
    this.stops = [];
    this.stopEnd = () => {};
    /** Hands the positions from one client of the tab to the next. */
    this.storage = { saved: '[]', getItem() { return this.saved; }, setItem(_ = '', text = '') { this.saved = text; } };
  }

  /** @param {Client} client takes the place of one that was closed */
  follow(client) {
    Object.assign(this, { client, stops: [], stopEnd: () => {} });
  }

  /**
   * prepare comes at the start of each session, before the client has subscribed again.
   * @param {boolean} keep the positions of the last session
   */
  prepare(keep) {
    const { client, on } = this;
    if (!client) return;
    if (!keep) for (const stop of this.stops.splice(0)) stop();
    if (this.stops.length === 0) {
      this.stops = this.channels.map((channel) => client.subscribe(channel, on.message, {
        last: keep ? undefined : 0,
        onSubscribed: (start) => on.subscribed(channel, start),
        onError: ({ reason }) => on.refused(channel, reason),
      }));
    }
    this.stopEnd();
    this.stopEnd = client.subscribe(endOfLog, () => {}, {
      last: 0,
      onSubscribed: ({ position = 0 }) => on.logEnds(keep ? position : 0),
      onError: () => on.logEnds(0),
    });
  }
}
