//! Pipelines: stages of work on each record of a topic.
