//! Tests of the state machine: tables of its rules, and random commands against a naive model.

mod absent_brokers;
mod ages;
mod assertions;
mod brokers;
mod commit;
mod expiry;
mod fixture;
mod golden_log;
mod group_fence;
mod groups;
mod inline;
mod jobs;
mod merge_plan;
mod model;
mod new_producers;
mod offsets_topic;
mod operations;
mod random;
mod replies;
mod retention;
mod rewrite;
mod sequences;
mod sweep;
mod time_step;
mod topics;
