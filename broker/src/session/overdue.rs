//! The effects of an overdue session on the write path and on health.
//!
//! Groups and routing read the [`SessionStatus`] themselves.

use ottla_telemetry::{FaultKind, Metrics};

use crate::context::CurrentWriter;
use crate::session_status::SessionStatus;

/// Tells the writer and the faults whenever the session becomes overdue or is renewed. Never returns.
pub(crate) async fn report_overdue(
    session: &SessionStatus,
    writer: &CurrentWriter,
    metrics: &Metrics,
) {
    loop {
        session.until_overdue_is(true).await;
        let detail = "no leader has renewed it in time, so the broker refuses writes and groups";
        metrics.faults.begin(FaultKind::NoSession, detail);
        writer.get().set_session_overdue(true);
        session.until_overdue_is(false).await;
        // The writer of a new registration begins with a session, whether it is this one already or not.
        writer.get().set_session_overdue(false);
        metrics.faults.end(FaultKind::NoSession);
    }
}
