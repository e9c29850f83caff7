//! The listener of the HTTP APIs for applications.
