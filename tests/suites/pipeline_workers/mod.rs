//! The workers of pipelines, in several languages and through faults.
