import io.github.halleycomet.halley.Reader;
import io.github.halleycomet.halley.Resume;
import io.github.halleycomet.halley.Start;
import jakarta.websocket.ContainerProvider;
import org.cometd.bayeux.Message;
import org.cometd.client.BayeuxClient;
import org.cometd.client.websocket.jakarta.WebSocketTransport;

/** Prints a room's history and its new messages. The arguments are the URL and the room. */
public final class RoomReader implements Reader {
  public static void main(String[] args) throws InterruptedException {
    WebSocketTransport transport =
        new WebSocketTransport(null, null, ContainerProvider.getWebSocketContainer());
    BayeuxClient client = new BayeuxClient(args[0], transport);
    Resume resume = new Resume(client, () -> System.getenv("TOKEN"));
    resume.subscribe(args[1], Start.last(50), new RoomReader());
    client.handshake();
    Thread.currentThread().join();
  }

  @Override
  public void onMessage(Message message, long position, String sender) {
    System.out.println(message.getData());
  }

  @Override
  public void onGap(String reason) {
    fail("gap: " + reason);
  }

  @Override
  public void onRefused(String error) {
    fail("refused: " + error);
  }

  private static void fail(String why) {
    System.err.println(why);
    System.exit(1);
  }
}
