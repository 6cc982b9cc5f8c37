package io.github.halleycomet.halley;

import java.util.Queue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.ReentrantLock;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Calls that are decided under a lock, and made outside it in the same order, one at a time. */
final class Calls {
  static final Logger LOG = Logger.getLogger("io.github.halleycomet.halley");

  private static final int ROOM = 1000;

  private final Queue<Runnable> waiting = new LinkedBlockingQueue<>();

  /** The thread that makes a call holds it. Only {@link #awaitRoom} waits for it. */
  private final ReentrantLock turn = new ReentrantLock();

  void add(Runnable call) {
    waiting.add(call);
  }

  /** Makes the waiting calls, or leaves them to the thread that is doing so. */
  void run() {
    while (!waiting.isEmpty() && !turn.isHeldByCurrentThread() && turn.tryLock()) {
      try {
        Runnable call = waiting.poll();
        if (call != null) {
          runLogged(call);
        }
      } finally {
        turn.unlock();
      }
    }
  }

  static void runLogged(Runnable call) {
    try {
      call.run();
    } catch (Throwable failure) {
      LOG.log(Level.WARNING, "a call to a reader or to the client failed", failure);
    }
  }

  /**
   * Waits while another thread is far behind with the calls. Otherwise a slow reader on that thread
   * would not slow the transport, and a whole backlog would gather in memory.
   */
  void awaitRoom() {
    while (waiting.size() > ROOM && !turn.isHeldByCurrentThread()) {
      turn.lock();
      turn.unlock();
      run();
    }
  }
}
