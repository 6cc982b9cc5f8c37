package io.github.halleycomet.halley;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import java.util.concurrent.atomic.AtomicInteger;
import org.cometd.bayeux.Message;
import org.junit.Before;
import org.junit.Test;

/** Sessions that end, replies that come late, and readers that are slow. */
public class TroubleTest {
  private static final String OK = "'successful':true";

  private final Rig rig = new Rig(null);

  @Before
  public void connect() {
    rig.client.handshake();
    rig.admit(true);
  }

  private static String markAt(int position) {
    return "'ext':{'halley.resume':{'/a':{'serial':1,'position':" + position + "}}}";
  }

  private void subscribe(Reader reader) {
    rig.resume.subscribe("/a", Start.now(), reader);
    rig.reply(rig.take("subscribe"), OK + "," + markAt(10));
  }

  @Test
  public void disconnectByTheServerIsReported() {
    subscribe(rig.reader());
    rig.push("'channel':'/meta/disconnect'," + OK);
    assertTrue(rig.client.isDisconnected());
    rig.expect("refused disconnected");
  }

  @Test
  public void connectAfterWhichTheClientStopsIsReported() {
    subscribe(rig.reader());
    rig.reply(
        rig.take("connect"),
        "'successful':false,'error':'402::session_unknown','advice':{'reconnect':'none'}");
    assertTrue(rig.client.isDisconnected());
    rig.expect("refused disconnected");
  }

  @Test
  public void disconnectByTheApplicationKeepsTheSubscriptions() {
    subscribe(rig.reader());
    rig.client.disconnect();
    rig.reply(rig.take("disconnect"), OK);
    rig.client.handshake();
    rig.admit(true);
    rig.take("subscribe");
    rig.expect();
  }

  @Test
  public void replyFromAnEarlierSessionIsNoStart() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    Message earlier = rig.take("subscribe");
    rig.endSession();
    rig.admit(true);
    Message current = rig.take("subscribe");
    rig.reply(earlier, OK + "," + markAt(10));
    rig.reply(current, OK + "," + markAt(30));
    assertEquals("[30]", "" + rig.positions); // Nobody will send what lies between 10 and 30.
  }

  @Test(timeout = 30_000)
  public void slowReaderOnAnotherThreadHoldsUpTheTransport() throws InterruptedException {
    int backlog = 5000;
    AtomicInteger received = new AtomicInteger();
    AtomicInteger read = new AtomicInteger();
    AtomicInteger receivedDuringFirstCall = new AtomicInteger();
    Thread transport =
        new Thread(
            () -> {
              while (received.get() < backlog) {
                rig.push("'channel':'/a','data':'m'," + markAt(11 + received.incrementAndGet()));
              }
            });
    Runnable slowAtFirst =
        () -> {
          if (read.getAndIncrement() == 0) {
            transport.start();
            while (transport.isAlive() && transport.getState() != Thread.State.WAITING) {
              Thread.yield();
            }
            receivedDuringFirstCall.set(received.get());
          }
        };
    subscribe(rig.reader(slowAtFirst));
    rig.push("'channel':'/a','data':'m'," + markAt(11));
    transport.join();
    assertTrue("" + receivedDuringFirstCall, receivedDuringFirstCall.get() < backlog / 2);
    assertEquals(backlog + 1, read.get());
  }
}
