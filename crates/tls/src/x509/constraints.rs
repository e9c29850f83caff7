//! The rules of RFC 5280 for a path that webpki does not check.
//!
//! They are the key usage of authorities (6.1.4 n), the path length of a listed one, and name constraints on directory
//! names and URIs (4.2.1.10).

use x509_parser::prelude::{FromDer, GeneralName, GeneralSubtree, X509Certificate, X509Name};

use super::name::comparable_parts;

/// Whether a certificate may sign others: it says `CA:TRUE`, and its key usage does not forbid it.
pub(super) fn is_authority(x509: &X509Certificate<'_>) -> bool {
    let is_marked = matches!(x509.basic_constraints(), Ok(Some(basic)) if basic.value.ca);
    let usage = x509.key_usage();
    is_marked && usage.is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
}

/// Checks a path from the peer's certificate to a listed one. The caller knows that the last one is an authority.
pub(super) fn check_path(path: &[&[u8]]) -> Result<(), webpki::Error> {
    let parsed = path.iter().map(|der| X509Certificate::from_der(der).map(|(_, x509)| x509));
    let path: Vec<_> = parsed.collect::<Result<_, _>>().map_err(|_| webpki::Error::BadDer)?;
    for (position, authority) in path.iter().enumerate().skip(1) {
        let below = &path[..position];
        if position + 1 < path.len() && !is_authority(authority) {
            return Err(webpki::Error::EndEntityUsedAsCa);
        }
        let basic = authority.basic_constraints().ok().flatten();
        let length_max = basic.and_then(|basic| basic.value.path_len_constraint);
        let length = below[1..].iter().filter(|one| one.subject() != one.issuer()).count();
        if length_max.is_some_and(|max| length > max as usize) {
            return Err(webpki::Error::PathLenConstraintViolated);
        }
        if below.iter().any(|one| permits(authority, one) != Some(true)) {
            return Err(webpki::Error::NameConstraintViolation);
        }
    }
    Ok(())
}

/// Whether an authority's constraints permit the names of a certificate. `None`: that cannot be decided.
fn permits(authority: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> Option<bool> {
    let Some(constraints) = authority.name_constraints().ok()? else { return Some(true) };
    let subject = GeneralName::DirectoryName(certificate.subject().clone());
    let has_subject = certificate.subject().iter().next().is_some();
    let others = certificate.subject_alternative_name().ok()?;
    let others = others.iter().flat_map(|names| &names.value.general_names);
    for name in others.chain(has_subject.then_some(&subject)) {
        let permitted = matches(name, constraints.value.permitted_subtrees.as_deref())?;
        let excluded = matches(name, constraints.value.excluded_subtrees.as_deref())?;
        if excluded.contains(&true) || !(permitted.is_empty() || permitted.contains(&true)) {
            return Some(false);
        }
    }
    Some(true)
}

/// For each subtree of the name's kind, whether the name is in it.
fn matches(name: &GeneralName<'_>, subtrees: Option<&[GeneralSubtree<'_>]>) -> Option<Vec<bool>> {
    let is_within = |subtree: &GeneralSubtree<'_>| match (name, &subtree.base) {
        (GeneralName::DirectoryName(name), GeneralName::DirectoryName(base)) => {
            Some(is_in_directory(name, base))
        }
        (GeneralName::URI(uri), GeneralName::URI(base)) => Some(is_at_host(uri, base)),
        (GeneralName::Invalid(..), _) | (_, GeneralName::Invalid(..)) => Some(None),
        _ => None,
    };
    subtrees.unwrap_or_default().iter().filter_map(is_within).collect()
}

fn is_in_directory(name: &X509Name<'_>, base: &X509Name<'_>) -> Option<bool> {
    Some(comparable_parts(name)?.starts_with(&comparable_parts(base)?))
}

/// A base with a leading period stands for the hosts below it. A URI without a plain host name cannot be decided.
fn is_at_host(uri: &str, base: &str) -> Option<bool> {
    let (_, rest) = uri.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?.split(':').next()?.to_ascii_lowercase();
    let is_plain = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if !is_plain || host.is_empty() || host.ends_with('.') {
        return None;
    }
    let base = base.to_ascii_lowercase();
    Some(if base.starts_with('.') { host.ends_with(&base) } else { host == base })
}
