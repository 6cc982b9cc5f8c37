package io.github.halleycomet.halley;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.regex.Pattern;
import org.cometd.bayeux.Channel;
import org.cometd.bayeux.Message;
import org.cometd.bayeux.client.ClientSession;
import org.cometd.bayeux.client.ClientSessionChannel;

/**
 * Makes each session have the subscriptions that the application wants, and carries their marks.
 * Under its lock it only decides. Readers and the client are called afterwards.
 */
final class Subscriptions implements ClientSession.Extension {
  private static final String RESUME = "halley.resume";
  private static final String SESSION = "halley.session";

  /** The errors of a subscribe that say "not now". A failure of the transport has none. */
  private static final Pattern TEMPORARY =
      Pattern.compile("402:|408:|429:|5\\d\\d:|403:backend_unavailable:");

  /** A limit may be held by a session that is about to end, so these get a few attempts. */
  private static final Pattern DOUBTFUL =
      Pattern.compile("403:denied_by_limit:|403::subscribe_failed");

  private static final int DOUBTFUL_ATTEMPTS = 5;
  private static final long FIRST_PAUSE = 500;
  private static final int MAX_DOUBLINGS = 5;

  /** About how many bytes positions take in a connect: a quarter of what a comet accepts. */
  private static final int CONNECT_ROOM = 16 << 10;

  private static final int MARK_SIZE = 50;

  /** What one session has been asked for. */
  private static final class Session {
    final Map<String, Subscription> subscribed = new HashMap<>();

    /** The names with a request or a pause under way. Over HTTP, a second could overtake it. */
    final Set<String> busy = new HashSet<>();
  }

  private final ClientSession client;
  private final Login login;
  private final Scheduler scheduler;
  private final Calls deliveries = new Calls();
  private final Calls requests = new Calls();

  // The lock guards the remaining fields.
  private final Map<String, Subscription> wanted = new LinkedHashMap<>();
  private Session session;
  private long lastSerial;

  /** The subscriptions that have had a mark since a connect named them. */
  private final Set<String> unreported = new LinkedHashSet<>();

  /** Those that the connect under way has named. */
  private final Set<String> reporting = new HashSet<>();

  /** Any other server passes on the marks and senders that a publisher invents. */
  private volatile boolean isComet;

  Subscriptions(ClientSession client, Login login, Scheduler scheduler) {
    this.client = client;
    this.login = login;
    this.scheduler = scheduler;
  }

  void add(String name, Start start, Reader reader) {
    synchronized (this) {
      replace(name, new Subscription(++lastSerial, start, reader, deliveries));
    }
    requests.run();
  }

  void remove(String name) {
    synchronized (this) {
      replace(name, null);
    }
    requests.run();
  }

  private void replace(String name, Subscription next) {
    Subscription previous = next == null ? wanted.remove(name) : wanted.put(name, next);
    if (previous != null) {
      previous.isCancelled = true;
    }
    reconcile(name);
  }

  private void refuse(String name, String error) {
    wanted.remove(name).tellRefusal(error);
    reconcile(name);
  }

  /** Changes the state under the lock, and then makes the calls that follow from that. */
  private void update(Runnable change) {
    synchronized (this) {
      change.run();
    }
    requests.run();
    deliveries.run();
  }

  /** Queues the next request for a name, if the session lacks what is wanted. */
  private void reconcile(String name) {
    Session asked = session;
    Subscription next = wanted.get(name);
    if (asked == null || asked.subscribed.get(name) == next || !asked.busy.add(name)) {
      return;
    }
    if (asked.subscribed.remove(name) != null) {
      requests.add(() -> sendUnsubscribe(asked, name));
    } else {
      asked.subscribed.put(name, next);
      requests.add(() -> sendSubscribe(asked, name, next));
    }
  }

  private void release(Session asked, String name) {
    asked.busy.remove(name);
    reconcile(name);
  }

  private synchronized boolean isCurrent(Session asked) {
    return session == asked;
  }

  private void sendSubscribe(Session asked, String name, Subscription subscription) {
    if (isCurrent(asked) && client.isHandshook()) {
      client
          .getChannel(name)
          .subscribe(
              (channel, plain) -> update(() -> subscription.deliver(plain, 0, senderOf(plain))),
              reply -> update(() -> takeOutcome(asked, name, subscription, reply)));
    }
  }

  private void sendUnsubscribe(Session asked, String name) {
    if (!isCurrent(asked)) {
      return;
    }
    ClientSessionChannel channel = client.getChannel(name);
    for (ClientSessionChannel.MessageListener listener : channel.getSubscribers()) {
      channel.unsubscribe(listener, reply -> update(() -> release(asked, name)));
    }
  }

  private void takeOutcome(Session asked, String name, Subscription subscription, Message reply) {
    if (session != asked) {
      return;
    }
    if (reply.isSuccessful()) {
      subscription.failures = 0;
      if (marksOf(reply).isEmpty()) {
        subscription.takePlainReply();
      }
      takeMarks(reply, null);
      release(asked, name);
      return;
    }
    asked.subscribed.remove(name);
    String error = Fields.text(reply, Message.ERROR_FIELD);
    int failures = ++subscription.failures;
    boolean mayPass =
        error == null
            || TEMPORARY.matcher(error).lookingAt()
            || failures < DOUBTFUL_ATTEMPTS && DOUBTFUL.matcher(error).lookingAt();
    if (mayPass) {
      // Waiting for the next connect instead would take as long as the server holds this one.
      long pause = FIRST_PAUSE << Math.min(failures - 1, MAX_DOUBLINGS);
      long jitter = ThreadLocalRandom.current().nextLong(pause / 2);
      scheduler.schedule(() -> update(() -> release(asked, name)), pause - jitter);
      return;
    }
    if (wanted.get(name) == subscription) {
      refuse(name, error);
    }
    release(asked, name);
  }

  @Override
  public synchronized boolean sendMeta(ClientSession ignored, Message.Mutable message) {
    String channel = message.getChannel();
    if (Channel.META_HANDSHAKE.equals(channel)) {
      session = null;
      // The ext may be the application's own map, which the client uses for every handshake.
      Map<Object, Object> ext = new HashMap<>(Fields.object(message, Message.EXT_FIELD));
      // On a WebSocket the client would discard the notice of a removal, so the session must end.
      ext.put(SESSION, Collections.singletonMap("notices", false));
      message.put(Message.EXT_FIELD, ext);
    } else if (Channel.META_DISCONNECT.equals(channel)) {
      session = null;
    } else if (Channel.META_CONNECT.equals(channel)) {
      message.getExt(true).put(RESUME, takePositions());
    } else if (Channel.META_SUBSCRIBE.equals(channel) && session != null) {
      String name = Fields.text(message, Message.SUBSCRIPTION_FIELD);
      Subscription subscription = session.subscribed.get(name);
      if (subscription != null) {
        Map<String, Object> marks = new HashMap<>();
        if (subscription.mark() != null) {
          marks.put(name, subscription.mark());
        }
        message.getExt(true).put(RESUME, marks);
        message.getExt(true).put("halley.serial", subscription.serial);
      }
    }
    return true;
  }

  /**
   * Returns what has come, so that the comet sends again what was lost. Positions that find no room
   * come first in the next connect.
   */
  private Map<String, Object> takePositions() {
    unreported.addAll(reporting); // Their connect has failed, or they would be gone.
    reporting.clear();
    Map<String, Object> marks = new HashMap<>();
    int size = 0;
    for (Iterator<String> names = unreported.iterator(); names.hasNext() && size < CONNECT_ROOM; ) {
      String name = names.next();
      names.remove();
      Subscription subscription = wanted.get(name);
      if (subscription != null && subscription.hasPosition()) {
        marks.put(name, subscription.mark());
        reporting.add(name);
        size += name.length() + MARK_SIZE;
      }
    }
    return marks;
  }

  @Override
  public boolean rcvMeta(ClientSession ignored, Message.Mutable reply) {
    update(() -> takeReply(reply));
    return true;
  }

  private void takeReply(Message reply) {
    String channel = reply.getChannel();
    if (Channel.META_HANDSHAKE.equals(channel) && reply.isSuccessful()) {
      session = new Session();
      isComet = Boolean.TRUE.equals(Fields.object(extOf(reply), SESSION).get("senders"));
      for (String each : wanted.keySet()) {
        reconcile(each);
      }
    } else if (Channel.META_CONNECT.equals(channel) && reply.isSuccessful()) {
      reporting.clear();
      takeMarks(reply, null);
    } else if (Login.isRefusal(reply) && !login.willRetry()) {
      refuseAll(Fields.text(reply, Message.ERROR_FIELD));
    } else if (session != null && stopsClient(reply)) { // The application has not asked for it.
      refuseAll("disconnected");
    }
  }

  private static boolean stopsClient(Message reply) {
    return Channel.META_DISCONNECT.equals(reply.getChannel())
        || Channel.META_CONNECT.equals(reply.getChannel()) && Login.isFinalFailure(reply);
  }

  private void refuseAll(String error) {
    session = null;
    for (String name : new ArrayList<>(wanted.keySet())) {
      refuse(name, error);
    }
  }

  /** Takes the messages with marks. All others reach their readers through the client. */
  @Override
  public boolean rcv(ClientSession ignored, Message.Mutable message) {
    if (message.containsKey(Message.SUCCESSFUL_FIELD) || marksOf(message).isEmpty()) {
      return true;
    }
    update(() -> takeMarks(message, message));
    deliveries.awaitRoom();
    return false;
  }

  private void takeMarks(Message carrier, Message toDeliver) {
    Map<?, ?> marks = marksOf(carrier);
    for (Object name : marks.keySet()) {
      Subscription subscription = wanted.get(name);
      if (subscription != null) {
        subscription.takeMark(Fields.object(marks, name), toDeliver, senderOf(carrier));
        unreported.add((String) name);
      }
    }
  }

  private String senderOf(Message message) {
    return isComet ? Fields.text(extOf(message), "halley.user") : null;
  }

  private Map<?, ?> marksOf(Message message) {
    return isComet ? Fields.object(extOf(message), RESUME) : Collections.emptyMap();
  }

  private static Map<?, ?> extOf(Message message) {
    return Fields.object(message, Message.EXT_FIELD);
  }
}
