export as namespace Halley;

/** Messages of a subscription may be missing. Unless it is refused, the subscription goes on. */
export interface Gap {
    /** The channel or pattern. */
    subscription: string;
    /**
     * - expired: the position is older than what is kept, or from an earlier store.
     * - unknown: the store never issued the position.
     * - not_durable: the channel was not durable all the time, or is not on this server.
     * - too_large: a message is larger than the client accepts.
     * - refused: the server refuses a subscribe that would continue the position. No messages come until it accepts one.
     *   A subscribe of CometD's that has a callback for its reply learns of a denial there instead.
     * - unheard: messages came while the application had no callback for them, and the comet (0.3) cannot send them again.
     */
    reason: 'expired' | 'unknown' | 'not_durable' | 'too_large' | 'refused' | 'unheard';
}

export interface Options {
    /** Called once for each gap, before the messages that follow it. By default, a warning goes to the console. */
    onGap?: (gap: Gap) => void;
    /**
     * Keeps the positions across a reload of the page; usually sessionStorage. If it fails, a warning goes to the console,
     * and the next page continues from what was saved last.
     */
    storage?: {getItem(key: string): string | null; setItem(key: string, value: string): void};
    /** The key in the storage, "halley.resume" by default. Clients that share a storage each need their own. */
    key?: string;
}

/** What resume uses of CometD's client. */
export interface CometDClient {
    registerExtension(name: string, extension: object): unknown;
    addListener(channel: string, callback: (message: any) => void): unknown;
    subscribe(channel: string, ...rest: any[]): unknown;
    clearSubscriptions(): void;
}

/** What resume uses of Faye's client. */
export interface FayeClient {
    addExtension(extension: object): unknown;
}

/**
 * Gives each callback the messages of durable channels once and in order, across handshakes, lost answers and failed
 * subscribes. Call it before the handshake, but after adding any extension of Faye that delays
 * messages. An unsubscribe forgets the position, unless it is undone at once or made without a connection.
 */
export function resume(client: CometDClient | FayeClient, options?: Options): void;
