//! The rules of pipelines, on real processes.
