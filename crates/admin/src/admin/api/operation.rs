//! One operation of the API: its scope, its right, its handler, and the encoding of its input and output.

use futures_util::future::BoxFuture;
use ottla_client::admin_operation::NAME_IN_PATH;
use ottla_http_server::SchemaMaker;
use schemars::{JsonSchema, SchemaGenerator};
use serde::de::{DeserializeOwned, Deserializer, Error as _};
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use self::ApiRight::{Administer, Change, Cluster, Confidential, Login, Operate, Session, Write};
use super::{ApiCall, ApiError, ApiResult};
use crate::admin::gate::AdminRight::{self, Alter};

/// The part of a cluster that an operation shows or changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationScope {
    /// None: it is the same for everybody.
    Neutral,
    /// The namespace of the user, or the one that an operator names in a header. The operation reaches data only
    /// through the service layer, or by a name that it has from there.
    Namespace,
    /// The cluster itself. A namespace's user is refused.
    WholeCluster,
}

/// The right that an operation needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiRight {
    /// No credential.
    Open,
    /// The same, for a login. It has an entry in the audit log once its user is known.
    Login,
    /// Any user.
    User,
    /// The same, for a change of the user's session, with the name of its action in the audit log.
    Session(&'static str),
    /// A right on the cluster. In a namespace, the service layer checks it on that namespace's cluster resource.
    Cluster(AdminRight),
    /// The same, for an input with credentials, which no error and no audit entry repeats. The operation has more time. The
    /// audit entry has the name in its path under this key.
    Confidential(AdminRight, &'static str),
    /// The service layer checks each resource.
    ByAcl,
    /// The same, for a long search. It has more time, and does not delay lists.
    Search,
    /// The same, for a read of records.
    Records,
    /// The same, for a change, which the service layer also audits.
    Change,
    /// The same, for a change that commands need also on a node without a console.
    Administer,
    /// The same, for a change of several steps. It has more time, and an entry in the audit log with this action.
    Operate(&'static str),
    /// The service layer checks a write of records.
    Write,
}

/// The action of a login at the console in the audit log.
pub(super) const OPEN_SESSION: &str = "OpenSession";

impl ApiRight {
    /// Whether an operation with this right has an entry in the audit log.
    pub const fn is_audited(self) -> bool {
        matches!(
            self,
            Login
                | Session(_)
                | Cluster(Alter(_) | AdminRight::SuperUser(_))
                | Confidential(Alter(_), _)
                | Administer
                | Operate(_)
                | Change
                | Write
        )
    }
}

/// The output of an operation as JSON, once it is ready.
pub type PendingJson<'a> = BoxFuture<'a, ApiResult<Vec<u8>>>;

/// A row of [`api_operations`](crate::api_operations).
pub struct ApiOperation {
    /// Method and path.
    pub line: &'static str,
    /// Its name in the OpenAPI file.
    pub id: &'static str,
    /// Its description there.
    pub description: &'static str,
    /// The part of the cluster that it concerns.
    pub scope: OperationScope,
    /// The right that it needs.
    pub right: ApiRight,
    /// Decodes the query or the body, and encodes the result.
    pub run: for<'a> fn(&'a ApiCall, &'a [u8]) -> PendingJson<'a>,
    /// The schemas of the input and of the output.
    pub schemas: fn() -> [SchemaMaker; 2],
}

/// No input, or no output.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NoFields {}

/// Declares the static `OPERATIONS`. A row has the description, the method and the path, the scope, the right and the handler.
///
/// With `as NAME: Input => Output`, a row also declares a constant for [clients](ottla_client::admin_operation). The compiler
/// checks those types against the handler, and that every change has an entry in the audit log.
#[macro_export]
macro_rules! api_operations {
    ($($(#[doc = $doc:literal])+ $line:literal, $scope:ident, $right:expr => $module:ident::$handler:ident
        $(as $name:ident: $input:ty => $output:ty)?;)+) => {
        pub(crate) static OPERATIONS: &[$crate::api::ApiOperation] = &[$($crate::api::ApiOperation {
            line: $line,
            id: stringify!($handler),
            description: concat!($($doc),+),
            scope: $crate::api::OperationScope::$scope,
            right: $right,
            run: |call, input| {
                Box::pin(async move {
                    let input = $crate::api::decode(call, input)?;
                    $crate::api::encode(&$module::$handler(call, input).await?)
                })
            },
            schemas: || $crate::api::schemas_of$(::<$input, $output>)?($module::$handler),
        },)+];
        $(
            const _: () = assert!(
                $right.is_audited() || matches!($line.as_bytes(), [b'G', b'E', b'T', ..]),
                "{}",
                concat!($line, " changes something, and needs a right with an entry in the audit log"),
            );
            $(
                #[doc = concat!("`", $line, "`")]
                pub const $name: $crate::api::AdminOperation<$input, $output> =
                    $crate::api::AdminOperation::new($line);
            )?
        )+
    };
}

impl ApiOperation {
    pub(super) fn method(&self) -> &'static str {
        self.line.split_once(' ').unwrap_or_default().0
    }

    pub(super) fn path(&self) -> &'static str {
        self.line.split_once(' ').unwrap_or_default().1
    }

    /// Whether the path has a name. Such an operation needs no body.
    pub(super) fn has_name(&self) -> bool {
        self.line.contains(NAME_IN_PATH)
    }

    /// The name in a request's path, which is empty for an operation without one. `None`: another path.
    pub(super) fn name_in<'a>(&self, path: &'a str) -> Option<&'a str> {
        let Some((before, after)) = self.path().split_once(NAME_IN_PATH) else {
            return (self.path() == path).then_some("");
        };
        let name = path.strip_prefix(before)?.strip_suffix(after)?;
        (!name.is_empty() && !name.contains('/')).then_some(name)
    }

    pub(super) fn has_body(&self) -> bool {
        matches!(self.method(), "POST" | "PUT")
    }
}

/// Reads the query or the body of a request.
#[doc(hidden)]
pub fn decode<I: DeserializeOwned>(call: &ApiCall, input: &[u8]) -> ApiResult<I> {
    if !call.operation.has_body() {
        return serde_urlencoded::from_bytes(input)
            .map_err(|error| ApiError::invalid(format!("invalid query: {error}")));
    }
    let input = if input.is_empty() && call.operation.has_name() { b"{}" } else { input };
    // serde also reads a struct from an array.
    if !input.trim_ascii_start().starts_with(b"{") {
        return Err(ApiError::invalid("invalid body: expected a JSON object"));
    }
    serde_json::from_slice(input).map_err(|error| {
        let reason = match call.operation.right {
            Confidential(..) => without_value(&error),
            _ => error.to_string(),
        };
        ApiError::invalid(format!("invalid body: {reason}"))
    })
}

/// Reads an integer of a body, or its `Option`. `5.0` is an integer in JSON Schema, and not in serde.
pub fn integer<'a, D: Deserializer<'a>, T: DeserializeOwned>(input: D) -> Result<T, D::Error> {
    /// Larger floats may have been rounded.
    const EXACT_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    let value = Value::from(Option::<Number>::deserialize(input)?);
    let whole = value.as_f64().filter(|number| number.fract() == 0.0 && number.abs() < EXACT_MAX);
    T::deserialize(whole.map_or(value, |whole| (whole as i64).into())).map_err(D::Error::custom)
}

#[doc(hidden)]
pub fn encode(output: &impl Serialize) -> ApiResult<Vec<u8>> {
    Ok(serde_json::to_vec(output).expect("every key of an output is a string"))
}

#[doc(hidden)]
pub fn schemas_of<I: JsonSchema, O: JsonSchema>(
    _handler: impl AsyncFn(&ApiCall, I) -> ApiResult<O>,
) -> [SchemaMaker; 2] {
    [I::json_schema, SchemaGenerator::subschema_for::<O>]
}

/// The reason why a body is invalid, without the value that serde quotes.
fn without_value(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.rsplit_once(", expected ") {
        Some((found, expected)) if found.starts_with("invalid ") => format!("expected {expected}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn an_invalid_confidential_body_is_not_quoted() {
        for client in [r#""pass=4711, expected x""#, r#"{"sasl.password": 4711}"#] {
            let error = serde_json::from_str::<BTreeMap<String, String>>(client).unwrap_err();
            let reason = without_value(&error);
            assert!(reason.starts_with("expected a ") && !reason.contains("4711"), "{reason}");
        }
    }
}
