//! Questions about share groups (KIP-932).

use std::ops::Range;

use anyhow::Result;
use kafka_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, GroupId, ListGroupsRequest, ShareFetchRequest,
    ShareGroupDescribeRequest,
};
use ottla_test_kit::share::requests::{
    ACCEPT, REJECT, RELEASE, RENEW, SessionRequests, configure, delete, describe, join, reset,
};
use ottla_wire::codec::{ACQUIRE_MODE, IS_RENEWAL};

use super::case::{Case, MISSING, TOPIC, by_version, case, id_of, own_name, text};
use super::comparison::Comparison;

/// A group without members, at the end of [`TOPIC`].
const IDLE: &str = "idle-queue";
const GAP: i8 = 0;

/// Creates the groups: [`IDLE`], and two for each version of the sessions.
pub async fn prepare(comparison: &mut Comparison) -> Result<()> {
    let own = [1, 2]
        .into_iter()
        .flat_map(|version| ["queue", "strict"].map(|name| (own_name(name, version), 0)));
    for (group, start) in own.chain([(IDLE.to_owned(), 3)]) {
        comparison
            .ask(&case("a new group", reset(&group, TOPIC, 0..2, start)).after_change())
            .await?;
    }
    Ok(())
}

/// A question for each API that needs no earlier one.
pub fn single() -> [Case; 7] {
    let session =
        |epoch| SessionRequests { epoch, ..SessionRequests::new(IDLE, "m", id_of(TOPIC)) };
    [
        case("an empty group", describe_group(IDLE)),
        case("an unknown member", join(IDLE, "nobody", TOPIC).with_member_epoch(3)),
        case("at the end", session(0).fetch(10, &[])),
        case(
            "without a session",
            SessionRequests { member: "nobody".into(), ..session(5) }.acknowledge(0..1, &[ACCEPT]),
        ),
        case("a partition", describe(IDLE, TOPIC, 0..1)),
        case("a partition", reset(IDLE, TOPIC, 0..1, 3)),
        case("an unknown group", delete("none", TOPIC)),
    ]
}

/// Asks everything. The variations come last, because they create groups.
pub async fn ask_all(comparison: &mut Comparison) -> Result<()> {
    prepare(comparison).await?;
    let sessions = deliveries().into_iter().chain(version_2()).map(Case::in_session);
    for case in sessions.chain(administration()).chain(single()) {
        comparison.ask(&case).await?;
    }
    for case in &single() {
        comparison.vary(case).await?;
    }
    Ok(())
}

fn describe_group(group: &str) -> ShareGroupDescribeRequest {
    ShareGroupDescribeRequest::default()
        .with_group_ids(vec![GroupId(text(group))])
        .with_include_authorized_operations(true)
}

fn session(version: i16, member: &str, epoch: i32) -> SessionRequests {
    SessionRequests {
        epoch,
        ..SessionRequests::new(&own_name("queue", version), member, id_of(TOPIC))
    }
}

/// Two members and the three records of a partition.
fn deliveries() -> Vec<Case> {
    let fetch = |name, member: &'static str, epoch, wait_ms| {
        by_version(name, move |version| {
            session(version, member, epoch).fetch(1, &[]).with_max_wait_ms(wait_ms)
        })
    };
    let acknowledge =
        |name, member: &'static str, epoch, offsets: Range<i64>, types: &'static [i8]| {
            by_version(name, move |version| {
                session(version, member, epoch).acknowledge(offsets.clone(), types)
            })
        };
    vec![
        by_version("a first request that acknowledges", |version| {
            session(version, "a", 0).fetch(1, &[(0, 0..1, ACCEPT)])
        }),
        fetch("a whole batch", "a", 0, 25_000),
        fetch("held records", "b", 0, 50),
        fetch("a wrong epoch", "a", 7, 50),
        acknowledge("as a first request", "a", 0, 0..1, &[ACCEPT]),
        acknowledge("another member's record", "b", 1, 0..1, &[ACCEPT]),
        acknowledge("beyond the deliveries", "a", 1, 2..9, &[ACCEPT]),
        acknowledge("too few types", "a", 2, 0..3, &[ACCEPT, GAP]),
        acknowledge("an unknown type", "a", 3, 0..1, &[9]),
        acknowledge("a renewal without its flag", "a", 4, 0..1, &[RENEW]),
        acknowledge("each record", "a", 5, 0..2, &[RELEASE, REJECT]),
        acknowledge("a finished record after the start", "a", 6, 1..2, &[ACCEPT]),
        acknowledge("a released record", "a", 7, 0..1, &[ACCEPT]),
        fetch("a released record", "b", 2, 25_000),
        by_version("an acceptance", |version| {
            session(version, "b", 3).fetch(1, &[(0, 0..1, ACCEPT)])
        }),
        acknowledge("a late one", "a", 8, 0..1, &[RELEASE]),
        case("a record in flight", describe(&own_name("queue", 2), TOPIC, 0..1)),
        fetch("a close", "a", -1, 50),
        fetch("a closed session", "a", 9, 50),
        fetch("a record of a closed session", "b", 4, 25_000),
        acknowledge("a close", "b", -1, 2..3, &[ACCEPT]),
        by_version("a missing topic", |version| {
            SessionRequests { topic: id_of(MISSING), ..session(version, "c", 0) }.fetch(1, &[])
        }),
    ]
}

/// Version 1 gets the flags as unknown tagged fields.
fn version_2() -> [Case; 3] {
    let strict = |version, epoch| SessionRequests {
        group: own_name("strict", version),
        ..session(version, "d", epoch)
    };
    let renewal = move |version, epoch| -> ShareFetchRequest {
        strict(version, epoch)
            .fetch(0, &[(0, 0..2, RENEW)])
            .with_unknown_tagged_fields([IS_RENEWAL.with(1)].into())
    };
    [
        by_version("a strict limit", move |version| {
            strict(version, 0)
                .fetch(2, &[])
                .with_max_wait_ms(25_000)
                .with_unknown_tagged_fields([ACQUIRE_MODE.with(1)].into())
        }),
        by_version("a renewal", move |version| {
            renewal(version, 1).with_min_bytes(0).with_max_bytes(0)
        }),
        by_version("a renewal that fetches", move |version| renewal(version, 2)),
    ]
}

fn administration() -> Vec<Case> {
    let group = &own_name("queue", 2);
    let (joins, ids) = (join(group, "m", TOPIC), vec![GroupId(text(group))]);
    let deletion = DeleteGroupsRequest::default().with_groups_names(ids.clone());
    vec![
        case("a short lock", configure(Some(group), &[("share.record.lock.duration.ms", "5")])),
        case("an unknown reset", configure(Some(group), &[("share.auto.offset.reset", "none")])),
        case("a first member", joins.clone()),
        case("without a topic", joins.clone().with_subscribed_topic_names(None)),
        case("a classic group", join("payers", "m", TOPIC)),
        case("a classic group", describe_group("payers")),
        case("a classic group", reset("payers", TOPIC, 0..1, 0)),
        case("a share group", DescribeGroupsRequest::default().with_groups(ids)),
        case("a member", describe_group(group)),
        case("share groups", ListGroupsRequest::default().with_types_filter(vec![text("share")])),
        case("with a member", reset(group, TOPIC, 0..1, 0)),
        case("with a member", delete(group, TOPIC)),
        case("a share group with a member", deletion.clone()),
        case("a member that leaves", joins.with_member_epoch(-1)),
        case("a missing topic", reset(group, MISSING, 0..1, 0)),
        case("a missing topic", describe(group, MISSING, 0..1)),
        case("a missing topic", delete(group, MISSING)),
        case("a topic", delete(group, TOPIC)),
        case("deleted offsets", describe(group, TOPIC, 0..1)),
        case("a share group", deletion),
    ]
}
