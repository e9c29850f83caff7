//! ACLs: their search, creation and deletion.

use axum::http::StatusCode;
use ottla_authorizer::{AclFilter, PatternFilter};
use ottla_http_server::{HttpResponse, HttpResult, HttpRoute, no_content};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::{V3Call, V3Routes, created, invalid, only};
use super::resource::{ResourceHead, ResourceList, ResourcePlace, escaped};

/// In a filter: every value.
const ANY: &str = "ANY";
/// In a search: the same as no value.
const EMPTY: &str = "";
/// In a filter: the patterns that apply to a name.
const MATCH: &str = "MATCH";

/// The names of the values of an ACL's field, and further words.
macro_rules! words {
    ($kind:ty $(, $more:expr)*) => {
        <$kind>::ALL.iter().map(|value| value.name()).chain([$($more),*]).collect::<Vec<&str>>()
    };
}

/// The value of a field by its name, or the error that lists the names.
macro_rules! parsed {
    ($kind:ty, $field:literal, $text:expr) => {
        <$kind>::of_name(&$text.to_ascii_uppercase()).ok_or_else(|| {
            invalid(format!("{} is {:?}; use one of {}", $field, $text, words!($kind).join(", ")))
        })
    };
}

/// An ACL.
#[derive(Serialize, Deserialize, JsonSchema)]
struct AclFields {
    #[schemars(extend("enum" = words!(ResourceType)))]
    resource_type: String,
    /// A name, a prefix, or `*`. That of the cluster is `kafka-cluster`.
    resource_name: String,
    #[schemars(extend("enum" = words!(PatternType)))]
    pattern_type: String,
    /// Such as `User:alice`.
    principal: String,
    /// An address, or `*`.
    host: String,
    #[schemars(extend("enum" = words!(AclOperation)))]
    operation: String,
    #[schemars(extend("enum" = words!(AclPermission)))]
    permission: String,
}

/// A stored ACL.
#[derive(Serialize, JsonSchema)]
struct StoredAclResource {
    #[serde(flatten)]
    head: ResourceHead,
    #[serde(flatten)]
    fields: AclFields,
}

/// Several ACLs.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Batch")]
struct AclBatch<T> {
    data: Vec<T>,
}

#[derive(Deserialize, JsonSchema)]
struct AclSearchQuery {
    /// The type of the resource.
    #[schemars(extend("enum" = words!(ResourceType, ANY, EMPTY)))]
    resource_type: Option<String>,
    /// The name of the resource.
    resource_name: Option<String>,
    /// `MATCH` finds all patterns that apply to the name.
    #[schemars(extend("enum" = words!(PatternType, ANY, MATCH, EMPTY)))]
    pattern_type: Option<String>,
    /// Such as `User:alice`.
    principal: Option<String>,
    /// An address, or `*`.
    host: Option<String>,
    /// The operation.
    #[schemars(extend("enum" = words!(AclOperation, ANY, EMPTY)))]
    operation: Option<String>,
    /// The permission.
    #[schemars(extend("enum" = words!(AclPermission, ANY, EMPTY)))]
    permission: Option<String>,
}

/// A deletion names these, so that a forgotten parameter deletes nothing.
const REQUIRED_TO_DELETE: [&str; 4] = ["resource_type", "pattern_type", "operation", "permission"];

#[derive(Deserialize, JsonSchema)]
#[schemars(extend("required" = REQUIRED_TO_DELETE))]
struct AclDeletionQuery {
    #[serde(flatten)]
    search: AclSearchQuery,
}

pub(super) fn add_routes(routes: &mut V3Routes) {
    let path = in_cluster!("/acls");
    let route = HttpRoute::get(path, "v3SearchAcls", "Lists the ACLs that a filter selects.");
    routes
        .add(route.query::<AclSearchQuery>().returns::<ResourceList<StoredAclResource>>(), search);
    let route = HttpRoute::post(path, "v3CreateAcl", "Creates an ACL.");
    routes.add(route.body::<AclFields>().returns_nothing(StatusCode::CREATED), create);
    let route = HttpRoute::post(in_cluster!("/acls:batch"), "v3CreateAcls", "Creates ACLs.");
    let route = route.body::<AclBatch<AclFields>>().returns_nothing(StatusCode::NO_CONTENT);
    routes.add(route, create_batch);
    let route = HttpRoute::delete(path, "v3DeleteAcls", "Deletes the ACLs that a filter selects.");
    routes.add(route.query::<AclDeletionQuery>().returns::<AclBatch<StoredAclResource>>(), delete);
}

async fn search(call: V3Call) -> HttpResult<HttpResponse> {
    let filter = call.request.query::<AclSearchQuery>()?.filter()?;
    let acls = call.service.describe_acls(call.caller(), Some(&filter)).await?;
    call.list("KafkaAclList", acls.iter().map(|acl| resource(&call, acl)))
}

async fn create(mut call: V3Call) -> HttpResult<HttpResponse> {
    let acl = call.body::<AclFields>().await?.binding()?;
    let url = resource(&call, &acl).head.metadata.url;
    only(call.service.create_acls(call.caller(), vec![Ok(acl)]).await?)?;
    Ok(created(HttpResponse::default(), &url))
}

async fn create_batch(mut call: V3Call) -> HttpResult<HttpResponse> {
    let batch: AclBatch<AclFields> = call.body().await?;
    let acls: HttpResult<Vec<_>> = batch.data.iter().map(|acl| acl.binding().map(Ok)).collect();
    let results = call.service.create_acls(call.caller(), acls?).await?;
    results.into_iter().collect::<Result<(), _>>()?;
    Ok(no_content())
}

async fn delete(call: V3Call) -> HttpResult<HttpResponse> {
    let is_missing = |name: &&str| call.request.query_value(name).unwrap_or_default().is_empty();
    if let Some(name) = REQUIRED_TO_DELETE.into_iter().find(is_missing) {
        return Err(invalid(format!("a deletion needs the parameter {name}; {ANY} selects all")));
    }
    let filter = call.request.query::<AclDeletionQuery>()?.search.filter()?;
    let mut data = Vec::new();
    for (acl, deletion) in only(call.service.delete_acls(call.caller(), vec![Ok(filter)]).await?)? {
        deletion?;
        data.push(resource(&call, &acl));
    }
    call.json(&AclBatch { data })
}

impl AclFields {
    fn binding(&self) -> HttpResult<AclBinding> {
        let principal = Principal::parse(&self.principal).ok_or_else(|| {
            invalid(format!("principal is {:?}; write it as User:alice", self.principal))
        })?;
        Ok(AclBinding {
            resource: AclResource {
                kind: parsed!(ResourceType, "resource_type", self.resource_type)?,
                pattern: parsed!(PatternType, "pattern_type", self.pattern_type)?,
                name: self.resource_name.as_str().into(),
            },
            principal,
            host: self.host.as_str().into(),
            operation: parsed!(AclOperation, "operation", self.operation)?,
            permission: parsed!(AclPermission, "permission", self.permission)?,
        })
    }
}

impl AclSearchQuery {
    fn filter(self) -> HttpResult<AclFilter> {
        let text = |value: Option<String>| value.filter(|text| !text.is_empty());
        let word = |value| text(value).filter(|word| !word.eq_ignore_ascii_case(ANY));
        let kind =
            word(self.resource_type).map(|word| parsed!(ResourceType, "resource_type", word));
        let operation = word(self.operation).map(|word| parsed!(AclOperation, "operation", word));
        let permission =
            word(self.permission).map(|word| parsed!(AclPermission, "permission", word));
        let pattern = match word(self.pattern_type) {
            None => PatternFilter::Any,
            Some(word) if word.eq_ignore_ascii_case(MATCH) => PatternFilter::Match,
            Some(word) => PatternFilter::Exact(parsed!(PatternType, "pattern_type", word)?),
        };
        Ok(AclFilter {
            kind: kind.transpose()?,
            name: text(self.resource_name).map(Into::into),
            pattern,
            principal: text(self.principal).map(Into::into),
            host: text(self.host).map(Into::into),
            operation: operation.transpose()?,
            permission: permission.transpose()?,
        })
    }
}

/// The URL of an ACL is the search that finds it.
fn resource(call: &V3Call, acl: &AclBinding) -> StoredAclResource {
    let fields = AclFields {
        resource_type: acl.resource.kind.name().to_owned(),
        resource_name: acl.resource.name.to_string(),
        pattern_type: acl.resource.pattern.name().to_owned(),
        principal: acl.principal.as_str().to_owned(),
        host: acl.host.to_string(),
        operation: acl.operation.name().to_owned(),
        permission: acl.permission.name().to_owned(),
    };
    let url = format!(
        "{}/acls?resource_type={}&resource_name={}&pattern_type={}&principal={}&host={}\
         &operation={}&permission={}",
        call.cluster.url,
        fields.resource_type,
        escaped(&fields.resource_name),
        fields.pattern_type,
        escaped(&fields.principal),
        escaped(&fields.host),
        fields.operation,
        fields.permission
    );
    StoredAclResource { head: call.head("KafkaAcl", ResourcePlace::at(url)), fields }
}
