//! A streams group in `ottla group`, `ottla doctor` and `/v1`.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::ResponseError;
use ottla_env::{Clock, delay};
use ottla_test_kit::batch::of_values;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, topic};
use ottla_wire::messages::{
    StreamsGroupHeartbeatRequest, WireInternalTopic, WireSubtopology, WireTopology,
};
use serde_json::{Value, json};

use super::Operator;

/// The only member of the group `counter`, which counts the topic `words`.
struct CountingMember {
    client: RawClient,
    next: StreamsGroupHeartbeatRequest,
}

impl CountingMember {
    async fn join(node: &Ottla) -> Result<Self> {
        let subtopology = WireSubtopology {
            subtopology_id: "0".into(),
            source_topics: vec!["words".into()],
            state_changelog_topics: vec![WireInternalTopic {
                name: "counts".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        Self::join_with(node, vec![subtopology]).await
    }

    async fn join_with(node: &Ottla, subtopologies: Vec<WireSubtopology>) -> Result<Self> {
        let next = StreamsGroupHeartbeatRequest {
            group_id: "counter".into(),
            member_id: "member".into(),
            process_id: Some("process".into()),
            rebalance_timeout_ms: 300_000,
            topology: Some(WireTopology { epoch: 0, subtopologies }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        let mut member = Self { client: RawClient::connect(&node.bootstrap()).await?, next };
        let wait = Wait::new("the join", SOON);
        while member.next.member_epoch == 0 {
            member.beat().await?;
            wait.pause().await?;
        }
        Ok(member)
    }

    /// Sends a heartbeat. The next one reports the assigned tasks as owned.
    async fn beat(&mut self) -> Result<()> {
        let response = self.client.call(0, &self.next).await?;
        if ResponseError::try_from_code(response.error_code)
            .is_some_and(|error| error.is_retriable())
        {
            return Ok(());
        }
        ensure!(response.error_code == 0, "{response:?}");
        self.next.topology = None;
        self.next.member_epoch = response.member_epoch;
        self.next.active_tasks = response.active_tasks.or(self.next.active_tasks.take());
        Ok(())
    }

    async fn leave(mut self) -> Result<()> {
        self.next.member_epoch = -1;
        self.beat().await
    }
}

async fn page(node: &Ottla) -> Result<Value> {
    let (status, body) = http::get(node.admin_port(), "/v1/group?group=counter").await?;
    ensure!(status == 200, "{status}: {body}");
    Ok(serde_json::from_str(&body)?)
}

#[tokio::test]
async fn a_streams_group_shows_its_topology_and_tasks_and_is_reset_and_deleted() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-streams-groups")?;
    let node = Ottla::start_new(&scratch).await?;
    let operator = Operator { bootstrap: node.bootstrap() };
    let mut member = CountingMember::join(&node).await?;
    let text = operator.ask("group describe counter").await?;
    ensure!(text.contains("NotReady") && text.contains("topics exist: counts, words;"), "{text}");
    ensure!(text.contains("Source topics words are missing."), "{text}");
    let unready = page(&node).await?;
    let reason = unready["streams"]["notReadyReason"].as_str().unwrap_or_default();
    ensure!(unready["state"] == "NotReady" && reason.contains("words"), "{unready:#}");

    topic::create(&node.bootstrap(), "words", 2).await?;
    let tasks = json!({"active": ["0_0", "0_1"], "standby": [], "warmup": []});
    let wait = Wait::new("the assignment", SOON);
    while page(&node).await?["members"][0]["tasks"] != tasks {
        member.beat().await?;
        wait.pause().await?;
    }
    member.beat().await?;
    let topology = json!([{
        "id": "0", "sourceTopics": ["words"], "changelogTopics": ["counts"],
        "repartitionSourceTopics": [], "repartitionSinkTopics": []
    }]);
    ensure!(
        page(&node).await?["streams"] == json!({"notReadyReason": null, "subtopologies": topology})
    );
    let described: Value =
        serde_json::from_str(&operator.ask("group describe counter -o json").await?)?;
    let group = &described["group"];
    let first = &described["items"][0];
    ensure!(group["state"] == "Stable" && group["topology"] == topology, "{described:#}");
    ensure!(first["tasks"] == tasks && first["partitions"] == json!({"words": [0, 1]}), "{first}");
    let text = operator.ask("group describe counter").await?;
    ensure!(text.contains("WARM-UP") && text.contains("0_0,0_1"), "{text}");
    let listed = operator.ask("group list").await?;
    ensure!(
        listed.lines().any(|row| row.starts_with("counter") && row.ends_with("streams")),
        "{listed}"
    );

    let reset = "group reset-offsets counter --topic words --to earliest --yes";
    for change in [reset, "group delete counter --yes"] {
        let (_, errors) = operator.run(change, b"", 1).await?;
        ensure!(errors.contains("is active, with 1 member"), "{errors}");
    }
    member.leave().await?;
    operator.ask(reset).await?;
    let lag: Value = serde_json::from_str(&operator.ask("group lag counter -o json").await?)?;
    ensure!(lag["items"][1]["topic"] == "words" && lag["items"][1]["committed"] == 0, "{lag:#}");
    operator.ask("group delete counter --yes").await?;
    operator.run("group describe counter", b"", 4).await?;
    drop(node);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_reset_moves_a_repartition_topic_only_by_name() -> Result<()> {
    ottla_tests::isolate!(Light);
    const BY_KEY: &str = "counter-key-repartition";
    let scratch = Scratch::new("daily-streams-reset")?;
    let node = Ottla::start_new(&scratch).await?;
    let operator = Operator { bootstrap: node.bootstrap() };
    for name in ["words", BY_KEY] {
        topic::create(&node.bootstrap(), name, 1).await?;
        operator.run(&format!("topic produce {name}"), b"word\n", 0).await?;
    }
    let keying = WireSubtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["words".into()],
        repartition_sink_topics: vec![BY_KEY.into()],
        ..Default::default()
    };
    let counting = WireSubtopology {
        subtopology_id: "1".into(),
        repartition_source_topics: vec![WireInternalTopic {
            name: BY_KEY.into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let member = CountingMember::join_with(&node, vec![keying, counting]).await?;
    member.leave().await?;
    let both = format!("group reset-offsets counter --topic words,{BY_KEY} --to latest --yes");
    let (_, warnings) = operator.run(&both, b"", 0).await?;
    ensure!(warnings.contains("looks like a repartition topic"), "{warnings}");

    operator.ask("group reset-offsets counter --to earliest --yes").await?;
    let lag: Value = serde_json::from_str(&operator.ask("group lag counter -o json").await?)?;
    for (at, name, committed) in [(0, BY_KEY, 1), (1, "words", 0)] {
        let row = &lag["items"][at];
        ensure!(row["topic"] == name && row["committed"] == committed, "{lag:#}");
    }
    drop(node);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn load_grows_no_source_of_a_streams_group_and_an_operator_is_warned() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-streams-growth")?;
    let node = Ottla::start_new(&scratch).await?;
    let bootstrap = node.bootstrap();
    let operator = Operator { bootstrap: bootstrap.clone() };
    let eager = [
        ("ottla.partitions.max", "2"),
        ("ottla.partitions.target.records.per.second", "1"),
        ("ottla.partitions.window.ms", "4000"),
        ("ottla.partitions.move.keys", "true"),
    ];
    topic::create_with(&bootstrap, "words", 1, &eager).await?;
    let mut member = CountingMember::join(&node).await?;
    let wait = Wait::new("the refusal of the growth", 3 * SOON);
    while !node.output().contains("streams group counter would stop") {
        member.beat().await?;
        let batch = of_values(&[b"word".as_slice(); 20], Clock::system().now().0);
        topic::produce_one(&bootstrap, &topic::produce_request("words", 0, batch)).await?;
        wait.pause().await?;
    }
    for change in ["add-partitions words --total 2 --dry-run", "alter words --partitions 2"] {
        let (_, errors) = operator.run(&format!("topic {change}"), b"", 0).await?;
        ensure!(errors.contains("streams group counter can stop"), "{errors}");
    }
    member.beat().await?;
    let reason = "counts has 1 partitions, and the topology needs 2";
    for command in ["group describe counter", "group describe counter -o json"] {
        let text = operator.ask(command).await?;
        ensure!(text.contains("NotReady") && text.contains(reason), "{text}");
    }
    drop(node);
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn the_doctor_says_why_a_streams_group_stays_not_ready() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-streams-not-ready")?;
    let node = Ottla::start_new(&scratch).await?;
    let mut member = CountingMember::join(&node).await?;
    let series = r#"ottla_findings{id="streams_group_not_ready",severity="warning"} 1"#;
    let wait = Wait::new("the finding", SOON);
    while !http::get(node.admin_port(), "/metrics").await?.1.contains(series) {
        member.beat().await?;
        wait.pause().await?;
        delay(Duration::from_secs(1)).await;
    }
    let (_, findings, _) = node.run_beside("doctor").await?;
    ensure!(findings.contains("runs no task") && findings.contains("words"), "{findings}");
    drop(node);
    scratch.done();
    Ok(())
}
