import org.apache.http.client.methods.HttpGet;
import org.apache.http.impl.client.HttpClients;
import org.apache.http.util.EntityUtils;

// Fetches URLs with Apache HttpClient, and prints the bodies.
class Apache {
    public static void main(String[] urls) throws Exception {
        var client = HttpClients.createSystem();
        for (String url : urls) {
            System.out.println(EntityUtils.toString(client.execute(new HttpGet(url)).getEntity()));
        }
    }
}
