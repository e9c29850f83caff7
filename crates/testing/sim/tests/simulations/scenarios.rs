//! One short scenario and one planted defect for each rule against mistakes: see [`ottla_sim::nodes::scenarios`].

use ottla_sim::nodes::scenarios::{Subject, assert_rules_hold};

#[test]
fn no_copy_of_a_volume_or_bucket_loses_a_record() {
    assert_rules_hold(Subject::Copies);
}

#[test]
fn no_restore_loses_a_record_or_ends_a_living_cluster() {
    assert_rules_hold(Subject::Restores);
}

#[test]
fn a_half_broken_node_stops_no_partition() {
    assert_rules_hold(Subject::HalfBroken);
}

#[test]
fn wrong_names_ids_and_clocks_do_no_harm() {
    assert_rules_hold(Subject::Identities);
}

#[test]
fn clients_see_consistent_leaders_stable_replicas_and_their_records() {
    assert_rules_hold(Subject::ClientView);
}

#[test]
fn users_and_rights_count_at_every_broker_and_outlast_failures() {
    assert_rules_hold(Subject::Rights);
}

#[test]
fn clients_behind_load_balancers_do_not_notice_which_brokers_serve_them() {
    assert_rules_hold(Subject::Balanced);
}

#[test]
fn inline_records_keep_their_order_and_reach_the_bucket() {
    assert_rules_hold(Subject::Inline);
}

#[test]
fn staged_records_outlast_any_zone_and_a_restore() {
    assert_rules_hold(Subject::Journals);
}

#[test]
#[ignore = "make wide"]
fn three_journals_take_500_megabytes_a_second() {
    assert_rules_hold(Subject::JournalRate);
}

#[test]
fn a_blocked_producer_sees_the_same_spare_ids_at_every_broker() {
    assert_rules_hold(Subject::SpareIds);
}

#[test]
fn transactions_are_whole_or_absent_with_their_offsets_and_none_hangs() {
    assert_rules_hold(Subject::Transactions);
}

#[test]
fn merges_reach_every_readable_object() {
    assert_rules_hold(Subject::Merges);
}

#[test]
fn the_series_and_findings_of_a_cluster_come_from_one_controller() {
    assert_rules_hold(Subject::Observer);
}

#[test]
fn a_share_group_finishes_each_record_once() {
    assert_rules_hold(Subject::Share);
}

#[test]
fn a_failed_follower_delays_no_producer_and_a_dead_broker_is_replaced_early() {
    assert_rules_hold(Subject::Outages);
}

#[test]
fn no_request_acts_after_its_client_has_given_it_up() {
    assert_rules_hold(Subject::LateRequests);
}

#[test]
fn nodes_start_on_a_full_store_and_stop_on_a_slow_one_without_a_loss() {
    assert_rules_hold(Subject::Stores);
}

#[test]
fn time_catches_up_after_a_stop_and_ignores_one_wrong_clock() {
    assert_rules_hold(Subject::Clocks);
}

#[test]
fn a_stored_job_moves_after_a_hang_and_a_kill_and_its_old_workers_are_fenced() {
    assert_rules_hold(Subject::Jobs);
}

#[test]
fn no_schema_id_is_given_twice_or_lost() {
    assert_rules_hold(Subject::Schemas);
}

#[test]
fn a_mirror_has_the_records_of_its_source_and_loses_no_later_write() {
    assert_rules_hold(Subject::Links);
}

#[test]
fn a_table_has_one_row_for_each_committed_record() {
    assert_rules_hold(Subject::Tables);
}

#[test]
fn a_deleted_namespace_leaves_nothing() {
    assert_rules_hold(Subject::Namespaces);
}

#[test]
fn a_topic_grows_with_its_load_and_keeps_its_cooldown_through_kills() {
    assert_rules_hold(Subject::Growth);
}

#[test]
fn each_change_has_one_event_in_order_through_kills() {
    assert_rules_hold(Subject::Events);
}

#[test]
fn old_records_change_their_storage_class_once_through_kills() {
    assert_rules_hold(Subject::Classes);
}

#[test]
fn a_source_has_exactly_the_records_up_to_its_position() {
    assert_rules_hold(Subject::Appends);
}

#[test]
fn a_step_engine_writes_each_result_once() {
    assert_rules_hold(Subject::StepEngines);
}

#[test]
fn the_relay_stores_each_committed_row_once() {
    assert_rules_hold(Subject::Outbox);
}

#[test]
fn one_result_of_each_stage_counts_and_no_task_is_early() {
    assert_rules_hold(Subject::Pipelines);
}

#[test]
fn simultaneous_edits_of_a_list_keep_each_word() {
    assert_rules_hold(Subject::ListEdits);
}

#[test]
fn a_broker_that_is_cut_off_changes_no_topic_by_its_old_view() {
    assert_rules_hold(Subject::StaleChanges);
}

#[test]
fn a_slow_broker_serves_its_clients_and_a_refusing_one_lets_them_move() {
    assert_rules_hold(Subject::SlowBrokers);
}

#[test]
fn writes_resume_whenever_a_majority_of_the_controllers_is_connected() {
    assert_rules_hold(Subject::BrokenLinks);
}

#[test]
fn brokers_of_a_zone_exchange_only_the_records_that_they_serve() {
    assert_rules_hold(Subject::ZoneCache);
}
