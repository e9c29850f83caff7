//! A namespace's administrator calls every route of the admin port with the names and ids of others.
//!
//! The requests follow from the node's OpenAPI description, so a new operation is called without a change here. The
//! names that only `blue` and `default` have contain `hush`. A foreign name must get the answer of one that nobody has.

use anyhow::{Context, Result, bail, ensure};
use ottla_tests::Scratch;
use ottla_tests::api_client::ApiClient;
use ottla_tests::wait::{SOON, within};
use serde_json::{Map, Value, json};

use super::TenantSite;

/// Fills three namespaces. Each has `orders`, `billing` and `orders-value`.
const SETUP: &str = r#"echo '"int"' > id.avsc
    fill() {
        export OTTLA_NAMESPACE=$1
        ottla topic create $2 --partitions 1 --config ottla.tag.team=$5
        echo $5 | ottla topic produce $2
        ottla group reset-offsets $3 --topic $2 --to earliest --create --yes
        ottla schema register $2-value --file id.avsc
        ottla alias create $4 $2
        echo "pipelines: [{name: $4, source: $2, stages: [{name: only}]}]" | ottla apply -f -
    }
    ottla namespace create red; lead red rita; ottla namespace create blue; lead blue hush-user
    ottla quota set --namespace blue --name user=hush-user producer_byte_rate=1MiB
    fill red orders billing sales own; fill blue orders billing sales hush
    fill blue hush-topic hush-group hush-alias hush; fill default hush-topic hush-group hush-alias hush"#;

/// All that an operator sees of `blue` and `default`.
const OTHERS: &str = "for name in blue default; do
        export OTTLA_NAMESPACE=$name
        ottla export; ottla topic consume hush-topic --exit; ottla group list
    done
    ottla topic consume orders --exit --namespace blue";

/// The routes outside `/v1` that need a credential.
const PLAIN_ROUTES: [[&str; 2]; 8] = [
    ["GET", "/metrics/cluster"],
    ["GET", "/cluster"],
    ["GET", "/cluster/health"],
    ["GET", "/cluster/usage"],
    ["GET", "/nodes/absent"],
    ["POST", "/quorum/remove/1"],
    ["POST", "/nodes/drain/1"],
    ["POST", "/tunnel/127.0.0.1:1"],
];

/// The names of one round of requests.
struct ForeignNames {
    prefix: &'static str,
    topic: &'static str,
    group: &'static str,
    /// That of an alias or a namespace.
    name: &'static str,
    topic_id: Option<String>,
}

/// A request that the description allows.
#[derive(PartialEq)]
struct RouteRequest {
    method: String,
    path: String,
    body: String,
}

impl ForeignNames {
    /// The value of a field; `None` leaves it out.
    fn value_of(&self, field: &str) -> Option<Value> {
        let Self { prefix, topic, group, name, .. } = self;
        Some(match field {
            "topic" | "table" | "resourceName" => format!("{prefix}{topic}").into(),
            "group" => format!("{prefix}{group}").into(),
            "subject" => format!("{prefix}{topic}-value").into(),
            "user" => format!("{prefix}hush-user").into(),
            "principal" => format!("User:{prefix}hush-user").into(),
            "parts" => json!({"user": format!("{prefix}hush-user")}),
            "definition" => json!({
                "name": format!("{prefix}{name}"),
                "source": format!("{prefix}{topic}"),
                "stages": [{"name": "only"}],
            }),
            "instance" => "0-0".into(),
            "kind" => "pipeline".into(),
            "name" | "pipeline" | "source" => format!("{prefix}{name}").into(),
            "id" => self.topic_id.clone()?.into(),
            "search" => "hush".into(),
            "tag" => "team=hush".into(),
            "password" => "another-password".into(),
            "host" => "*".into(),
            "permission" => "ALLOW".into(),
            "operation" => "ALL".into(),
            "resourceType" => "TOPIC".into(),
            "patternType" => "LITERAL".into(),
            "quota" => "producer_byte_rate".into(),
            "to" => "last".into(),
            "at" | "version" => 1.into(),
            "schema" => r#""int""#.into(),
            "offsets" => json!([{"partition": 0, "from": 0, "to": 1}]),
            _ => return None,
        })
    }

    fn request(&self, method: &str, path: &str, operation: &Value) -> Result<RouteRequest> {
        let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
        let is_required = |field: &str| {
            schema["required"].as_array().is_some_and(|all| all.iter().any(|name| name == field))
        };
        let needs_all = operation["x-ottla-scope"] == "namespace";
        let mut body = Map::new();
        for field in schema["properties"].as_object().into_iter().flat_map(Map::keys) {
            match self.value_of(field) {
                Some(value) => drop(body.insert(field.clone(), value)),
                None if needs_all && is_required(field) => bail!("{path}: no value for {field}"),
                None => {}
            }
        }
        let mut query = Vec::new();
        let parameters = operation["parameters"].as_array().context("no parameters")?;
        for parameter in parameters.iter().filter(|parameter| parameter["in"] == "query") {
            let field = parameter["name"].as_str().context("no name")?;
            match self.value_of(field) {
                Some(Value::String(text)) => query.push(format!("{field}={text}")),
                Some(value) => query.push(format!("{field}={value}")),
                None if needs_all && parameter["required"] == true => {
                    bail!("{path}: no value for {field}")
                }
                None => {}
            }
        }
        Ok(RouteRequest {
            method: method.to_uppercase(),
            path: format!("{}?{}", path.replace("{name}", self.name), query.join("&")),
            body: if schema.is_null() { String::new() } else { Value::from(body).to_string() },
        })
    }
}

/// The same text about names that nobody has.
fn about_nobody(text: &str) -> String {
    text.replace("hush", "none").replace("blue", "gray")
}

impl RouteRequest {
    /// The status and the body.
    async fn answer(&self, client: &ApiClient) -> Result<String> {
        let reply = client.send(&self.method, &self.path, self.body.as_bytes()).await?;
        Ok(format!("{} {}", reply.status, reply.text()))
    }

    async fn check(&self, client: &ApiClient, scope: &str) -> Result<()> {
        let line = format!("{} {} {}", self.method, self.path, self.body);
        let answer = self.answer(client).await?;
        for word in ["hush", "blue", "~"] {
            ensure!(
                !answer.contains(word) || line.contains(word) || scope == "none",
                "{line}: {answer}"
            );
        }
        ensure!(scope != "cluster" || answer.starts_with("403"), "{line}: {answer}");
        if scope != "namespace" {
            return Ok(());
        }
        ensure!(!answer.starts_with('5'), "{line}: {answer}");
        for other in ["blue", "default"] {
            let entered = self.answer(&client.header("ottla-namespace", other)).await?;
            ensure!(entered.starts_with("403"), "{line} in {other}: {entered}");
        }
        let twin = Self {
            method: self.method.clone(),
            path: about_nobody(&self.path),
            body: about_nobody(&self.body),
        };
        // Logins need names that are unique in the cluster.
        let is_new_user = self.method == "POST" && self.path.starts_with("/v1/user?");
        if twin != *self && !is_new_user {
            let expected = twin.answer(client).await?;
            // A new alias has an id of its own.
            let is_same = about_nobody(&answer) == expected
                || (self.method == "POST" && answer[..3] == expected[..3]);
            ensure!(is_same, "{line}: {answer}\nfor a name that nobody has: {expected}");
        }
        Ok(())
    }
}

/// Each route that shows data has the namespace's own, and no other.
async fn check_own_data(client: &ApiClient) -> Result<()> {
    for (path, part) in [
        ("groups", "billing"),
        ("group?group=billing", "orders"),
        ("topics", r#""tags":{"team":"own"}"#),
        ("topics?tag=team=own", r#""total":1"#),
        ("topic?topic=sales", r#""records":1"#),
        ("records?topic=sales", r#""scanned":1"#),
        ("offset-reset?group=billing&topic=orders&to=last&at=1", r#""to":0"#),
        ("subjects", "orders-value"),
        ("aliases", "sales"),
        ("pipelines", "sales"),
        ("users", "rita"),
        ("acls", "User:rita"),
        ("quotas", r#""total":0"#),
        ("transactions", r#""total":0"#),
        ("tables", r#""total":0"#),
        ("namespaces", r#""total":1"#),
        ("namespace?name=red", "billing"),
        ("session", r#""user":"User:rita""#),
    ] {
        let text = client.get(&format!("/v1/{path}")).await?.json(200)?.to_string();
        let is_foreign = ["hush", "blue", "~"].iter().any(|word| text.contains(word));
        ensure!(text.contains(part) && !is_foreign, "{path}: {text}");
    }
    Ok(())
}

#[tokio::test]
async fn no_route_shows_or_changes_another_namespace_or_the_cluster() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tenants-routes")?;
    let site = TenantSite::start(&scratch).await?;
    site.run(SETUP, 0).await?;
    let before = site.run(OTHERS, 0).await?;
    let session = async |user| {
        let opened = site.api(user).post("/v1/session", &json!({})).await?.json(200)?;
        let token = opened["token"].as_str().context("no token")?;
        anyhow::Ok(site.api(user).header("authorization", &format!("Bearer {token}")))
    };
    let blue = session("hush-user").await?;
    let red = session("rita").await?;
    let observed = async {
        while !blue.get("/v1/groups").await?.text().contains("hush-group") {
            ottla_env::delay(std::time::Duration::from_millis(100)).await;
        }
        anyhow::Ok(())
    };
    within("an observation of the groups", SOON, observed).await??;
    check_own_data(&red).await?;
    for [method, path] in PLAIN_ROUTES {
        ensure!(red.send(method, path, b"").await?.status == 403, "{path}");
    }
    let metrics = red.get("/metrics").await?.text();
    ensure!(!metrics.contains("hush") && !metrics.contains("blue"), "{metrics}");

    let id = blue.get("/v1/topic?topic=orders").await?.json(200)?["id"].as_str().map(str::to_owned);
    let names =
        |prefix, topic, group, name| ForeignNames { prefix, topic, group, name, topic_id: None };
    let rounds = [
        names("", "hush-topic", "hush-group", "hush-alias"),
        names("", "hush-alias", "hush-group", "blue"),
        names("~ottla~blue~", "hush-topic", "hush-group", "hush-alias"),
        names("~ottla~blue~", "orders", "billing", "sales"),
        ForeignNames { topic_id: id, ..names("", "orders", "hush-group", "default") },
    ];
    let description = red.get("/v1/openapi.json").await?.json(200)?;
    let paths = description["paths"].as_object().context("no paths")?;
    // Creations come last, because the namespace then has those names itself.
    for method in ["get", "delete", "put", "post"] {
        for (path, operations) in paths {
            let Some(scope) = operations[method]["x-ottla-scope"].as_str() else {
                ensure!(operations[method].is_null(), "{method} {path} has no scope");
                continue;
            };
            // The end of a session would end this test's.
            let client = if path == "/v1/session" { &site.api("rita") } else { &red };
            for round in &rounds {
                round.request(method, path, &operations[method])?.check(client, scope).await?;
            }
        }
    }
    let shared = json!({"name": "stolen", "topic": "hush-topic", "from": "blue"});
    ensure!(red.post("/v1/alias", &shared).await?.status == 403);
    let after = site.run(OTHERS, 0).await?;
    ensure!(after == before, "before:\n{before}\nafter:\n{after}");
    let offsets = blue.get("/v1/group?group=hush-group").await?.json(200)?;
    ensure!(offsets["lag"] == 1, "{offsets}");
    scratch.done();
    Ok(())
}
