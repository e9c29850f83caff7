//! A mock of S3 on loopback, for tests of stores that differ from Amazon's.
//!
//! The mock has one bucket, addressed by path, and verifies every checksum of S3, Azure and Google. It ignores
//! signatures. A test changes its behaviour with [`MockS3::intercept`].

mod bucket;
mod message;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_env::delay;
use parking_lot::Mutex;
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use self::bucket::MockBucket;
use crate::{S3Credentials, S3Options, StoreOptions};

pub use self::message::{MockRequest, MockResponse};

type Interceptor = Box<dyn FnMut(&mut MockRequest) -> Option<MockResponse> + Send>;

/// A running mock. Dropping it closes its listener and connections.
pub struct MockS3 {
    endpoint: String,
    state: Arc<Mutex<MockState>>,
    _listener: JoinSet<()>,
}

#[derive(Default)]
struct MockState {
    bucket: MockBucket,
    requests: Vec<MockRequest>,
    interceptor: Option<Interceptor>,
}

impl MockS3 {
    /// The name of the bucket.
    pub const BUCKET: &str = "records";

    /// Starts a mock with an empty bucket, on a free port.
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let endpoint = format!("http://{}", listener.local_addr().expect("the socket is bound"));
        let state = Arc::<Mutex<MockState>>::default();
        let (mut tasks, served) = (JoinSet::new(), Arc::clone(&state));
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream, Arc::clone(&served)));
            }
        });
        Self { endpoint, state, _listener: tasks }
    }

    /// The endpoint for clients.
    pub fn endpoint(&self) -> String {
        self.endpoint.clone()
    }

    /// Options with this endpoint and static credentials, which are valid for Azure too.
    pub fn options(&self) -> StoreOptions {
        let credentials = S3Credentials {
            key_id: "mock".to_owned(),
            secret: "bW9jaw==".to_owned(),
            key_id_file: None,
            secret_file: None,
        };
        let s3 = S3Options {
            endpoint: Some(self.endpoint()),
            region: Some("us-east-1".to_owned()),
            allow_http: true,
            credentials: Some(credentials),
            ..S3Options::default()
        };
        StoreOptions { s3, ..StoreOptions::default() }
    }

    /// Replaces the interceptor, which sees each request first and may change it. With `None` the bucket responds.
    pub fn intercept(
        &self,
        interceptor: impl FnMut(&mut MockRequest) -> Option<MockResponse> + Send + 'static,
    ) {
        self.state.lock().interceptor = Some(Box::new(interceptor));
    }

    /// All requests so far, as they arrived.
    pub fn requests(&self) -> Vec<MockRequest> {
        self.state.lock().requests.clone()
    }

    /// The objects by their keys.
    pub fn objects(&self) -> BTreeMap<String, Bytes> {
        self.state.lock().bucket.objects()
    }
}

async fn serve(stream: TcpStream, state: Arc<Mutex<MockState>>) {
    let mut stream = BufReader::new(stream);
    while let Some(mut request) = MockRequest::read(&mut stream).await {
        let mut response = {
            let state = &mut *state.lock();
            state.requests.push(request.clone());
            let intercepted = state.interceptor.as_mut().and_then(|change| change(&mut request));
            intercepted.unwrap_or_else(|| state.bucket.respond(&request))
        };
        response.headers.append(&mut request.response_headers);
        if !response.delay.is_zero() {
            delay(response.delay).await;
        }
        if response.is_closed() {
            return;
        }
        if stream.write_all(&response.encode(request.method == "HEAD")).await.is_err() {
            return;
        }
    }
}
