package halley;

import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.file.Path;
import org.cometd.bayeux.server.BayeuxServer;
import org.cometd.server.BayeuxServerImpl;
import org.cometd.server.http.JSONHttpTransport;
import org.cometd.server.websocket.jetty.JettyWebSocketTransport;
import org.eclipse.jetty.ee10.webapp.WebAppContext;
import org.eclipse.jetty.server.Context;
import org.eclipse.jetty.server.Server;
import org.eclipse.jetty.session.DefaultSessionIdManager;
import org.eclipse.jetty.websocket.server.WebSocketUpgradeHandler;

/** Jetty 12. Its own WebSocket transport needs an option that web.xml cannot give, so the BayeuxServer is made here. */
final class Container {
    static AutoCloseable start(URI url, Path www, Path descriptor) throws Exception {
        Server server = new Server(new InetSocketAddress(url.getHost(), url.getPort()));
        DefaultSessionIdManager ids = new DefaultSessionIdManager(server);
        ids.setWorkerName(Main.setting("name"));
        server.addBean(ids, true);

        WebAppContext context = new WebAppContext(www.toString(), "/app");
        context.setDescriptor(descriptor.toString());
        context.getHiddenClassMatcher().exclude("org.eclipse.jetty.ee10.websocket."); // Oort's links use that client
        context.setThrowUnavailableOnStartupException(true);
        server.setHandler(context);
        context.getSessionHandler().insertHandler(WebSocketUpgradeHandler.from(server, context));

        BayeuxServerImpl bayeux = new BayeuxServerImpl();
        bayeux.setOption(Context.class.getName(), context.getContext());
        bayeux.setOption("transports", JettyWebSocketTransport.class.getName() + "," + JSONHttpTransport.class.getName());
        bayeux.setOption("ws.cometdURLMapping", "/cometd/*,/oort/*");
        bayeux.setOption("timeout", Main.setting("timeout"));
        bayeux.setOption("maxInterval", Main.setting("maxInterval"));
        context.setAttribute(BayeuxServer.ATTRIBUTE, bayeux);
        server.start();
        return server::stop;
    }
}
