package halley;

import io.github.halleycomet.halley.Resume;
import io.github.halleycomet.halley.Start;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import org.cometd.bayeux.Channel;
import org.cometd.bayeux.Message;
import org.cometd.bayeux.client.ClientSession;
import org.cometd.bayeux.client.ClientSessionChannel;
import org.cometd.client.BayeuxClient;
import org.cometd.client.ext.AckExtension;
import org.cometd.client.transport.ClientTransport;

/** One unmodified client of CometD with Halley's extension. It repairs nothing by itself. */
final class Application {
    private final Events events;
    private final BayeuxClient client;
    private final Resume resume;
    private final Map<String, Recorder> readers = new ConcurrentHashMap<>();
    private volatile boolean isConnected;

    Application(Map<?, ?> open, Events events) throws ReflectiveOperationException {
        this.events = events;
        client = newClient(open);
        if (Boolean.TRUE.equals(open.get("trace"))) {
            client.addExtension(new Tracer());
        }
        if (Boolean.TRUE.equals(open.get("ack"))) {
            client.addExtension(new AckExtension());
        }
        if (open.get("secret") instanceof String secret && !secret.isEmpty()) {
            resume = new Resume(client, () -> signToken(secret, number(open, "tokenSeconds")));
        } else {
            resume = new Resume(client);
        }
        on(Channel.META_HANDSHAKE, reply -> tellReply("handshake", reply));
        on(Channel.META_SUBSCRIBE, reply ->
            events.tell("subscribed", "channel", reply.get(Message.SUBSCRIPTION_FIELD), "ok", reply.isSuccessful(), "error", errorOf(reply)));
        on(Channel.META_CONNECT, reply -> {
            boolean wasConnected = isConnected;
            isConnected = reply.isSuccessful();
            if (!wasConnected || !isConnected) {
                tellReply(isConnected ? "connected" : "broken", reply);
            }
        });
        client.handshake();
    }

    private static BayeuxClient newClient(Map<?, ?> open) throws ReflectiveOperationException {
        Map<String, Object> options = new HashMap<>();
        if (open.containsKey("maxNetworkDelay")) {
            options.put(ClientTransport.MAX_NETWORK_DELAY_OPTION, open.get("maxNetworkDelay"));
        }
        String url = (String)open.get("url");
        ClientTransport polling = Transports.longPolling(new HashMap<>(options));
        BayeuxClient client = open.get("transport").equals("websocket")
            ? new BayeuxClient(url, Transports.webSocket(options), polling)
            : new BayeuxClient(url, polling);
        if (open.containsKey("maxBackoff")) {
            client.setOption(BayeuxClient.MAX_BACKOFF_OPTION, open.get("maxBackoff"));
        }
        return client;
    }

    void obey(Map<?, ?> command) {
        String channel = (String)command.get("channel");
        switch ((String)command.get("cmd")) {
            case "subscribe" -> subscribe(channel, number(command, "after"), number(command, "last"), number(command, "count"));
            case "remount" -> {
                for (String name : List.copyOf(readers.keySet())) {
                    long position = readers.get(name).end();
                    resume.unsubscribe(name);
                    subscribe(name, position, 0, 0);
                }
            }
            case "publish" -> client.getChannel(channel).publish(command.get("data"), reply ->
                events.tell("published", "ref", command.get("ref"), "ok", reply.isSuccessful(), "error", errorOf(reply)));
            case "disconnect" -> client.disconnect(reply -> events.tell("disconnected", "ok", reply.isSuccessful()));
            case "close" -> client.disconnect();
            default -> throw new IllegalArgumentException(command.toString());
        }
    }

    private void subscribe(String name, long after, long last, long count) {
        Recorder reader = new Recorder(name, after, count, events);
        readers.put(name, reader);
        resume.subscribe(name, after > 0 ? Start.after(after) : last > 0 ? Start.last((int)last) : Start.now(), reader);
    }

    private void on(String channel, ClientSession.MessageListener listener) {
        client.getChannel(channel).addListener((ClientSessionChannel.MessageListener)(ignored, reply) -> listener.onMessage(reply));
    }

    private void tellReply(String event, Message reply) {
        ClientTransport transport = client.getTransport();
        events.tell(event, "ok", reply.isSuccessful(), "error", errorOf(reply), "transport", transport == null ? null : transport.getName());
    }

    /** Tells the messages as they pass, and changes none. */
    private final class Tracer implements ClientSession.Extension {
        @Override
        public boolean rcv(ClientSession session, Message.Mutable message) {
            return trace("in", message);
        }

        @Override
        public boolean rcvMeta(ClientSession session, Message.Mutable reply) {
            return trace("in", reply);
        }

        @Override
        public boolean sendMeta(ClientSession session, Message.Mutable message) {
            return trace("out", message);
        }

        private boolean trace(String way, Message message) {
            events.tell(way, "data", message.toString());
            return true;
        }
    }

    private static String errorOf(Message reply) {
        Object error = reply.get("failure") instanceof Map<?, ?> failure ? failure.get("exception") : reply.get(Message.ERROR_FIELD);
        return error == null ? null : error.toString();
    }

    private static long number(Map<?, ?> object, String key) {
        return object.get(key) instanceof Number number ? number.longValue() : 0;
    }

    private static String signToken(String secret, long seconds) throws GeneralSecurityException {
        String claims = "{\"sub\":\"ann\",\"exp\":" + (System.currentTimeMillis() / 1000 + seconds) + "}";
        String signed = encode(bytesOf("{\"alg\":\"HS256\"}")) + "." + encode(bytesOf(claims));
        Mac mac = Mac.getInstance("HmacSHA256");
        mac.init(new SecretKeySpec(bytesOf(secret), "HmacSHA256"));
        return signed + "." + encode(mac.doFinal(bytesOf(signed)));
    }

    private static byte[] bytesOf(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private static String encode(byte[] bytes) {
        return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
    }
}
