//! The read path as a whole, over a failing store and a failing control plane.

mod aborted;
mod damage;
mod extents;
mod fetching;
mod index_objects;
mod locating;
mod merged_requests;
mod offsets;
mod read_ahead;
mod rewrites;
mod time_index;
mod timestamps;
mod waiting;
mod world;
mod zone;
