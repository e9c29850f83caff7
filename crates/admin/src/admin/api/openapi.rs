//! The OpenAPI description, from the table of operations and the types of their functions.

use ottla_http_server::{OpenApiFile, OpenApiHead, query_parameters};
use ottla_model::admin_port::NAMESPACE_HEADER;
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::operation::{ApiOperation, ApiRight, NoFields, OperationScope};
use super::{AdminFeature, ApiCall, ApiError, ApiResult, COMMAND_HEADER, all_operations};

pub(super) async fn get_openapi(call: &ApiCall, _: NoFields) -> ApiResult<Value> {
    Ok(openapi(&call.shared.features))
}

/// The description of the API with these features, in OpenAPI 3.1.
pub fn openapi(features: &[AdminFeature]) -> Value {
    let mut file = OpenApiFile::default();
    for operation in all_operations(features) {
        let description = described(&mut file, operation);
        file.add(operation.method(), operation.path(), description);
    }
    let error = json!({
        "description": "400: invalid input. 401: no valid credential. 403: no right. 404: no such \
                        resource. 409: the resource's state forbids it. 429: over a quota; wait for \
                        Retry-After. 503: retry, or ask another node.",
        "content": content(&file.output(SchemaGenerator::subschema_for::<ApiError>)),
    });
    let mut whole = file.finish(OpenApiHead {
        title: "Ottla",
        version: "1",
        description: "The API of a node's admin listener. Later releases only add to it. A user of a \
                      namespace gets 403 where x-ottla-scope is cluster.",
        tokens: "Of a session, or of oauth.issuer.",
        is_login_optional: false,
    });
    whole["components"]["responses"] = json!({"Error": error});
    whole["components"]["parameters"] = json!({"Namespace": {
        "name": NAMESPACE_HEADER,
        "in": "header",
        "description": "The namespace in which an operator of the cluster acts. Not set: the user's own.",
        "schema": {"type": "string", "pattern": "^[a-z][a-z0-9-]{0,39}$"},
    }});
    whole
}

fn described(file: &mut OpenApiFile, operation: &ApiOperation) -> Value {
    let [input, output] = (operation.schemas)();
    let input = file.input(input);
    let output = file.output(output);
    let error = json!({"$ref": "#/components/responses/Error"});
    let mut parameters = if operation.has_body() { Vec::new() } else { query_parameters(&input) };
    if operation.has_name() {
        parameters.push(
            json!({"name": "name", "in": "path", "required": true, "schema": {"type": "string"}}),
        );
    }
    if operation.has_header() {
        parameters.push(json!({"name": COMMAND_HEADER, "in": "header", "required": true, "schema": {"type": "string"}}));
    }
    let scope = match operation.scope {
        OperationScope::Neutral => "none",
        OperationScope::WholeCluster => "cluster",
        OperationScope::Namespace => {
            parameters.push(json!({"$ref": "#/components/parameters/Namespace"}));
            "namespace"
        }
    };
    let mut described = json!({
        "x-ottla-scope": scope,
        "operationId": operation.id,
        "description": operation.description.trim(),
        "parameters": parameters,
        "responses": {"200": {"description": "Success.", "content": content(&output)}, "4XX": error, "503": error},
    });
    if operation.has_body() {
        described["requestBody"] =
            json!({"required": !operation.has_name(), "content": content(&input)});
    }
    if matches!(operation.right, ApiRight::Open | ApiRight::Login) {
        described["security"] = json!([]);
    }
    described
}

fn content(schema: &Value) -> Value {
    json!({"application/json": {"schema": schema}})
}
