//! The usual S3 server of tests and benchmarks, its bucket and its credentials.

/// The access key of the server's root user.
pub const ACCESS_KEY: &str = "test";
/// Its secret.
pub const SECRET_KEY: &str = "testtest";
/// The bucket that exists when the server is up.
pub const BUCKET: &str = "ottla";

/// The server that [`crate::s3_server::S3Server::start_new`] starts.
pub type Versitygw = crate::s3_server::S3Server;
