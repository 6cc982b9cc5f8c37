package halley;

import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.cometd.bayeux.Channel;
import org.cometd.bayeux.server.BayeuxServer;
import org.cometd.bayeux.server.ServerMessage;
import org.cometd.bayeux.server.ServerSession;

/** Ways in which an application fails while its server keeps running. */
final class Sickness implements BayeuxServer.Extension {
    static final Sickness CURRENT = new Sickness();

    private enum Kind {
        NONE,
        /** The health page has status 503, and all else works. */
        HEALTH_PAGE,
        /** New requests to the Bayeux endpoint get status 502. Held polls and open WebSockets continue. */
        BAD_GATEWAY,
        /** The security policy throws an exception at each handshake. */
        LOGINS_THROW,
        /** Handshakes wait until the sickness ends. */
        LOGINS_HANG,
        /** Each handshake is denied, as with a stale key. */
        LOGINS_DENIED,
        /** All meta messages share two threads, and a handshake occupies one for a second. */
        LOGINS_SLOW
    }

    private final Semaphore threads = new Semaphore(2, true);
    private volatile Kind kind = Kind.NONE;

    void set(String name) {
        kind = Kind.valueOf(name);
    }

    int healthStatus() {
        return kind == Kind.HEALTH_PAGE ? 503 : 200;
    }

    void filter(ServletRequest request, ServletResponse response, FilterChain chain) throws IOException, ServletException {
        if (kind == Kind.BAD_GATEWAY) {
            ((HttpServletResponse)response).setStatus(HttpServletResponse.SC_BAD_GATEWAY);
        } else {
            chain.doFilter(request, response);
        }
    }

    boolean logIn() {
        while (kind == Kind.LOGINS_HANG) {
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(100));
        }
        if (kind == Kind.LOGINS_THROW) {
            throw new IllegalStateException("the user database is unavailable");
        }
        return kind != Kind.LOGINS_DENIED;
    }

    @Override
    public boolean rcvMeta(ServerSession session, ServerMessage.Mutable message) {
        if (kind != Kind.LOGINS_SLOW) {
            return true;
        }
        threads.acquireUninterruptibly();
        try {
            // After a recovery, the queue empties at once. It would otherwise slow down the next measurement.
            boolean isSlow = kind == Kind.LOGINS_SLOW && Channel.META_HANDSHAKE.equals(message.getChannel());
            TimeUnit.SECONDS.sleep(isSlow ? 1 : 0);
        } catch (InterruptedException x) {
            Thread.currentThread().interrupt();
        } finally {
            threads.release();
        }
        return true;
    }
}
