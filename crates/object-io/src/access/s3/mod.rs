//! Access to an S3 bucket, for both clients: `object_store` for objects, and Amazon's SDK for the rest.
//!
//! Neither client resolves anything itself. Both get the bucket's URL, the region, the credentials and the
//! connections from here.

mod address;
mod credentials;
mod profile;
mod sdk;
mod secret_files;
mod wrong_region;

use std::fmt;
use std::time::Duration;

use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{BehaviorVersion, Config, IdentityCache, Region};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredentialProvider};

use self::address::BucketAddress;
use self::profile::{AwsVariables, ProfileFiles};
use self::sdk::{FixedAddress, SdkCredentials, SdkTransport};
use self::wrong_region::RegionErrors;
use super::renewed::no_retries;
use super::transport::ConnectionPolicy;
use super::variables::CloudVariables;
use super::{CloudAccess, Transport};
use crate::S3Options;

/// See the module.
#[derive(Clone)]
pub(crate) struct S3Access {
    address: BucketAddress,
    credentials: AwsCredentialProvider,
    transport: Transport,
    /// The bucket's name, and the options that `object_store` has variables for.
    builder: AmazonS3Builder,
}

impl S3Access {
    /// Resolves the access from the options and this process's environment. It sends no request.
    pub(crate) fn open(bucket: &str, options: &S3Options) -> Result<Self, String> {
        Ok(resolve(bucket, options, &CloudVariables::of_process())?.0)
    }

    /// A client of `object_store` that does not retry.
    pub(crate) fn builder(&self) -> AmazonS3Builder {
        self.builder
            .clone()
            .with_endpoint(self.bucket_url())
            // With this option, the client adds nothing to the endpoint.
            .with_virtual_hosted_style_request(true)
            .with_region(self.region())
            .with_credentials(self.credentials())
            .with_http_connector(self.connector())
            .with_retry(no_retries())
    }

    /// A client of the SDK for this bucket alone. Its credentials are renewed.
    pub(crate) fn sdk_client(&self, attempt_timeout: Duration) -> aws_sdk_s3::Client {
        let timeouts = TimeoutConfig::builder().operation_attempt_timeout(attempt_timeout);
        let config = Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new(self.region().to_owned()))
            .credentials_provider(SdkCredentials(self.credentials()))
            .identity_cache(IdentityCache::no_cache())
            .http_client(SdkTransport(self.connector()))
            .retry_config(RetryConfig::standard())
            .timeout_config(timeouts.build());
        let config = match self.address.is_express {
            // The SDK's own rules give the same URL, and the sessions that such a bucket needs.
            true => config,
            false => config.endpoint_resolver(FixedAddress(self.bucket_url().to_owned())),
        };
        aws_sdk_s3::Client::from_conf(config.build())
    }

    pub(crate) fn connector(&self) -> Transport {
        self.transport.clone()
    }

    pub(crate) fn credentials(&self) -> AwsCredentialProvider {
        self.credentials.clone()
    }

    pub(crate) fn region(&self) -> &str {
        &self.address.region
    }

    /// The URL before `/` and an object's key.
    pub(crate) fn bucket_url(&self) -> &str {
        &self.address.url
    }
}

impl fmt::Debug for S3Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "access to {}", self.bucket_url())
    }
}

pub(super) fn resolve(
    bucket: &str,
    options: &S3Options,
    variables: &CloudVariables,
) -> Result<(S3Access, CloudAccess), String> {
    let mut access = CloudAccess::default();
    let files = ProfileFiles::new(variables, &mut access.warnings);
    let keys = credentials::of_settings_or_variables(options, variables)?;
    // The default profile is that of the user's own tools. It has no say where the settings have keys.
    let profile =
        if options.credentials.is_some() && !files.is_named() { Ok(None) } else { files.read() };
    let needs_no_profile =
        keys.is_some() || !files.is_named() && credentials::has_web_identity(variables);
    let profile = match profile {
        Err(problem) if needs_no_profile => {
            access.warnings.push(format!("the AWS profile is not used: {problem}"));
            None
        }
        profile => profile?,
    };
    let aws = AwsVariables { variables, profile: profile.as_ref() };
    let address = BucketAddress::resolve(bucket, options, aws, &mut access)?;
    let bundle = aws.value(&["AWS_CA_BUNDLE"], "ca_bundle");
    let policy = ConnectionPolicy::new(variables, bundle, options.allow_http);
    let transport = policy.store(&address.url)?;
    let transport = transport.wrapped(|client| RegionErrors::new(client, &address.region));
    let identity = match keys {
        Some(keys) => {
            access.warnings.extend(credentials::unused_role(aws, &keys));
            keys
        }
        None => {
            credentials::of_providers(aws, files, &policy, &address.region, &mut access.warnings)?
        }
    };
    access.identity = identity.description;
    let builder = builder_of(variables).with_bucket_name(bucket);
    Ok((S3Access { address, credentials: identity.credentials, transport, builder }, access))
}

/// A client with the options of `object_store`'s variables, except for address and checksums.
fn builder_of(variables: &CloudVariables) -> AmazonS3Builder {
    use AmazonS3ConfigKey::{Checksum, Client, Endpoint, S3Endpoint};
    let options = variables.options("AWS_").into_iter();
    options
        .filter(|(key, _)| !matches!(key, Endpoint | S3Endpoint | Checksum | Client(_)))
        .fold(AmazonS3Builder::new(), |builder, (key, option)| {
            builder.with_config(key, option.value)
        })
}
