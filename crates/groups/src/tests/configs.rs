//! The configs of a single group.

use std::time::Duration;

use ottla_format::command::EntityKind;

use super::machine::TestMachine;
use crate::configs::SESSION_TIMEOUT;
use crate::consumer::tests::harness::{alive, joining};
use crate::{GroupOptions, GroupRequest};

/// A config changes the session of members that are there, and returns to the broker's when it is removed.
#[test]
fn a_session_timeout_takes_effect_while_the_group_has_members() {
    let mut group = TestMachine::new(GroupOptions::default());
    group.send(GroupRequest::ConsumerHeartbeat(joining("a")));
    group.advance(Duration::from_secs(1), true);
    let entity = [(EntityKind::Group, Some("g".to_owned()))].into();
    let own = [(entity, [(SESSION_TIMEOUT.to_owned(), "50000".to_owned())].into())].into();
    for (configs, session) in [(own, 50), (Default::default(), 45)] {
        group.parts.configs.replace(&configs);
        group.send(GroupRequest::ConsumerHeartbeat(alive("a", 1)));
        group.advance(Duration::from_secs(session - 1), true);
        assert!(group.machine.has_member("a"), "{session} s");
    }
    group.advance(Duration::from_secs(1), true);
    assert!(!group.machine.has_member("a"));
}
