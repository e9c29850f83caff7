//! The rights on subjects.
//!
//! A subject is the topic resource `@subject:NAME`, a name that no topic can have. So Kafka's tools manage these ACLs.
//! The subjects `T-key` and `T-value` also follow the ACLs of the topic `T`, and a DENY on either resource wins. The
//! rights to read and to register also follow from any alias of `T`, unless the subject's own resource denies them. The
//! settings of a context need a right on the cluster, which is the caller's namespace.

use ottla_authorizer::{AccessDecision, AuditEntry};
use ottla_model::{AclOperation, ResourceType};
use ottla_service::Access;

use super::RegistryCall;
use crate::error::{RegistryErrorKind, RegistryResult};
use crate::subject::SubjectName;

pub(super) fn resource_of(subject: &SubjectName) -> String {
    format!("@subject:{subject}")
}

/// The refusing resource when only the subject's own name counts.
pub(super) fn refusing_resource_of_name(
    access: Access<'_>,
    operation: AclOperation,
    subject: &SubjectName,
) -> Option<String> {
    let resource = resource_of(subject);
    let own = access.decision(operation, ResourceType::Topic, &resource)?;
    let Some(topic) = subject.topic() else {
        return (!own.is_allowed()).then_some(resource);
    };
    match (own, access.decision(operation, ResourceType::Topic, topic)?) {
        (AccessDecision::DeniedByAcl, _) => Some(resource),
        (_, AccessDecision::DeniedByAcl) => Some(topic.to_owned()),
        (AccessDecision::SuperUser | AccessDecision::AllowedByAcl, _) => None,
        (_, AccessDecision::AllowedByAcl) => None,
        (AccessDecision::AllowedWithoutAcls, of_topic) => {
            (!of_topic.is_allowed()).then(|| topic.to_owned())
        }
        _ => Some(resource),
    }
}

impl RegistryCall<'_> {
    /// The resource whose ACLs refuse an operation, if any do. Nothing is audited.
    fn refusing_resource(&self, operation: AclOperation, subject: &SubjectName) -> Option<String> {
        if self.is_granted || self.service().security().authorizer.is_none() {
            return None;
        }
        let access = self.service().access(self.caller);
        let refusing = refusing_resource_of_name(access, operation, subject)?;
        (!self.is_allowed_by_alias(operation, subject)).then_some(refusing)
    }

    /// Whether the caller has a right under another name of the subject's topic. DELETE on an alias does not reach its
    /// topic, so it reaches no schemas either.
    fn is_allowed_by_alias(&self, operation: AclOperation, subject: &SubjectName) -> bool {
        let is_shared_right = matches!(operation, AclOperation::Describe | AclOperation::Write);
        let Some(topic) = subject.topic().filter(|_| is_shared_right) else { return false };
        let names = self.service().names_of_topic(self.caller, topic);
        let Some(names) = names.filter(|names| names.own.as_str() == topic) else { return false };
        let access = self.service().access(self.caller);
        let own = access.decision(operation, ResourceType::Topic, &resource_of(subject));
        let mut others = names.aliases.iter().map(|alias| subject.with_topic(alias.as_str()));
        own != Some(AccessDecision::DeniedByAcl)
            && others.any(|other| refusing_resource_of_name(access, operation, &other).is_none())
    }

    /// Whether the caller may read a subject. A denial is not audited.
    pub fn may_read(&self, subject: &SubjectName) -> bool {
        self.refusing_resource(AclOperation::Describe, subject).is_none()
    }

    pub(super) fn require(
        &self,
        operation: AclOperation,
        subject: &SubjectName,
    ) -> RegistryResult<()> {
        let Some(resource) = self.refusing_resource(operation, subject) else { return Ok(()) };
        // Audits the denial. The ACLs may have changed meanwhile, and the refusal stands.
        let _ =
            self.service().access(self.caller).require(operation, ResourceType::Topic, &resource);
        let principal = self.caller.principal.local();
        Err(RegistryErrorKind::Denied.saying(format!(
            "{principal} lacks {operation} on the subject '{subject}': grant it with `ottla acl create --subject`"
        )))
    }

    pub(super) fn require_on_cluster(&self, operation: AclOperation) -> RegistryResult<()> {
        if self.is_granted || self.service().access(self.caller).namespace(operation).is_ok() {
            return Ok(());
        }
        let text = format!("{} lacks {operation} on the cluster", self.caller.principal.local());
        Err(RegistryErrorKind::Denied.saying(text))
    }

    /// Every user reads the settings of a context, since they apply to its subjects.
    pub(super) fn require_to_read_settings(&self, subject: &SubjectName) -> RegistryResult<()> {
        match subject.is_context() {
            true => Ok(()),
            false => self.require(AclOperation::Describe, subject),
        }
    }

    pub(super) fn require_to_change_settings(&self, subject: &SubjectName) -> RegistryResult<()> {
        match subject.is_context() {
            true => self.require_on_cluster(AclOperation::AlterConfigs),
            false => self.require(AclOperation::AlterConfigs, subject),
        }
    }

    pub(super) fn audit(&self, action: &'static str, subject: &SubjectName) -> AuditEntry {
        self.service().access(self.caller).audit(action, ResourceType::Topic, &resource_of(subject))
    }
}
