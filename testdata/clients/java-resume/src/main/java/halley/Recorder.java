package halley;

import io.github.halleycomet.halley.Reader;
import org.cometd.bayeux.Message;

/** A reader that turns its calls into events. Each has the position after which an application would continue. */
final class Recorder implements Reader {
    private final String name;
    private final Events events;
    private final long began = System.nanoTime();

    // The lock guards the remaining fields.
    private long position;
    private String untoldGap;
    private long toCount;
    private boolean hasEnded;

    /** The first toCount messages are only counted. */
    Recorder(String name, long position, long toCount, Events events) {
        this.name = name;
        this.position = position;
        this.toCount = toCount;
        this.events = events;
    }

    /** Returns the position. A call that is under way is ignored, so the next reader is owed its message. */
    synchronized long end() {
        hasEnded = true;
        return position;
    }

    @Override
    public synchronized void onMessage(Message message, long at, String sender) {
        if (hasEnded) {
            return;
        }
        position = at;
        if (toCount == 0) {
            events.tell("message", "subscription", name, "channel", message.getChannel(), "position", at,
                "data", message.getData(), "sender", sender);
        } else if (--toCount == 0) {
            tell("counted", "micros", (System.nanoTime() - began) / 1000);
        }
    }

    /** A gap waits for the position that follows it, so that no kill falls between the two. */
    @Override
    public synchronized void onGap(String reason) {
        boolean mayHaveNoPosition = reason.equals("not_durable");
        if (mayHaveNoPosition) {
            tell("gap", "error", reason);
        } else {
            untoldGap = reason;
        }
    }

    @Override
    public synchronized void onPosition(long at) {
        position = at;
        tell(untoldGap == null ? "position" : "gap", "error", untoldGap);
        untoldGap = null;
    }

    @Override
    public synchronized void onRefused(String error) {
        tell("refused", "error", error);
    }

    private void tell(String event, String field, Object value) {
        if (!hasEnded) {
            events.tell(event, "subscription", name, "position", position, field, value);
        }
    }
}
