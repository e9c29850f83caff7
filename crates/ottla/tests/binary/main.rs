//! Tests that run the binary and need no other tool.

mod command_line;
mod deadline;
mod server_life;
