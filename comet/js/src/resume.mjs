// @ts-check
import {CometDAdapter} from './cometd.mjs';
import {FayeAdapter} from './faye.mjs';

/** The clients that have the extension. A second one would overwrite the positions that the first sends. */
const extended = new WeakSet();

/** @type {typeof import('../halley.js').resume} */
export function resume(client, options = {}) {
    if (options.onGap !== undefined && typeof options.onGap !== 'function') {
        throw new TypeError('halley.js: onGap is not a function');
    }
    if (extended.has(client)) {
        throw new Error('halley.js: resume was called twice for one client');
    }
    if (client && 'registerExtension' in client) {
        new CometDAdapter(client, options).install();
    } else if (client && 'addExtension' in client) {
        new FayeAdapter(client, options).install();
    } else {
        throw new TypeError('halley.js: resume needs a client of CometD or Faye');
    }
    extended.add(client);
}
