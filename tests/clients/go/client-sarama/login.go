package main

import (
	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"

	"ottla/clients/records"
)

// newConfig has the library's defaults, and the login of the command line.
func newConfig() *sarama.Config {
	config := sarama.NewConfig()
	login := records.ReadLogin()
	if login == nil {
		return config
	}
	config.Net.TLS.Enable, config.Net.TLS.Config = true, login.TLS
	sasl := &config.Net.SASL
	sasl.Enable, sasl.Mechanism = true, sarama.SASLMechanism(login.Mechanism)
	sasl.User, sasl.Password, sasl.TokenProvider = login.User, login.Password, token(login.Password)
	hashes := map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: hashes[login.Mechanism]} }
	return config
}

type token string

func (t token) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// scramClient computes the messages of SCRAM, which Sarama leaves to the application.
type scramClient struct {
	hash scram.HashGeneratorFcn
	*scram.ClientConversation
}

func (s *scramClient) Begin(user, password, authorization string) error {
	client, err := s.hash.NewClient(user, password, authorization)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}
