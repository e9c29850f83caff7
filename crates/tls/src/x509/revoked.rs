//! Certificate revocation lists.
//!
//! The lists come from the operator's file, like the authorities, so their signatures are not checked. A list past
//! its next update still counts, and an issuer without a list has revoked nothing.

use std::collections::BTreeSet;

use x509_parser::prelude::{CertificateRevocationList, FromDer};

use super::name;

/// The identity of a certificate in a revocation list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IssuedSerial {
    number: Vec<u8>,
    pub issuer: String,
}

impl IssuedSerial {
    pub fn new(issuer: String, number: &[u8]) -> Self {
        Self { number: number.iter().copied().skip_while(|byte| *byte == 0).collect(), issuer }
    }
}

/// The revoked certificates of all lists.
#[derive(Debug, Default)]
pub(crate) struct RevokedSerials(BTreeSet<IssuedSerial>);

impl RevokedSerials {
    /// Reads lists in DER.
    pub fn parse(lists: &[Vec<u8>]) -> Result<Self, String> {
        let mut revoked = BTreeSet::new();
        for (der, number) in lists.iter().zip(1..) {
            let invalid = || format!("list {number} is not a valid X.509 CRL");
            let (_, list) = CertificateRevocationList::from_der(der).map_err(|_| invalid())?;
            let issuer = name::rfc_2253(list.issuer()).ok_or_else(invalid)?;
            let entries = list.iter_revoked_certificates();
            revoked.extend(entries.map(|one| IssuedSerial::new(issuer.clone(), one.raw_serial())));
        }
        Ok(Self(revoked))
    }

    pub(super) fn contains(&self, serial: &IssuedSerial) -> bool {
        self.0.contains(serial)
    }
}
