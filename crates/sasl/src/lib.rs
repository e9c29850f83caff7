//! The SASL mechanisms, for servers and clients.
