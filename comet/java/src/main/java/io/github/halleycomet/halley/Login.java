package io.github.halleycomet.halley;

import java.util.HashMap;
import java.util.concurrent.Callable;
import java.util.logging.Level;
import org.cometd.bayeux.Channel;
import org.cometd.bayeux.Message;
import org.cometd.bayeux.Promise;
import org.cometd.bayeux.client.ClientSession;

/** Puts a new token into each handshake, and repeats a handshake that is refused. */
final class Login implements ClientSession.Extension {
  /**
   * The pauses between attempts, in milliseconds. A token may have expired on its way, come from a
   * stale cache, or be missing while the backend restarts.
   */
  private static final long[] PAUSES = {0, 1000, 2000, 4000, 8000, 14_000};

  /** How many milliseconds the client gets to finish a change of its state. */
  private static final long STATE_PAUSE = 20;

  private final Callable<String> tokens;
  private final Scheduler scheduler;

  /** The newest handshake, or null after a disconnect. Work for any other is dropped. */
  private volatile Message handshake;

  private volatile int refusals;

  Login(Callable<String> tokens, Scheduler scheduler) {
    this.tokens = tokens;
    this.scheduler = scheduler;
  }

  /** Reports whether a message is a reply to a handshake after which CometD's client stops. */
  static boolean isRefusal(Message reply) {
    return Channel.META_HANDSHAKE.equals(reply.getChannel()) && isFinalFailure(reply);
  }

  static boolean isFinalFailure(Message reply) {
    Object advice = Fields.object(reply, Message.ADVICE_FIELD).get(Message.RECONNECT_FIELD);
    return !reply.isSuccessful() && Message.RECONNECT_NONE_VALUE.equals(advice);
  }

  /** Reports whether the refusal that is being passed on is followed by another handshake. */
  boolean willRetry() {
    return refusals > 0;
  }

  @Override
  public void outgoing(ClientSession client, Message.Mutable message, Promise<Boolean> promise) {
    if (Channel.META_HANDSHAKE.equals(message.getChannel())) {
      handshake = message;
      scheduler.schedule(() -> addToken(message, promise, 0), 0);
      return;
    }
    if (Channel.META_DISCONNECT.equals(message.getChannel())) {
      handshake = null;
      refusals = 0;
    }
    promise.succeed(true);
  }

  /**
   * Holds a handshake until there is a token. Without one the user might become anonymous, and
   * CometD's client never repeats a handshake that an extension has dropped.
   */
  private void addToken(Message.Mutable message, Promise<Boolean> promise, int failures) {
    try {
      String token = handshake == message ? tokens.call() : null;
      if (token != null) {
        message.getExt(true).put("token", token);
      }
    } catch (Throwable failure) {
      Calls.LOG.log(Level.WARNING, "the token function failed, and will be called again", failure);
      long pause = PAUSES[Math.min(failures + 1, PAUSES.length - 1)];
      scheduler.schedule(() -> addToken(message, promise, failures + 1), pause);
      return;
    }
    if (handshake == message) {
      promise.succeed(true);
    }
  }

  /**
   * Holds a refusal during the pause. Once the client has seen it, the client is disconnected, and
   * would not show that the application calls disconnect.
   */
  @Override
  public void incoming(ClientSession client, Message.Mutable reply, Promise<Boolean> promise) {
    Message refused = handshake;
    if (isRefusal(reply) && refused != null && refusals < PAUSES.length) {
      scheduler.schedule(() -> passOnRefusal(client, refused, promise), PAUSES[refusals++]);
      return;
    }
    boolean isAdmitted = Channel.META_HANDSHAKE.equals(reply.getChannel()) && reply.isSuccessful();
    if (isAdmitted || isRefusal(reply)) {
      refusals = 0;
    }
    promise.succeed(true);
  }

  private void passOnRefusal(ClientSession client, Message refused, Promise<Boolean> refusal) {
    if (handshake == refused) {
      refusal.succeed(true);
      handshakeAgain(client, refused);
    }
  }

  private void handshakeAgain(ClientSession client, Message refused) {
    if (handshake != refused) {
      return; // The application has disconnected, or has begun a handshake itself.
    }
    refused.getExt().remove("token");
    try {
      client.handshake(new HashMap<>(refused)); // It has the application's fields.
    } catch (IllegalStateException notYetDisconnected) {
      // The thread that has received the refusal can still be busy with it.
      scheduler.schedule(() -> handshakeAgain(client, refused), STATE_PAUSE);
    }
  }
}
