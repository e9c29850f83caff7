//! The cells and the example of the page on guarantees.
