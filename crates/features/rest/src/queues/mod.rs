//! Queues for HTTP workers, on share groups (KIP-932).
//!
//! A fetch locks its records, and gives each a *receipt*. The control plane has the locks, and the receipt names one. So a
//! worker needs no instance, and any broker takes its verdicts.
//!
//! | Module | Task |
//! | --- | --- |
//! | `fetch` | acquires records |
//! | `candidates` | renders the records before they are acquired |
//! | `acknowledge` | stores verdicts |
//! | `receipt` | the name of a lock |

mod acknowledge;
mod candidates;
mod fetch;
mod receipt;

use ottla_http_server::{HttpRoute, RouteTable};
use ottla_service::QuotaUse;

use crate::RestState;
use crate::formats::OWN_TYPES;

pub fn add_routes(table: &mut RouteTable<RestState>) {
    let summary = "Locks records of a share group for a worker.";
    let fetch = HttpRoute::post("/queues/{group}/fetch", "fetchQueue", summary);
    let fetch = fetch.body::<fetch::QueueFetch>().consumes(OWN_TYPES).produces(OWN_TYPES);
    table.add(fetch.returns::<fetch::QueuePage>().quota(QuotaUse::Read), fetch::fetch);
    let summary = "Accepts, releases or rejects locked records, or renews their locks.";
    let acknowledge = HttpRoute::post("/queues/{group}/acknowledge", "acknowledgeQueue", summary)
        .body::<acknowledge::QueueVerdicts>()
        .consumes(OWN_TYPES)
        .produces(OWN_TYPES)
        .returns::<acknowledge::VerdictResults>();
    table.add(acknowledge, acknowledge::acknowledge);
}
