package io.github.halleycomet.halley;

import java.util.Objects;
import java.util.concurrent.Callable;
import org.cometd.bayeux.ChannelId;
import org.cometd.bayeux.client.ClientSession;

/**
 * Reads Halley's durable channels with CometD's Java client. A reader gets each message once and in
 * order, or is told of a gap. Subscriptions return in each new session.
 *
 * <p>Create it before the client's first handshake. Any thread may call its methods, and so may a
 * reader. Do not subscribe to the same channels through the client too.
 */
public final class Resume {
  private final Subscriptions subscriptions;

  /**
   * Extends a client that sends no token, or sends it in another way.
   *
   * @param client a client that has not begun its handshake
   */
  public Resume(ClientSession client) {
    this(client, null, Scheduler.onDaemonThread());
  }

  /**
   * Extends a client, and sends a token with each handshake.
   *
   * <p>The function is called on a thread of the extension, where it may block. While it throws,
   * the handshake waits, and the function is called again after pauses that grow to 14 seconds. A
   * refused handshake is repeated six times with a new token. After that the client stays
   * disconnected, and each reader gets {@link Reader#onRefused}. The client's {@code disconnect}
   * ends these attempts.
   *
   * @param client a client that has not begun its handshake
   * @param tokens returns a token that is valid now, or null for an anonymous user
   */
  public Resume(ClientSession client, Callable<String> tokens) {
    this(client, Objects.requireNonNull(tokens, "tokens"), Scheduler.onDaemonThread());
  }

  Resume(ClientSession client, Callable<String> tokens, Scheduler scheduler) {
    if (client.isHandshook()) {
      throw new IllegalStateException("create Resume before the client's handshake");
    }
    Login login = new Login(tokens, scheduler);
    if (tokens != null) {
      client.addExtension(login);
    }
    subscriptions = new Subscriptions(client, login, scheduler);
    client.addExtension(subscriptions);
  }

  /**
   * Subscribes, at once or as soon as there is a session. A channel or pattern has one reader, so
   * this replaces an earlier subscription to the same name. Names that overlap each get a copy.
   *
   * @param name a channel or a pattern
   * @param start where to begin, if its channels are durable
   * @param reader gets the messages
   */
  public void subscribe(String name, Start start, Reader reader) {
    Objects.requireNonNull(start, "start");
    Objects.requireNonNull(reader, "reader");
    subscriptions.add(new ChannelId(name).getId(), start, reader);
  }

  /**
   * Ends a subscription, if there is one. A call of its reader that has begun may still be running.
   *
   * @param name the channel or pattern that was subscribed
   */
  public void unsubscribe(String name) {
    subscriptions.remove(new ChannelId(name).getId());
  }
}
