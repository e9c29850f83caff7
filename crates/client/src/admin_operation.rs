//! The operations of the admin API as values, which a node serves and a client calls.

use std::marker::PhantomData;

use http::Method;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::admin::NodeClient;
use crate::failure::Failure;
use crate::http::percent_encoded;

/// The beginning of the path of every operation.
pub const API_PREFIX: &str = "/v1/";

/// The part of a path that stands for a name.
pub const NAME_IN_PATH: &str = "{name}";

/// An operation from an input `I` to an output `O`. The table of the node's API declares it.
pub struct AdminOperation<I, O> {
    /// Method and path.
    line: &'static str,
    types: PhantomData<fn(I) -> O>,
}

/// The text of one request.
#[derive(Debug, PartialEq, Eq)]
struct OperationRequest {
    method: Method,
    /// With the query.
    path: String,
    body: String,
}

impl<I, O> Clone for AdminOperation<I, O> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<I, O> Copy for AdminOperation<I, O> {}

impl<I, O> AdminOperation<I, O> {
    /// The operation with this method and path, such as `GET /v1/nodes`.
    pub const fn new(line: &'static str) -> Self {
        Self { line, types: PhantomData }
    }
}

impl<I: Serialize, O> AdminOperation<I, O> {
    /// A POST and a PUT have their input in the body, and the others in the query.
    fn request(&self, name: Option<&str>, input: &I) -> OperationRequest {
        let (method, path) = self.line.split_once(' ').expect("a line has a method and a path");
        assert_eq!(path.contains(NAME_IN_PATH), name.is_some(), "the name in {path}");
        let method: Method = method.parse().expect("a line has a method");
        let mut path = path.replace(NAME_IN_PATH, &percent_encoded(name.unwrap_or_default()));
        if method == Method::POST || method == Method::PUT {
            let body = serde_json::to_string(input).expect("every key of an input is a string");
            return OperationRequest { method, path, body };
        }
        let query = serde_urlencoded::to_string(input).expect("a query has only plain fields");
        if !query.is_empty() {
            path = format!("{path}?{query}");
        }
        OperationRequest { method, path, body: String::new() }
    }
}

impl NodeClient {
    /// Calls an operation, and returns its output.
    pub async fn ask<I: Serialize, O: DeserializeOwned>(
        &self,
        operation: AdminOperation<I, O>,
        input: &I,
    ) -> Result<O, Failure> {
        self.ask_as(operation, None, input).await
    }

    /// The same for an operation with a name in its path.
    pub async fn ask_about<I: Serialize, O: DeserializeOwned>(
        &self,
        operation: AdminOperation<I, O>,
        name: &str,
        input: &I,
    ) -> Result<O, Failure> {
        self.ask_as(operation, Some(name), input).await
    }

    /// Calls an operation, and ignores its output.
    pub async fn perform<I: Serialize, O>(
        &self,
        operation: AdminOperation<I, O>,
        input: &I,
    ) -> Result<(), Failure> {
        self.ask_as::<_, _, IgnoredAny>(operation, None, input).await.map(drop)
    }

    /// Calls an operation, and reads its output as a `T`. A JSON value keeps the keys of later releases.
    pub async fn ask_as<I: Serialize, O, T: DeserializeOwned>(
        &self,
        operation: AdminOperation<I, O>,
        name: Option<&str>,
        input: &I,
    ) -> Result<T, Failure> {
        let OperationRequest { method, path, body } = operation.request(name, input);
        self.call(method, &path, body).await
    }

    /// Calls an operation. `None`: the node runs a release without the API.
    pub async fn try_ask<I: Serialize, O: DeserializeOwned>(
        &self,
        operation: AdminOperation<I, O>,
        input: &I,
    ) -> Result<Option<O>, Failure> {
        let OperationRequest { method, path, body } = operation.request(None, input);
        self.try_call(method, &path, body).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    struct Input {
        text: &'static str,
        absent: Option<u8>,
    }

    #[test]
    fn names_and_inputs_stay_text_in_paths_queries_and_bodies() {
        let input = Input { text: "a&b=/ ü", absent: None };
        let request = |line, name| AdminOperation::<Input, ()>::new(line).request(name, &input);
        let read = request("GET /v1/things/{name}", Some("x/?y"));
        assert_eq!(read.path, "/v1/things/x%2F%3Fy?text=a%26b%3D%2F+%C3%BC");
        assert_eq!((read.method, read.body.as_str()), (Method::GET, ""));
        let change = request("PUT /v1/thing", None);
        assert_eq!(change.path, "/v1/thing");
        assert_eq!(change.body, r#"{"text":"a&b=/ ü","absent":null}"#);
    }
}
