//! TLS over the sockets of ottla-env: certificates, their renewal, and principals.
