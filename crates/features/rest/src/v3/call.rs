//! A request to this cluster, and the routes that make one.

use axum::http::{StatusCode, header};
use futures_util::future::BoxFuture;
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult, HttpRoute, RouteTable};
use ottla_service::{Caller, ClientTopic, Service, TopicKey};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::resource::{ResourceHead, ResourceList, ResourceListPlace, ResourcePlace};
use crate::limits::{ADMIN_BODY_BYTES_MAX, ADMIN_LIST_BYTES_MAX};

const JSON: &[&str] = &["application/json"];

type V3Handler = Box<dyn Fn(V3Call) -> BoxFuture<'static, HttpResult<HttpResponse>> + Send + Sync>;

/// The operations of v3. All have JSON, and all but one name the cluster.
#[derive(Default)]
pub(super) struct V3Routes(Vec<(HttpRoute, V3Handler)>);

impl V3Routes {
    pub fn add<F>(&mut self, route: HttpRoute, handler: fn(V3Call) -> F)
    where
        F: Future<Output = HttpResult<HttpResponse>> + Send + 'static,
    {
        let route = route.consumes(JSON).produces(JSON);
        self.0.push((route, Box::new(move |call| Box::pin(handler(call)))));
    }

    pub fn add_to<S: AsRef<Service> + Clone + Send + Sync + 'static>(
        self,
        table: &mut RouteTable<S>,
    ) {
        for (route, handler) in self.0 {
            table.add(route, move |state: S, request| {
                let pending = V3Call::new(state.as_ref(), request).map(&handler);
                async move { pending?.await }
            });
        }
    }
}

/// One request.
pub(super) struct V3Call {
    pub service: Service,
    pub request: HttpRequest,
    pub cluster: ResourcePlace,
    cluster_id: String,
}

pub(super) fn not_found(message: String) -> HttpError {
    HttpError::of_code(404, message)
}

pub(super) fn invalid(message: impl Into<String>) -> HttpError {
    HttpError::of_code(400, message)
}

/// The result of a call of the service layer with one element.
pub(super) fn only<T>(mut results: Vec<T>) -> T {
    results.pop().expect("every element of a request has a result")
}

impl V3Call {
    fn new(service: &Service, request: HttpRequest) -> HttpResult<Self> {
        let cluster_id = service.cluster_id_for(request.caller()).to_string();
        if let Some(named) = request.optional_parameter("cluster_id")
            && named != cluster_id
        {
            return Err(not_found(format!("no cluster has the id {named:?}; see /v3/clusters")));
        }
        let cluster = ResourcePlace::of_cluster(&request.base_url(), &cluster_id);
        Ok(Self { service: service.clone(), request, cluster, cluster_id })
    }

    pub fn caller(&self) -> &Caller {
        self.request.caller()
    }

    pub async fn body<T: DeserializeOwned>(&mut self) -> HttpResult<T> {
        self.request.read_json(ADMIN_BODY_BYTES_MAX).await
    }

    /// The topic in the path.
    pub async fn topic(&self) -> HttpResult<ClientTopic> {
        let key = TopicKey::Name(self.request.parameter("topic_name"));
        Ok(only(self.service.describe_topics(self.caller(), vec![key], false).await)?)
    }

    pub fn partition_place(&self, topic: &str, partition: i32) -> ResourcePlace {
        self.cluster.child("topics", topic).child("partitions", partition)
    }

    pub fn head(&self, kind: &'static str, metadata: ResourcePlace) -> ResourceHead {
        ResourceHead { kind, metadata, cluster_id: self.cluster_id.clone() }
    }

    pub fn json(&self, resource: &impl Serialize) -> HttpResult<HttpResponse> {
        Ok(self.request.json(resource))
    }

    /// A list at the request's URL. Its items are made and written one at a time, up to a limit.
    pub fn list<T: Serialize>(
        &self,
        kind: &'static str,
        items: impl IntoIterator<Item = T>,
    ) -> HttpResult<HttpResponse> {
        const END: &[u8] = b"]}";
        let url = self.request.base_url() + self.request.target();
        let metadata = ResourceListPlace { url, next: None };
        let failed = |error| HttpError::of_code(500, format!("cannot encode the list: {error}"));
        let empty = ResourceList::<T> { kind, metadata, data: Vec::new() };
        let mut json = serde_json::to_vec(&empty).map_err(failed)?;
        assert!(json.ends_with(END), "the items are the last field of a list");
        json.truncate(json.len() - END.len());
        for (index, item) in items.into_iter().enumerate() {
            json.extend((index > 0).then_some(b','));
            serde_json::to_writer(&mut json, &item).map_err(failed)?;
            if json.len() > ADMIN_LIST_BYTES_MAX {
                return Err(invalid(format!(
                    "this list is longer than {ADMIN_LIST_BYTES_MAX} bytes; ask for its parts, or \
                     use a Kafka client"
                )));
            }
        }
        json.extend(END);
        Ok(self.request.respond(StatusCode::OK, json))
    }
}

/// Makes a response that of a creation.
pub(super) fn created(mut response: HttpResponse, url: &str) -> HttpResponse {
    *response.status_mut() = StatusCode::CREATED;
    if let Ok(url) = url.try_into() {
        response.headers_mut().insert(header::LOCATION, url);
    }
    response
}
