package io.github.halleycomet.halley;

import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Runs tasks after a pause. Tests replace it with virtual time. */
interface Scheduler {
  void schedule(Runnable task, long milliseconds);

  /** Returns a scheduler whose thread ends when it is idle, so nobody has to close it. */
  static Scheduler onDaemonThread() {
    ScheduledThreadPoolExecutor executor =
        new ScheduledThreadPoolExecutor(
            1,
            task -> {
              Thread thread = new Thread(task, "halley");
              thread.setDaemon(true);
              return thread;
            });
    executor.setKeepAliveTime(1, TimeUnit.SECONDS);
    executor.allowCoreThreadTimeOut(true);
    return (task, milliseconds) ->
        executor.schedule(() -> Calls.runLogged(task), milliseconds, TimeUnit.MILLISECONDS);
  }
}
