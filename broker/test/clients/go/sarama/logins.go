package main

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"

	"github.com/IBM/sarama"

	. "waymark/clients/calls"
)

func withLogin(config *sarama.Config) *sarama.Config {
	config.Net.TLS.Enable, config.Net.TLS.Config = Login.TLS != nil, Login.TLS
	if Login.Mechanism != "" {
		sasl := &config.Net.SASL
		sasl.Enable, sasl.Mechanism = true, sarama.SASLMechanism(Login.Mechanism)
		sasl.User, sasl.Password = Login.Username, Login.Password
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
	}
	return config
}

// Sarama sends the tokens of SCRAM, and leaves their contents to its user.
type scramClient struct {
	first, verifier string
	isDone          bool
}

func (*scramClient) Begin(_, _, _ string) error { return nil }

func (client *scramClient) Done() bool { return client.isDone }

func (client *scramClient) Step(challenge string) (string, error) {
	if client.first == "" {
		client.first = "n=" + Login.Username + ",r=" + rand.Text()
		return "n,," + client.first, nil
	}
	if client.verifier == "" {
		return client.prove(challenge), nil
	}
	client.isDone = true
	if challenge != client.verifier {
		return "", errors.New("the broker's proof is wrong")
	}
	return "", nil
}

func (client *scramClient) prove(challenge string) string {
	newHash, text := sha256.New, base64.StdEncoding
	if Login.Mechanism == "SCRAM-SHA-512" {
		newHash = sha512.New
	}
	sign := func(key []byte, message string) []byte {
		signer := hmac.New(newHash, key)
		signer.Write([]byte(message))
		return signer.Sum(nil)
	}
	parts := strings.Split(challenge, ",")
	salt, iterations := Must(text.DecodeString(parts[1][2:])), Must(strconv.Atoi(parts[2][2:]))
	salted := Must(pbkdf2.Key(newHash, Login.Password, salt, iterations, newHash().Size()))
	final := "c=biws," + parts[0]
	signed := client.first + "," + challenge + "," + final
	key, stored := sign(salted, "Client Key"), newHash()
	stored.Write(key)
	subtle.XORBytes(key, key, sign(stored.Sum(nil), signed))
	client.verifier = "v=" + text.EncodeToString(sign(sign(salted, "Server Key"), signed))
	return final + ",p=" + text.EncodeToString(key)
}
