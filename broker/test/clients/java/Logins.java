import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;

/** The call log_in, which sets how further calls connect. It gets librdkafka's settings. */
public class Logins {
  private static final Map<String, Object> CONFIG = new HashMap<>();

  static void logIn(Map<String, String> settings) throws IOException {
    CONFIG.clear();
    CONFIG.put("security.protocol", settings.get("security.protocol"));
    if (settings.containsKey("ssl.ca.location")) {
      CONFIG.put("ssl.truststore.type", "PEM");
      CONFIG.put("ssl.truststore.location", settings.get("ssl.ca.location"));
    }
    if (settings.containsKey("ssl.key.location")) {
      CONFIG.put("ssl.keystore.type", "PEM");
      CONFIG.put("ssl.keystore.key", Files.readString(Path.of(settings.get("ssl.key.location"))));
      CONFIG.put("ssl.keystore.certificate.chain",
          Files.readString(Path.of(settings.get("ssl.certificate.location"))));
    }
    String mechanism = settings.get("sasl.mechanisms");
    if (mechanism == null) return;
    CONFIG.put("sasl.mechanism", mechanism);
    if (mechanism.equals("OAUTHBEARER")) {
      useIssuer(settings);
      return;
    }
    String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
    CONFIG.put("sasl.jaas.config",
        "org.apache.kafka.common.security.%s required username=\"%s\" password=\"%s\";"
            .formatted(module, settings.get("sasl.username"), settings.get("sasl.password")));
  }

  private static void useIssuer(Map<String, String> settings) {
    String url = settings.get("sasl.oauthbearer.token.endpoint.url");
    String classes = "org.apache.kafka.common.security.oauthbearer.";
    System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
    CONFIG.put("sasl.oauthbearer.token.endpoint.url", url);
    CONFIG.put("sasl.login.callback.handler.class", classes + "OAuthBearerLoginCallbackHandler");
    for (String part : new String[] {"id", "secret"}) {
      CONFIG.put("sasl.oauthbearer.client.credentials.client." + part,
          settings.get("sasl.oauthbearer.client." + part));
    }
    CONFIG.put("sasl.jaas.config",
        classes + "OAuthBearerLoginModule required extension_traceId=\"7\";");
  }

  static Map<String, Object> withLogin(Map<String, Object> config) {
    var all = new HashMap<>(config);
    all.putAll(CONFIG);
    return all;
  }
}
