//! Tags through Kafka's APIs for configs.

use std::collections::BTreeMap;

use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, AlterConfig, ResourceSpecifier};
use rdkafka::client::DefaultClientContext;
use serde_json::Value;

use super::*;

const ORDERS: ResourceSpecifier<'static> = ResourceSpecifier::Topic("orders");

async fn tags(admin: &AdminClient<DefaultClientContext>) -> Result<BTreeMap<String, String>> {
    let described = admin.describe_configs([&ORDERS], &AdminOptions::new()).await?;
    let entries = described.into_iter().next().context("no result")??.entries;
    let tags = entries.into_iter().filter_map(|entry| {
        Some((entry.name.strip_prefix("ottla.tag.")?.to_owned(), entry.value?))
    });
    Ok(tags.collect())
}

#[tokio::test]
async fn tags_are_set_described_and_replaced_like_other_configs() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("policies-tags")?;
    let node = Ottla::start_new(&scratch).await?;
    let bootstrap = node.bootstrap();
    let admin = ClientConfig::new().set("bootstrap.servers", &bootstrap).create()?;
    let tag = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    topic::create_with(&bootstrap, "orders", 1, &[("ottla.tag.team", "Köln, <b>east</b>")]).await?;
    topic::set_config(&bootstrap, Some("orders"), "ottla.tag.pii", "").await?;
    assert_eq!(tags(&admin).await?, [tag("pii", ""), tag("team", "Köln, <b>east</b>")].into());
    run(&node, "ottla topic alter orders --delete-config ottla.tag.pii").await?;
    assert_eq!(tags(&admin).await?.len(), 1);
    let replacement = AlterConfig::new(ORDERS).set("ottla.tag.tier", "gold");
    let altered = admin.alter_configs([&replacement], &AdminOptions::new()).await?;
    ensure!(altered[0].is_ok(), "{altered:?}");
    assert_eq!(tags(&admin).await?, [tag("tier", "gold")].into());
    refused(&node, "ottla topic alter orders --set ottla.tag.a/b=1", "not the key of a tag")
        .await?;
    scratch.done();
    Ok(())
}

fn names(list: &Value) -> Vec<&str> {
    list["items"].as_array().into_iter().flatten().filter_map(|row| row["name"].as_str()).collect()
}

#[tokio::test]
async fn the_command_and_the_api_select_the_topics_that_have_all_tags() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("policies-tag-filters")?;
    let node = Ottla::start_new(&scratch).await?;
    run(&node, example(include_str!("../../../docs/operations/tags.md"))?).await?;
    let api = node.admin_api();
    for (filters, expected) in [
        (["team", "team"], &["carts", "wages"][..]),
        (["team", "pii"], &["wages"]),
        (["pii=", "team=people"], &["wages"]),
        (["team=shop", "pii"], &[]),
    ] {
        let [first, second] = filters;
        let command = format!("ottla topic list --tag {first} --tag {second} -o json");
        let printed: Value = serde_json::from_str(&run(&node, &command).await?)?;
        assert_eq!(names(&printed), expected, "{command}");
        let path = format!("/v1/topics?tag={first}&limit=5&tag={second}");
        assert_eq!(names(&api.get(&path).await?.json(200)?), expected, "{path}");
    }
    for query in ["tag=team&tag=a/b", "tag=team&tags=pii", "tag=team&skip=1&skip=2"] {
        api.get(&format!("/v1/topics?{query}")).await?.json(400)?;
    }
    scratch.done();
    Ok(())
}
