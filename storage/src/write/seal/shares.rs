//! The inline budget of a broker, and the shares of its clients.
//!
//! The budget holds for a period of one second, and is divided by the demand of the last one:
//!
//! 1. `low-latency` topics may use all of it. The small batches of `standard` topics get what those are expected to leave,
//!    up to a fixed rate. Producers that wait get the rest.
//! 2. Within a class, clients have equal shares, and the connections of a client have equal shares of its share. What
//!    one leaves goes to the others (max-min fairness).
//! 3. A connection that has sent far more than its share is *heavy*, and gets nothing. A part of its bytes would cost
//!    money, and still wait for its objects.
//!
//! Demand counts the bytes of both routes. A connection without any in a period is forgotten.

use std::collections::BTreeMap;

use ottla_control_api::fair_share;
use ottla_model::ClientKey;
use tokio::time::Instant;

use crate::limits::{
    INLINE_HEAVY_FACTOR, INLINE_PERIOD, INLINE_RESERVED_PARTS, INLINE_SMALL_RATE_MAX,
};
use crate::write::ConnectionId;

/// The parts of the budget, in the order of their claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShareClass {
    LowLatency,
    /// Of a `standard` topic, from a producer that is not known to wait.
    Small,
    /// Of a `standard` topic, from a producer that waits.
    Waiting,
}

/// The bytes of a batch, and whose they are.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShareClaim {
    pub class: ShareClass,
    pub client: ClientKey,
    pub connection: ConnectionId,
    pub bytes: u64,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct InlineShares {
    period_began: Option<Instant>,
    low_latency: ClassShares,
    small: ClassShares,
    waiting: ClassShares,
    /// The limit of the last two together.
    standard_limit: u64,
}

#[derive(Debug, Default)]
struct ClassShares {
    limit: u64,
    used: u64,
    /// The limit of each client.
    client_limit: u64,
    clients: BTreeMap<ClientKey, ClientShare>,
}

#[derive(Debug)]
struct ClientShare {
    used: u64,
    /// The limit of each of its connections.
    connection_limit: u64,
    connections: BTreeMap<ConnectionId, ConnectionShare>,
}

#[derive(Debug, Default)]
struct ConnectionShare {
    demand: u64,
    used: u64,
    is_heavy: bool,
}

impl InlineShares {
    /// Counts a demand. Grants it if it is within all shares of `rate`, and `is_wanted`.
    pub(super) fn claim(
        &mut self,
        claim: &ShareClaim,
        rate: u64,
        now: Instant,
        is_wanted: impl FnOnce() -> bool,
    ) -> bool {
        let age = self.period_began.map(|began| now.saturating_duration_since(began));
        if age.is_none_or(|age| age >= INLINE_PERIOD) {
            if age.is_some_and(|age| age >= 2 * INLINE_PERIOD) {
                // The last period had no demand.
                *self = Self::default();
            }
            self.begin_period(rate);
            self.period_began = Some(now);
        }
        let standard = self.small.used + self.waiting.used + claim.bytes;
        let is_within_rate = self.low_latency.used + standard <= rate
            && (claim.class == ShareClass::LowLatency || standard <= self.standard_limit);
        let class = match claim.class {
            ShareClass::LowLatency => &mut self.low_latency,
            ShareClass::Small => &mut self.small,
            ShareClass::Waiting => &mut self.waiting,
        };
        class.claim(claim, || is_within_rate && is_wanted())
    }

    fn begin_period(&mut self, rate: u64) {
        let urgent = self.low_latency.begin_period(rate);
        self.standard_limit = rate - urgent.max(rate / INLINE_RESERVED_PARTS as u64);
        let small = self.small.begin_period(self.standard_limit.min(INLINE_SMALL_RATE_MAX));
        self.waiting.begin_period(self.standard_limit - small);
    }
}

impl ClassShares {
    fn claim(&mut self, claim: &ShareClaim, is_wanted: impl FnOnce() -> bool) -> bool {
        let (bytes, connection_limit) = (claim.bytes, self.client_limit);
        let new = || ClientShare { used: 0, connection_limit, connections: BTreeMap::new() };
        let client = self.clients.entry(claim.client).or_insert_with(new);
        let connection = client.connections.entry(claim.connection).or_default();
        connection.demand += bytes;
        let is_granted = !connection.is_heavy
            && connection.used + bytes <= client.connection_limit
            && client.used + bytes <= self.client_limit
            && self.used + bytes <= self.limit
            && is_wanted();
        if is_granted {
            connection.used += bytes;
            client.used += bytes;
            self.used += bytes;
        }
        is_granted
    }

    /// Divides `limit` by the demand so far. Returns how much of it the same demand would use.
    fn begin_period(&mut self, limit: u64) -> u64 {
        (self.limit, self.used) = (limit, 0);
        self.clients.retain(|_, client| {
            client.connections.retain(|_, connection| connection.demand > 0);
            (client.used, client.connection_limit) = (0, limit);
            !client.connections.is_empty()
        });
        // The first round finds those that are heavy beside nobody, so that they make no other one heavy.
        for _round in 0..2 {
            self.clients.values_mut().for_each(ClientShare::mark_heavy);
            self.divide();
        }
        let mut expected = 0;
        for client in self.clients.values_mut() {
            expected +=
                client.demands().map(|bytes| bytes.min(client.connection_limit)).sum::<u64>();
            client.connections.values_mut().for_each(|one| (one.demand, one.used) = (0, 0));
        }
        assert!(expected <= limit, "I-BOUND: shares of {expected} bytes exceed {limit}");
        expected
    }

    fn divide(&mut self) {
        let demands = self.clients.values().map(|client| client.demands().sum());
        self.client_limit = fair_share(demands.collect(), self.limit);
        for client in self.clients.values_mut() {
            client.connection_limit = fair_share(client.demands().collect(), self.client_limit);
        }
    }
}

impl ClientShare {
    fn mark_heavy(&mut self) {
        let most = self.connection_limit.saturating_mul(INLINE_HEAVY_FACTOR);
        self.connections.values_mut().for_each(|one| one.is_heavy = one.demand > most);
    }

    /// Those of the connections that are not heavy.
    fn demands(&self) -> impl Iterator<Item = u64> {
        self.connections.values().filter(|one| !one.is_heavy).map(|one| one.demand)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const RATE: u64 = 800_000;
    const BATCH: u64 = 1_000;

    /// A connection of a client, and its batches in each period.
    #[derive(Clone, Copy)]
    struct Load {
        class: ShareClass,
        client: u32,
        batches: u64,
    }

    fn standard(client: u32, batches: u64) -> Load {
        Load { class: ShareClass::Small, client, batches }
    }

    /// The batches that each load is granted in its third period. Earlier loads send all of theirs first.
    fn granted(loads: &[Load]) -> Vec<u64> {
        let (mut shares, start) = (InlineShares::default(), Instant::now());
        let mut period = |number: u32| -> Vec<u64> {
            let grant = |(at, load): (u64, &Load)| {
                let claim = ShareClaim {
                    class: load.class,
                    client: ClientKey::of_address(Ipv4Addr::from(load.client).into()),
                    connection: ConnectionId(at),
                    bytes: BATCH,
                };
                let now = start + number * INLINE_PERIOD;
                (0..load.batches).filter(|_| shares.claim(&claim, RATE, now, || true)).count()
                    as u64
            };
            let granted: Vec<u64> = (0..).zip(loads).map(grant).collect();
            assert!(granted.iter().sum::<u64>() * BATCH <= RATE, "{granted:?}");
            granted
        };
        (0..3).map(&mut period).last().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn what_small_clients_leave_goes_to_a_large_one() {
        assert_eq!(granted(&[standard(1, 900), standard(2, 50), standard(3, 50)]), [600, 50, 50]);
    }

    #[tokio::test(start_paused = true)]
    async fn more_connections_win_a_client_no_larger_share() {
        let greedy = standard(1, 100);
        let loads = [greedy, greedy, greedy, greedy, greedy, standard(2, 400)];
        assert_eq!(granted(&loads), [70, 70, 70, 70, 70, 350]);
    }

    #[tokio::test(start_paused = true)]
    async fn bulk_producers_get_nothing_and_take_nothing_from_others() {
        let loads = [standard(1, 9_000), standard(1, 9_000), standard(2, 9_000), standard(1, 600)];
        assert_eq!(granted(&loads), [0, 0, 0, 600]);
        let many: Vec<Load> = (1..=100).map(|client| standard(client, 100)).collect();
        assert_eq!(granted(&many), [0; 100]);
    }

    #[tokio::test(start_paused = true)]
    async fn low_latency_topics_have_the_first_claim() {
        let urgent = |batches| Load { class: ShareClass::LowLatency, client: 2, batches };
        assert_eq!(granted(&[standard(1, 500), urgent(500)]), [300, 500]);
        assert_eq!(granted(&[standard(1, 1_000), urgent(1)]), [700, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn producers_that_wait_get_what_small_batches_leave() {
        let waiting = Load { class: ShareClass::Waiting, client: 2, batches: 900 };
        assert_eq!(granted(&[waiting, standard(1, 200)]), [500, 200]);
    }

    #[tokio::test(start_paused = true)]
    async fn connections_without_demand_are_forgotten() {
        let (mut shares, start) = (InlineShares::default(), Instant::now());
        for number in 0..100 {
            let (client, connection) = (ClientKey::NONE, ConnectionId(number.into()));
            let claim = ShareClaim { class: ShareClass::Small, client, connection, bytes: BATCH };
            assert!(shares.claim(&claim, RATE, start + number * INLINE_PERIOD, || true));
        }
        assert_eq!(shares.small.clients[&ClientKey::NONE].connections.len(), 2);
    }
}
