// @ts-check
'use strict';

// The applications of e2e/audit, in Node or in a tab. Each has an unmodified client with resume, or that of connect, a
// storage, and a callback for each subscription. Failures are the job of halley.js.
//
// The command "open" starts them; "subscribe", "remount" and "publish" name one. A report has what has happened since the
// last one, and all storages. A page that is killed starts again from its last report, so no kill falls between a
// callback and the saving of its position.

/**
 * @typedef {{name: string, library: string, transport: string, ack: boolean, habit: string, url: string}} Spec
 * @typedef {{Name: string, After: number}} Subscription
 * @typedef {{life: number, apps: Spec[], subscriptions: Record<string, Subscription[]>,
 *     saved: Record<string, Record<string, string>> | null, maxNetworkDelay: number, trace: boolean}} Open
 * @typedef {object} Driver What an application needs of a library.
 * @property {(halley: any, options: object) => void} connect
 * @property {(name: string, hear: (channel: string, id: string) => void) => () => void} subscribe Returns its undoing.
 * @property {(work: () => void) => void} batch
 * @property {(channel: string, id: string, confirmed: () => void) => void} publish
 */

const EXT = 'halley.resume';
const IN_NODE = 'process' in globalThis;

/** @param {any} library @param {Application} app @returns {Driver} */
function driveCometD(library, app) {
    const {url, transport, ack} = app.spec;
    const client = new library.CometD();
    if (transport !== 'websocket') {
        client.unregisterTransport('websocket');
    }
    if (IN_NODE) {
        client.unregisterTransport('callback-polling');
        client.findTransport('long-polling').context = {jar: new Map()};
    }
    client.configure({url, logLevel: 'warn', maxNetworkDelay: app.open.maxNetworkDelay, maxBackoff: 2000});
    if (ack) {
        client.registerExtension('ack', new library.AckExtension());
    }
    client.registerExtension('observer', {
        incoming: (/** @type {object} */ message) => app.observe('in', message),
        outgoing(/** @type {any} */ message) {
            if (message.channel === '/meta/handshake') {
                app.forgetSubscriptions();
            }
            return app.observe('out', message);
        },
    });
    client.addListener('/meta/handshake', (/** @type {any} */ reply) => reply.successful && app.begin());
    client.addListener('/meta/connect', (/** @type {any} */ reply) => app.setConnected(!!reply.successful));
    return {
        connect(halley, options) {
            halley.resume(client, options);
            client.handshake();
        },
        batch: (work) => client.batch(work),
        subscribe(name, hear) {
            const handle = client.subscribe(name, (/** @type {any} */ m) => hear(m.channel, m.data), app.givePosition(name));
            return () => client.unsubscribe(handle);
        },
        publish(channel, id, confirmed) {
            if (app.connected) {
                client.publish(channel, id, (/** @type {any} */ reply) => reply.successful && confirmed());
            }
        },
    };
}

/** @param {any} library @param {Application} app @returns {Driver} */
function driveFaye(library, app) {
    const client = new library.Client(app.spec.url, {retry: 1});
    if (app.spec.transport !== 'websocket') {
        client.disable('websocket');
    }
    client.addExtension({
        /** @param {object} message @param {(message: object) => void} next */
        incoming: (message, next) => next(app.observe('in', message)),
        /** @param {any} message @param {(message: object) => void} next */
        outgoing(message, next) {
            if (message.channel === '/meta/subscribe') {
                Object.assign(message, app.givePosition(message.subscription));
            }
            next(app.observe('out', message));
        },
    });
    client.on('transport:up', () => app.setConnected(true));
    client.on('transport:down', () => app.setConnected(false));
    return {
        connect(halley, options) {
            halley.resume(client, options);
            client.connect();
            app.begin(); // in later sessions, Faye subscribes by itself
        },
        batch: (work) => work(),
        subscribe(name, hear) {
            const handle = client.subscribe(name).withChannel(hear);
            return () => handle.cancel();
        },
        publish: (channel, id, confirmed) => client.publish(channel, id).then(confirmed, () => {}),
    };
}

/** @param {any} WebSocket In Node, that of the package ws. @param {Application} app @returns {Driver} */
function driveHalley(WebSocket, app) {
    /** @type {import('../../../comet/js/halley.js').Client} */
    let client;
    let session = '';
    return {
        connect(halley, options) {
            client = halley.connect({...options, url: app.spec.url, transports: [app.spec.transport], WebSocket});
            client.onState(({status, clientId = session}) => {
                if (clientId !== session) {
                    session = clientId;
                    app.tell({event: 'session'});
                }
                app.setConnected(status === 'connected');
            });
            app.begin();
        },
        batch: (work) => work(),
        subscribe(name, hear) {
            app.postponed.add(name); // here, only a refusal that may pass is a gap; any other is an error
            return client.subscribe(name, ({channel, data}) => hear(channel, data), {
                after: app.givePosition(name).ext?.[EXT][name].position,
                onSubscribed: ({position}) => position && app.tell({event: 'subscribed', subscription: name}),
                onError: ({message}) => app.hear(name, {event: 'gap', text: message}),
            });
        },
        publish: (channel, id, confirmed) => client.publish(channel, id).then(confirmed, () => {}),
    };
}

class Application {
    /** @param {any} library @param {Spec} spec @param {Open} open @param {(event: object) => void} tell */
    constructor(library, spec, open, tell) {
        this.spec = spec;
        this.open = open;
        this.tell = tell;
        this.saved = open.saved?.[spec.name] ?? {};
        this.wanted = new Map(open.subscriptions[spec.name].map((s) => [s.Name, s.After]));
        /** @type {Map<string, () => void>} How to end each subscription. */
        this.mounted = new Map();
        /** @type {Set<string>} The subscriptions whose last reply has said that the backend is away. */
        this.postponed = new Set();
        this.active = false;
        this.connected = false;
        this.driver = ({faye: driveFaye, halley: driveHalley}[spec.library] ?? driveCometD)(library, this);
    }

    /** @param {any} halley */
    start(halley) {
        this.driver.connect(halley, {
            storage: {
                getItem: (/** @type {string} */ key) => this.saved[key] ?? null,
                setItem: (/** @type {string} */ key, /** @type {string} */ value) => Object.assign(this.saved, {[key]: value}),
            },
            onGap: (/** @type {any} */ gap) => this.hearGap(gap),
        });
    }

    /** @param {string} subscription @param {object} event */
    hear(subscription, event) {
        this.saved[`heard ${subscription}`] = 'yes';
        this.tell({subscription, ...event});
    }

    /** A backend that keeps failing is a cause for a gap, but no excuse for a loss. @param {any} gap */
    hearGap({subscription, reason}) {
        if (reason !== 'refused' || !this.postponed.has(subscription)) {
            this.hear(subscription, {event: 'gap', text: reason});
        }
    }

    /** Returns the fields of a subscribe that begins after a position, until it has begun. @param {string} name */
    givePosition(name) {
        const position = this.wanted.get(name);
        return position && !this.saved[`heard ${name}`] ? {ext: {[EXT]: {[name]: {position}}}} : {};
    }

    /** @param {'in' | 'out'} way @param {any} message */
    observe(way, message) {
        const {channel, successful, subscription, ext} = message;
        if (this.open.trace) {
            // Later, so that it has what halley.js adds. A failure refers to its transport, which is circular.
            queueMicrotask(() => this.tell({event: way, text: JSON.stringify({...message, failure: message.failure?.reason})}));
        }
        if (successful && channel === '/meta/handshake') {
            this.tell({event: 'session'});
        } else if (successful && channel === '/meta/subscribe' && ext?.[EXT]?.[subscription]?.position) {
            this.tell({event: 'subscribed', subscription});
            this.postponed.delete(subscription);
        } else if (message.error?.includes('backend_unavailable')) {
            this.postponed.add(subscription);
        }
        return message;
    }

    /** Is called when the library has dropped all callbacks. */
    forgetSubscriptions() {
        this.mounted.clear();
        this.active = false;
    }

    /** Is called when the library takes subscriptions. */
    begin() {
        this.active = this.spec.habit !== 'effect';
        if (this.spec.habit === 'staggered') {
            for (const [i, name] of [...this.wanted.keys()].entries()) {
                setTimeout(() => this.mount([name]), 300 * i);
            }
        } else {
            this.mount([...this.wanted.keys()]);
        }
    }

    /** @param {boolean} connected */
    setConnected(connected) {
        this.connected = connected;
        if (this.spec.habit === 'effect' && connected !== this.active) {
            this.active = connected;
            this.mount([...this.wanted.keys()]);
            this.remount(); // as React's StrictMode does; when inactive, it only unsubscribes
        }
    }

    /** @param {string[]} names */
    mount(names) {
        this.driver.batch(() => {
            for (const name of names.filter((name) => this.active && !this.mounted.has(name))) {
                const end = this.driver.subscribe(name, (channel, text) => this.hear(name, {event: 'message', channel, text}));
                this.mounted.set(name, end);
            }
        });
    }

    remount() {
        const mounted = this.mounted;
        this.mounted = new Map();
        for (const end of mounted.values()) {
            end();
        }
        this.mount([...mounted.keys()]);
    }

    /** @param {{subscription: Subscription}} command */
    subscribe({subscription}) {
        this.wanted.set(subscription.Name, subscription.After);
        this.mount([subscription.Name]);
    }

    /** @param {{channel: string, id: string}} command */
    publish({channel, id}) {
        this.driver.publish(channel, id, () => this.tell({event: 'published', text: id}));
    }
}

/**
 * Returns the function that takes commands.
 * @param {Record<string, any>} libraries @param {unknown} halley @param {(report: string) => void} report
 */
module.exports = (libraries, halley, report) => {
    /** @type {Map<string, Application>} */
    const apps = new Map();
    /** @type {object[]} */
    const events = [];

    /** @param {Open} open */
    function openPage(open) {
        for (const spec of open.apps) {
            const app = new Application(libraries[spec.library], spec, open, (event) => events.push({app: spec.name, ...event}));
            apps.set(spec.name, app);
            app.start(halley);
        }
        setInterval(() => {
            const saved = Object.fromEntries([...apps].map(([name, app]) => [name, app.saved]));
            report(JSON.stringify({life: open.life, saved, events: events.splice(0)}));
        }, 100);
    }

    return (/** @type {any} */ command) => {
        /** @type {'open' | 'subscribe' | 'remount' | 'publish'} */
        const verb = command.cmd;
        if (verb === 'open') {
            openPage(command);
        } else {
            apps.get(command.app)?.[verb](command);
        }
    };
};
