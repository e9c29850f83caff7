//! Every public item of the library in release 0.4.0, with its signature and its traits.
//!
//! Most of this test is checked by the compiler. A change that breaks it breaks programs of users:
//! add to the library instead. Items with `#[doc(hidden)]` serve Ottla's own crates, and are left out.

#![allow(clippy::unwrap_used, reason = "what tests are made of fails by panic, too")]
#![allow(dead_code, reason = "the compiler checks these items, and nothing calls them")]

/// Compiles when a struct has exactly these public fields, of these types.
///
/// A new field breaks a program that builds the struct with a literal. Only the list of a
/// `#[non_exhaustive]` struct ends with `..`, which allows further fields.
macro_rules! fields {
    ($name:ident { $($field:ident: $type:ty),+ }) => {
        const _: fn($name) -> ($($type,)+) = |$name { $($field),+ }| ($($field,)+);
    };
    ($name:ident { $($field:ident: $type:ty,)+ .. }) => {
        const _: fn($name) -> ($($type,)+) = |$name { $($field,)+ .. }| ($($field,)+);
    };
}

/// Compiles when an enum has these variants, and `as` gives these numbers.
macro_rules! discriminants {
    ($name:ident { $($variant:ident = $number:literal),+ }) => {
        $(const _: () = assert!($name::$variant as i32 == $number);)+
    };
}

/// Compiles when the functions of a type or a module accept these arguments, and return these types.
///
/// The argument `this` is a method's `self`. An `async fn` returns any future that is `Send`, also a
/// boxed one. A `local fn` returns any future: it accepts arguments that are not `Send`.
macro_rules! signatures {
    ($owner:ident {}) => {};
    ($owner:ident { fn $name:ident($($arg:ident: $type:ty),*) -> $output:ty; $($rest:tt)* }) => {
        const _: () = {
            fn call($($arg: $type),*) -> $output {
                $owner::$name($($arg),*)
            }
        };
        signatures! { $owner { $($rest)* } }
    };
    ($owner:ident {
        async fn $name:ident($($arg:ident: $type:ty),*) -> $output:ty; $($rest:tt)*
    }) => {
        const _: () = {
            fn call($($arg: $type),*) {
                crate::gives::<$output>($owner::$name($($arg),*));
            }
        };
        signatures! { $owner { $($rest)* } }
    };
    ($owner:ident {
        local fn $name:ident($($arg:ident: $type:ty),*) -> $output:ty; $($rest:tt)*
    }) => {
        const _: () = {
            fn call($($arg: $type),*) {
                crate::gives_locally::<$output>($owner::$name($($arg),*));
            }
        };
        signatures! { $owner { $($rest)* } }
    };
}

mod blocking;
mod handles;
mod node;
mod steps;
mod traits;
mod values;

/// Compiles when the future has this output, and can move to another thread.
fn gives<T>(_: impl Future<Output = T> + Send) {}

/// Compiles when the future has this output.
fn gives_locally<T>(_: impl Future<Output = T>) {}
