//! The rules that several APIs share.

pub(crate) mod assignments;
pub(crate) mod change_turns;
pub(crate) mod configs;
pub(crate) mod repeated;
