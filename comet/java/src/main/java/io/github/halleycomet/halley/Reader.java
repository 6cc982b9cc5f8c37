package io.github.halleycomet.halley;

import org.cometd.bayeux.Message;

/**
 * Gets what happens to one subscription. All readers of a {@link Resume} are called one at a time
 * and in order, on the client's threads. What a reader throws is logged, and its subscription goes
 * on with the next message.
 */
public interface Reader {
  /**
   * Takes a message.
   *
   * @param message the message, with its channel and data
   * @param position what to save for {@link Start#after}, or 0 if the channel is not durable
   * @param sender the user who has published it, as verified by a comet, or null
   */
  void onMessage(Message message, long position, String sender);

  /**
   * Learns a position that has come without a message: at the start, after a gap, and now and then
   * on a quiet channel. A reader that saves positions should save these too.
   *
   * @param position what to save for {@link Start#after}
   */
  default void onPosition(long position) {}

  /**
   * Learns that messages may be missing. The subscription goes on.
   *
   * @param reason "expired", "unknown", "not_durable" or "too_large"
   */
  void onGap(String reason);

  /**
   * Learns that the subscription has ended, because the server has refused it or the login, or has
   * disconnected the client for good.
   *
   * @param error the server's error, such as "403:denied_by_not_granting:subscribe_denied", or
   *     "disconnected"
   */
  void onRefused(String error);
}
