package halley;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import org.cometd.bayeux.Promise;
import org.cometd.bayeux.server.ServerChannel;
import org.cometd.bayeux.server.ServerMessage;
import org.cometd.bayeux.server.ServerSession;
import org.cometd.oort.Oort;
import org.cometd.oort.OortList;
import org.cometd.oort.OortLong;
import org.cometd.oort.OortLongMap;
import org.cometd.oort.OortObject;
import org.cometd.oort.OortObjectFactories;
import org.cometd.oort.OortPrimaryLong;
import org.cometd.oort.OortService;
import org.cometd.oort.OortStringMap;
import org.cometd.oort.Seti;

/** A program on CometD's shared objects and services. Its twin in Go is e2e/java/application_test.go. */
final class Application {
    private final Oort oort;
    private final OortStringMap<Object> names;
    private final OortLongMap<Object> numbers;
    private final OortList<Object> list;
    private final OortLong total;
    private final Finder finder;
    private final OortPrimaryLong tickets;

    /** With a first ticket above zero, this server is the primary. */
    Application(Seti seti, long firstTicket) throws Exception {
        oort = seti.getOort();
        names = new OortStringMap<>(oort, "names", OortObjectFactories.forConcurrentMap());
        numbers = new OortLongMap<>(oort, "numbers", OortObjectFactories.forConcurrentMap());
        list = new OortList<>(oort, "list", OortObjectFactories.forConcurrentList());
        total = new OortLong(oort, "total");
        finder = new Finder();
        tickets = new OortPrimaryLong(oort, "tickets", firstTicket > 0, firstTicket);
        names.start();
        numbers.start();
        list.start();
        total.start();
        finder.start();
        tickets.start();

        serve("/service/login", (session, data) -> seti.associate((String)data.get("user"), session));
        serve("/service/work", (session, data) -> {
            names.putAndShare((String)data.get("user"), data.get("n"), null);
            total.addAndGet(1);
            seti.sendMessage((String)data.get("to"), "/private", data);
            ticket(1).thenAccept(ticket -> session.deliver(null, "/ticket", ticket, Promise.noop()));
        });
    }

    private void serve(String channel, BiConsumer<ServerSession, Map<String, Object>> service) {
        oort.getBayeuxServer().createChannelIfAbsent(channel).getReference().addListener(new ServerChannel.MessageListener() {
            @Override
            public boolean onMessage(ServerSession from, ServerChannel on, ServerMessage.Mutable message) {
                service.accept(from, message.getDataAsMap());
                return true;
            }
        });
    }

    /**
     * {@code put} and {@code remove} change both maps and the list; {@code add} changes the long;
     * {@code find} asks the server {@code url}, or else all, for the value of a name; {@code ticket}
     * adds to the primary's long; {@code view} returns all parts by the URLs of their owners.
     */
    Object obey(Map<?, ?> command) {
        String name = (String)command.get("name");
        long number = command.get("number") instanceof Number n ? n.longValue() : 0;
        // A thread that is changing the names for a visitor may apply this change too, a moment later.
        CompletableFuture<Object> applied = new CompletableFuture<>();
        switch ((String)command.get("do")) {
            case "put" -> {
                names.putAndShare(name, command.get("data"), applied::complete);
                applied.join();
                numbers.putIfAbsentAndShare(number, command.get("data"), null);
                list.addAndShare(null, name);
            }
            case "remove" -> {
                names.removeAndShare(name, applied::complete);
                applied.join();
                numbers.removeAndShare(number, null);
                list.removeAndShare(null, name);
            }
            case "add" -> total.addAndGet(number);
            case "find" -> {
                return finder.find((String)command.get("url"), name).join();
            }
            case "ticket" -> {
                return ticket(number).join();
            }
            case "view" -> {
                String primary = tickets.getPrimaryOortURL();
                return Map.of("names", parts(names), "numbers", parts(numbers), "list", parts(list),
                    "total", total.sum(), "primary", primary == null ? "" : primary);
            }
            default -> throw new IllegalArgumentException(command.toString());
        }
        return null;
    }

    private static <T> Map<String, T> parts(OortObject<T> object) {
        Map<String, T> parts = new HashMap<>();
        object.forEach(part -> parts.put(part.getOortURL(), part.getObject()));
        return parts;
    }

    private static Map<String, Object> failure(Object why) {
        return Map.of("failure", why instanceof Throwable || why == null ? String.valueOf(why) : why);
    }

    private CompletableFuture<Object> ticket(long delta) {
        CompletableFuture<Object> outcome = new CompletableFuture<>();
        boolean sent = tickets.addAndGet(delta, new OortPrimaryLong.Callback() {
            @Override
            public void succeeded(Long result) {
                outcome.complete(Map.of("result", result));
            }

            @Override
            public void failed(Object why) {
                outcome.complete(failure(why));
            }
        });
        return sent ? outcome : CompletableFuture.completedFuture(failure("not linked"));
    }

    /** Answers with the value that this server has for a name, and with who has asked. It refuses the value false. */
    private final class Finder extends OortService<Object, CompletableFuture<Object>> {
        private Finder() {
            super(oort, "finder");
        }

        private CompletableFuture<Object> find(String url, String name) {
            CompletableFuture<Object> outcome = new CompletableFuture<>();
            return forward(url, name, outcome) ? outcome : CompletableFuture.completedFuture(failure("not linked"));
        }

        @Override
        protected Result<Object> onForward(Request request) {
            Object value = names.get((String)request.getData());
            if (value == null) {
                return Result.ignore("ignored");
            }
            if (value.equals(false)) {
                return Result.failure(Map.of("code", 403));
            }
            return Result.success(List.of(value, request.getOortURL()));
        }

        @Override
        protected void onForwardSucceeded(Object result, CompletableFuture<Object> outcome) {
            outcome.complete(Map.of("result", result));
        }

        @Override
        protected void onForwardFailed(Object why, CompletableFuture<Object> outcome) {
            outcome.complete(failure(why));
        }
    }
}
