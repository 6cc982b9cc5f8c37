package halley;

import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.file.Path;
import org.eclipse.jetty.server.Server;
import org.eclipse.jetty.server.SessionIdManager;
import org.eclipse.jetty.servlet.ServletContextHandler;
import org.eclipse.jetty.webapp.WebAppContext;

/** Jetty 7.6, 9.2 or 9.4. Classes that only some of them have are loaded by name. */
final class Container {
    static AutoCloseable start(URI url, Path www, Path descriptor) throws Exception {
        Server server = new Server(new InetSocketAddress(url.getHost(), url.getPort()));
        WebAppContext context = new WebAppContext(www.toString(), "/app");
        context.setDescriptor(descriptor.toString());
        context.setServerClasses(new String[] {"none."}); // CometD uses Jetty's own classes
        context.setThrowUnavailableOnStartupException(true);
        server.setHandler(context);

        String sessions = "org.eclipse.jetty.server.session.";
        Object ids = Server.getVersion().startsWith("9.4")
            ? Class.forName(sessions + "DefaultSessionIdManager").getConstructor(Server.class).newInstance(server)
            : Class.forName(sessions + "HashSessionIdManager").getConstructor().newInstance();
        ids.getClass().getMethod("setWorkerName", String.class).invoke(ids, Main.setting("name"));
        server.setSessionIdManager((SessionIdManager)ids);

        if (Server.getVersion().startsWith("9")) {
            Class.forName("org.eclipse.jetty.websocket.jsr356.server.deploy.WebSocketServerContainerInitializer")
                .getMethod("configureContext", ServletContextHandler.class).invoke(null, context);
        }
        server.start();
        return server::stop;
    }
}
