//! The rights of owners and workers, and namespaces.

use ottla_tests::security::{ADMIN, PASSWORD};

use super::*;

/// The HTTP listeners need a login. Kafka's clients are super users.
async fn start_with_acls(scratch: &Scratch) -> Result<Ottla> {
    let mut server = Ottla::new(scratch, "server")?
        .with_http()?
        .with_acls()
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS")
        .env("OTTLA_USER", ADMIN)
        .env("OTTLA_PASSWORD", PASSWORD);
    server.start().await?;
    Ok(server)
}

impl TestedPipeline {
    fn of_user(server: &Ottla, user: &str) -> Self {
        let Self { admin, rest } = Self::at(server);
        Self { admin: admin.basic(user, PASSWORD), rest: rest.basic(user, PASSWORD) }
    }
}

/// Creates a user with the documented rights of an owner, and WRITE on the source.
async fn create_owner(scratch: &Scratch, server: &Ottla, flags: &str) -> Result<()> {
    let password = scratch.path().join("password");
    std::fs::write(&password, PASSWORD)?;
    server
        .ask_as_client(&format!(
            "user create ada --new-password-file {} {flags}",
            password.display()
        ))
        .await?;
    server.ask_as_client(&format!("topic create orders {flags}")).await?;
    for acl in [
        "--topic orders --operation read --operation write",
        "--transactional-id pipeline.p.engine --operation write",
        "--topic pipeline.p. --resource-pattern-type prefixed --operation create --operation read --operation write",
        "--group pipeline.p. --resource-pattern-type prefixed --operation read --operation alter-configs",
    ] {
        server
            .ask_as_client(&format!("acl create --allow-principal User:ada {acl} {flags}"))
            .await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_engine_has_the_present_rights_of_its_owner() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-rights")?;
    let server = start_with_acls(&scratch).await?;
    create_owner(&scratch, &server, "--namespace default").await?;
    let ada = TestedPipeline::of_user(&server, "ada");
    let admin = TestedPipeline::of_user(&server, ADMIN);
    let mut prying = chain();
    prying["source"] = json!("secret");
    let refusal = ada.try_apply(&prying).await?;
    ensure!(refusal.status == 403 && refusal.text().contains("secret"), "{}", refusal.text());
    ada.apply(&chain()).await?;
    ada.order(0..1).await?;
    let task = ada.tasks("a", 1).await?.remove(0);
    ada.admin.send("DELETE", "/v1/pipeline?pipeline=p", b"").await?.json(403)?;

    server
        .ask_as_client("acl create --deny-principal User:ada --topic orders --operation read")
        .await?;
    ada.until("/error", "cannot read the topic orders").await?;
    ada.order(1..2).await?;
    ada.succeed(&task, 1).await?;
    ada.tasks("b", 1).await?;
    ada.tasks("a", 1).await?;
    server.ask("user revoke ada").await?;
    admin.until("/error", "its owner User:ada is revoked").await?;
    ensure!(admin.apply(&chain()).await? == "repaired");
    admin.tasks("a", 2).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_tenant_has_its_own_pipeline_which_ends_with_its_namespace() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-namespaces")?;
    let server = start_with_acls(&scratch).await?;
    server.ask("namespace create red").await?;
    create_owner(&scratch, &server, "--namespace red").await?;
    server.ask_as_client("topic create orders").await?;
    let red = TestedPipeline::of_user(&server, "ada");
    let default = TestedPipeline::of_user(&server, ADMIN);
    red.apply(&chain()).await?;
    default.admin.get("/v1/pipeline?pipeline=p").await?.json(404)?;
    ensure!(default.apply(&chain()).await? == "created");
    red.order(0..1).await?;
    default.order(1..2).await?;
    let task = red.tasks("a", 1).await?.remove(0);
    ensure!(task["source"]["value"] == 0 && task["source"]["topic"] == "orders", "{task}");
    ensure!(default.tasks("a", 1).await?[0]["source"]["value"] == 1);
    red.succeed(&task, 1).await?;
    red.tasks("b", 1).await?;

    server.ask("namespace delete red --yes").await?;
    let wait = Wait::new("the end of the tenant's job", SOON);
    while server.scrape().await?.sum("ottla_job_leases", &[("kind", "pipeline")]) != 1.0 {
        wait.pause().await?;
    }
    default.until("/state", "running").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_limit_leaves_no_topics_and_the_owner_of_a_topic_sees_who_holds_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-limits")?;
    let server = start_with_acls(&scratch).await?;
    server.ask("namespace create red --limit partitions=6").await?;
    server.ask_as_client("topic create prices").await?;
    server.ask("alias create orders prices --from default --namespace red").await?;
    let admin = TestedPipeline::of_user(&server, ADMIN);
    let red = TestedPipeline { admin: admin.admin.header("ottla-namespace", "red"), ..admin };
    let plan = json!({"definition": chain(), "validateOnly": true});
    let planned = red.admin.put("/v1/pipeline", &plan).await?.text();
    ensure!(planned.contains("its limit partitions=6"), "{planned}");
    server.ask("namespace alter red --set partitions=99 --set transactional.ids=0").await?;
    let wait = Wait::new("the new limits", SOON);
    while !red.try_apply(&chain()).await?.text().contains("its limit transactional.ids=0") {
        wait.pause().await?;
    }
    let topics = server.ask_as_client("topic list --namespace red").await?;
    ensure!(!topics.contains("pipeline."), "{topics}");

    server.ask("namespace alter red --set transactional.ids=1").await?;
    while red.try_apply(&chain()).await?.status != 200 {
        wait.pause().await?;
    }
    let (_, described, _) = server.run_beside("topic describe prices --storage").await?;
    ensure!(described.contains("transactional id pipeline.p.engine  red"), "{described}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_low_quota_makes_the_rounds_small() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-quota")?;
    let (server, pipeline) = start(&scratch).await?;
    let record = json!({"value": "x".repeat(10_000), "partition": 0});
    for _ in 0..4 {
        pipeline.produce("orders", vec![record.clone(); 50].into()).await?;
    }
    server
        .ask_as_client("quota set --name client-id=ottla-pipeline producer_byte_rate=20000")
        .await?;
    pipeline.apply(&chain()).await?;
    let wait = Wait::new("the first commit", SOON);
    while pipeline.status().await?["counts"]["running"] == 0 {
        wait.pause().await?;
    }
    let status = pipeline.status().await?;
    ensure!(status["counts"]["running"].as_u64() < Some(50), "{status}");
    scratch.done();
    Ok(())
}
