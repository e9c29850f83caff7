//! The listeners of the schema registry and of the REST API, without security.

use std::net::TcpListener;

use anyhow::{Context, Result, ensure};
use ottla_tests::api_client::{ApiClient, ApiConnection};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process};
use serde_json::json;
use tokio::process::Command;

use super::administration::cluster_path;

const SCHEMA: &[u8] = br#"{"schema": "\"long\""}"#;
const RECORD: &[u8] = br#"{"value": {"type": "STRING", "data": "a"}}"#;

/// Begins a streamed produce, and waits for the answer to its first record.
pub async fn open_stream(api: &ApiClient, topic: &str) -> Result<ApiConnection> {
    let path = format!("{}/topics/{topic}/records", cluster_path(api).await?);
    let mut stream = api.connect().await?;
    stream.send_head("POST", &path, None).await?;
    stream.send_chunk(RECORD).await?;
    ensure!(stream.reply_head().await?.status == 200);
    let answer = String::from_utf8(stream.next_chunk().await?.context("no answer")?)?;
    ensure!(answer.contains("\"error_code\":200"), "{answer}");
    Ok(stream)
}

#[tokio::test]
async fn programs_are_served_and_web_pages_are_not() -> Result<()> {
    ottla_tests::isolate!(Light, "node");
    let scratch = Scratch::new("http-listeners")?;
    let mut node = Ottla::new(&scratch, "ottla")?
        .with_http()?
        .env("OTTLA__REST__ALLOWED_ORIGINS", "https://rest.example")
        .env("OTTLA__REGISTRY__ALLOWED_ORIGINS", "https://registry.example");
    node.start().await?;
    let registry = node.registry();
    node.until_logged(&["Schema registry", &registry.url()]).await?;
    node.until_logged(&["REST API", &node.rest().url()]).await?;
    for page in [
        include_str!("../../../docs/operations/http-listeners.md"),
        include_str!("../../../docs/rest-admin.md"),
    ] {
        the_example_prints_what_it_shows(&node, page).await?;
    }
    pages_change_nothing(&node).await?;
    listed_pages_are_served(&node).await?;
    errors_are_objects_and_keep_the_connection(&registry).await?;

    let mut fetch = Command::new("node");
    let script = "const [url, body] = process.argv.slice(1);
        const headers = {'content-type': 'application/json'};
        console.log((await fetch(url, {method: 'POST', headers, body})).status)";
    fetch.args(["--input-type=module", "-e", script]);
    fetch.arg(format!("{}/subjects/of-node/versions", registry.url())).arg(str::from_utf8(SCHEMA)?);
    ensure!(process::run(fetch, SOON).await?.trim() == "200");

    let scrape = node.scrape().await?;
    let labels = [("api", "registry"), ("operation", "unknown"), ("status", "405")];
    ensure!(scrape.sum("ottla_http_requests_total", &labels) == 1.0);
    ensure!(scrape.sum("ottla_http_received_bytes_total", &[("api", "registry")]) > 2e7);
    ensure!(scrape.sum("ottla_http_sent_bytes_total", &[("api", "rest")]) > 0.0);
    a_stop_finishes_requests_and_ends_streams(&mut node).await?;
    scratch.done();
    Ok(())
}

/// Runs the first `console` block of a page in one shell. `…` stands for any text.
async fn the_example_prints_what_it_shows(node: &Ottla, page: &str) -> Result<()> {
    let example = page.split("```").find_map(|block| block.strip_prefix("console\n"));
    let lines = example.context("no example")?.lines();
    let typed: Vec<_> = lines.clone().filter_map(|line| line.strip_prefix("$ ")).collect();
    let script = typed
        .join("\n")
        .replace("127.0.0.1:8081", &node.registry().address().to_string())
        .replace("127.0.0.1:8082", &node.rest().address().to_string());
    let mut shell = Command::new("sh");
    shell.env("no_proxy", "127.0.0.1").args(["-ec", &script]);
    let printed = process::run(shell, SOON).await?;
    let mut rest = printed.as_str();
    for part in lines.filter(|line| !line.starts_with("$ ")).flat_map(|line| line.split('…')) {
        rest = rest.split_once(part).with_context(|| format!("{part} is not in {printed}"))?.1;
    }
    Ok(())
}

async fn pages_change_nothing(node: &Ottla) -> Result<()> {
    let topics = format!("{}/topics", cluster_path(&node.rest()).await?);
    let writes: [(ApiClient, &str, &[u8]); 2] = [
        (node.registry(), "/subjects/of-page/versions", SCHEMA),
        (node.rest(), &topics, br#"{"topic_name": "of-page"}"#),
    ];
    for (api, path, body) in writes {
        let rebound = api.header("host", "page.example").header("origin", "http://page.example");
        for (page, code) in [
            (api.header("origin", "https://page.example"), 403),
            (api.header("origin", "null"), 403),
            (api.header("sec-fetch-site", "cross-site").header("sec-fetch-dest", "document"), 403),
            (rebound, 403),
            (api.header("host", "page.example"), 403),
            (api.header("content-type", "text/plain;charset=UTF-8"), 415),
            (api.header("content-type", "application/x-www-form-urlencoded"), 415),
        ] {
            page.send("POST", path, body)
                .await?
                .error(code)
                .with_context(|| format!("{page:?}"))?;
        }
        let preflight =
            api.header("origin", "https://page.example").send("OPTIONS", path, b"").await?;
        ensure!(
            preflight.status == 403 && preflight.header("access-control-allow-origin").is_none()
        );
        api.header("host", "ottla.prod.svc:80").get("/openapi.json").await?.json(200)?;
    }
    let as_text = node.rest().header("content-type", "text/plain");
    as_text.send("POST", "/topics/orders/events", b"a").await?.error(415)?;
    ensure!(node.registry().get("/subjects").await?.json(200)? == json!([]));
    node.rest().get(&format!("{topics}/of-page")).await?.error(40403).map(drop)
}

async fn listed_pages_are_served(node: &Ottla) -> Result<()> {
    for (api, own, other) in [
        (node.rest(), "https://rest.example", "https://registry.example"),
        (node.registry(), "https://registry.example", "https://rest.example"),
    ] {
        let page = api.header("origin", own).header("sec-fetch-site", "cross-site");
        let asking = page
            .header("access-control-request-method", "POST")
            .header("access-control-request-headers", "authorization");
        let preflight = asking.send("OPTIONS", "/", b"").await?;
        ensure!(preflight.status == 200, "{preflight:?}");
        ensure!(preflight.header("access-control-allow-methods") == Some("POST"));
        ensure!(preflight.header("access-control-allow-headers") == Some("authorization"));
        for (path, status) in [("/", 200), ("/nothing", 404)] {
            let reply = page.get(path).await?;
            ensure!(reply.status == status && reply.header("vary") == Some("origin"), "{reply:?}");
            ensure!(reply.header("access-control-allow-origin") == Some(own), "{reply:?}");
        }
        page.header("host", "page.example").get("/").await?.error(403)?;
        for origin in [other, &format!("{own}.other.example"), ""] {
            let reply = page.header("origin", origin).get("/").await?;
            ensure!(reply.status == 403 && reply.header("access-control-allow-origin").is_none());
        }
    }
    Ok(())
}

async fn errors_are_objects_and_keep_the_connection(registry: &ApiClient) -> Result<()> {
    let versions = "/subjects/a%2Fb+c/versions";
    let mut connection = registry.connect().await?;
    connection.send("POST", "/nothing", &[b' '; 100_000]).await?.error(404)?;
    let refused = connection.send("PATCH", versions, b"{}").await?;
    ensure!(
        refused.error(405).is_ok() && refused.header("allow") == Some("GET, HEAD, OPTIONS, POST")
    );
    connection.send("GET", "/subjects/%ff/versions", b"").await?.error(400)?;
    connection.send("POST", versions, b"{").await?.error(400)?;
    connection.send("POST", versions, SCHEMA).await?.json(200)?;
    ensure!(connection.send("GET", "/subjects/", b"").await?.json(200)? == json!(["a/b+c"]));

    // The limit also holds for a body that does not state its length.
    connection.send_head("POST", versions, None).await?;
    for _ in 0..20 {
        connection.send_chunk(&[b' '; 1 << 20]).await?;
    }
    connection.send_chunk(b"").await?;
    connection.reply().await?.error(413)?;
    let mut asking = registry.header("expect", "100-continue").connect().await?;
    asking.send_head("POST", versions, Some(1 << 40)).await?;
    asking.reply().await?.error(413)?;

    registry.header("accept", "text/html").get("/subjects").await?.error(406)?;
    registry.header("content-type", "text/xml").send("POST", versions, SCHEMA).await?.error(415)?;
    let plain = registry.header("accept", "application/json").get("/subjects").await?;
    ensure!(plain.header("content-type") == Some("application/json"));
    Ok(())
}

async fn a_stop_finishes_requests_and_ends_streams(node: &mut Ottla) -> Result<()> {
    let mut stream = open_stream(&node.rest(), "orders").await?;
    let mut idle = node.registry().connect().await?;
    idle.send("GET", "/subjects", b"").await?.json(200)?;
    let mut begun = node.registry().header("expect", "100-continue").connect().await?;
    begun.send_head("POST", "/subjects/of-node", Some(SCHEMA.len())).await?;
    ensure!(begun.reply_head().await?.status == 100);

    node.process()?.signal("TERM").await?;
    ensure!(idle.until_closed().await?.is_empty());
    begun.write(SCHEMA).await?;
    ensure!(begun.reply().await?.json(200)?["id"].is_number());
    let end = stream.until_closed().await?;
    ensure!(end.contains("this node is stopping") && end.ends_with("0\r\n\r\n"), "{end}");
    ensure!(node.wait_for_exit().await?.success());
    Ok(())
}

#[tokio::test]
async fn a_taken_port_stops_only_a_node_that_needs_it_and_idle_connections_keep_nobody_out()
-> Result<()> {
    ottla_tests::isolate!(Light);
    /// The Kafka listeners leave 384 files to the node, and each HTTP listener gets a quarter of the rest.
    const CONNECTIONS_MAX: u32 = 30;
    let scratch = Scratch::new("http-ports")?;
    let mut node =
        Ottla::new(&scratch, "ottla")?.with_http()?.open_files_max(384 + 4 * CONNECTIONS_MAX);
    let _other = TcpListener::bind(node.rest().address())?;
    let (status, output) = node.start_refused().await?;
    ensure!(status.code() == Some(1) && output.contains("--rest-listen"), "{output}");
    node.set_env("OTTLA__REST__OPTIONAL", "true");
    node.start().await?;
    node.until_logged(&["WARN", "the REST API is off", "OTTLA__REST__LISTEN"]).await?;

    let registry = node.registry();
    let mut busy = registry.header("expect", "100-continue").connect().await?;
    busy.send_head("POST", "/subjects/a/versions", Some(SCHEMA.len())).await?;
    ensure!(busy.reply_head().await?.status == 100);
    let mut idle = Vec::new();
    for _ in 0..2 * CONNECTIONS_MAX {
        let mut connection = registry.connect().await?;
        connection.send("GET", "/schemas/types", b"").await?.json(200)?;
        idle.push(connection);
    }
    ensure!(idle[0].until_closed().await?.is_empty());
    ensure!(node.metric("ottla_http_connections").await? == Some(CONNECTIONS_MAX.into()));
    busy.write(SCHEMA).await?;
    busy.reply().await?.json(200)?;
    scratch.done();
    Ok(())
}
