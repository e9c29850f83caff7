//! The converted state, as today's rules see it.

use ottla_control_api::ObjectStanding;
use ottla_control_plane::state::State;
use ottla_format::feature_level::NEWEST;
use ottla_model::{ClusterId, GroupId, ObjectName};

use super::fixture::Fixture;
use crate::convert::convert;
use crate::state::V1State;

fn converted(old: V1State) -> State {
    convert(old, ClusterId(1), NEWEST).unwrap()
}

/// The records are from 2001, and two topics have limits of their own.
#[test]
fn no_record_expires_and_no_config_loses_its_value() {
    let old = Fixture::new("stopped").recover().unwrap();
    let new = converted(old.clone());
    assert_eq!(new.expired_records(None, usize::MAX).trims, []);
    for topic in new.view([]).topics {
        let added = topic.configs.iter().filter(|(name, value)| {
            let before = old.topics[&topic.id].configs.get(*name);
            assert!(before.is_none_or(|before| before == *value), "{name} of {}", topic.name);
            before.is_none()
        });
        let added: Vec<&str> = added.map(|(name, _)| name.as_str()).collect();
        let (groups, longest) = ("ottla.retention.hold.groups", "ottla.retention.hold.max.ms");
        let expected = match topic.name.as_str() {
            "keyed" => vec!["min.compaction.lag.ms"],
            "brief" => vec![groups, longest],
            "small" => vec![groups, longest, "retention.ms"],
            _ => vec!["retention.ms"],
        };
        assert_eq!(added, expected, "{}", topic.name);
    }
}

#[test]
fn an_upload_that_was_never_committed_is_an_orphan() {
    let data = Fixture::new("killed");
    let keys = data.files("objects").into_keys();
    let names: Vec<_> = keys.filter_map(|key| ObjectName::parse(key.rsplit('/').next()?)).collect();
    let mut standings = converted(data.recover().unwrap()).standings(&names);
    standings.retain(|standing| *standing != ObjectStanding::Committed);
    assert_eq!(standings, [ObjectStanding::Orphan]);
}

#[test]
fn a_group_beyond_todays_limits_keeps_its_offsets() {
    let mut old = Fixture::new("stopped").recover().unwrap();
    let id = GroupId::from("members-3");
    let group = old.groups[&id].clone();
    for last in ["a", "b"] {
        old.groups.insert(GroupId::from(("é".repeat(200) + last).as_str()), group.clone());
    }
    let metadata = old.groups.get_mut(&id).unwrap().metadata.as_mut().unwrap();
    std::sync::Arc::make_mut(metadata).members[0].client_id = "c".repeat(600).into();
    let renamed = |new: &State| {
        let ids = new.groups(None, 100).into_iter().map(|group| group.id);
        ids.filter(|id| id.as_str().starts_with('é')).collect::<Vec<_>>()
    };
    let new = converted(old);
    assert_eq!(renamed(&new).len(), 2);
    for id in renamed(&new).into_iter().chain([id]) {
        let kept = new.group(&id).unwrap();
        assert!(id.as_str().len() <= 249 && kept.metadata.is_none());
        assert_eq!(kept.offsets.len(), group.offsets.len());
    }
    assert!(new.group(&GroupId::from("members-2")).unwrap().metadata.is_some());
}

#[test]
fn many_extents_and_objects_fill_several_chunks() {
    let mut node = super::rules::Node::new();
    (0..600).for_each(|_| node.produce(&[None]));
    let new = converted(node.state);
    assert_eq!(new.objects().len(), 600);
    assert_eq!(new.bounds(super::rules::PARTITION).unwrap().high_watermark.0, 600);
}
