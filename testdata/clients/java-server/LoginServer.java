import java.util.Map;
import org.cometd.bayeux.Promise;
import org.cometd.bayeux.server.BayeuxServer;
import org.cometd.bayeux.server.ServerMessage;
import org.cometd.bayeux.server.ServerSession;
import org.cometd.server.BayeuxServerImpl;
import org.cometd.server.DefaultSecurityPolicy;
import org.cometd.server.ext.AcknowledgedMessagesExtension;
import org.cometd.server.http.JSONHttpTransport;
import org.cometd.server.http.jakarta.CometDServlet;
import org.cometd.server.websocket.jetty.JettyWebSocketTransport;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Context;
import org.eclipse.jetty.server.Server;
import org.eclipse.jetty.server.ServerConnector;
import org.eclipse.jetty.websocket.server.WebSocketUpgradeHandler;

/**
 * A CometD application with the acknowledgement extension, whose users log in with {@code "ext":{"login":"ann"}}.
 *
 * <p>Run it from source, with {@code target/lib/*} as the class path. It prints its URL, and stops when stdin ends.</p>
 */
public final class LoginServer {
    /**
     * Delivers the numbers 1 to 5 on {@code /burst}. Each but the first is delivered
     * just after the acknowledgement extension has closed a batch, which a busy server does by chance.
     */
    private static final class Burst implements ServerSession.Extension {
        private static final int LAST = 5;
        // Guarded by this. A publish and a connect are handled at once, and must queue the numbers in order.
        private int next = LAST + 1;

        private synchronized void start(ServerSession session) {
            next = 1;
            deliverNext(session);
        }

        @Override
        public boolean sendMeta(ServerSession sender, ServerSession session, ServerMessage.Mutable message) {
            if (message.getChannel().equals("/meta/connect")) {
                deliverNext(session);
            }
            return true;
        }

        private synchronized void deliverNext(ServerSession session) {
            if (next <= LAST) {
                session.deliver(null, "/burst", next++, Promise.noop());
            }
        }
    }

    public static void main(String[] args) throws Exception {
        Server server = new Server();
        ServerConnector connector = new ServerConnector(server);
        connector.setHost("127.0.0.1");
        server.addConnector(connector);
        ServletContextHandler context = new ServletContextHandler("/", ServletContextHandler.NO_SESSIONS);
        server.setHandler(context);
        context.insertHandler(WebSocketUpgradeHandler.from(server, context));

        BayeuxServerImpl bayeux = new BayeuxServerImpl();
        bayeux.setOption(Context.class.getName(), context.getContext());
        bayeux.setOption(BayeuxServerImpl.TRANSPORTS_OPTION,
            JettyWebSocketTransport.class.getName() + "," + JSONHttpTransport.class.getName());
        bayeux.setOption("ws.cometdURLMapping", "/cometd/*");
        bayeux.setOption("timeout", 20_000L);
        bayeux.addExtension(new BayeuxServer.Extension() {
            @Override
            public boolean rcvMeta(ServerSession session, ServerMessage.Mutable message) {
                if (message.getChannel().equals("/meta/handshake")) {
                    // A reply passes the session's oldest extension last, so this one follows the acknowledgement extension.
                    Burst burst = new Burst();
                    session.addExtension(burst);
                    session.setAttribute("burst", burst);
                }
                return true;
            }

            @Override
            public boolean rcv(ServerSession session, ServerMessage.Mutable message) {
                if (message.getChannel().equals("/service/burst")) {
                    ((Burst)session.getAttribute("burst")).start(session);
                }
                return true;
            }
        });
        bayeux.addExtension(new AcknowledgedMessagesExtension());
        bayeux.setSecurityPolicy(new DefaultSecurityPolicy() {
            @Override
            public boolean canHandshake(BayeuxServer bayeux, ServerSession session, ServerMessage message) {
                Map<String, Object> ext = message.getExt();
                return ext != null && "ann".equals(ext.get("login"));
            }
        });
        context.setAttribute(BayeuxServer.ATTRIBUTE, bayeux);
        var servlet = context.addServlet(CometDServlet.class, "/cometd/*");
        servlet.setAsyncSupported(true);
        servlet.setInitOrder(1);

        server.start();
        System.out.println("http://127.0.0.1:" + connector.getLocalPort() + "/cometd");
        System.in.readAllBytes();
        server.stop();
        System.exit(0);
    }
}
