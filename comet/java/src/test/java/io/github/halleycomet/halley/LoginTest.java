package io.github.halleycomet.halley;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertTrue;

import java.io.IOException;
import java.util.Collections;
import org.cometd.bayeux.Message;
import org.cometd.bayeux.client.ClientSessionChannel.MessageListener;
import org.junit.Test;

public class LoginTest {
  private static final String DENIED =
      "'successful':false,'error':'403::handshake_denied','advice':{'reconnect':'none'}";

  private int calls;
  private boolean backendIsDown;
  private boolean isAnonymous;
  private Runnable duringCall = () -> {};
  private final Rig rig = new Rig(this::token);

  private String token() throws IOException {
    calls++;
    duringCall.run();
    if (backendIsDown) {
      throw new IOException("the backend is down");
    }
    return isAnonymous ? null : "t" + calls;
  }

  @Test
  public void eachHandshakeHasANewToken() {
    rig.client.handshake();
    rig.admit(true);
    rig.endSession();
    assertEquals("t2", rig.take("handshake").getExt().get("token"));
  }

  @Test
  public void handshakeWaitsWhileTheFunctionThrows() {
    backendIsDown = true;
    rig.client.handshake();
    rig.advance(60_000);
    rig.expectNo("handshake");
    assertEquals(8, calls);
    backendIsDown = false;
    rig.advance(14_000);
    assertEquals("t9", rig.take("handshake").getExt().get("token"));
  }

  @Test
  public void disconnectEndsTheWaitForAToken() {
    backendIsDown = true;
    rig.client.handshake();
    rig.advance(0);
    rig.client.disconnect();
    backendIsDown = false;
    rig.advance(60_000);
    rig.expectNo("handshake");
    assertEquals(1, calls);
  }

  @Test
  public void refusedHandshakeIsRepeatedWithTheApplicationsFields() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    rig.client.handshake(Collections.singletonMap("ext", Collections.singletonMap("app", "x")));
    rig.reply(rig.take("handshake"), DENIED);
    rig.advance(0);
    Message second = rig.sent.get(0);
    assertEquals("t2", second.getExt().get("token"));
    assertEquals("x", second.getExt().get("app"));
    assertEquals("{notices=false}", String.valueOf(second.getExt().get("halley.session")));
    rig.admit(true);
    rig.take("subscribe");
    rig.expect();
  }

  @Test
  public void handshakeIsRepeatedWhileTheClientIsStillBusyWithTheRefusal() {
    rig.client.handshake();
    Message first = rig.take("handshake");
    rig.hasQuickTimers = true;
    rig.reply(first, DENIED);
    rig.advance(100);
    assertEquals("t2", rig.take("handshake").getExt().get("token"));
  }

  @Test
  public void refusedTokenIsNotSentAgainForAnAnonymousUser() {
    rig.client.handshake();
    rig.reply(rig.take("handshake"), DENIED);
    isAnonymous = true;
    assertFalse(rig.take("handshake").getExt().containsKey("token"));
  }

  @Test
  public void secondRefusalIsFollowedByAPause() {
    rig.client.handshake();
    rig.reply(rig.take("handshake"), DENIED);
    rig.reply(rig.take("handshake"), DENIED);
    rig.advance(999);
    rig.expectNo("handshake");
    rig.advance(1);
    rig.take("handshake");
  }

  @Test
  public void disconnectDuringTheFunctionDropsTheHandshake() {
    duringCall = rig.client::disconnect;
    rig.client.handshake();
    rig.expectNo("handshake");
    assertEquals(1, calls);
  }

  @Test
  public void listenerMayDisconnectAtARefusal() {
    MessageListener giveUp = (channel, reply) -> rig.client.disconnect();
    rig.client.getChannel("/meta/handshake").addListener(giveUp);
    rig.client.handshake();
    rig.reply(rig.take("handshake"), DENIED);
    rig.advance(60_000);
    rig.expectNo("handshake");
  }

  @Test
  public void seventhRefusalInARowIsFinal() {
    rig.resume.subscribe("/a", Start.now(), rig.reader());
    rig.client.handshake();
    rig.reply(rig.take("handshake"), DENIED);
    rig.admit(true); // This begins the count anew.
    rig.endSession();
    for (int refusal = 1; refusal <= 7; refusal++) {
      rig.expect();
      assertFalse(rig.client.isDisconnected());
      rig.reply(rig.take("handshake"), DENIED);
      rig.advance(14_000);
    }
    rig.expect("refused 403::handshake_denied");
    rig.expectNo("handshake");
    assertTrue(rig.client.isDisconnected());
  }

  @Test
  public void disconnectEndsThePauseAfterARefusal() {
    rig.client.handshake();
    rig.reply(rig.take("handshake"), DENIED);
    rig.client.disconnect();
    rig.reply(rig.take("disconnect"), "'successful':false");
    rig.advance(60_000);
    rig.expectNo("handshake");
    assertTrue(rig.client.isDisconnected());
  }
}
