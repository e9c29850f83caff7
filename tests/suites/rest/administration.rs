//! The administration of v3, at two brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::api_client::ApiClient;
use ottla_tests::cluster::Cluster;
use ottla_tests::wait::{SOON, Wait};
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use serde_json::{Value, json};

/// The path of the cluster.
pub async fn cluster_path(api: &ApiClient) -> Result<String> {
    let clusters = api.get("/v3/clusters").await?.json(200)?;
    let id = clusters["data"][0]["cluster_id"].as_str().context("no cluster")?;
    Ok(format!("/v3/clusters/{id}"))
}

/// One field of every item of a list.
pub async fn column(api: &ApiClient, path: &str, field: &str) -> Result<Value> {
    let list = api.get(path).await?.json(200)?;
    let items = list["data"].as_array().with_context(|| format!("{path}: {list}"))?;
    Ok(items.iter().map(|item| item[field].clone()).collect())
}

#[tokio::test]
async fn any_broker_administers_the_whole_cluster() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-v3")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b"], None)?.with_http()?;
    cluster.start().await?;
    let first = cluster.brokers[0].rest();
    let second = cluster.brokers[1].rest();
    let base = cluster_path(&first).await?;
    let wait = Wait::new("both brokers", SOON);
    for api in [&first, &second] {
        while column(api, &format!("{base}/brokers"), "rack").await? != json!(["a", "b"]) {
            wait.pause().await?;
        }
    }
    first.get("/v3/clusters/other/topics").await?.error(404)?;
    first.get(&format!("/kafka{base}/brokers/11")).await?.json(200)?;
    first.get(&format!("{base}/brokers/13")).await?.error(404)?;
    ensure!(first.get(&format!("{base}/acls")).await?.json(400)?["error_code"] == 40002);

    topics_are_created_and_grown(&first, &second, &format!("{base}/topics")).await?;
    topic_configs_change_together(&first, &second, &format!("{base}/topics")).await?;
    broker_configs_are_those_of_their_broker(&first, &second, &base).await?;
    let members = start_groups(&cluster, &first, &base).await?;
    for api in [&first, &second] {
        groups_have_members_and_lag(api, &format!("{base}/consumer-groups")).await?;
    }
    links_lead_to_their_resources(&second).await?;
    drop(members);

    let orders = format!("{base}/topics/orders");
    second.delete(&orders).await?.json(204)?;
    second.delete(&orders).await?.error(40403)?;
    first.get(&orders).await?.error(40403)?;
    scratch.done();
    Ok(())
}

async fn topics_are_created_and_grown(
    first: &ApiClient,
    second: &ApiClient,
    topics: &str,
) -> Result<()> {
    let orders = format!("{topics}/orders");
    let mut new = json!({
        "topic_name": "orders", "partitions_count": 1, "replication_factor": 2,
        "configs": [{"name": "retention.ms", "value": "7200000"}], "validate_only": true,
    });
    first.post(topics, &new).await?.json(200)?;
    first.get(&orders).await?.error(40403)?;
    new["validate_only"] = false.into();
    let created = first.post(topics, &new).await?;
    ensure!(created.header("location") == Some(&*format!("{}{orders}", first.url())));
    let created = created.json(201)?;
    let name = created["metadata"]["resource_name"].as_str().unwrap_or_default();
    ensure!(name.starts_with("crn:///kafka=") && name.ends_with("/topic=orders"), "{created}");
    ensure!(second.post(topics, &new).await?.error(40002)?.contains("already exists"));
    first.post(topics, &json!({"topic_name": "a b"})).await?.error(40002)?;
    first.post(topics, &json!({"partitions_count": 1})).await?.error(400)?;

    let grown = second.send("PATCH", &orders, br#"{"partitions_count": 2}"#).await?.json(200)?;
    ensure!(grown["partitions_count"] == 2 && grown["replication_factor"] == 2, "{grown}");
    first.send("PATCH", &orders, br#"{"partitions_count": 1}"#).await?.error(40002)?;
    ensure!(column(first, &format!("{orders}/partitions"), "partition_id").await? == json!([0, 1]));
    first.get(&format!("{orders}/partitions/2")).await?.error(404)?;

    let placed = json!({
        "topic_name": "placed", "replicas_assignments": [{"partition_id": 0, "broker_ids": [12]}],
    });
    first.post(topics, &placed).await?.json(201)?;
    let replicas = format!("{topics}/placed/partitions/0/replicas");
    ensure!(column(first, &replicas, "broker_id").await?[0] == 12);
    ensure!(column(second, topics, "topic_name").await? == json!(["orders", "placed"]));
    Ok(())
}

async fn topic_configs_change_together(
    first: &ApiClient,
    second: &ApiClient,
    topics: &str,
) -> Result<()> {
    let configs = format!("{topics}/orders/configs");
    let config = async |name: &str| second.get(&format!("{configs}/{name}")).await?.json(200);
    let retention = config("retention.ms").await?;
    ensure!(retention["value"] == "7200000" && retention["is_default"] == false, "{retention}");
    ensure!(retention["synonyms"][1]["source"] == "DEFAULT_CONFIG", "{retention}");
    let alter = format!("{configs}:alter");
    let reset = json!({"name": "retention.ms", "operation": "DELETE"});
    let with = |bytes| json!({"data": [reset, {"name": "retention.bytes", "value": bytes}]});
    first.post(&alter, &with("many")).await?.error(40002)?;
    ensure!(config("retention.ms").await?["value"] == "7200000");
    first.post(&alter, &with("1000000")).await?.json(204)?;
    ensure!(config("retention.ms").await?["is_default"] == true);
    ensure!(config("retention.bytes").await?["source"] == "DYNAMIC_TOPIC_CONFIG");
    first.delete(&format!("{configs}/retention.bytes")).await?.json(204)?;
    ensure!(config("retention.bytes").await?["value"] == "-1");
    first.put(&format!("{configs}/no.such"), &json!({"value": "1"})).await?.error(404)?;

    let names = column(first, &configs, "name").await?;
    ensure!(column(first, &format!("{topics}/new/default-configs"), "name").await? == names);
    let of_all = column(first, &format!("{topics}/-/configs"), "name").await?;
    ensure!(of_all.as_array().map(Vec::len) == names.as_array().map(|names| 2 * names.len()));
    Ok(())
}

async fn broker_configs_are_those_of_their_broker(
    first: &ApiClient,
    second: &ApiClient,
    base: &str,
) -> Result<()> {
    let of_all = format!("{base}/broker-configs/log.retention.ms");
    first.get(&of_all).await?.error(404)?;
    first.put(&of_all, &json!({"value": "86400000"})).await?.json(204)?;
    ensure!(second.get(&of_all).await?.json(200)?["source"] == "DYNAMIC_DEFAULT_BROKER_CONFIG");
    for (id, zone) in [(11, "a"), (12, "b")] {
        let rack =
            first.get(&format!("{base}/brokers/{id}/configs/broker.rack")).await?.json(200)?;
        ensure!(rack["value"] == zone && rack["is_read_only"] == true, "{rack}");
    }
    let set = format!("{base}/brokers/-/configs");
    ensure!(
        column(first, &set, "broker_id")
            .await?
            .as_array()
            .is_some_and(|ids| { ids.contains(&11.into()) && ids.contains(&12.into()) })
    );
    second.delete(&of_all).await?.json(204)?;
    first.get(&of_all).await?.error(404)?;
    Ok(())
}

/// Starts a member for each protocol, in a group of that name. `orders` gets 5 and 2 records. All three groups have
/// committed offset 1 in both partitions.
async fn start_groups(cluster: &Cluster, api: &ApiClient, base: &str) -> Result<Vec<BaseConsumer>> {
    let record =
        |partition| json!({"partition_id": partition, "value": {"type": "STRING", "data": "a"}});
    let records = [0, 0, 0, 0, 0, 1, 1].map(|partition| record(partition).to_string()).concat();
    let stored =
        api.send("POST", &format!("{base}/topics/orders/records"), records.as_bytes()).await?;
    ensure!(stored.text().matches("\"error_code\":200").count() == 7, "{}", stored.text());
    let bounds = api.get(&format!("{base}/topics/orders/partitions/0/offset")).await?.json(200)?;
    ensure!(bounds["earliest_offset"] == 0 && bounds["latest_offset"] == 5, "{bounds}");
    for group in ["classic", "consumer", "no/members"] {
        let reset = format!("group reset-offsets {group} --topic orders --to 1 --create --yes");
        cluster.brokers[0].ask_as_client(&reset).await?;
    }
    let mut members = Vec::new();
    for protocol in ["classic", "consumer"] {
        let member: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", cluster.bootstrap())
            .set("group.id", protocol)
            .set("group.protocol", protocol)
            .set("client.id", "shop")
            .set("enable.auto.commit", "false")
            .create()?;
        member.subscribe(&["orders"])?;
        members.push(member);
    }
    let wait = Wait::new("the assignments", SOON);
    for member in &members {
        while member.assignment()?.count() < 2 {
            member.poll(Duration::ZERO);
            wait.pause().await?;
        }
    }
    Ok(members)
}

async fn groups_have_members_and_lag(api: &ApiClient, groups: &str) -> Result<()> {
    let wait = Wait::new("stable groups", SOON);
    while column(api, groups, "state").await? != json!(["STABLE", "STABLE", "EMPTY"]) {
        wait.pause().await?;
    }
    ensure!(column(api, groups, "type").await? == json!(["CLASSIC", "CONSUMER", "CLASSIC"]));
    ensure!(column(api, groups, "partition_assignor").await? == json!(["range", "uniform", ""]));
    ensure!(column(api, groups, "is_simple").await? == json!([false, false, true]));
    for (group, client) in [("classic", "shop"), ("consumer", "shop"), ("no%2Fmembers", "")] {
        ensure!(column(api, &format!("{groups}/{group}/lags"), "lag").await? == json!([4, 1]));
        let summary = api.get(&format!("{groups}/{group}/lag-summary")).await?.json(200)?;
        let expected = json!([5, 4, 0, client]);
        let fields = ["total_lag", "max_lag", "max_lag_partition_id", "max_lag_client_id"];
        ensure!(
            Value::from_iter(fields.map(|name| summary[name].clone())) == expected,
            "{summary}"
        );
    }
    for path in ["missing", "missing/consumers", "missing/lags", "classic/consumers/missing"] {
        api.get(&format!("{groups}/{path}")).await?.error(404)?;
    }
    Ok(())
}

/// Follows every link. Each listed resource is the same at its own URL.
async fn links_lead_to_their_resources(api: &ApiClient) -> Result<()> {
    let mut pending = BTreeMap::from([(format!("{}/v3/clusters", api.url()), None)]);
    let mut visited = BTreeSet::new();
    let mut kinds = BTreeSet::new();
    while let Some((url, listed)) = pending.pop_first() {
        let is_absent = url.ends_with("/acls")
            || (url.ends_with("/reassignment") && !url.ends_with("-/reassignment"));
        let is_further_config = url.contains("configs/") && !url.ends_with("retention.ms");
        if !visited.insert(url.clone()) || is_absent || is_further_config {
            continue;
        }
        let path = url.strip_prefix(&api.url()).context("a link to another host")?;
        let resource = api.get(path).await?.json(200).with_context(|| url.clone())?;
        ensure!(listed.is_none_or(|listed| listed == resource), "{url}: {resource}");
        ensure!(resource["metadata"]["self"] == url, "{url}: {resource}");
        kinds.insert(resource["kind"].as_str().context("no kind")?.to_owned());
        for item in resource["data"].as_array().into_iter().flatten() {
            let own = item["metadata"]["self"].as_str().context("an item without a URL")?;
            pending.insert(own.to_owned(), Some(item.clone()));
        }
        for link in resource.as_object().into_iter().flat_map(|fields| fields.values()) {
            // A partition without a member has a link without an id.
            let related = link["related"].as_str().filter(|related| !related.ends_with('/'));
            related.map(|related| pending.entry(related.to_owned()).or_default());
        }
    }
    let expected = "Broker BrokerConfig Cluster Consumer ConsumerAssignment ConsumerGroup \
                    ConsumerGroupLagSummary ConsumerLag Partition ReassignmentList Replica Topic \
                    TopicConfig";
    for kind in expected.split(' ') {
        ensure!(kinds.contains(&format!("Kafka{kind}")), "no link leads to a {kind}: {kinds:?}");
    }
    Ok(())
}
