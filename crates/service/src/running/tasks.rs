//! The background tasks of a broker that have no module of their own.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::AuthorSource;
use ottla_storage::witness::{StoreAccess, WitnessFacts};
use ottla_storage::zone::ZoneMember;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::context::Context;
use crate::late_requests::RequestFence;
use crate::routing::cut_off::CutOffWatch;
use crate::routing::placement::Placements;
use crate::session::{AsideWatch, OverdueEffects};

/// Makes this broker a witness for others, and returns the watches for which it asks them.
pub(super) fn peer_watches(
    member: ZoneMember,
    context: &Context,
    store: Arc<StoreAccess>,
    author: AuthorSource,
) -> (CutOffWatch, AsideWatch) {
    let (view, session) = (context.view.clone(), context.placements.session.clone());
    let refusals = context.producers.refusals.clone();
    member.offer_witness(WitnessFacts {
        store: store.clone(),
        brokers: Box::new(move || session.vouches().then(|| view.brokers())),
        is_refusing: Box::new(move || refusals.is_refusing()),
    });
    let Placements { own, cut_off, .. } = &context.placements;
    let cut_off = CutOffWatch::new(&member, own.clone(), context.view.clone(), cut_off.clone());
    let aside = AsideWatch {
        store,
        refusals: context.producers.refusals.clone(),
        view: context.view.clone(),
        sessions: context.control.clone(),
        author,
        is_aside: context.placements.is_aside.clone(),
        metrics: context.metrics.clone(),
        any_can_write: Box::new(move |brokers| {
            let member = member.clone();
            Box::pin(async move { member.any_can_write(&brokers).await })
        }),
    };
    (cut_off, aside)
}

/// Acts on an overdue session, a lost store and lasting refusals, and notices pauses, until the broker stops or its session's task ends.
pub(super) async fn detect_faults(
    context: Arc<Context>,
    fence: RequestFence,
    renewed: watch::Receiver<Instant>,
    session_length: Duration,
    peers: Option<(CutOffWatch, AsideWatch)>,
) {
    let session = &context.placements.session;
    let RequestFence { author, pauses, .. } = fence;
    let among_others = async {
        if let Some((cut_off, aside)) = &peers {
            tokio::join!(cut_off.run(session), aside.run());
        }
    };
    let Context { writer, control, random, metrics, .. } = &*context;
    let overdue =
        OverdueEffects { session, writer, commits: &**control, author: &author, random, metrics };
    let effects = async {
        tokio::join!(
            overdue.run(),
            among_others,
            context.recall_clients(&author),
            pauses.watch(|| context.producers.seen.note(context.view.applied())),
            context.producers.refusals.report_to(&metrics.faults),
        );
    };
    tokio::select! {
        biased;
        () = context.until_draining() => {}
        () = session.follow(renewed, session_length) => {}
        () = effects => {}
    }
}

/// Loads groups with members, releases those that move, and expires their old offsets, until the broker stops.
/// It also reads the ends of changelogs for them.
pub(super) async fn load_groups(context: Arc<Context>) {
    tokio::select! {
        biased;
        () = context.until_draining() => {}
        () = context.groups.load_groups_with_members() => {}
        () = context.groups.release_moved_groups() => {}
        () = context.groups.expire_offsets() => {}
        () = context.reader.follow_changelog_ends() => {}
    }
}

/// Follows the feature level, the configs of groups, the defaults of topic configs, the inline budget and the `limits`
/// of namespaces, until the broker stops.
pub(super) async fn refresh_settings(context: Arc<Context>, limits: impl Future<Output = ()>) {
    let reports = &context.producers.reports;
    tokio::select! {
        biased;
        () = context.until_draining() => {}
        () = context.follow_cluster_settings() => {}
        () = limits => {}
        () = reports.run(&*context.control, context.options.node_id, &context.cluster) => {}
    }
}
