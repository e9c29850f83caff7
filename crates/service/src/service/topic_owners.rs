//! Makes the caller the owner of the work that its change of a topic's configs orders.
//!
//! Every creation of a topic and every change of its configs passes here, whatever the front end.
//!
//! | The request | Owner afterwards |
//! | --- | --- |
//! | turns the work on, or changes one of its configs | the caller, also without the right that the work needs |
//! | sets one of its configs to the present value | the caller, if the caller has that right |
//! | turns the work off | none |
//!
//! AlterConfigs has to repeat all configs of a topic. Its repeated values therefore replace only an owner that cannot work.

use std::collections::BTreeMap;

use ottla_control_api::topic_configs::{
    OwnerAuthorization, TOPIC_OWNERS_FROM, TableStart, TopicWork, TopicWorkOwner,
};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{MirrorConfigs, TypedCalls as _, queries};
use ottla_format::command::WorkOwner;
use ottla_format::limits::TOPIC_CONFIG_VALUE_BYTES_MAX;
use ottla_model::{ResourceType, TopicName};

use super::documents::repeat_call;
use super::work_authority::has_topic_right;
use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::configs::topic::{TopicChange, has_level};
use crate::configs::values::ConfigChanges;

impl Service {
    /// Adds the owners to the checked configs of a new topic.
    pub(super) async fn own_new_topic(
        &self,
        caller: &Caller,
        name: &TopicName,
        configs: &mut BTreeMap<String, String>,
    ) -> Result<(), ServiceError> {
        for work in TopicWork::ALL {
            if !work.is_on(configs) {
                continue;
            }
            let access = self.access(caller).of_stored();
            let has_right = access.permits(work.needed_right(), ResourceType::Topic, name.as_str());
            let Some(owner) = self.stored_owner(caller, work, has_right).await? else { continue };
            configs.insert(work.owner_config().to_owned(), owner);
            if work == TopicWork::Table && !configs.contains_key(MirrorConfigs::LINK) {
                configs.insert(TableStart::CONFIG.to_owned(), TableStart::default().encode());
            }
        }
        Ok(())
    }

    /// Adds the changes of the owners to a checked change of a topic's configs.
    pub(super) async fn own_topic_change(
        &self,
        caller: &Caller,
        topic: &TopicInfo,
        change: &mut TopicChange,
    ) -> Result<(), ServiceError> {
        if let Some(name) = change.changes.keys().find(|name| TopicWork::is_hidden_config(name)) {
            let message = format!("only the cluster changes {name}");
            return Err(ServiceError::new(Kind::InvalidConfig, message));
        }
        let after = change.applied_to(topic);
        for work in TopicWork::ALL {
            if !change.changes.keys().any(|name| work.has_config(name)) {
                continue;
            }
            let hidden = self.owner_changes(caller, work, topic, &after).await?;
            // The decision rests on these values. Without the check, two concurrent requests could leave work without an owner.
            let present = topic.configs.keys().filter(|name| work.has_config(name));
            let decisive = present.map(String::as_str);
            for name in decisive.chain([work.main_config(), work.owner_config()]) {
                change.expected.insert(name.to_owned(), topic.configs.get(name).cloned());
            }
            change.changes.extend(hidden);
        }
        Ok(())
    }

    /// Removes the repeated values from an AlterConfigs, for each kind of work that can run as it is.
    pub(super) fn keep_working_owners(&self, topic: &TopicInfo, changes: &mut ConfigChanges) {
        for work in TopicWork::ALL {
            if self.work_authority().owner_of(work, topic, "").is_ok() {
                changes.retain(|name, value| {
                    !work.has_config(name) || topic.configs.get(name) != value.as_ref()
                });
            }
        }
    }

    /// The owners of the work of all topics.
    pub(super) fn owners_of_topics(&self, caller: &Caller) -> Vec<WorkOwner> {
        let topics = self.resolver(caller).stored_topics();
        let owners = topics.iter().flat_map(|topic| {
            TopicWork::ALL.into_iter().filter_map(|work| work.owner(&topic.configs).ok().flatten())
        });
        owners.map(|owner| owner.user).collect()
    }

    async fn owner_changes(
        &self,
        caller: &Caller,
        work: TopicWork,
        topic: &TopicInfo,
        after: &BTreeMap<String, String>,
    ) -> Result<ConfigChanges, ServiceError> {
        if !work.is_on(after) {
            let own = topic.configs.keys().filter(|name| work.has_config(name));
            let hidden = own.filter(|name| TopicWork::is_hidden_config(name));
            return Ok(hidden.map(|name| (name.clone(), None)).collect());
        }
        let mut names = topic.configs.keys().chain(after.keys());
        let is_changed =
            names.any(|name| work.has_config(name) && topic.configs.get(name) != after.get(name));
        let has_right = has_topic_right(self.access(caller), work.needed_right(), topic);
        let mut changes = ConfigChanges::new();
        if (is_changed || has_right)
            && let Some(owner) = self.stored_owner(caller, work, has_right).await?
        {
            changes.insert(work.owner_config().to_owned(), Some(owner));
            let begins_table = work == TopicWork::Table && !work.is_on(&topic.configs);
            if begins_table && !after.contains_key(MirrorConfigs::LINK) {
                let start = self.table_start(topic).await?;
                changes.insert(TableStart::CONFIG.to_owned(), Some(start.encode()));
            }
        }
        Ok(changes)
    }

    /// The caller as the value of an owner's config; `None` below the feature level of owners. A table would then run
    /// unchecked, so the caller needs the right at once.
    async fn stored_owner(
        &self,
        caller: &Caller,
        work: TopicWork,
        has_right: bool,
    ) -> Result<Option<String>, ServiceError> {
        if !has_level(&self.context, TOPIC_OWNERS_FROM).await? {
            let message =
                "a table has the records of its topic, so its configs need READ on the topic";
            let is_denied = work == TopicWork::Table && !has_right;
            return if is_denied {
                Err(ServiceError::fixed(Kind::TopicDenied, message))
            } else {
                Ok(None)
            };
        }
        let mut user = self.work_owner(caller);
        if caller.login.is_none() {
            // The owner of a link, which copies the configs of its source.
            let tables = self.security.store.snapshot();
            let name = caller.principal.at_home();
            user.is_stored_user =
                tables.is_some_and(|tables| tables.credentials_of(name.name()).next().is_some());
        }
        let authorization =
            self.security.authorizer.as_ref().map(|authorizer| OwnerAuthorization {
                is_super_user: authorizer.is_super_user(&caller.principal.at_home()),
                allows_without_acls: authorizer.options().allow_everyone_if_no_acl_found,
            });
        let text = TopicWorkOwner { user, authorization }.encode();
        if text.len() > TOPIC_CONFIG_VALUE_BYTES_MAX {
            let message = format!(
                "{} makes the caller an owner, and its token names too many groups to store: use another login",
                work.main_config()
            );
            return Err(ServiceError::new(Kind::InvalidConfig, message));
        }
        Ok(Some(text))
    }

    async fn table_start(&self, topic: &TopicInfo) -> Result<TableStart, ServiceError> {
        let ask = || self.context.control.ask(queries::topic_cleanup(topic.id));
        let mut start = TableStart::default();
        for partition in repeat_call(&self.context.random, ask).await? {
            let log_start = partition.bounds.log_start;
            let clean_until = partition.clean_until.unwrap_or(log_start);
            start.deleted = start.deleted.saturating_add(log_start.0.unsigned_abs());
            start.compacted = start.compacted.saturating_add(clean_until.0.abs_diff(log_start.0));
        }
        Ok(start)
    }
}
