package main

import (
	"github.com/twmb/franz-go/pkg/kgo"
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
	}
	return options
}
