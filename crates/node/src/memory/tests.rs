//! Plans for limits and settings.

use ottla_config::Sources;

use super::*;

/// The plan in a cgroup of this size, and the settings after it. Each setting is `SECTION__KEY=value`.
fn plan(limit_mib: u64, settings: &str) -> (MemoryPlan, LoadedConfig) {
    let variables = settings.split_whitespace().map(|setting| setting.split_once('=').unwrap());
    let environment =
        variables.map(|(name, value)| (format!("OTTLA__{name}").into(), value.into()));
    let sources = Sources { environment: environment.collect(), ..Sources::default() };
    let mut settings = sources.load().unwrap();
    let machine = MachineMemory { bytes: limit_mib * MIB, is_cgroup: true };
    let plan = MemoryPlan::new(&settings, Some(machine)).unwrap();
    plan.apply(&mut settings);
    (plan, settings)
}

#[test]
fn the_defaults_of_every_set_of_roles_fit_every_limit_from_one_gibibyte() {
    for roles in ["broker,controller,compactor", "broker", "controller", "compactor"] {
        for limit_mib in (1_024..4_200).step_by(211) {
            let (plan, _) = plan(limit_mib, &format!("NODE__ROLES={roles}"));
            assert!(plan.all_bytes(plan.scale) <= limit_mib * MIB, "{roles}: {plan}");
            assert_eq!((plan.problem(), plan.warning()), (None, None));
        }
    }
}

#[test]
fn four_gibibytes_change_no_default() {
    let (plan, settings) = plan(4_096, "");
    assert_eq!(plan.scale, MemoryScale::FULL);
    assert_eq!(settings.config, Sources::default().load().unwrap().config);
}

#[test]
fn above_four_gibibytes_the_bounds_on_records_grow_and_leave_the_state_its_half() {
    let sizes = |limit_gib: u64| {
        let (plan, _) = plan(limit_gib << 10, "");
        assert_eq!((plan.problem(), plan.warning()), (None, None));
        assert_eq!(plan.state_bytes_max(), limit_gib << 29);
        assert!(plan.load_bytes(plan.scale) + plan.idle_buffers_bytes() <= limit_gib << 29);
        plan.sizes(plan.scale).map(|bytes| bytes / MIB)
    };
    assert_eq!(sizes(11), [448, 1_152, 448]);
    assert_eq!([sizes(32), sizes(512)], [[1_024, 3_840, 1_024]; 2]);
    let machine = MachineMemory { bytes: 32 << 30, is_cgroup: false };
    let shared = MemoryPlan::new(&Sources::default().load().unwrap(), Some(machine)).unwrap();
    assert_eq!(shared.sizes(shared.scale).map(|bytes| bytes / MIB), sizes(11));
}

#[test]
fn the_budget_of_jobs_follows_the_limit_and_fits_beside_a_load_of_records() {
    let budgets =
        [512, 1_024, 4_096, 32 << 10, 512 << 10].map(|limit| plan(limit, "").0.jobs_bytes());
    assert_eq!(budgets.map(|bytes| bytes / MIB), [64, 160, 1_024, 8_192, 8_192]);
    for limit_mib in (1_024..9_000).step_by(211) {
        let (plan, _) = plan(limit_mib, "");
        assert!(plan.load_bytes(plan.scale) + plan.jobs_bytes() <= limit_mib * MIB, "{plan}");
    }
}

#[test]
fn chosen_values_are_printed_and_valid_as_settings() {
    let printed = plan(1_024, "").1.to_toml(false);
    for line in ["budget_bytes = \"128MiB\"", "\nbytes = \"128MiB\"", "connections_max = 2500"] {
        assert!(printed.contains(line), "{printed}");
    }
    for limit_mib in [300, 1_024, 2_000] {
        let (first, settings) = plan(limit_mib, "");
        let [produce, cache, answers] = first.sizes(first.scale);
        let pinned = format!(
            "PRODUCE__BUDGET_BYTES={produce} CACHE__BYTES={cache} KAFKA__ANSWER_BYTES={answers} \
             KAFKA__CONNECTIONS_MAX={}",
            settings.config.kafka.connections_max
        );
        let (second, again) = plan(limit_mib, &pinned);
        assert_eq!((second.problem(), again.config), (None, settings.config));
    }
}

#[test]
fn a_setting_wins_and_the_other_bounds_make_room() {
    let (tight, settings) = plan(2_048, "CACHE__BYTES=800Mi KAFKA__CONNECTIONS_MAX=70000");
    assert_eq!(settings.config.cache.bytes, ByteSize(800 * MIB));
    assert_eq!(settings.config.kafka.connections_max, 70_000);
    assert!(tight.scale < plan(2_048, "").0.scale);
    assert_eq!((tight.problem(), tight.warning()), (None, None));
    let (stated, _) = plan(64_000, "NODE__MEMORY_LIMIT=1Gi");
    assert!(stated.to_string().contains("1GiB (node.memory_limit)"), "{stated}");
}

#[test]
fn settings_that_cannot_fit_are_named() {
    let (plan_of_large, _) = plan(1_024, "CACHE__BYTES=1Gi KAFKA__ANSWER_BYTES=64Mi");
    let problem = plan_of_large.problem().unwrap();
    assert!(
        problem.starts_with("cache.bytes = 1GiB cannot fit the memory limit of 1GiB (the cgroup)")
    );
    // These fit a load of records, but not every bound at once.
    for (limit_mib, settings) in [(1_024, "CACHE__BYTES=256Mi"), (256, "")] {
        let (plan, _) = plan(limit_mib, settings);
        assert!(plan.problem().is_none() && plan.warning().is_some(), "{plan}");
    }
    assert_eq!(plan(1_024, "NODE__ROLES=controller CACHE__BYTES=1Ti").0.problem(), None);
}
