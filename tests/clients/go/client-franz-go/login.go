package main

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/clients/records"
)

func loginOptions() []kgo.Opt {
	login := records.ReadLogin()
	if login == nil {
		return nil
	}
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: login.User, Pass: login.Password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: login.User, Pass: login.Password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: login.User, Pass: login.Password}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: login.Password}.AsMechanism(),
	}
	return []kgo.Opt{kgo.DialTLSConfig(login.TLS), kgo.SASL(mechanisms[login.Mechanism])}
}
