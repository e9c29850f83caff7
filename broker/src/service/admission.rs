//! The one place where a request is admitted, throttled or refused.
//!
//! A request of a connection has waited for its quotas before: they apply before its frame is received.

use std::time::Duration;

use ottla_wire::apis::ApiKind;

use super::{Caller, Service, ServiceError};
use crate::limits;

/// A request, as far as it is known before it is decoded.
#[derive(Clone, Copy, Debug)]
pub struct RequestSummary {
    /// The name of its API, for example `Produce`.
    pub api: &'static str,
    /// The kind of its API.
    pub kind: ApiKind,
    /// Its length.
    pub bytes: usize,
}

/// The decision about a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The request is served.
    Admit,
    /// The request is served. Its response asks the client to pause for this time, and the client's next request
    /// waits as long (KIP-219).
    Throttle(Duration),
    /// The request has no effect.
    Refuse {
        /// The error of every part of the request.
        error: ServiceError,
        /// The client's pause, as for a throttled request; may be zero.
        throttle: Duration,
    },
}

/// Decides about every request of every caller.
pub trait AdmissionPolicy: Send + Sync {
    /// Decides about one request. It runs on a serving thread, and must not block.
    fn decide(&self, caller: &Caller, request: RequestSummary) -> Verdict;
}

/// The default policy.
#[derive(Clone, Copy, Debug)]
pub struct AdmitAll;

impl AdmissionPolicy for AdmitAll {
    fn decide(&self, _caller: &Caller, _request: RequestSummary) -> Verdict {
        Verdict::Admit
    }
}

impl Service {
    /// Decides about a request by the broker's policy. A pause is at most [`limits::THROTTLE_MAX`].
    pub fn admit(&self, caller: &Caller, request: RequestSummary) -> Verdict {
        let mut verdict = self.policy.decide(caller, request);
        if let Verdict::Throttle(throttle) | Verdict::Refuse { throttle, .. } = &mut verdict {
            *throttle = limits::THROTTLE_MAX.min(*throttle);
        }
        verdict
    }
}
