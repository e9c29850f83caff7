//! What an operator can do about an error of the store.

use crate::{StoreError, StoreErrorKind};

/// The words before the bucket's region in a message.
pub(crate) const BUCKET_IS_IN: &str = "the bucket is in region ";

/// The cause in the errors of a machine that trusts no authority.
pub(crate) const NO_CERTIFICATES: &str = "this machine has no CA certificates";

/// The remedy for a store without space.
const FULL_STORE_REMEDY: &str = "raise the store's quota or capacity; or delete topics or records, and \
                                 then run `ottla sweep run --force`";

/// Error codes and messages with a known remedy. The first that an error contains counts.
const REMEDIES: &[(&str, &str)] = &[
    (
        NO_CERTIFICATES,
        "install the package ca-certificates, or name a PEM file with CA certificates in \
         SSL_CERT_FILE",
    ),
    ("scheme is not allowed", "use an https:// endpoint, or set object_store.allow_http = true"),
    (
        "CaUsedAsEndEntity",
        "the server presents the certificate of an authority (CA:TRUE) as its own: give it one with \
         CA:FALSE that this authority has signed",
    ),
    (
        "invalid peer certificate",
        "name a PEM file with the authority (CA) that signed the server's certificate in \
         SSL_CERT_FILE or, for S3, AWS_CA_BUNDLE; or correct object_store.endpoint",
    ),
    (
        "no credentials from the AWS profile",
        "repair the profile until `aws sts get-caller-identity` works with it, and log in again if \
         it uses SSO",
    ),
    (
        "no credentials from the web identity",
        "check AWS_ROLE_ARN, that the role's trust policy accepts the token, and that this machine \
         can reach STS",
    ),
    (
        "no credentials from the container",
        "check the AWS_CONTAINER_… variables, and that the task or pod has a role",
    ),
    (
        "no credentials from Azure",
        "set object_store.access_key_id and object_store.secret_access_key to the storage account \
         and its key, set the AZURE_… variables of a service principal, or give this machine a \
         managed identity",
    ),
    (
        "no credentials from Google",
        "set GOOGLE_APPLICATION_CREDENTIALS to a file with valid credentials, or attach a service \
         account to this machine",
    ),
    (
        "no credentials from",
        "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or object_store.access_key_id and \
         object_store.secret_access_key, or give this machine an IAM role",
    ),
    (
        "RequestTimeTooSkewed",
        "set this machine's clock: it differs from the store's by more than 15 minutes",
    ),
    (
        "SignatureDoesNotMatch",
        "correct the secret key (object_store.secret_access_key, or AWS_SECRET_ACCESS_KEY): it \
         does not match the key id",
    ),
    (
        "InvalidAccessKeyId",
        "correct the key id (object_store.access_key_id, or AWS_ACCESS_KEY_ID): the store does not \
         know it",
    ),
    (
        "XAdminUserNotFound",
        "correct the key id (object_store.access_key_id, or AWS_ACCESS_KEY_ID): the store does not \
         know it",
    ),
    (
        "ThrottlingException",
        "set object_store.kms_bucket_key = true, or raise the account's quota of KMS requests",
    ),
    (" kms:", "allow these credentials kms:GenerateDataKey and kms:Decrypt on the KMS key"),
    (
        ": KMS.",
        "check that the KMS key (object_store.kms_key_id, or the bucket's default) is enabled, is \
         in the bucket's region, and allows these credentials kms:GenerateDataKey and kms:Decrypt",
    ),
    ("ExpiredToken", "renew the credentials: their session has expired"),
    (
        "AuthorizationPermissionMismatch",
        "give this identity the role Storage Blob Data Contributor, or the SAS token the \
         permissions to read, write, delete and list",
    ),
    ("ContainerNotFound", "create the container, or correct its name in the URL"),
    (
        "AuthenticationFailed",
        "correct the account and its key (object_store.access_key_id and \
         object_store.secret_access_key, or AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY), \
         or this machine's clock",
    ),
    ("NoSuchBucket", "create the bucket, or correct its name in the URL"),
    (
        "PermanentRedirect",
        "set object_store.region to the bucket's region, and object_store.endpoint to an endpoint \
         in that region",
    ),
    ("AuthorizationHeaderMalformed", "set object_store.region to the bucket's region"),
    (
        "NotImplemented",
        "use another store, or a newer version of it: it does not implement this request",
    ),
    ("SlowDown", "wait and check again: the store is throttling requests to this bucket"),
    (
        "dns error",
        "correct object_store.endpoint or object_store.region: the host name cannot be resolved. A \
         store without a host name for each bucket needs object_store.path_style = true",
    ),
    (
        "certificate",
        "add the authority (CA) that signed the store's certificate to the system trust store, or \
         correct object_store.endpoint",
    ),
    (
        "No space left",
        "free space on the disk that holds the objects; or delete topics or records, and then run \
         `ottla sweep run --force`",
    ),
];

/// The remedy for an error code or message in this text, if one is known.
pub fn known_remedy(text: &str) -> Option<String> {
    if let Some(region) = named_region(text) {
        return Some(format!(
            "set object_store.region to {region}, and object_store.endpoint, if it is set, to an \
             endpoint in that region"
        ));
    }
    let remedy = REMEDIES.iter().find(|(known, _)| text.contains(known));
    remedy.map(|(_, remedy)| (*remedy).to_owned())
}

/// What an operator can do about the error, as an instruction.
pub fn advice(error: &StoreError) -> String {
    if let Some(remedy) = known_remedy(&error.to_string()) {
        return remedy;
    }
    let advice = match error.kind() {
        StoreErrorKind::Denied => {
            "allow these credentials s3:GetObject, s3:PutObject and s3:DeleteObject on the objects, \
             and s3:ListBucket on the bucket"
        }
        StoreErrorKind::Retry | StoreErrorKind::RetryUnknown => {
            "check that this machine can reach the store (object_store.endpoint), then retry"
        }
        StoreErrorKind::NotFound => {
            "use a store with read-after-write consistency: this one did not find an object that \
             was just written"
        }
        StoreErrorKind::Corrupt => {
            "look for a proxy or disk that corrupts data: the bytes stored or received differ from \
             those written"
        }
        StoreErrorKind::Full => FULL_STORE_REMEDY,
        StoreErrorKind::Invalid | StoreErrorKind::Internal => {
            "use another store: this one refuses a request that Ottla needs"
        }
    };
    advice.to_owned()
}

/// The bucket's region in the text of an error.
fn named_region(text: &str) -> Option<&str> {
    leading_region(text.split_once(BUCKET_IS_IN)?.1)
}

/// The region at the start of a text, where it may be quoted.
pub(crate) fn leading_region(text: &str) -> Option<&str> {
    let quotes = ["'", "\"", "&#34;", "&#39;", "&quot;", "&apos;"];
    let text = quotes.iter().find_map(|quote| text.strip_prefix(quote)).unwrap_or(text);
    let is_end = |c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_';
    text.split(is_end).next().filter(|region| !region.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_code_has_its_own_remedy() {
        let denied = |reason: &str| {
            let reason = reason.to_owned();
            advice(&StoreError::Denied { key: "k".to_owned(), reason })
        };
        assert!(denied("403: <Code>SignatureDoesNotMatch</Code>").contains("secret key"));
        assert!(denied("403: <Code>RequestTimeTooSkewed</Code>").contains("clock"));
        assert!(denied("403: <Code>AccessDenied</Code>").contains("s3:PutObject"));
    }
}
