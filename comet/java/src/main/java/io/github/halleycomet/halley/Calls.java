package io.github.halleycomet.halley;

import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Calls that are decided under a lock, and made outside it in the same order, one at a time. */
final class Calls {
  static final Logger LOG = Logger.getLogger("io.github.halleycomet.halley");

  private final Queue<Runnable> waiting = new ConcurrentLinkedQueue<>();
  private final AtomicBoolean isRunning = new AtomicBoolean();

  void add(Runnable call) {
    waiting.add(call);
  }

  /** Makes the waiting calls, or leaves them to the thread that is doing so. */
  void run() {
    while (!waiting.isEmpty() && isRunning.compareAndSet(false, true)) {
      try {
        Runnable call = waiting.poll();
        if (call != null) {
          call.run();
        }
      } catch (Throwable failure) {
        LOG.log(Level.WARNING, "a call to a reader or to the client failed", failure);
      } finally {
        isRunning.set(false);
      }
    }
  }
}
