package halley;

import java.lang.reflect.Constructor;
import java.util.Map;
import org.cometd.client.transport.ClientTransport;

/**
 * Makes the transports that the class path has, with their defaults. Their classes differ between the variants, so they are
 * found by name. Each has an HTTP client of its own, and so its own cookies.
 */
final class Transports {
    private static final String OKHTTP = "okhttp3.OkHttpClient";

    private Transports() {}

    static ClientTransport longPolling(Map<String, Object> options) throws ReflectiveOperationException {
        if (exists(OKHTTP)) {
            return create("org.cometd.client.http.okhttp.OkHttpClientTransport", options, create(OKHTTP));
        }
        Object http = create("org.eclipse.jetty.client.HttpClient");
        http.getClass().getMethod("start").invoke(http);
        return create("org.cometd.client.http.jetty.JettyHttpClientTransport", options, http);
    }

    static ClientTransport webSocket(Map<String, Object> options) throws ReflectiveOperationException {
        if (exists(OKHTTP)) {
            return create("org.cometd.client.websocket.okhttp.OkHttpWebSocketTransport", options, create(OKHTTP));
        }
        String api = exists("jakarta.websocket.ContainerProvider") ? "jakarta" : "javax";
        Object container = Class.forName(api + ".websocket.ContainerProvider").getMethod("getWebSocketContainer").invoke(null);
        String current = "org.cometd.client.websocket.jakarta.WebSocketTransport";
        return create(exists(current) ? current : "org.cometd.client.websocket.javax.WebSocketTransport", options, null, container);
    }

    private static boolean exists(String name) {
        return Transports.class.getResource("/" + name.replace('.', '/') + ".class") != null;
    }

    /** Calls the public constructor that has so many parameters. */
    @SuppressWarnings("unchecked")
    private static <T> T create(String name, Object... arguments) throws ReflectiveOperationException {
        for (Constructor<?> constructor : Class.forName(name).getConstructors()) {
            if (constructor.getParameterCount() == arguments.length) {
                return (T)constructor.newInstance(arguments);
            }
        }
        throw new NoSuchMethodException(name + " has no constructor with " + arguments.length + " parameters");
    }
}
