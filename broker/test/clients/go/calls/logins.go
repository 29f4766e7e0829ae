package calls

import (
	"crypto/tls"
	"crypto/x509"
	"os"
)

// Login says how calls connect. The call log_in sets it, by librdkafka's settings.
var Login struct {
	TLS                           *tls.Config
	Mechanism, Username, Password string
}

func logIn(settings map[string]string) {
	Login.Mechanism = settings["sasl.mechanisms"]
	Login.Username, Login.Password = settings["sasl.username"], settings["sasl.password"]
	Login.TLS = nil
	if path, isThere := settings["ssl.ca.location"]; isThere {
		Login.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		Login.TLS.RootCAs.AppendCertsFromPEM(Must(os.ReadFile(path)))
	}
	if path, isThere := settings["ssl.key.location"]; isThere {
		own := Must(tls.LoadX509KeyPair(settings["ssl.certificate.location"], path))
		Login.TLS.Certificates = []tls.Certificate{own}
	}
}
