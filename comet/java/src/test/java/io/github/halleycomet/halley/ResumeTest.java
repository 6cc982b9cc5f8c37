package io.github.halleycomet.halley;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.cometd.bayeux.Message;
import org.junit.Before;
import org.junit.Test;

public class ResumeTest {
  private static final String OK = "'successful':true";

  private final Rig rig = new Rig(null);

  @Before
  public void connect() {
    rig.client.handshake();
    rig.admit(true);
  }

  private static String mark(String name, int serial, String members) {
    return "'ext':{'halley.resume':{'" + name + "':{'serial':" + serial + "," + members + "}}}";
  }

  private static Map<?, ?> marksOf(Message message) {
    return Fields.object(message.getExt(), "halley.resume");
  }

  private void expectMark(Message request, int serial, String members) {
    assertEquals(marksOf(rig.parse(mark("/a", serial, members))).toString(), "" + marksOf(request));
  }

  /** Subscribes, and answers that the subscription begins after 10. */
  private void subscribe(String name, int serial, Reader reader) {
    rig.resume.subscribe(name, Start.now(), reader);
    rig.reply(rig.take("subscribe"), OK + "," + mark(name, serial, "'position':10"));
  }

  private void push(String name, int serial, int position) {
    rig.push("'channel':'/a','data':'m'," + mark(name, serial, "'position':" + position));
  }

  private Message subscribeOfNextSession(boolean atComet) {
    rig.endSession();
    rig.admit(atComet);
    return rig.take("subscribe");
  }

  @Test
  public void messagesComeOnceAndTheNextSessionContinues() {
    subscribe("/a", 1, rig.reader());
    for (int position : new int[] {10, 11, 12, 11, 12, 13}) {
      push("/a", 1, position);
    }
    rig.expect("m@11", "m@12", "m@13");
    expectMark(subscribeOfNextSession(true), 1, "'position':13");
  }

  @Test
  public void beginsNow() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    Message subscribe = rig.take("subscribe");
    assertEquals("{}", "" + subscribe.getExt().get("halley.resume"));
    assertEquals(1L, subscribe.getExt().get("halley.serial"));
  }

  @Test
  public void beginsAfterAPosition() {
    rig.resume.subscribe("/a", Start.after(7), rig.reader());
    expectMark(rig.take("subscribe"), 1, "'position':7");
  }

  @Test
  public void asksForTheLastMessagesUntilItHasAPosition() {
    rig.resume.subscribe("/a", Start.last(20), rig.reader());
    rig.reply(rig.take("subscribe"), OK + "," + mark("/a", 1, "'position':0"));
    expectMark(subscribeOfNextSession(true), 1, "'last':20");
    push("/a", 1, 5);
    expectMark(subscribeOfNextSession(true), 1, "'position':5");
  }

  @Test
  public void doesNotSilentlyBeginAgainWithoutAPosition() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    rig.reply(rig.take("subscribe"), OK + "," + mark("/a", 1, "'position':0"));
    expectMark(subscribeOfNextSession(true), 1, "'position':0");
  }

  @Test
  public void gapIsToldOnceAndMayLeadBackwards() {
    rig.resume.subscribe("/a", Start.after(50), rig.reader());
    String gap = mark("/a", 1, "'position':3,'gap':'unknown','after':50");
    rig.reply(rig.take("subscribe"), OK + "," + gap);
    rig.push("'channel':'/service/resume','data':null," + gap);
    push("/a", 1, 4);
    rig.push("'channel':'/service/resume'," + mark("/a", 1, "'position':9,'gap':'expired'"));
    rig.expect("gap unknown", "m@4", "gap expired");
    assertEquals("[3, 9]", "" + rig.positions);
  }

  @Test
  public void onlyACometIsBelievedAndEachChangeOfServerIsAGap() {
    String rest = "'channel':'/a','data':'m'," + mark("/a", 1, "'position':11");
    String fromAnn = rest.replace("'ext':{", "'ext':{'halley.user':'ann',");
    subscribe("/a", 1, rig.reader());
    rig.push(fromAnn);
    rig.expect("m@11 by ann");
    rig.reply(subscribeOfNextSession(false), OK);
    rig.push(fromAnn);
    rig.expect("gap not_durable", "m@0");
    rig.reply(subscribeOfNextSession(true), OK + "," + mark("/a", 1, "'position':30"));
    rig.expect("gap not_durable");
  }

  @Test
  public void plainChannelHasNoGapsAndNoDuplicates() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    rig.reply(rig.take("subscribe"), OK);
    rig.reply(subscribeOfNextSession(true), OK);
    rig.push("'channel':'/a','data':'m','ext':{'halley.user':'ann'}");
    rig.expect("m@0 by ann");
  }

  @Test
  public void replacementWaitsForTheUnsubscribeAndIgnoresTheOldSerial() {
    subscribe("/a", 1, rig.reader());
    rig.resume.unsubscribe("/a");
    rig.resume.subscribe("/a", Start.after(2), rig.reader());
    Message unsubscribe = rig.take("unsubscribe");
    rig.expectNo("subscribe");
    push("/a", 1, 11);
    rig.reply(unsubscribe, OK);
    expectMark(rig.take("subscribe"), 2, "'position':2");
    push("/a", 2, 3);
    rig.expect("m@3");
  }

  @Test
  public void unsubscribeIsForGood() {
    subscribe("/a", 1, rig.reader());
    rig.resume.unsubscribe("/a");
    push("/a", 1, 11);
    rig.reply(rig.take("unsubscribe"), OK);
    rig.endSession();
    rig.admit(true);
    rig.expectNo("subscribe");
    rig.expect();
  }

  @Test
  public void lostOrPostponedSubscribeIsRepeatedWhileTheConnectIsHeld() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    rig.lose(rig.take("subscribe"));
    rig.expectNo("subscribe");
    rig.advance(500);
    for (int i = 0; i < 10; i++) {
      rig.reply(rig.take("subscribe"), "'successful':false,'error':'429::too_many_requests'");
      rig.advance(16_000);
    }
    rig.take("subscribe");
    rig.expect();
  }

  @Test
  public void deniedSubscribeIsReportedAndEnds() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    rig.reply(rig.take("subscribe"), "'successful':false,'error':'403:no:subscribe_denied'");
    rig.expect("refused 403:no:subscribe_denied");
    rig.endSession();
    rig.admit(true);
    rig.expectNo("subscribe");
  }

  @Test
  public void limitIsReportedAfterFiveAttempts() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    for (int i = 0; i < 5; i++) {
      rig.expect();
      rig.reply(rig.take("subscribe"), "'successful':false,'error':'403:denied_by_limit:x'");
      rig.advance(16_000);
    }
    rig.expect("refused 403:denied_by_limit:x");
  }

  @Test
  public void connectNamesAPositionUntilItIsAnswered() {
    subscribe("/a", 1, rig.reader());
    push("/a", 1, 11);
    rig.reply(rig.take("connect"), OK);
    rig.lose(rig.take("connect"));
    rig.advance(5000);
    Message connect = rig.take("connect");
    expectMark(connect, 1, "'position':11");
    rig.reply(connect, OK + "," + mark("/a", 1, "'position':25"));
    connect = rig.take("connect");
    expectMark(connect, 1, "'position':25");
    rig.reply(connect, OK);
    assertTrue(marksOf(rig.take("connect")).isEmpty());
    rig.expect("m@11");
    assertEquals("[10, 25]", "" + rig.positions);
  }

  @Test
  public void manyPositionsTakeTurns() {
    Message connect = rig.take("connect");
    for (int serial = 1; serial <= 1000; serial++) {
      subscribe("/room/" + serial, serial, rig.reader());
    }
    Set<Object> named = new HashSet<>();
    for (int turn = 0; turn < 4; turn++) {
      rig.reply(connect, OK);
      connect = rig.take("connect");
      assertTrue(marksOf(connect).size() < 300);
      named.addAll(marksOf(connect).keySet());
    }
    assertEquals(1000, named.size());
  }

  @Test
  public void throwingReaderHarmsNoOther() {
    Runnable fail =
        () -> {
          throw new AssertionError("a reader's fault");
        };
    subscribe("/*", 1, rig.reader(fail));
    subscribe("/a", 2, rig.reader());
    String both = "'/*':{'serial':1,'position':11},'/a':{'serial':2,'position':11}";
    rig.push("'channel':'/a','data':'m','ext':{'halley.resume':{" + both + "}}");
    push("/*", 1, 12);
    push("/a", 2, 12);
    rig.expect("m@11", "m@12");
  }

  @Test(timeout = 30_000)
  public void otherThreadsGoOnDuringAReaderAndKeepTheOrder() {
    AtomicBoolean isFirst = new AtomicBoolean(true);
    Runnable meanwhile =
        () -> {
          rig.resume.subscribe("/b", Start.now(), rig.reader());
          push("/a", 1, 12);
        };
    Runnable waitForOtherThread =
        () -> {
          if (isFirst.getAndSet(false)) {
            CompletableFuture.runAsync(meanwhile).join();
          }
        };
    subscribe("/a", 1, rig.reader(waitForOtherThread));
    push("/a", 1, 11);
    rig.expect("m@11", "m@12");
    rig.take("subscribe");
  }

  @Test
  public void unsubscribeDropsADeliveryThatWaits() {
    subscribe("/a", 1, rig.reader());
    Runnable queueAndUnsubscribe =
        () -> {
          push("/a", 1, 12);
          rig.resume.unsubscribe("/a");
        };
    subscribe("/*", 2, rig.reader(queueAndUnsubscribe));
    push("/*", 2, 11);
    rig.expect("m@11");
  }

  @Test
  public void refusalOfAReplacedSubscriptionSparesTheNewOne() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    rig.resume.subscribe("/a", Start.after(2), rig.reader());
    rig.reply(rig.take("subscribe"), "'successful':false,'error':'403:no:subscribe_denied'");
    expectMark(rig.take("subscribe"), 2, "'position':2");
    rig.expect();
  }

  @Test
  public void lateRefusalOfAnEndedSessionIsIgnored() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    Message late = rig.take("subscribe");
    rig.reply(subscribeOfNextSession(true), OK + "," + mark("/a", 1, "'position':10"));
    rig.reply(late, "'successful':false,'error':'403:no:subscribe_denied'");
    push("/a", 1, 11);
    rig.expect("m@11");
  }

  @Test
  public void eachTemporaryErrorIsRepeated() {
    String[] errors = {"403::subscribe_failed", "402:", "408:", "503:", "403:backend_unavailable:"};
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    for (String error : errors) {
      rig.reply(rig.take("subscribe"), "'successful':false,'error':'" + error + "'");
      rig.advance(16_000);
      rig.expect();
    }
    rig.take("subscribe");
  }

  @Test
  public void pausesGrowAndBeginAnewAfterASuccess() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    for (long longest = 500; longest <= 16_000; longest *= 2) {
      rig.lose(rig.take("subscribe"));
      rig.advance(longest / 2);
      rig.expectNo("subscribe");
      rig.advance(longest / 2);
    }
    rig.reply(rig.take("subscribe"), OK);
    rig.lose(subscribeOfNextSession(true));
    rig.advance(500);
    rig.take("subscribe");
  }

  @Test
  public void historyIsNotAskedForAfterPlainMessages() {
    rig.resume.subscribe("/a", Start.last(20), rig.reader());
    rig.reply(rig.take("subscribe"), OK);
    assertTrue(marksOf(subscribeOfNextSession(true)).isEmpty());
  }

  @Test
  public void refusedHandshakeIsFinalWithoutATokenFunction() {
    subscribe("/a", 1, rig.reader());
    rig.endSession();
    String denied = "'successful':false,'error':'403::no','advice':{'reconnect':'none'}";
    rig.reply(rig.take("handshake"), denied);
    rig.expect("refused 403::no");
  }

  @Test
  public void handshakeThatTheClientRepeatsIsNoRefusal() {
    subscribe("/a", 1, rig.reader());
    rig.endSession();
    String busy = "'successful':false,'error':'503::busy','advice':{'reconnect':'handshake'}";
    rig.reply(rig.take("handshake"), busy);
    rig.advance(5000);
    rig.admit(true);
    expectMark(rig.take("subscribe"), 1, "'position':10");
    rig.expect();
  }

  @Test
  public void replyToAPublishReachesItsCallbackDespiteAMark() {
    subscribe("/a", 1, rig.reader());
    AtomicBoolean isConfirmed = new AtomicBoolean();
    rig.client.getChannel("/a").publish("m", reply -> isConfirmed.set(reply.isSuccessful()));
    Message publish = rig.sent.get(rig.sent.size() - 1);
    rig.reply(publish, OK + "," + mark("/a", 1, "'position':11"));
    assertTrue(isConfirmed.get());
    rig.expect();
  }

  @Test
  public void badArgumentsAreRefused() {
    Class<IllegalArgumentException> bad = IllegalArgumentException.class;
    assertThrows(bad, () -> Start.after(0));
    assertThrows(bad, () -> Start.after(1L << 53));
    assertThrows(bad, () -> Start.last(-1));
    assertThrows(bad, () -> Start.last(1001));
    assertThrows(bad, () -> rig.resume.subscribe("a", Start.now(), rig.reader()));
    assertThrows(IllegalStateException.class, () -> new Resume(rig.client));
  }
}
