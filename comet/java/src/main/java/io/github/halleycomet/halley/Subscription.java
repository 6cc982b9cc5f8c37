package io.github.halleycomet.halley;

import java.util.HashMap;
import java.util.Map;
import org.cometd.bayeux.Message;

/** How far a reader has come. It follows the marks of the protocol, under the lock of its owner. */
final class Subscription {
  final long serial;
  private final Reader reader;
  private final Calls deliveries;
  private final int last;
  private long position;

  /** A comet has answered with a mark, though perhaps not yet with a position. */
  private boolean isDurable;

  /** The last server that accepted the subscription does not keep its channel. */
  private boolean wasPlain;

  /** It is read outside the lock, to drop the deliveries that still wait. */
  volatile boolean isCancelled;

  /** How many subscribes in a row have failed. */
  int failures;

  Subscription(long serial, Start start, Reader reader, Calls deliveries) {
    this.serial = serial;
    this.position = start.position;
    this.last = start.last;
    this.reader = reader;
    this.deliveries = deliveries;
  }

  boolean hasPosition() {
    return position > 0;
  }

  /** Returns what a subscribe or a connect says about it, or null if it begins now. */
  Map<String, Object> mark() {
    Map<String, Object> mark = new HashMap<>();
    mark.put("serial", serial);
    boolean wantsHistory = position == 0 && last > 0 && !wasPlain;
    if (wantsHistory) {
      mark.put("last", last);
    } else if (position > 0 || isDurable) {
      mark.put("position", position); // A comet answers 0 with a gap.
    } else {
      return null;
    }
    return mark;
  }

  /** Takes a successful reply to a subscribe that has no mark. */
  void takePlainReply() {
    if (position > 0 || isDurable) {
      tellGap("not_durable");
    }
    position = 0;
    isDurable = false;
    wasPlain = true;
  }

  /** Takes a mark, and the message that has brought it if that is one for the reader. */
  void takeMark(Map<?, ?> mark, Message message, String sender) {
    if (Fields.number(mark, "serial") != serial) {
      return;
    }
    String gap = Fields.text(mark, "gap");
    if (wasPlain && gap == null) {
      tellGap("not_durable"); // It could not ask for what was published between the two servers.
    }
    wasPlain = false;
    isDurable = true;

    long at = Fields.number(mark, "position");
    if (gap != null) {
      // A gap comes both in a reply and among the messages, and may lead backwards.
      boolean isNew = at > position || Fields.number(mark, "after") == position;
      if (isNew) {
        tellGap(gap);
        moveTo(at);
      }
    } else if (at > position && message != null) {
      position = at;
      deliver(message, at, sender);
    } else if (at > position) {
      moveTo(at);
    }
  }

  private void moveTo(long at) {
    position = at;
    if (at > 0) {
      tell(() -> reader.onPosition(at));
    }
  }

  void deliver(Message message, long at, String sender) {
    tell(() -> reader.onMessage(message, at, sender));
  }

  void tellRefusal(String error) {
    tell(() -> reader.onRefused(error));
  }

  private void tellGap(String reason) {
    tell(() -> reader.onGap(reason));
  }

  private void tell(Runnable call) {
    deliveries.add(
        () -> {
          if (!isCancelled) {
            call.run();
          }
        });
  }
}
