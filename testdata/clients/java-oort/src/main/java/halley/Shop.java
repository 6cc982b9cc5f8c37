package halley;

import java.io.BufferedReader;
import java.io.FileReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.cometd.bayeux.Promise;
import org.cometd.bayeux.server.BayeuxServer;
import org.cometd.bayeux.server.ServerChannel;
import org.cometd.bayeux.server.ServerMessage;
import org.cometd.bayeux.server.ServerSession;
import org.cometd.oort.Oort;
import org.cometd.server.DefaultSecurityPolicy;

/** An application whose clients need {@code "password":"sesame"} in each handshake and subscribe, and may not publish. */
final class Shop extends DefaultSecurityPolicy {
    private final Oort oort;

    private Shop(Oort oort) {
        this.oort = oort;
    }

    /** Installs the policy, and publishes each line {@code CHANNEL TEXT} of a named pipe. */
    static void open(Oort oort, String pipe) {
        Shop shop = new Shop(oort);
        oort.getBayeuxServer().setSecurityPolicy(shop);
        new Thread(() -> shop.publishLines(pipe)).start();
    }

    private void publishLines(String pipe) {
        while (true) {
            try (BufferedReader in = new BufferedReader(new FileReader(pipe, StandardCharsets.UTF_8))) {
                in.lines().map(line -> line.split(" ", 2)).forEach(parts -> oort.getBayeuxServer()
                    .createChannelIfAbsent(parts[0]).getReference().publish(null, Map.of("note", parts[1]), Promise.noop()));
            } catch (IOException x) {
                throw new UncheckedIOException(x);
            }
        }
    }

    private boolean isServer(ServerSession session) {
        return session.isLocalSession() || oort.isOort(session);
    }

    @Override
    public boolean canHandshake(BayeuxServer server, ServerSession session, ServerMessage message) {
        return session.isLocalSession() || oort.isOortHandshake(message) || "sesame".equals(message.get("password"));
    }

    @Override
    public boolean canSubscribe(BayeuxServer server, ServerSession session, ServerChannel channel, ServerMessage message) {
        return isServer(session) || "sesame".equals(message.get("password"));
    }

    @Override
    public boolean canPublish(BayeuxServer server, ServerSession session, ServerChannel channel, ServerMessage message) {
        return isServer(session);
    }
}
