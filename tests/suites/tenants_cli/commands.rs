//! The commands of operators and of a namespace's administrator.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::security::ADMIN;
use serde_json::json;

use super::TenantSite;

#[tokio::test]
async fn commands_work_inside_a_namespace_by_flag_variable_profile_and_user() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tenants-inside")?;
    let site = TenantSite::start(&scratch).await?;
    let setup = r#"ottla topic create outer
        ottla namespace create red --limit partitions=20; lead red rita
        ottla topic create orders --namespace red --partitions 1 --config ottla.tag.team=shop
        as rita ottla topic create carts --config ottla.tag.team=web --config ottla.tag.pii=
        echo milk | as rita ottla topic produce orders
        as rita ottla alias create sales orders
        as rita ottla user create ravi --new-password-file password
        as rita ottla quota set --name user=ravi producer_byte_rate=1MiB
        as rita ottla group reset-offsets billing --topic orders --to earliest --create --yes
        echo '"int"' > id.avsc; ottla schema register orders-value --file id.avsc --namespace red
        ottla alias create prices outer --from default --namespace red
        ottla profile create red --namespace red"#;
    site.run(setup, 0).await?;
    for (line, names) in [
        ("ottla topic list", &["outer"][..]),
        ("ottla --namespace red topic list", &["carts", "orders", "prices"]),
        ("OTTLA_NAMESPACE=red ottla topic list --tag team", &["carts", "orders"]),
        ("ottla topic list --profile red --tag team=shop", &["orders"]),
        ("ottla topic list --profile red --namespace default", &["outer"]),
        ("as rita ottla topic list --namespace red --tag team --tag pii", &["carts"]),
        ("as rita ottla alias list", &["prices", "sales"]),
        ("ottla alias list", &[]),
        ("as rita ottla schema list", &["orders-value"]),
        ("ottla schema list", &[]),
        ("ottla user list", &[]),
        ("as rita ottla namespace list", &["red"]),
        ("OTTLA_NAMESPACE=red ottla namespace list", &["default", "red"]),
    ] {
        site.lists(line, names).await?;
    }
    for (line, part) in [
        ("ottla topic consume sales --exit --namespace red", "milk"),
        ("ottla group lag billing --namespace red", "orders"),
        ("ottla quota list --namespace red", "ravi"),
        ("as rita ottla acl check --principal rita --operation read --topic orders", "allowed"),
        ("as rita ottla user revoke ravi", "have ended"),
        ("as rita ottla namespace describe red", "carts, orders"),
        ("ottla namespace alter red --set groups=5 --unset partitions", "groups"),
        ("ottla namespace alter red --set groups=5", "nothing was changed"),
        ("ottla topic describe orders --storage --namespace red", "LEVEL"),
        ("OTTLA_NAMESPACE=red ottla cluster status", ""),
        ("as rita ottla alias delete sales --yes", "done"),
        ("ottla namespace delete red --dry-run", "2 topics"),
    ] {
        site.says(line, 0, part).await?;
    }
    let shared = site.run("as rita ottla alias list -o json", 0).await?;
    ensure!(!shared.contains("outer") && !shared.contains("default"), "{shared}");
    site.says("ottla namespace delete red", 1, "carts, orders").await?;
    site.says("echo red | ottla namespace delete red", 0, "deleted namespace red").await?;
    site.run("as rita ottla topic list", 5).await?;
    site.lists("ottla namespace create red >&2; ottla topic list --namespace red", &[]).await?;
    site.lists("ottla topic list", &["outer"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn bad_input_and_missing_rights_are_refused_with_their_reason() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tenants-input")?;
    let site = TenantSite::start(&scratch).await?;
    let setup = "ottla topic create orders; ottla namespace create red; lead red rita
        ottla user create dora --new-password-file password";
    site.run(setup, 0).await?;
    for (line, code, reason) in [
        ("ottla namespace create Red", 2, "Red"),
        ("ottla namespace create red", 1, "exists"),
        ("ottla namespace create red --if-not-exists", 0, "nothing was created"),
        ("ottla namespace create blue --limit partition=1", 2, "did you mean partitions"),
        ("ottla namespace create blue --limit partitions", 2, "write NAME=VALUE"),
        ("ottla namespace create blue --limit acls=1 --limit soft.acls=2", 2, "exceeds"),
        ("ottla namespace create blue --dry-run", 0, "nothing was created"),
        ("ottla namespace alter red", 2, "nothing to change"),
        ("ottla namespace alter blue --set acls=1", 4, "blue"),
        ("ottla namespace delete blue --yes", 4, "blue"),
        ("ottla namespace delete blue --if-exists", 0, "does not exist"),
        ("ottla namespace delete default --yes", 1, "cannot be deleted"),
        ("ottla topic delete orders --yes --namespace blue", 4, "no namespace blue"),
        ("ottla topic list --namespace a/b", 2, "namespace"),
        ("ottla topic list --tag 'a b'", 2, "key of a tag"),
        ("ottla alias list --namespace blue", 4, "blue"),
        ("ottla alias create a/b orders", 2, ""),
        ("ottla alias create sales missing", 4, "topic"),
        ("ottla alias delete orders --yes", 4, "alias"),
        ("ottla fsck --namespace red", 2, "--namespace"),
        ("as rita ottla namespace delete red --yes", 5, "whole cluster"),
        ("as rita ottla namespace alter red --set acls=9", 5, "whole cluster"),
        ("as rita ottla alias create sales orders --from default", 5, ""),
        ("as rita ottla doctor", 5, "whole cluster"),
        ("as dora ottla user list --namespace red", 4, "may enter"),
    ] {
        site.says(line, code, reason).await?;
    }
    site.lists("ottla topic list", &["orders"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_commands_on_stored_names_cover_all_namespaces() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tenants-stored")?;
    let mut site = TenantSite::start(&scratch).await?;
    let setup = "ottla namespace create red --limit partitions=9; lead red rita
        ottla topic create orders --partitions 1; echo outer | ottla topic produce orders
        export OTTLA_USER=rita
        ottla topic create orders --partitions 1; seq 3 | ottla topic produce orders
        ottla group reset-offsets billing --topic orders --to 1 --create --yes
        ottla topic trim orders --to 1 --yes; ottla alias create sales orders";
    site.run(setup, 0).await?;
    for line in ["fsck", "object verify", "object ls", "merge status", "cluster status"] {
        site.node.succeed(line).await?;
    }
    // The findings depend on the machine.
    site.says("ottla doctor -o json || [ $? = 10 ]", 0, "verdict").await?;
    let purged = site.node.succeed("topic purge orders --namespace red").await?;
    ensure!(purged.contains("are gone") && !purged.contains("There is no topic"), "{purged}");
    site.node.stop().await?;
    site.node.succeed("fsck").await?;
    let backup = scratch.path().join("backup").display().to_string();
    site.node.succeed(&format!("controller backup {backup}")).await?;
    std::fs::remove_dir_all(site.node.data().join("controller"))?;
    site.node.succeed("controller restore").await?;
    site.node.start().await?;
    ensure!(site.run("as rita ottla topic consume sales --exit", 0).await? == "2\n3\n");
    site.says("ottla namespace list", 0, "partitions=9").await?;
    site.says("as rita ottla group lag billing -o json", 0, r#""lag": 2"#).await?;
    site.lists("ottla group list", &[]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn denials_and_quotas_for_names_with_a_comma_are_stored_with_a_warning() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tenants-commas")?;
    let site = TenantSite::start(&scratch).await?;
    let file = r#"{"quotas": [{"clientId": "c,d", "limits": {"producer_byte_rate": 9}}]}"#;
    for line in [
        "ottla acl create --deny-principal 'Doe, Jane' --operation read --topic pay",
        "ottla acl create --deny-principal bob --operation read --group a,b",
        "ottla quota set --name 'user=Doe, Jane' producer_byte_rate=1MiB",
        &format!("echo '{file}' | ottla apply -f -"),
    ] {
        site.says(&format!("{line} 2>&1"), 0, "is taken literally: a comma").await?;
    }
    let quota = json!({"parts": {"client-id": "e,f"}, "quota": "producer_byte_rate", "value": "9"});
    let stored = site.api(ADMIN).put("/v1/quota", &quota).await?.json(200)?;
    ensure!(stored["warning"].as_str().is_some_and(|text| text.contains("a comma")), "{stored}");
    for name in ["Doe, Jane", "c,d", "e,f"] {
        site.says("ottla quota list", 0, name).await?;
    }
    site.run("ottla acl create --allow-principal 'Doe, Jane' --operation read --topic '*'", 0)
        .await?;
    site.run("ottla acl check --principal 'Doe, Jane' --operation read --topic other", 0).await?;
    site.run("ottla acl check --principal 'Doe, Jane' --operation read --topic pay", 5).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_variable_is_ignored_until_the_cluster_has_a_namespace() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tenants-variable")?;
    let site = TenantSite::start(&scratch).await?;
    let setup =
        "ottla topic create outer --partitions 1; ottla namespace alter default --set groups=9
        ottla user create rita --new-password-file password
        ottla acl create --allow-principal rita --operation describe --topic outer
        OTTLA_NAMESPACE=kafka-prod ottla profile create exported";
    site.run(setup, 0).await?;
    let admin = format!("127.0.0.1:{}", site.node.admin_port());
    for value in ["kafka-prod", "Not_A_Name"] {
        for command in [
            "ottla topic describe outer",
            "as rita ottla topic describe outer",
            &format!("ottla topic describe outer --admin {admin}"),
            "ottla topic describe outer --storage",
            "ottla alias list",
            "ottla schema list",
            "ottla export",
        ] {
            let line = format!("export OTTLA_NAMESPACE={value}; {command} 2>&1");
            site.says(&line, 0, &format!("warning: OTTLA_NAMESPACE={value} is ignored")).await?;
        }
    }
    site.lists("ottla topic list --profile exported", &["outer"]).await?;
    site.says("OTTLA_NAMESPACE=a ottla topic list --namespace b", 4, "no namespace b").await?;

    site.run("ottla namespace create red", 0).await?;
    site.lists("OTTLA_NAMESPACE=red ottla topic list", &[]).await?;
    site.says("OTTLA_NAMESPACE=rde ottla topic delete outer --yes", 4, "no namespace rde").await?;
    site.says("OTTLA_NAMESPACE=Red ottla topic delete outer --yes", 2, "OTTLA_NAMESPACE=Red")
        .await?;
    site.says("OTTLA_NAMESPACE=Red ottla topic describe outer --storage", 2, "OTTLA_NAMESPACE=Red")
        .await?;
    site.run("ottla namespace delete red --yes", 0).await?;
    let of_tenant = "OTTLA_NAMESPACE=red ottla topic delete outer --yes";
    site.says(of_tenant, 4, "the name is from OTTLA_NAMESPACE").await?;
    site.lists("ottla topic list", &["outer"]).await?;
    scratch.done();
    Ok(())
}
