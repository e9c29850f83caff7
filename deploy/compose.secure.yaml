# Adds SASL_SSL, ACLs and mutual TLS between nodes to a new cluster of compose.yaml.
#
#   deploy/make-secrets.sh
#   docker compose -f deploy/compose.yaml -f deploy/compose.secure.yaml up --build --wait
#   kcat -L -b localhost:19092 -X security.protocol=SASL_SSL -X ssl.ca.location=deploy/secrets/node/ca.crt \
#     -X sasl.mechanism=SCRAM-SHA-512 -X sasl.username=admin -X sasl.password="$(cat deploy/secrets/node/password)"
#   curl --cacert deploy/secrets/node/ca.crt -u "admin:$(cat deploy/secrets/node/password)" https://localhost:8081/subjects
#
# For a running cluster, see docs/security.md.
x-secure: &secure
  environment: &settings
    OTTLA__KAFKA__SECURITY_PROTOCOL: SASL_SSL
    OTTLA__TLS__CERTIFICATE_FILE: /secrets/node.crt
    OTTLA__TLS__KEY_FILE: /secrets/node.key
    OTTLA__TLS__CA_FILE: /secrets/ca.crt
    OTTLA__SECURITY__AUTHORIZATION: "true"
    OTTLA__SECURITY__BOOTSTRAP_USER: admin
    OTTLA__SECURITY__BOOTSTRAP_PASSWORD_FILE: /secrets/password
  volumes: ["./secrets/node:/secrets:ro"]

x-secure-broker: &secure-broker
  <<: *secure
  environment: {<<: *settings, OTTLA__KAFKA__LISTENER_PROTOCOLS: "HOST:SASL_SSL"}

services:
  controller-1: *secure
  controller-2: *secure
  controller-3: *secure
  broker-a: *secure-broker
  broker-b: *secure-broker
  broker-c: *secure-broker
