package main

import (
	"log"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"

	"ottla/clients/records"
)

// transport is that of a writer.
func transport() kafka.RoundTripper {
	login := records.ReadLogin()
	if login == nil {
		return kafka.DefaultTransport
	}
	return &kafka.Transport{TLS: login.TLS, SASL: mechanism(login)}
}

// dialer is that of a reader.
func dialer() *kafka.Dialer {
	login := records.ReadLogin()
	if login == nil {
		return kafka.DefaultDialer
	}
	return &kafka.Dialer{Timeout: time.Minute, TLS: login.TLS, SASLMechanism: mechanism(login)}
}

// mechanism is PLAIN or SCRAM: the library has no OAUTHBEARER.
func mechanism(login *records.Login) sasl.Mechanism {
	if login.Mechanism == "PLAIN" {
		return plain.Mechanism{Username: login.User, Password: login.Password}
	}
	hashes := map[string]scram.Algorithm{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}
	made, err := scram.Mechanism(hashes[login.Mechanism], login.User, login.Password)
	if err != nil {
		log.Fatal(err)
	}
	return made
}
