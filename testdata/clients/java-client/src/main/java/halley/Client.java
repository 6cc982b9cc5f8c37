package halley;

import java.io.BufferedReader;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.cometd.bayeux.BinaryData;
import org.cometd.bayeux.Channel;
import org.cometd.bayeux.Message;
import org.cometd.bayeux.client.ClientSession;
import org.cometd.bayeux.client.ClientSessionChannel;
import org.cometd.client.BayeuxClient;
import org.cometd.client.ext.AckExtension;
import org.cometd.client.ext.BinaryExtension;
import org.cometd.client.http.jetty.JettyHttpClientTransport;
import org.cometd.client.transport.ClientTransport;
import org.cometd.client.websocket.jakarta.WebSocketTransport;
import org.eclipse.jetty.client.HttpClient;
import org.eclipse.jetty.ee10.websocket.jakarta.client.JakartaWebSocketClientContainer;
import org.eclipse.jetty.http.HttpCookieStore;
import org.eclipse.jetty.util.ajax.JSON;

/**
 * One client of CometD 8, unchanged. It is told what to do by lines of JSON on stdin, and tells
 * what happens by lines of JSON on stdout, in the words of the clients in JavaScript.
 *
 * <p>Options: {@code --url URL}, {@code --transport websocket|long-polling}, {@code --ack},
 * {@code --deflate}, {@code --authority FILE}. With {@code --many} instead of the first four there are many, told what to do as the
 * tabs of a browser are.</p>
 */
public final class Client {
    private final String tab; // null when it is alone
    private final BayeuxClient client;
    // All guarded by this.
    private final Set<String> channels = new LinkedHashSet<>();
    private final Map<String, ClientSessionChannel.MessageListener> subscriptions = new HashMap<>();
    private final Map<String, ClientSessionChannel.MessageListener> strays = new HashMap<>();
    private boolean handshaken;
    private boolean connected;

    public static void main(String[] args) throws Exception {
        List<String> options = Arrays.asList(args);
        if (options.contains("--authority")) {
            trust(options.get(options.indexOf("--authority") + 1));
        }
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        if (options.contains("--many")) {
            many(in);
        } else {
            Client me = new Client(null, options.get(options.indexOf("--url") + 1),
                options.get(options.indexOf("--transport") + 1), options.contains("--ack"), options.contains("--deflate"));
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                me.obey(object(new JSON().fromJSON(line)));
            }
        }
        System.exit(0);
    }

    /** Each client has a thread: while one waits for its WebSocket, the others go on. */
    private static void many(BufferedReader in) throws Exception {
        Map<String, ExecutorService> threads = new HashMap<>();
        Map<String, Client> clients = new ConcurrentHashMap<>();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            Map<String, Object> command = object(new JSON().fromJSON(line));
            String tab = (String)command.get("tab");
            threads.computeIfAbsent(tab, t -> Executors.newSingleThreadExecutor()).submit(() -> {
                switch ((String)command.get("cmd")) {
                    case "open" -> clients.put(tab, new Client(tab, (String)command.get("url"), (String)command.get("transport"), false, false));
                    case "close" -> clients.remove(tab).client.abort();
                    default -> clients.get(tab).obey(command);
                }
                return null;
            });
            if (command.get("cmd").equals("close")) {
                threads.remove(tab).shutdown();
            }
        }
    }

    private Client(String tab, String url, String transport, boolean ack, boolean deflate) throws Exception {
        this.tab = tab;
        client = new BayeuxClient(url, transport(transport, deflate));
        if (ack) {
            client.addExtension(new AckExtension());
        }
        client.addExtension(new BinaryExtension());
        // As CometD's manual has it: what the application wants is subscribed after every handshake.
        on(Channel.META_HANDSHAKE, reply -> {
            handshaken = reply.isSuccessful();
            tell("handshake", "ok", handshaken, "clientId", reply.getClientId(), "error", reason(reply),
                "transport", client.getTransport().getName(), "advice", reply.getAdvice(), "ext", reply.getExt());
            if (handshaken) {
                client.batch(() -> channels.forEach(this::subscribe));
            }
        });
        on(Channel.META_CONNECT, reply -> {
            boolean now = reply.isSuccessful();
            if ((now != connected || !now) && !client.isDisconnected()) {
                connected = now;
                tell(now ? "connected" : "broken", "clientId", client.getId(), "error", reason(reply),
                    "transport", client.getTransport().getName(), "advice", reply.getAdvice());
            }
        });
        tell("opened");
        client.handshake();
    }

    /** Has all clients trust an authority, whose PEM file gets a store beside it for this very JVM. */
    private static void trust(String authority) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        try (InputStream in = Files.newInputStream(Path.of(authority))) {
            store.setCertificateEntry("authority", CertificateFactory.getInstance("X.509").generateCertificate(in));
        }
        String file = authority + "." + ProcessHandle.current().pid() + ".p12";
        try (OutputStream out = Files.newOutputStream(Path.of(file))) {
            store.store(out, "trusted".toCharArray());
        }
        System.setProperty("javax.net.ssl.trustStore", file);
        System.setProperty("javax.net.ssl.trustStorePassword", "trusted");
    }

    // What all clients have in common: one of each is dear. Cookies are with the transports.
    private static JakartaWebSocketClientContainer sockets;
    private static HttpClient http;

    private static synchronized ClientTransport transport(String name, boolean deflate) throws Exception {
        if (name.equals("websocket")) {
            if (sockets == null) {
                sockets = new JakartaWebSocketClientContainer(withoutCookies());
                sockets.start();
                // The container starts its client on first use. A second caller during that start would fail its
                // handshake, and CometD does not try again.
                sockets.getExecutor();
            }
            Map<String, Object> options = new HashMap<>();
            if (deflate) {
                options.put(WebSocketTransport.PERMESSAGE_DEFLATE_OPTION, true);
            }
            return new WebSocketTransport(options, null, sockets);
        }
        if (http == null) {
            http = withoutCookies();
        }
        return new JettyHttpClientTransport(null, http);
    }

    // A shared HTTP client that kept cookies would send one Bayeux client's cookie for all the others.
    private static HttpClient withoutCookies() throws Exception {
        HttpClient shared = new HttpClient();
        shared.setHttpCookieStore(new HttpCookieStore.Empty());
        shared.start();
        return shared;
    }

    private void on(String channel, ClientSession.MessageListener listener) {
        client.getChannel(channel).addListener((ClientSessionChannel.MessageListener)(c, reply) -> {
            synchronized (this) {
                listener.onMessage(reply);
            }
        });
    }

    private synchronized void obey(Map<String, Object> command) {
        String channel = (String)command.get("channel");
        switch ((String)command.get("cmd")) {
            case "subscribe" -> {
                channels.add(channel);
                if (handshaken) {
                    subscribe(channel);
                }
            }
            case "unsubscribe" -> {
                channels.remove(channel);
                ClientSessionChannel.MessageListener stray = this::hear;
                client.getChannel(channel).unsubscribe(subscriptions.remove(channel), reply ->
                    tell("unsubscribed", "channel", channel, "ok", reply.isSuccessful(), "error", reason(reply)));
                strays.put(channel, stray);
                client.getChannel(channel).addListener(stray);
            }
            case "publish" -> publish(command);
            case "batch" -> client.batch(() -> {
                for (Object message : (Object[])command.get("messages")) {
                    publish(object(message));
                }
            });
            case "state" -> tell("state", "clientId", client.getId(), "transport", client.getTransport().getName());
            case "disconnect" -> client.disconnect(reply -> tell("disconnected", "ok", reply.isSuccessful()));
            default -> throw new IllegalArgumentException(command.toString());
        }
    }

    private void subscribe(String channel) {
        ClientSessionChannel.MessageListener stray = strays.remove(channel);
        if (stray != null) {
            client.getChannel(channel).removeListener(stray);
        }
        ClientSessionChannel.MessageListener listener = this::hear;
        subscriptions.put(channel, listener);
        client.getChannel(channel).subscribe(listener, reply ->
            tell("subscribed", "channel", channel, "ok", reply.isSuccessful(), "error", reason(reply)));
    }

    private void publish(Map<String, Object> command) {
        Object data = command.get("data");
        if (command.get("bytes") instanceof Object[] numbers) {
            byte[] bytes = new byte[numbers.length];
            for (int i = 0; i < bytes.length; i++) {
                bytes[i] = ((Number)numbers[i]).byteValue();
            }
            data = new BinaryData(bytes, true, null);
        }
        client.getChannel((String)command.get("channel")).publish(data, reply ->
            tell("published", "ref", command.get("ref"), "ok", reply.isSuccessful(), "error", reason(reply)));
    }

    private void hear(ClientSessionChannel channel, Message message) {
        // A listener is given the replies to publishes too.
        if (message.isPublishReply()) {
            return;
        }
        Object data = message.getData();
        if (data instanceof BinaryData binary) {
            byte[] bytes = binary.asBytes();
            Integer[] numbers = new Integer[bytes.length];
            Arrays.setAll(numbers, i -> bytes[i] & 0xff);
            data = Map.of("bytes", numbers);
        }
        tell("message", "channel", message.getChannel(), "data", data);
    }

    private static String reason(Message reply) {
        Object error = reply.get(Message.ERROR_FIELD);
        Object failure = reply.get("failure");
        return error != null ? error.toString() : failure != null ? failure.toString() : null;
    }

    @SuppressWarnings("unchecked")
    private static Map<String, Object> object(Object json) {
        return (Map<String, Object>)json;
    }

    private void tell(String event, Object... fields) {
        Map<String, Object> out = new HashMap<>();
        if (tab != null) {
            out.put("tab", tab);
        }
        out.put("event", event);
        out.put("at", System.currentTimeMillis());
        for (int i = 0; i < fields.length; i += 2) {
            if (fields[i + 1] != null) {
                out.put((String)fields[i], fields[i + 1]);
            }
        }
        String line = new JSON().toJSON(out);
        synchronized (System.out) {
            System.out.println(line);
            System.out.flush();
        }
    }
}
