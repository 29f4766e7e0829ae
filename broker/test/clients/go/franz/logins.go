package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	. "waymark/clients/calls"
)

func withLogin(options []kgo.Opt) []kgo.Opt {
	if Login.TLS != nil {
		options = append(options, kgo.DialTLSConfig(Login.TLS))
	}
	user := scram.Auth{User: Login.Username, Pass: Login.Password}
	switch Login.Mechanism {
	case "PLAIN":
		return append(options, kgo.SASL(plain.Auth{User: user.User, Pass: user.Pass}.AsMechanism()))
	case "SCRAM-SHA-256":
		return append(options, kgo.SASL(user.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		return append(options, kgo.SASL(user.AsSha512Mechanism()))
	case "OAUTHBEARER":
		return append(options, kgo.SASL(oauth.Oauth(fetchToken)))
	}
	return options
}

// For OAUTHBEARER, the password is the URL at which the client gets its tokens.
func fetchToken(context.Context) (oauth.Auth, error) {
	issuer := Must(url.Parse(Login.Password))
	issuer.User = url.UserPassword(Login.Username, "any")
	answer := Must(http.PostForm(issuer.String(), url.Values{"grant_type": {"client_credentials"}}))
	defer answer.Body.Close()
	var grant struct {
		Token string `json:"access_token"`
	}
	err := json.NewDecoder(answer.Body).Decode(&grant)
	return oauth.Auth{Token: grant.Token, Extensions: map[string]string{"traceId": "7"}}, err
}
