package io.github.halleycomet.halley;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import java.text.ParseException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.cometd.bayeux.Message;
import org.cometd.client.BayeuxClient;
import org.cometd.client.transport.ClientTransport;
import org.cometd.client.transport.TransportListener;

/**
 * CometD's client with the extension, on one thread and in virtual time. The test is its server.
 */
final class Rig extends ClientTransport {
  final BayeuxClient client;
  final Resume resume;

  /** What the client has sent, and the test has not yet taken. */
  final List<Message.Mutable> sent = new ArrayList<>();

  /** The positions that readers have got without a message. */
  final List<Long> positions = new ArrayList<>();

  /** A task without a pause runs before the thread that has scheduled it goes on. */
  boolean hasQuickTimers;

  private final List<String> events = new ArrayList<>();
  private final List<Timer> timers = new ArrayList<>();
  private long now;
  private TransportListener listener;

  private static final class Timer {
    long due;
    Runnable task;
  }

  Rig(Callable<String> tokens) {
    super("long-polling", null, new HashMap<>(), null);
    ScheduledThreadPoolExecutor virtual =
        new ScheduledThreadPoolExecutor(0) {
          @Override
          public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
            addTimer(task, unit.toMillis(delay));
            return null;
          }
        };
    client = new BayeuxClient("http://127.0.0.1/cometd", virtual, this);
    resume = new Resume(client, tokens, this::addTimer);
  }

  private void addTimer(Runnable task, long milliseconds) {
    if (hasQuickTimers && milliseconds == 0) {
      task.run();
      return;
    }
    Timer timer = new Timer();
    timer.due = now + milliseconds;
    timer.task = task;
    timers.add(timer);
  }

  void advance(long milliseconds) {
    long end = now + milliseconds;
    timers.sort((a, b) -> Long.compare(a.due, b.due));
    if (timers.isEmpty() || timers.get(0).due > end) {
      now = end;
      return;
    }
    Timer first = timers.remove(0);
    now = first.due;
    first.task.run();
    advance(end - now);
  }

  @Override
  public boolean accept(String version) {
    return true;
  }

  @Override
  public void abort(Throwable failure) {}

  @Override
  public void send(TransportListener listener, List<Message.Mutable> messages) {
    this.listener = listener;
    sent.addAll(messages);
  }

  /** Parses the members of a message, which are JSON with single quotes. */
  Message.Mutable parse(String members) {
    try {
      return parseMessages("[{" + members.replace('\'', '"') + "}]").get(0);
    } catch (ParseException malformed) {
      throw new AssertionError(malformed);
    }
  }

  /** Takes the oldest request on a meta channel. */
  Message.Mutable take(String meta) {
    advance(0);
    for (int i = 0; i < sent.size(); i++) {
      if (sent.get(i).getChannel().equals("/meta/" + meta)) {
        return sent.remove(i);
      }
    }
    throw new AssertionError("no " + meta + " among " + sent);
  }

  void expectNo(String meta) {
    advance(0);
    assertTrue("" + sent, sent.stream().noneMatch(m -> m.getChannel().equals("/meta/" + meta)));
  }

  void reply(Message request, String members) {
    Message.Mutable reply = parse(members);
    reply.setChannel(request.getChannel());
    reply.setId(request.getId());
    if (request.containsKey("subscription")) {
      reply.put("subscription", request.get("subscription"));
    }
    listener.onMessages(Collections.singletonList(reply));
  }

  void lose(Message request) {
    listener.onFailure(new Exception("lost"), Collections.singletonList(request));
  }

  void push(String members) {
    listener.onMessages(Collections.singletonList(parse(members)));
  }

  /** Answers the next handshake, as a comet or as another server. */
  void admit(boolean asComet) {
    reply(
        take("handshake"),
        "'successful':true,'clientId':'c','supportedConnectionTypes':['long-polling']"
            + (asComet ? ",'ext':{'halley.session':{'senders':true}}" : ""));
  }

  void endSession() {
    reply(
        take("connect"),
        "'successful':false,'error':'402::session_unknown','advice':{'reconnect':'handshake'}");
  }

  /** Checks what the readers have got since the last check. */
  void expect(String... expected) {
    assertEquals(Arrays.asList(expected), events);
    events.clear();
  }

  Reader reader() {
    return reader(() -> {});
  }

  /** Returns a reader that runs an action before it records a message. */
  Reader reader(Runnable action) {
    return new Reader() {
      @Override
      public void onMessage(Message message, long position, String sender) {
        action.run();
        events.add(message.getData() + "@" + position + (sender == null ? "" : " by " + sender));
      }

      @Override
      public void onPosition(long position) {
        positions.add(position);
      }

      @Override
      public void onGap(String reason) {
        events.add("gap " + reason);
      }

      @Override
      public void onRefused(String error) {
        events.add("refused " + error);
      }
    };
  }
}
