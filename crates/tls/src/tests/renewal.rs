//! Changes of the files, on a paused clock.

use std::fs;
use std::os::unix::fs::symlink;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use ottla_env::Clock;
use ottla_model::TimestampMs;
use ottla_telemetry::Metrics;
use tokio::task::JoinSet;

use crate::testing::{TestAuthority, TestCertificate, TestSubject};
use crate::{Certificates, Invalidity, TlsFiles, limits};

const DAY_MS: i64 = 86_400_000;

struct Following {
    certificates: Arc<Certificates>,
    metrics: Arc<Metrics>,
    clock: Clock,
    _task: JoinSet<()>,
}

impl Following {
    fn start(files: TlsFiles) -> Self {
        let (clock, metrics) = (Clock::manual(TimestampMs(DAY_MS)), Metrics::new());
        let certificates = Certificates::load("tls", files, clock.clone()).unwrap();
        let mut task = JoinSet::new();
        task.spawn(certificates.clone().keep_current(metrics.clone()));
        Self { certificates, metrics, clock, _task: task }
    }

    /// The own subject after the files were read, and the numbers of good and failed reloads.
    async fn settled(&self) -> (String, [u64; 2]) {
        ottla_env::delay(3 * limits::RELOAD_INTERVAL).await;
        let reloads =
            ["ok", "failed"].map(|outcome| self.metrics.security().reloads.with([outcome]).get());
        (self.certificates.own().unwrap().subject().to_owned(), reloads)
    }
}

fn valid(authority: &TestAuthority, name: &str, days: [i64; 2]) -> TestCertificate {
    let [not_before, not_after] = days.map(|day| Some(TimestampMs(day * DAY_MS)));
    authority.issue(&TestSubject {
        name: &[("CN", name)],
        not_before,
        not_after,
        ..TestSubject::default()
    })
}

#[tokio::test(start_paused = true)]
async fn a_pair_is_used_only_when_it_is_whole_and_valid() {
    let (authority, folder) = (TestAuthority::new("root"), tempfile::tempdir().unwrap());
    let node = Following::start(
        authority.write(&valid(&authority, "1", [0, 9]), folder.path(), "a").unwrap(),
    );
    let expiry = node.metrics.security().certificate_not_after.with(["tls.certificate_file"]);
    assert_eq!((node.settled().await, expiry.get()), (("CN=1".into(), [0, 0]), 9 * 86_400));
    let second = valid(&authority, "2", [0, 20]);
    fs::write(folder.path().join("a.crt"), &second.certificate).unwrap();
    assert_eq!(node.settled().await, ("CN=1".into(), [0, 1]));
    fs::remove_file(folder.path().join("a.key")).unwrap();
    assert_eq!(node.settled().await, ("CN=1".into(), [0, 2]));
    fs::write(folder.path().join("a.key"), &second.key).unwrap();
    assert_eq!((node.settled().await, expiry.get()), (("CN=2".into(), [1, 2]), 20 * 86_400));
    authority.write(&valid(&authority, "3", [2, 30]), folder.path(), "a").unwrap();
    assert_eq!(node.settled().await, ("CN=2".into(), [1, 2]));
    node.clock.advance(DAY_MS);
    assert_eq!(node.settled().await, ("CN=3".into(), [2, 2]));
}

#[tokio::test(start_paused = true)]
async fn a_swap_of_a_linked_folder_renews_the_certificate_and_the_authorities() {
    let folder = tempfile::tempdir().unwrap();
    let publish = |name: &str| {
        let (authority, version) = (TestAuthority::new(name), folder.path().join(name));
        fs::create_dir(&version).unwrap();
        authority.write(&authority.server(&[name]), &version, "a").unwrap();
        symlink(version, folder.path().join("next")).unwrap();
        fs::rename(folder.path().join("next"), folder.path().join("data")).unwrap();
        authority.with(&authority.client("ann")).own().unwrap()
    };
    let old_client = publish("old");
    let [certificate, key, authorities] =
        ["a.crt", "a.key", "a-ca.crt"].map(|name| Some(folder.path().join("data").join(name)));
    let node = Following::start(TlsFiles { certificate, key, authorities, ..TlsFiles::default() });
    let now = node.certificates.time().current_time().unwrap();
    let before = node.certificates.trusted().unwrap();
    before.verify(&old_client, &[], crate::PeerUsage::Client, now).unwrap();
    assert!(node.certificates.until_untrusted(&old_client).now_or_never().is_none());
    let new_client = publish("new");
    assert_eq!(node.settled().await, ("CN=new".into(), [2, 0]));
    let (trusted, now) =
        (node.certificates.trusted().unwrap(), node.certificates.time().current_time().unwrap());
    let is_trusted = |peer| trusted.verify(peer, &[], crate::PeerUsage::Client, now).is_ok();
    assert!(is_trusted(&new_client) && !is_trusted(&old_client));
    assert!(
        node.certificates.until_invalid(&old_client).now_or_never().is_none(),
        "a node's connection stays"
    );
    let of_client = node.certificates.until_untrusted(&old_client).now_or_never();
    assert_eq!(of_client, Some(Invalidity::Removed));
}

#[tokio::test(start_paused = true)]
async fn an_open_connection_learns_of_revocation_and_expiry() {
    let (authority, folder) = (TestAuthority::new("root"), tempfile::tempdir().unwrap());
    let list = folder.path().join("crl");
    fs::write(&list, authority.revoke(&[])).unwrap();
    let files = authority.write(&authority.server(&["a"]), folder.path(), "a").unwrap();
    let node = Following::start(TlsFiles { revocations: Some(list.clone()), ..files });
    let (ann, bob) = (valid(&authority, "ann", [0, 40_000]), valid(&authority, "bob", [0, 40_000]));
    let peers = [&ann, &bob].map(|own| authority.with(own).own().unwrap());
    let [mut of_ann, mut of_bob] =
        peers.each_ref().map(|peer| Box::pin(node.certificates.until_invalid(peer)));
    assert!((&mut of_ann).now_or_never().is_none());
    // A broken key delays no revocation.
    fs::write(folder.path().join("a.key"), "").unwrap();
    fs::write(&list, authority.revoke(&[&ann])).unwrap();
    assert_eq!(node.settled().await.1, [1, 1]);
    assert_eq!(of_ann.now_or_never(), Some(Invalidity::Revoked));
    fs::remove_file(&list).unwrap();
    assert_eq!(node.settled().await.1, [1, 2]);
    assert_eq!(
        node.certificates.until_invalid(&peers[0]).now_or_never(),
        Some(Invalidity::Revoked)
    );
    assert!((&mut of_bob).now_or_never().is_none());
    node.clock.advance(40_000 * DAY_MS);
    assert_eq!(
        tokio::time::timeout(Duration::from_secs(61), of_bob).await,
        Ok(Invalidity::Expired)
    );
}
