//! Ordered appends, in the library and over HTTP.
