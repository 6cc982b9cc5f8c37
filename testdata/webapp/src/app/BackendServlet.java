package halley;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.ConnectException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import javax.servlet.http.HttpServlet;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import org.eclipse.jetty.util.ajax.JSON;

/** Tells a comet whose login a JSESSIONID is. The question may reach any server, so that one asks them all. */
public final class BackendServlet extends HttpServlet {
    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
        String body = new String(request.getInputStream().readAllBytes(), UTF_8);
        if (!isSigned(request, body)) {
            response.setStatus(400);
            return;
        }
        Map<?, ?> question = (Map<?, ?>)((Map<?, ?>)new JSON().fromJSON(body)).get("data");
        List<String> servers = new ArrayList<>(Main.cloud());
        servers.add(0, Main.setting("url"));
        for (String server : servers) {
            String user = askForUser(server, question.get("cookie"));
            if (user != null) {
                response.setContentType("application/json");
                response.getWriter().print(new JSON().toJSON(Map.of("user", user, "expires_in", 600)));
                return;
            }
        }
        response.setStatus(401);
    }

    private static String askForUser(String server, Object cookie) throws IOException {
        HttpURLConnection call = (HttpURLConnection)URI.create(server).resolve("/app/whoami").toURL().openConnection();
        call.setRequestProperty("Cookie", "JSESSIONID=" + cookie);
        try {
            return call.getResponseCode() == 200 ? new String(call.getInputStream().readAllBytes(), UTF_8) : null;
        } catch (ConnectException stopped) {
            return null; // its logins have gone with it
        }
    }

    private static boolean isSigned(HttpServletRequest request, String body) throws IOException {
        try {
            Mac mac = Mac.getInstance("HmacSHA256");
            mac.init(new SecretKeySpec(Base64.getDecoder().decode(Main.setting("backendSecret").replace("whsec_", "")), "HmacSHA256"));
            String signed = request.getHeader("webhook-id") + "." + request.getHeader("webhook-timestamp") + "." + body;
            byte[] want = ("v1," + Base64.getEncoder().encodeToString(mac.doFinal(signed.getBytes(UTF_8)))).getBytes(UTF_8);
            return Arrays.stream(String.valueOf(request.getHeader("webhook-signature")).split(" "))
                .anyMatch(signature -> MessageDigest.isEqual(want, signature.getBytes(UTF_8)));
        } catch (GeneralSecurityException x) {
            throw new IOException(x);
        }
    }
}
