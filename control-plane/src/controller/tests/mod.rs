//! A controller over a real directory.

mod archive;
mod calls;
mod cluster;
mod confirmations;
mod damage;
mod data_dir;
mod downtime;
mod earlier_brokers;
mod expiry;
mod feature_level;
mod first_start;
mod full_store;
mod harness;
mod held_claims;
mod members;
mod older_bucket;
mod older_copies;
mod owner;
mod restart;
mod sessions;
mod simulated;
mod slow_store;
