import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;

/** Fetches the URLs in its arguments at once with a default HttpClient, and prints the bodies. */
class Crawl {
    public static void main(String[] urls) {
        HttpClient client = HttpClient.newHttpClient();
        CompletableFuture<?>[] fetches = Arrays.stream(urls)
            .map(url -> HttpRequest.newBuilder(URI.create(url)).build())
            .map(request -> client.sendAsync(request, BodyHandlers.ofString()))
            .map(fetch -> fetch.thenAccept(response -> System.out.println(response.body())))
            .toArray(CompletableFuture[]::new);
        CompletableFuture.allOf(fetches).join();
    }
}
