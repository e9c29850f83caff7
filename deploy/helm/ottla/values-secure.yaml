# TLS on every port and between nodes, a SASL login for clients, ACLs, and a NetworkPolicy.
#
# cert-manager issues the certificate from a private authority. Without cert-manager, add
# `--set tls.existingSecret=NAME`; docs/operations/kubernetes-security.md lists the names that the certificate needs.
#
# Nobody but the bootstrap user `admin` has access. Add `users` and `acls` for your applications.
tls:
  enabled: true
  certManager:
    enabled: true
auth:
  enabled: true
  authorization: true
networkPolicy:
  enabled: true
  # The login protects the Kafka ports.
  clients:
    - namespaceSelector: {}
