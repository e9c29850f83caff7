//! The loops that copy ACLs, quotas and schemas. Each has its own, so a slow registry delays no ACL.

use std::future::pending;

use futures_util::future::join_all;
use ottla_env::delay;
use tokio::time::Instant;

use super::health::ProblemSubject;
use super::{LinkRun, pause_after};
use crate::error::{LinkError, LinkResult};
use crate::extras::{ExtraFollower, ExtraKind, ExtrasTarget};
use crate::limits::{RETRY_PAUSE, SETTINGS_INTERVAL};
use crate::source::SourceCluster;

pub async fn follow<Never>(shared: &LinkRun) -> Never {
    let mut loops = Vec::new();
    for kind in ExtraKind::of(&shared.link.settings) {
        loops.push(Box::pin(follow_kind(shared, kind)));
    }
    join_all(loops).await;
    pending().await
}

async fn follow_kind(shared: &LinkRun, kind: ExtraKind) {
    let mut source = SourceCluster::new(&shared.link);
    let mut follower = ExtraFollower::new(kind);
    let mut has_failed = false;
    loop {
        let began = Instant::now();
        let result = round(shared, &mut follower, &mut source).await;
        // A single failure is usually a connection that the source has closed.
        let is_repeated = result.is_err() && !has_failed;
        has_failed = result.is_err();
        if is_repeated {
            delay(RETRY_PAUSE).await;
            continue;
        }
        let lines = result.unwrap_or_else(|error| vec![kind.failure(&error)]);
        shared.board.set_problems(ProblemSubject::Extras(kind), lines);
        delay(pause_after(began, SETTINGS_INTERVAL)).await;
    }
}

async fn round(
    shared: &LinkRun,
    follower: &mut ExtraFollower,
    source: &mut SourceCluster,
) -> LinkResult<Vec<String>> {
    let mirrors = shared.mirrors()?;
    let service = shared.service.upgrade().ok_or(LinkError::invalid("the node stops"))?;
    source.know(&shared.plan.borrow().brokers);
    let target = ExtrasTarget { link: &shared.link.name, service: &service, mirrors: &mirrors };
    follower.round(source, target).await
}
