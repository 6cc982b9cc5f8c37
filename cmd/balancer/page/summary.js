// This module sums up the servers in a few words, for the dashboard's header and title.

/**
 * @typedef {{name: string, state: string, store?: string, drains?: string[], drain?: {paused?: string, done?: boolean, keep?: boolean}}} Server
 * @typedef {'ok' | 'warning' | 'error'} Severity
 */

/**
 * These are the conditions that the summary counts, with the most serious first. A drain is not a failure.
 * @type {{words: string, severity: Severity, applies: (server: Server) => boolean}[]}
 */
const conditions = [
    {words: 'down', severity: 'error', applies: (server) => server.state === 'down'},
    {words: 'suspect', severity: 'warning', applies: (server) => server.state === 'suspect'},
    {words: 'full', severity: 'warning', applies: (server) => server.state === 'full'},
    {words: 'with a store problem', severity: 'warning', applies: (server) => ['down', 'mismatch'].includes(server.store ?? '')},
    {words: 'with a paused drain', severity: 'warning', applies: (server) => Boolean(server.drain?.paused)},
    {words: 'not checked yet', severity: 'ok', applies: (server) => server.state === 'unknown'},
    {words: 'drained', severity: 'ok', applies: (server) => isDrained(server)},
    {words: 'draining', severity: 'ok', applies: (server) => server.state === 'draining'},
];

/** @param {Server} server */
function isDrained({state, drain}) {
    return state === 'draining' && Boolean(drain?.done) && !drain?.keep;
}

/**
 * Just after a restart, a comet can have entries for its old and its new process. Only the new process counts.
 * @param {Server[]} entries
 */
function currentProcesses(entries) {
    /** @type {Map<string, Server>} */
    const byName = new Map();
    for (const entry of entries) {
        const isSuperseded = entry.drains?.includes('superseded');
        if (!isSuperseded || !byName.has(entry.name)) byName.set(entry.name, entry);
    }
    return [...byName.values()];
}

/**
 * summarize returns a text such as "1 of 3 servers down, 1 draining", and how serious that is.
 * Each server is counted once, under its most serious condition.
 * @param {Server[]} entries
 * @returns {{severity: Severity, text: string}}
 */
export function summarize(entries) {
    const servers = currentProcesses(entries);
    if (servers.length === 0) return {severity: 'error', text: 'No servers'};

    const total = `${servers.length} ${servers.length === 1 ? 'server' : 'servers'}`;
    const worstOfEach = servers.map((server) => conditions.find((condition) => condition.applies(server)));
    const found = conditions.filter((condition) => worstOfEach.includes(condition));
    if (found.length === 0) return {severity: 'ok', text: `${total} healthy`};

    const parts = found.map((condition, index) => {
        const count = worstOfEach.filter((worst) => worst === condition).length;
        return index === 0 ? `${count} of ${total} ${condition.words}` : `${count} ${condition.words}`;
    });
    const text = parts.join(', ');
    const someAcceptSessions = servers.some((server) => ['healthy', 'suspect', 'full'].includes(server.state));
    if (someAcceptSessions) return {severity: found[0].severity, text};

    const allAreDown = servers.every((server) => server.state === 'down');
    return {severity: 'error', text: allAreDown ? text : `${text}; no server accepts new users`};
}
