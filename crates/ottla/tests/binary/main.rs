//! Tests that run the binary and need no other tool.

mod command_line;
mod deadline;
mod deploy;
mod server_life;
