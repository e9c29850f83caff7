//! The check of every record of a batch before it is stored.
//!
//! Plain records are checked where their checksum is computed. Compressed ones are decompressed
//! first, off the serving threads, in turns:
//!
//! * *Small turns*, one per core: a batch is tried with the limits of [`OutputLimits::SMALL`],
//!   which the batches of common clients keep to. The batches of one request share a turn until
//!   [`CHECK_TURN_MAX`] has passed.
//! * *Large turns*, few: a batch above those limits begins again there, with the full limits (a
//!   thousandfold of its length, or the most that a request may have). It may take a second, and it
//!   delays none of the small ones.
//!
//! Both rotate over the clients' addresses: a client that sends bombs over many connections waits
//! for its own. A connection waits for the check of one request before it reads the next, so that
//! its batches stay in order. It delays no other connection.
//!
//! An operator who has measured that decompression costs too much can switch it off for large
//! batches (`produce.check_large_batches`). They are decompressed all the same where their topic
//! needs keys or limits the length of records, or where the maximum timestamp in their header cannot be true.
//!
//! [`CHECK_TURN_MAX`]: limits::CHECK_TURN_MAX

use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use ottla_model::ClientKey;
use ottla_storage::client_work::{RequestTime, off_the_serving_threads};
use ottla_storage::fair_semaphore::FairSemaphore;
use ottla_wire::batch::Compression;
use ottla_wire::batch_error::BatchError;
use ottla_wire::decompress::{OutputLimits, Scratch};
use ottla_wire::verify::{ReceivedBatch, RecordRules, VerifiedBatch};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits;

/// Checks batches; of compressed ones, a few at a time.
#[derive(Debug)]
pub(crate) struct RecordCheck {
    small: FairSemaphore,
    large: FairSemaphore,
    /// The buffers of small turns; at most one for each of them.
    scratches: Arc<Mutex<Vec<Scratch>>>,
    checks_large_batches: bool,
    waits: Mutex<TurnWaits>,
}

/// The waits for small turns since they were last taken.
#[derive(Debug, Default)]
struct TurnWaits {
    count: u64,
    total: Duration,
}

/// A batch with the rules of its topic.
#[derive(Debug)]
pub(crate) struct UncheckedBatch {
    pub batch: ReceivedBatch,
    pub rules: RecordRules,
}

/// A batch that passed its check, or the reason against it.
pub(crate) type CheckResult = Result<VerifiedBatch, BatchError>;

/// The progress of a batch's check.
#[derive(Debug)]
enum CheckStage {
    /// Waits for a small turn.
    Small,
    /// Waits for a large turn.
    Large,
    Done(CheckResult),
}

/// The batches of one request, in its order.
type BatchChecks = Vec<(UncheckedBatch, CheckStage)>;

impl RecordCheck {
    pub fn new(checks_large_batches: bool) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        Self {
            small: FairSemaphore::new(cores.max(limits::SMALL_CHECKS_MIN)),
            large: FairSemaphore::new((cores / 2).clamp(1, limits::LARGE_CHECKS_MAX)),
            scratches: Arc::default(),
            checks_large_batches,
            waits: Mutex::default(),
        }
    }

    /// The mean wait for a small turn since the last call.
    pub fn take_mean_wait(&self) -> Duration {
        let TurnWaits { count, total } = std::mem::take(&mut *self.waits.lock());
        total.div_f64(count.max(1) as f64)
    }

    fn note_wait(&self, wait: Duration) {
        let mut waits = self.waits.lock();
        waits.count += 1;
        waits.total = waits.total.saturating_add(wait);
    }

    /// Checks the batches of a client's request; one result for each, in order. Waits only where
    /// records are compressed. That work is charged to `time`.
    pub async fn check(
        &self,
        client: ClientKey,
        time: impl Fn() -> RequestTime,
        batches: Vec<UncheckedBatch>,
    ) -> Vec<CheckResult> {
        let with_stage = |batch: UncheckedBatch| {
            let stage = self.first_stage(&batch);
            (batch, stage)
        };
        let mut checks: BatchChecks = batches.into_iter().map(with_stage).collect();
        while checks.iter().any(|(_, stage)| matches!(stage, CheckStage::Small)) {
            let asked = Instant::now();
            let turn = self.small.acquire(client).await;
            self.note_wait(asked.elapsed());
            let scratches = self.scratches.clone();
            let time = time();
            checks = off_the_serving_threads(move || {
                let _turn = turn;
                let mut scratch = scratches.lock().pop().unwrap_or_default();
                let checks = time.charge(|| check_small(checks, &mut scratch));
                scratches.lock().push(scratch);
                checks
            })
            .await;
        }
        while let Some(at) = checks.iter().position(|(_, stage)| matches!(stage, CheckStage::Large))
        {
            let turn = self.large.acquire(client).await;
            let time = time();
            checks = off_the_serving_threads(move || {
                let _turn = turn;
                time.charge(|| check_large(checks, at))
            })
            .await;
        }
        checks.into_iter().filter_map(|(_, stage)| stage.result()).collect()
    }

    fn first_stage(&self, UncheckedBatch { batch, rules }: &UncheckedBatch) -> CheckStage {
        if batch.codec() == Compression::None {
            return CheckStage::Done(batch.verify(
                rules,
                OutputLimits::SMALL,
                &mut Scratch::default(),
            ));
        }
        let may_stay_compressed = !self.checks_large_batches
            && batch.body_bytes() > limits::SMALL_BATCH_BYTES
            && !rules.keys_required
            && rules.decompressed_bytes_max.is_none()
            && batch.has_plausible_max_timestamp();
        if may_stay_compressed {
            CheckStage::Done(batch.with_unchecked_records(rules))
        } else {
            CheckStage::Small
        }
    }
}

impl CheckStage {
    fn result(self) -> Option<CheckResult> {
        match self {
            Self::Done(result) => Some(result),
            Self::Small | Self::Large => None,
        }
    }
}

/// Checks batches with small limits until all are tried, or the turn is over.
fn check_small(mut checks: BatchChecks, scratch: &mut Scratch) -> BatchChecks {
    let began = Instant::now();
    for (UncheckedBatch { batch, rules }, stage) in &mut checks {
        if !matches!(stage, CheckStage::Small) {
            continue;
        }
        *stage = match batch.verify(rules, OutputLimits::SMALL, scratch) {
            // The limits were too small, or no codec reads it.
            Err(BatchError::Unreadable { .. }) => CheckStage::Large,
            result => CheckStage::Done(result),
        };
        if began.elapsed() >= limits::CHECK_TURN_MAX {
            break;
        }
    }
    checks
}

/// Checks one batch with the full limits.
fn check_large(mut checks: BatchChecks, at: usize) -> BatchChecks {
    if let Some((UncheckedBatch { batch, rules }, stage)) = checks.get_mut(at) {
        let limits = OutputLimits::full(batch.body_bytes());
        *stage = CheckStage::Done(batch.verify(rules, limits, &mut Scratch::default()));
    }
    checks
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::pin::pin;

    use bytes::Bytes;
    use futures_util::poll;
    use ottla_storage::fair_semaphore::FairPermit;
    use ottla_test_kit::batch;

    use super::*;

    const CLIENT: ClientKey = ClientKey::of_address(IpAddr::V4(Ipv4Addr::LOCALHOST));
    const TIME: i64 = 1_700_000_000_000;

    fn unchecked(bytes: &Bytes) -> UncheckedBatch {
        let batch = ReceivedBatch::read(bytes.clone()).unwrap();
        UncheckedBatch { batch, rules: RecordRules::NONE }
    }

    fn all_turns(of: &FairSemaphore) -> Vec<FairPermit> {
        std::iter::from_fn(|| of.try_acquire()).collect()
    }

    async fn check_all(check: &RecordCheck, batches: &[Bytes]) -> Vec<CheckResult> {
        check.check(CLIENT, RequestTime::default, batches.iter().map(unchecked).collect()).await
    }

    /// A gzip batch that decompresses to more than the small limits allow.
    fn large() -> Bytes {
        batch::gzipped(&[(TIME, &vec![0; OutputLimits::SMALL.bytes_max + 1])])
    }

    /// The batch with a compressed body that is cut.
    fn cut(whole: &Bytes) -> Bytes {
        batch::changed(whole, |bytes| bytes.truncate(bytes.len() - 4))
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_for_a_small_turn_is_reported_once() {
        let check = RecordCheck::new(true);
        let batches = [batch::gzipped(&[(TIME, b"v")])];
        let turns = all_turns(&check.small);
        let mut waiting = pin!(check_all(&check, &batches));
        assert!(poll!(&mut waiting).is_pending());
        tokio::time::advance(Duration::from_secs(2)).await;
        drop(turns);
        waiting.await;
        assert_eq!(check.take_mean_wait(), Duration::from_secs(2));
        assert_eq!(check.take_mean_wait(), Duration::ZERO);
    }

    #[tokio::test]
    async fn results_are_in_the_order_of_the_batches() {
        let check = RecordCheck::new(true);
        let [plain, gzip] =
            [batch::plain(&[(1, b"v")]), batch::gzipped(&[(TIME, b"v"), (TIME, b"w")])];
        let all = [plain, large(), cut(&gzip), gzip, cut(&large())];
        let counts: Vec<_> = check_all(&check, &all)
            .await
            .into_iter()
            .map(|result| result.map(|batch| batch.record_count()).ok())
            .collect();
        assert_eq!(counts, [Some(1), Some(1), None, Some(2), None]);
    }

    #[tokio::test]
    async fn small_batches_do_not_wait_for_large_ones() {
        let check = RecordCheck::new(true);
        let all_large = all_turns(&check.large);
        let large = [large()];
        let mut waiting = pin!(check_all(&check, &large));
        let small = [batch::gzipped(&[(TIME, b"v")])];
        assert!(poll!(&mut waiting).is_pending());
        assert!(check_all(&check, &small).await[0].is_ok());
        assert!(poll!(&mut waiting).is_pending(), "checked without a turn");
        drop(all_large);
        assert!(waiting.await[0].is_ok());
    }

    #[tokio::test]
    async fn compressed_batches_take_turns_and_plain_ones_need_none() {
        let check = RecordCheck::new(true);
        let turns = all_turns(&check.small);
        assert!(check_all(&check, &[batch::plain(&[(1, b"v")])]).await[0].is_ok());
        let compressed = [batch::gzipped(&[(TIME, b"v")])];
        let mut checking = pin!(check_all(&check, &compressed));
        for _ in 0..1_000 {
            assert!(poll!(&mut checking).is_pending(), "it was checked without a turn");
            tokio::task::yield_now().await;
        }
        drop(turns);
        assert!(checking.await[0].is_ok());
    }

    #[tokio::test]
    async fn large_batches_stay_compressed_by_setting_unless_their_records_are_needed() {
        let random = ottla_env::Random::seeded(1);
        let noise: Vec<u8> =
            (0..2 * limits::SMALL_BATCH_BYTES).map(|_| random.u64() as u8).collect();
        let whole = batch::gzipped(&[(TIME, &noise)]);
        let damaged = cut(&whole);
        let lenient = RecordCheck::new(false);
        assert!(
            check_all(&RecordCheck::new(true), std::slice::from_ref(&damaged)).await[0].is_err()
        );
        assert!(check_all(&lenient, std::slice::from_ref(&damaged)).await[0].is_ok());

        let small = cut(&batch::gzipped(&[(TIME, b"v")]));
        assert!(check_all(&lenient, &[small]).await[0].is_err());
        let without_maximum = batch::changed(&damaged, |bytes| bytes[35..43].fill(0xff));
        assert!(check_all(&lenient, &[without_maximum]).await[0].is_err());
        let mut compacted = unchecked(&damaged);
        compacted.rules.keys_required = true;
        assert!(lenient.check(CLIENT, RequestTime::default, vec![compacted]).await[0].is_err());
        let mut limited = unchecked(&whole);
        limited.rules.decompressed_bytes_max = Some(noise.len());
        assert!(lenient.check(CLIENT, RequestTime::default, vec![limited]).await[0].is_err());
    }
}
