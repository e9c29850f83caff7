package records

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"log"
	"os"
	"strings"
)

var loginFile = flag.String("login", "", "a file with the settings of SASL_SSL")

// Login has the settings of SASL_SSL. The password of OAUTHBEARER is the token.
type Login struct {
	TLS                       *tls.Config
	Mechanism, User, Password string
}

// ReadLogin returns nil for a plaintext listener.
func ReadLogin() *Login {
	if *loginFile == "" {
		return nil
	}
	settings := map[string]string{}
	for _, line := range strings.Split(string(contents(*loginFile)), "\n") {
		name, value, _ := strings.Cut(line, "=")
		settings[name] = value
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(contents(settings["ssl.ca.location"]))
	return &Login{&tls.Config{RootCAs: roots}, settings["sasl.mechanism"], settings["sasl.username"], settings["sasl.password"]}
}

func contents(file string) []byte {
	bytes, err := os.ReadFile(file)
	if err != nil {
		log.Fatal(err)
	}
	return bytes
}
