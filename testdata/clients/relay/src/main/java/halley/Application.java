package halley;

import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/** The application that README.md describes. server.mjs is the same for Node. */
final class Application extends HttpServlet {
    private final Map<String, Semaphore> streams = new ConcurrentHashMap<>();
    private final byte[] page;

    Application(byte[] page) {
        this.page = page;
    }

    /** Lets a stream write its next part. */
    void proceed(String id) {
        streams.get(id).release();
    }

    @Override
    protected void service(HttpServletRequest request, HttpServletResponse response) throws IOException {
        String id = request.getHeader("X-Exchange");
        String path = request.getRequestURI();
        String query = request.getQueryString();
        String target = query == null ? path : path + "?" + query;
        System.out.println(id + " head " + request.getMethod() + " " + target);
        if (path.equals("/early")) {
            response.sendRedirect("/login");
            return;
        }
        System.out.println(id + " body " + describeBody(request));
        response.setContentType(path.equals("/events") ? "text/event-stream" : "text/html");
        switch (path) {
            case "/events", "/parts" -> stream(id, response);
            case "/page" -> {
                response.setContentLength(page.length);
                response.getOutputStream().write(page);
            }
            case "/last" -> {
                response.setHeader("Connection", "close");
                response.flushBuffer();
                response.getOutputStream().write(page);
            }
            default -> response.getOutputStream().print("ok");
        }
    }

    private static String describeBody(HttpServletRequest request) {
        try {
            byte[] body = request.getInputStream().readAllBytes();
            byte[] hash = MessageDigest.getInstance("SHA-256").digest(body);
            return body.length + " bytes, hash " + HexFormat.of().formatHex(hash, 0, 8);
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException(e);
        } catch (IOException e) {
            return "cut";
        }
    }

    private void stream(String id, HttpServletResponse response) throws IOException {
        Semaphore turn = new Semaphore(0);
        streams.put(id, turn);
        for (int part = 1; part <= 3; part++) {
            response.getOutputStream().print("data: " + part + "\n\n");
            response.flushBuffer();
            turn.acquireUninterruptibly();
        }
    }
}
