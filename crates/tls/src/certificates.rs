//! The certificates in use, and their renewal.
//!
//! The files are read twice a second and compared by content. That notices every way to replace them: a write in
//! place, a rename, and Kubernetes' swap of a linked folder.
//!
//! The own certificate and the trusted authorities are renewed apart, so that a wrong key does not delay a
//! revocation. Files that are missing, incomplete or do not match leave the previous content in use.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{Clock, compiled_once};
use ottla_model::TimestampMs;
use ottla_telemetry::Metrics;
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::files::{CertificateError, FileSettings, OwnIdentity, PemFiles, TlsFiles, TlsPem};
use crate::limits;
use crate::x509::{PeerCertificate, PeerUsage, TrustedPeers, date};

/// The own certificate and the trusted authorities of a process. Either may be absent.
pub struct Certificates {
    /// The settings, and the paths. `None`: the content came from memory.
    source: Option<(FileSettings, TlsFiles)>,
    /// The content at the start.
    initial: PemFiles,
    identity: watch::Sender<Option<Arc<OwnIdentity>>>,
    trusted: watch::Sender<Option<Arc<TrustedPeers>>>,
    clock: Clock,
}

/// The reason why the certificate of an open connection stops being valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalidity {
    /// Its time has passed.
    #[error("the peer's certificate has expired")]
    Expired,
    /// A revocation list names it, or an authority above it.
    #[error("the peer's certificate is revoked")]
    Revoked,
    /// The CA file does not list it, or its authority, any more.
    #[error("the peer's certificate, or its authority, was removed from the CA file")]
    Removed,
}

impl Certificates {
    /// Reads the files. Blocks. Errors and metrics name the settings of `section`, such as `tls.key_file`.
    ///
    /// # Errors
    /// When a file is unreadable or malformed, the key is encrypted or does not match, or the certificate has expired.
    pub fn load(
        section: &'static str,
        files: TlsFiles,
        clock: Clock,
    ) -> Result<Arc<Self>, CertificateError> {
        let settings = FileSettings::Section(section);
        Self::new(PemFiles::read(&settings, &files), Some((settings, files)), clock)
    }

    /// Reads the own certificate of a Kafka listener. Blocks. The result shares the authorities of `self`, also after
    /// their renewal.
    ///
    /// # Errors
    /// As [`Self::load`].
    pub fn for_listener(
        &self,
        listener: &str,
        certificate: PathBuf,
        key: PathBuf,
    ) -> Result<Arc<Self>, CertificateError> {
        let settings = FileSettings::Listener(listener.to_owned());
        let files =
            TlsFiles { certificate: Some(certificate), key: Some(key), ..TlsFiles::default() };
        let initial = PemFiles::read(&settings, &files);
        Ok(Arc::new(Self {
            source: Some((settings, files)),
            identity: watch::Sender::new(initial.identity(self.clock.now())?.map(Arc::new)),
            initial,
            trusted: self.trusted.clone(),
            clock: self.clock.clone(),
        }))
    }

    /// The same from memory. The result never changes.
    pub fn from_pem(pem: TlsPem, clock: Clock) -> Result<Arc<Self>, CertificateError> {
        Self::new(PemFiles::in_memory(pem), None, clock)
    }

    fn new(
        initial: PemFiles,
        source: Option<(FileSettings, TlsFiles)>,
        clock: Clock,
    ) -> Result<Arc<Self>, CertificateError> {
        let identity = watch::Sender::new(initial.identity(clock.now())?.map(Arc::new));
        let trusted = watch::Sender::new(initial.trusted(clock.now())?.map(Arc::new));
        Ok(Arc::new(Self { source, initial, identity, trusted, clock }))
    }

    /// The own certificate that a handshake presents now.
    pub fn own(&self) -> Option<Arc<PeerCertificate>> {
        self.identity().map(|identity| identity.certificate.clone())
    }

    /// Whether there is a CA file.
    pub fn has_authorities(&self) -> bool {
        self.trusted.borrow().is_some()
    }

    /// Whether a peer with the same CA file would refuse the own certificate as a server's.
    pub fn distrusts_own(&self) -> bool {
        let (Some(own), Some(trusted), Some(now)) =
            (self.identity(), self.trusted(), self.time().current_time())
        else {
            return false;
        };
        trusted.verify(&own.certificate, &own.intermediates, PeerUsage::Server, now).is_err()
    }

    /// Waits until another node's certificate has expired or is revoked. The removal of its authority is neither:
    /// nodes get a new one at different times, and their open connections bridge that.
    pub async fn until_invalid(&self, peer: &PeerCertificate) -> Invalidity {
        self.until(peer, |reason| reason != Invalidity::Removed).await
    }

    /// Waits until a client's certificate has any [`Invalidity`].
    #[compiled_once]
    pub async fn until_untrusted(&self, peer: &PeerCertificate) -> Invalidity {
        self.until(peer, |_| true).await
    }

    async fn until(&self, peer: &PeerCertificate, counts: fn(Invalidity) -> bool) -> Invalidity {
        let mut trusted = self.trusted.subscribe();
        loop {
            let remaining_ms = peer.remaining_ms(self.clock.now());
            let reason = match trusted.borrow_and_update().as_deref() {
                Some(trusted) if trusted.is_revoked(peer) => Some(Invalidity::Revoked),
                _ if remaining_ms <= 0 => Some(Invalidity::Expired),
                Some(trusted) if trusted.has_removed(peer) => Some(Invalidity::Removed),
                _ => None,
            };
            if let Some(reason) = reason.filter(|reason| counts(*reason)) {
                return reason;
            }
            let wait = Duration::from_millis(remaining_ms.unsigned_abs());
            // Both outcomes lead to another check. `self` holds the sender.
            let _ = timeout(wait.min(limits::EXPIRY_CHECK_INTERVAL), trusted.changed()).await;
        }
    }

    /// Follows the changes of the files, and keeps the metrics of expiry. Never returns.
    #[compiled_once]
    pub async fn keep_current(self: Arc<Self>, metrics: Arc<Metrics>) {
        self.report_expiry(&metrics);
        let Some((settings, files)) = self.source.clone() else {
            return std::future::pending().await;
        };
        for outcome in ["ok", "failed"] {
            metrics.security().reloads.with([outcome]).add(0);
        }
        let read = || {
            let settings = settings.clone();
            let files = files.clone();
            ottla_env::spawn_blocking(move || PemFiles::read(&settings, &files))
        };
        let mut seen = self.initial.clone();
        let mut upcoming = None;
        loop {
            ottla_env::delay(limits::RELOAD_INTERVAL).await;
            if let Ok(found) = read().await
                && found != seen
            {
                ottla_env::delay(limits::RELOAD_SETTLE).await;
                if read().await.is_ok_and(|again| again == found) {
                    self.reload(&seen, &found, &mut upcoming, &metrics).await;
                    seen = found;
                }
            }
            // A certificate from an issuer whose clock is ahead waits for its time.
            let now = self.clock.now();
            if let Some(identity) = upcoming.take_if(|next| next.certificate.not_before() <= now) {
                let (subject, expiry) = (identity.certificate.subject(), date(identity.not_after));
                tracing::info!(subject, expiry, "new connections use the renewed certificate");
                self.identity.send_replace(Some(Arc::new(identity)));
                metrics.security().reloads.with(["ok"]).inc();
            }
            self.report_expiry(&metrics);
        }
    }

    /// Applies new authorities, and leaves a new certificate in `upcoming`.
    async fn reload(
        &self,
        seen: &PemFiles,
        found: &PemFiles,
        upcoming: &mut Option<OwnIdentity>,
        metrics: &Metrics,
    ) {
        let (files, now) = (found.clone(), self.clock.now());
        let parse = move || (files.identity(now), files.trusted(now));
        let Ok((identity, trusted)) = ottla_env::spawn_blocking(parse).await else { return };
        let failed = |error: CertificateError| {
            tracing::warn!(%error, "cannot use the changed TLS files; the previous ones stay in use");
            metrics.security().reloads.with(["failed"]).inc();
        };
        if found.own != seen.own {
            *upcoming = identity.map_err(failed).ok().flatten();
            let begin = upcoming.as_ref().map(|next| next.certificate.not_before());
            if let Some(begin) = begin.filter(|begin| *begin > now) {
                tracing::info!(
                    from = date(begin),
                    "the renewed certificate is not valid yet, and waits"
                );
            }
        }
        if found.trust != seen.trust
            && let Ok(Some(trusted)) = trusted.map_err(failed)
        {
            self.trusted.send_replace(Some(Arc::new(trusted)));
            tracing::info!("reloaded the trusted authorities and revocation lists");
            metrics.security().reloads.with(["ok"]).inc();
        }
    }

    /// The earliest expiry in the own chain and in the CA file, each with the name of its setting.
    pub fn expiries(&self) -> Vec<(String, TimestampMs)> {
        let settings =
            self.source.as_ref().map_or(&FileSettings::Section("tls"), |(settings, _)| settings);
        let own = self.identity().map(|identity| ("certificate", identity.not_after));
        // A listener only shares the authorities.
        let trusted = self.trusted().filter(|_| matches!(settings, FileSettings::Section(_)));
        let trusted = trusted.and_then(|trusted| Some(("ca", trusted.not_after()?)));
        let named = |(name, not_after)| (settings.name(name), not_after);
        own.into_iter().chain(trusted).map(named).collect()
    }

    fn report_expiry(&self, metrics: &Metrics) {
        for (setting, TimestampMs(ms)) in self.expiries() {
            metrics.security().certificate_not_after.with([&setting]).set(ms / 1000);
        }
    }

    pub(crate) fn identity(&self) -> Option<Arc<OwnIdentity>> {
        self.identity.borrow().clone()
    }

    pub(crate) fn trusted(&self) -> Option<Arc<TrustedPeers>> {
        self.trusted.borrow().clone()
    }

    pub(crate) fn time(&self) -> Arc<dyn TimeProvider> {
        Arc::new(HandshakeClock(self.clock.clone()))
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificates").field("source", &self.source).finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct HandshakeClock(Clock);

impl TimeProvider for HandshakeClock {
    fn current_time(&self) -> Option<UnixTime> {
        let ms = u64::try_from(self.0.now().0).ok()?;
        Some(UnixTime::since_unix_epoch(Duration::from_millis(ms)))
    }
}
