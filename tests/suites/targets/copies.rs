//! A single node beside copies of itself and another cluster, and as a stopped node.

use anyhow::{Context, Result, ensure};
use ottla_control_plane::limits::HOUSEKEEPING_STEP;
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};

use super::{Shell, admin_of, copy_directory, data_dir_of};

/// Creates the topic `lines`, with one batch for each record.
async fn write_lines(shell: Shell<'_>, target: &str) -> Result<()> {
    shell.change(&format!("topic create lines {target}")).await?;
    for line in ["one\n", "two\n", "three\n"] {
        shell.run(&format!("topic produce lines {target}"), line, 0).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_command_for_a_copy_never_reaches_the_running_node() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("targets-copy")?;
    let shell = Shell::new(scratch.path());
    let mut node = Ottla::new(&scratch, "node")?
        .objects_only("a move would change the list of objects")
        .env("OTTLA__MERGE__AGE", "1d");
    node.start().await?;
    let (address, rpc) = (admin_of(&node), format!("--rpc-listen {}", node.rpc_address()));
    let (admin, own) = (format!("--admin {address}"), data_dir_of(&node));
    write_lines(shell, &admin).await?;
    node.stop().await?;
    // The copy is also the shell's default directory.
    copy_directory(node.data(), &scratch.path().join("ottla-data")).await?;
    let copy = "--data-dir ottla-data";
    node.start().await?;
    let objects = shell.ask(&format!("object ls {admin}")).await?;

    let store = format!("--object-store file://{}/objects", node.data().display());
    shell
        .refuses(&format!("merge run {copy} {rpc} {store}"), "holds the original's records")
        .await?;
    let copied = format!("--object-store file://{}/ottla-data/objects", scratch.path().display());
    for command in ["merge run", "fsck", "controller backup backups"] {
        shell.refuses(&format!("{command} {admin} {copied}"), "or a copy").await?;
    }
    shell.refuses(&format!("topic delete lines --yes {copy} {rpc}"), "no node runs on").await?;
    shell.refuses(&format!("sweep pause {copy} {admin}"), "two targets").await?;
    // The copy has recorded the node's port, so no default port is asked.
    shell.refuses("sweep pause", "two targets").await?;
    for command in ["merge pause", "merge run", "fsck --repair --yes"] {
        let target = shell.change(&format!("{command} {copy} {rpc}")).await?;
        ensure!(target.ends_with("ottla-data (stopped)"), "{target}");
    }
    ensure!(shell.is_paused("merge", copy).await? && !shell.is_paused("merge", &own).await?);
    ensure!(shell.ask(&format!("object ls {own}")).await? == objects, "the node's objects changed");
    ensure!(shell.ask(&format!("topic consume lines --exit {own}")).await? == "one\ntwo\nthree\n");

    let exported = Shell { admin: Some(&address), ..shell };
    exported.change("sweep pause").await?;
    ensure!(shell.is_paused("sweep", &own).await? && !shell.is_paused("sweep", copy).await?);
    exported.refuses(&format!("sweep resume {copy}"), "two targets").await?;
    exported.refuses("controller backup backups", "the target does not name").await?;
    node.stop().await?;
    exported.refuses("sweep resume", &address).await?;
    exported.change(&format!("sweep resume {own}")).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn parts_of_two_clusters_are_no_target() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("targets-two")?;
    let shell = Shell::new(scratch.path());
    let [mut ours, mut other, mut clone] = [
        Ottla::new(&scratch, "ours")?,
        Ottla::new(&scratch, "other")?,
        Ottla::new(&scratch, "clone")?,
    ];
    ours.start().await?;
    ours.stop().await?;
    copy_directory(ours.data(), clone.data()).await?;
    for node in [&mut ours, &mut other, &mut clone] {
        node.start().await?;
        // The banner follows the record of the start.
        let wait = Wait::new("the banner", SOON);
        while !node.output().rsplit("stopped").next().is_some_and(|run| run.contains("Ctrl-C")) {
            wait.pause().await?;
        }
    }
    let admin = format!("--admin {}", admin_of(&ours));
    for wrong in [&other, &clone] {
        for second in [
            format!("--bootstrap {}", wrong.bootstrap()),
            format!("--controllers 1@{}", wrong.rpc_address()),
            data_dir_of(wrong),
        ] {
            for command in ["topic create mistake", "node drain 1", "merge pause"] {
                shell.refuses(&format!("{command} {admin} {second}"), "two targets").await?;
            }
        }
        let crossed = format!("{} --rpc-listen {}", data_dir_of(wrong), ours.rpc_address());
        shell.refuses(&format!("merge pause {crossed}"), "two targets").await?;
    }
    let store = format!("--object-store file://{}/objects", other.data().display());
    for command in ["topic create mistake", "merge pause", "fsck", "controller backup backups"] {
        shell.refuses(&format!("{command} {admin} {store}"), "belongs to cluster").await?;
    }
    for node in [&ours, &other, &clone] {
        let target = data_dir_of(node);
        ensure!(!shell.ask(&format!("topic list {target}")).await?.contains("mistake"));
        ensure!(shell.ask(&format!("cluster nodes {target}")).await?.contains("serving"));
        ensure!(!shell.is_paused("merge", &target).await?);
    }
    drop((ours, other, clone));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_silent_target_is_not_replaced_by_another_one() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("targets-silent")?;
    let shell = Shell::new(scratch.path());
    let [mut running, mut stale, never_started] = [
        Ottla::new(&scratch, "running")?,
        Ottla::new(&scratch, "stale")?,
        Ottla::new(&scratch, "never-started")?,
    ];
    running.start().await?;
    stale.start().await?;
    stale.stop().await?;
    let address = admin_of(&running);
    let admin = format!("--admin {address}");
    write_lines(shell, &admin).await?;

    let controllers = format!("1@{}", never_started.rpc_address());
    let files = [
        ("cluster.toml", format!("[node]\ncontrollers = \"{controllers}\"\n")),
        ("single.toml", "[node]\ndata_dir = \"elsewhere\"\n".to_owned()),
        ("nameless.toml", "[log]\nfilter = \"info\"\n".to_owned()),
    ];
    for (name, text) in files {
        std::fs::write(scratch.path().join(name), text)?;
    }
    let exported = Shell { admin: Some(&address), ..shell };
    for command in ["topic delete lines --yes", "sweep pause"] {
        exported.refuses(&format!("{command} --config cluster.toml"), "two targets").await?;
        exported.refuses(&format!("{command} --config single.toml"), "elsewhere").await?;
        shell.refuses(&format!("{command} --config cluster.toml {admin}"), "two targets").await?;
    }
    ensure!(shell.ask(&format!("topic list {admin}")).await?.contains("lines"));
    ensure!(!shell.is_paused("sweep", &admin).await?);

    copy_directory(stale.data(), &scratch.path().join("ottla-data")).await?;
    let silent = admin_of(&never_started);
    let exported = Shell { admin: Some(&silent), ..shell };
    exported.refuses("sweep pause --config nameless.toml", &silent).await?;
    shell.refuses(&format!("sweep pause --controllers {controllers}"), "does not answer").await?;
    ensure!(!shell.is_paused("sweep", "--data-dir ottla-data").await?);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_stopped_node_has_the_delays_of_its_server() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("targets-stopped")?;
    let shell = Shell::new(scratch.path());
    let mut node = Ottla::new(&scratch, "node")?
        .objects_only("the test counts an object for each record")
        .flag("--node-id", "7")
        .env("OTTLA__SWEEP__CONDEMNED_DELAY", "0ms")
        .env("OTTLA__MERGE__AGE", "1d");
    node.start().await?;
    let (admin, own) = (format!("--admin {}", admin_of(&node)), data_dir_of(&node));
    shell.change(&format!("sweep pause {admin}")).await?;
    write_lines(shell, &admin).await?;
    shell.change(&format!("topic delete lines --yes {admin}")).await?;
    let due = async |target: &str| {
        anyhow::Ok(shell.ask(&format!("sweep plan {target}")).await?.lines().count() - 1)
    };
    let wait = Wait::new("three objects that are due", SOON);
    while due(&admin).await? < 3 {
        wait.pause().await?;
    }
    // Only a delay whose begin the leader has written down counts without an archiver.
    loop {
        delay(HOUSEKEEPING_STEP * 2).await;
        node.stop().await?;
        if due(&own).await? == 3 {
            break;
        }
        wait.pause().await.context("the server's delay is ignored")?;
        node.start().await?;
    }
    let longer = scratch.path().join("longer.toml");
    std::fs::write(&longer, "[sweep]\ncondemned_delay = \"1d\"\n")?;
    ensure!(due(&format!("{own} --config longer.toml")).await? == 0, "a given delay is ignored");
    scratch.done();
    Ok(())
}
