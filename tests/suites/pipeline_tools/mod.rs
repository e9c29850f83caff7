//! Pipelines in `apply`, the command line and the API.
