//! Kafka's ACLs: decisions, their reasons, and the audit log.
