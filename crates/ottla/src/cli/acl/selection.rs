//! The flags that describe ACLs, in the words of `kafka-acls.sh` and rpk.

use std::collections::BTreeSet;

use clap::Args;
use ottla_authorizer::{PatternFilter, supported_operations};
use ottla_client::acls::principal;
use ottla_client::failure::Failure;
use ottla_client::registry::qualified_subject;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};
use ottla_operations::rule_flaws::{SUBJECT_RESOURCE_PREFIX, acl_flaw};

/// The resources of a command.
#[derive(Debug, Default, Args)]
pub struct AclResourceArgs {
    /// Topic; '*' stands for all.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    topic: Vec<String>,
    /// Subject of the schema registry, which is the topic resource @subject:NAME; '*' stands for all.
    #[arg(long, value_name = "NAME", value_parser = subject_resource, alias = "registry-subject")]
    subject: Vec<String>,
    /// Group; '*' stands for all.
    #[arg(long, value_name = "ID")]
    group: Vec<String>,
    /// The cluster itself.
    #[arg(long)]
    cluster: bool,
    /// Transactional id; '*' stands for all.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// Delegation token; '*' stands for all.
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// Principal whose delegation tokens are meant, as in User:alice.
    #[arg(long, value_name = "PRINCIPAL")]
    user_principal: Vec<String>,
}

/// The name of a subject's resource. That of all subjects is the bare prefix.
fn subject_resource(subject: &str) -> Result<String, &'static str> {
    match qualified_subject(subject, "").as_str() {
        "" => Err("a subject's name is not empty"),
        AclBinding::WILDCARD => Ok(SUBJECT_RESOURCE_PREFIX.to_owned()),
        name => Ok(format!("{SUBJECT_RESOURCE_PREFIX}{name}")),
    }
}

impl AclResourceArgs {
    /// Each with its kind.
    pub fn all(&self) -> Vec<(ResourceType, &str)> {
        let named = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Topic, &self.subject),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::DelegationToken, &self.delegation_token),
            (ResourceType::User, &self.user_principal),
        ];
        let named =
            named.into_iter().flat_map(|(kind, all)| all.iter().map(move |one| (kind, &**one)));
        named
            .chain(self.cluster.then_some((ResourceType::Cluster, AclResource::CLUSTER_NAME)))
            .collect()
    }
}

/// The operations of a command.
#[derive(Debug, Default, Args)]
pub struct AclOperationArgs {
    /// Operation, such as read, write, describe or all; repeatable.
    #[arg(long, value_name = "NAME", value_delimiter = ',', alias = "operations")]
    operation: Vec<String>,
    /// A producer's operations: write, describe and create on topics; write and describe on transactional ids and subjects.
    #[arg(long)]
    producer: bool,
    /// A consumer's operations: read and describe on topics; read on groups; describe on subjects.
    #[arg(long)]
    consumer: bool,
    /// With --producer, also idempotent-write on the cluster. Only clients before Kafka 2.8 need it.
    #[arg(long, requires = "producer")]
    idempotent: bool,
}

impl AclOperationArgs {
    fn named(&self) -> Result<Vec<AclOperation>, Failure> {
        let parse = |name: &String| {
            AclOperation::of_name(name.trim()).ok_or_else(|| {
                let all = names(AclOperation::ALL);
                Failure::of_usage(&format!("unknown operation {name}; expected {all}"))
            })
        };
        self.operation.iter().map(parse).collect()
    }

    /// The operations of `--producer` and `--consumer` on a kind of resource. Source: Kafka's `AclCommand`.
    fn of_roles(&self, kind: ResourceType, name: &str) -> Vec<AclOperation> {
        use AclOperation::{Create, Describe, IdempotentWrite, Read, Write};
        let (producer, consumer): (&[_], &[_]) = match kind {
            ResourceType::Topic if name.starts_with(SUBJECT_RESOURCE_PREFIX) => {
                (&[Write, Describe], &[Describe])
            }
            ResourceType::Topic => (&[Write, Describe, Create], &[Read, Describe]),
            ResourceType::Group => (&[], &[Read]),
            ResourceType::TransactionalId => (&[Write, Describe], &[]),
            ResourceType::Cluster if self.idempotent => (&[IdempotentWrite], &[]),
            _ => (&[], &[]),
        };
        let producer = producer.iter().filter(|_| self.producer);
        producer.chain(consumer.iter().filter(|_| self.consumer)).copied().collect()
    }

    fn is_empty(&self) -> bool {
        self.operation.is_empty() && !self.producer && !self.consumer
    }

    /// The resources, with the cluster if `--idempotent` implies it.
    pub fn with_implied<'a>(&self, resources: &'a AclResourceArgs) -> Vec<(ResourceType, &'a str)> {
        let mut all = resources.all();
        if self.idempotent && !resources.cluster {
            all.push((ResourceType::Cluster, AclResource::CLUSTER_NAME));
        }
        all
    }

    /// Each resource with each of its operations.
    ///
    /// # Errors
    /// When a resource lacks an operation, or a role lacks a resource.
    pub fn on<'a>(
        &self,
        resources: &'a AclResourceArgs,
    ) -> Result<BTreeSet<(ResourceType, &'a str, AclOperation)>, Failure> {
        let missing = match () {
            () if resources.all().is_empty() => {
                "name a resource, such as --topic, --group or --cluster"
            }
            () if self.is_empty() => "pass --operation, --producer or --consumer",
            () if (self.producer || self.consumer)
                && resources.topic.is_empty()
                && resources.subject.is_empty() =>
            {
                "--producer and --consumer need --topic"
            }
            () if self.consumer && resources.group.is_empty() && !resources.topic.is_empty() => {
                "--consumer needs --group"
            }
            () => "",
        };
        if !missing.is_empty() {
            return Err(Failure::of_usage(missing));
        }
        let (named, mut all) = (self.named()?, BTreeSet::new());
        for (kind, name) in self.with_implied(resources) {
            let operations = [named.clone(), self.of_roles(kind, name)].concat();
            let supported = supported_operations(kind);
            let is_supported =
                |one: &AclOperation| *one == AclOperation::All || supported.contains(one);
            if operations.is_empty() || !operations.iter().all(is_supported) {
                return Err(Failure::of_usage(&format!(
                    "the operations do not suit {kind} {name}, which has {}",
                    names(supported)
                )));
            }
            all.extend(operations.into_iter().map(|operation| (kind, name, operation)));
        }
        Ok(all)
    }
}

fn names(operations: &[AclOperation]) -> String {
    operations.iter().map(|one| one.name()).collect::<Vec<_>>().join(", ")
}

/// The same for a client's principal, which is always a user.
pub fn user_principal(text: &str) -> Result<Principal, Failure> {
    let other = || Failure::of_usage(&format!("{text} is no client's principal; write User:NAME"));
    Some(principal(text)?).filter(|one| one.kind() == "User").ok_or_else(other)
}

/// ACLs to create, or a filter of existing ones.
#[derive(Debug, Default, Args)]
pub struct AclSelection {
    /// Principal that is allowed, as in User:alice, alice or Group:staff; 'User:*' stands for all.
    #[arg(long, value_name = "PRINCIPAL")]
    allow_principal: Vec<String>,
    /// Principal that is denied, whatever other ACLs allow.
    #[arg(long, value_name = "PRINCIPAL")]
    deny_principal: Vec<String>,
    /// IP address or CIDR block from which it is allowed. The default is all.
    #[arg(long, value_name = "IP", value_delimiter = ',')]
    allow_host: Vec<String>,
    /// IP address or CIDR block from which it is denied. The default is all.
    #[arg(long, value_name = "IP", value_delimiter = ',')]
    deny_host: Vec<String>,
    #[command(flatten)]
    operations: AclOperationArgs,
    #[command(flatten)]
    resources: AclResourceArgs,
    /// Meaning of the names. Filters also take any, and match for all patterns that cover a name.
    /// The default is literal, and any in a list.
    #[arg(long, value_name = "TYPE", ignore_case = true, alias = "pattern-type")]
    #[arg(value_parser = ["literal", "prefixed", "any", "match"])]
    resource_pattern_type: Option<String>,
}

impl AclSelection {
    /// The resources, among them an implied cluster.
    pub fn resources(&self) -> Vec<(ResourceType, &str)> {
        self.operations.with_implied(&self.resources)
    }

    /// The pattern type for a kind of resource, if the command has one. The cluster's name is always literal.
    pub fn pattern(&self, kind: Option<ResourceType>) -> Option<PatternFilter> {
        let name = self.resource_pattern_type.as_deref()?;
        Some(match PatternType::of_name(name) {
            Some(_) if kind == Some(ResourceType::Cluster) => {
                PatternFilter::Exact(PatternType::Literal)
            }
            Some(pattern) => PatternFilter::Exact(pattern),
            None if name.eq_ignore_ascii_case("any") => PatternFilter::Any,
            None => PatternFilter::Match,
        })
    }

    /// The same for one resource. All subjects are a prefix.
    pub fn pattern_of(&self, kind: ResourceType, name: &str) -> Option<PatternFilter> {
        let is_all_subjects = kind == ResourceType::Topic && name == SUBJECT_RESOURCE_PREFIX;
        if is_all_subjects {
            Some(PatternFilter::Exact(PatternType::Prefixed))
        } else {
            self.pattern(Some(kind))
        }
    }

    fn sides(&self) -> [(AclPermission, &[String], &[String]); 2] {
        [
            (AclPermission::Allow, &self.allow_principal, &self.allow_host),
            (AclPermission::Deny, &self.deny_principal, &self.deny_host),
        ]
    }

    /// Whether no flag narrows the filter.
    pub fn is_empty(&self) -> bool {
        let is_open = self.sides().iter().all(|(_, who, hosts)| who.is_empty() && hosts.is_empty());
        is_open && self.operations.is_empty() && self.resources().is_empty()
    }

    /// The test of an ACL's principal, host and operation. A flag that is absent matches all.
    pub fn filter(&self) -> Result<impl Fn(&AclBinding) -> bool, Failure> {
        let (named, mut sides) = (self.operations.named()?, Vec::new());
        for (permission, who, hosts) in self.sides() {
            if !who.is_empty() || !hosts.is_empty() {
                let who: Result<Vec<_>, _> = who.iter().map(|text| principal(text)).collect();
                sides.push((permission, who?, hosts));
            }
        }
        Ok(move |acl: &AclBinding| {
            let is_side = |(permission, who, hosts): &(_, Vec<Principal>, &[String])| {
                acl.permission == *permission
                    && (who.is_empty() || who.contains(&acl.principal))
                    && (hosts.is_empty() || hosts.iter().any(|host| **host == *acl.host))
            };
            let is_operation = self.operations.is_empty()
                || named.contains(&acl.operation)
                || self
                    .operations
                    .of_roles(acl.resource.kind, &acl.resource.name)
                    .contains(&acl.operation);
            is_operation && (sides.is_empty() || sides.iter().any(is_side))
        })
    }

    /// The ACLs to create.
    ///
    /// # Errors
    /// For flags that give none, or one that can never match.
    pub fn bindings(&self) -> Result<BTreeSet<AclBinding>, Failure> {
        let (accesses, mut acls) = (self.operations.on(&self.resources)?, BTreeSet::new());
        let is_role = self.operations.producer || self.operations.consumer;
        if is_role && !self.deny_principal.is_empty() {
            return Err(Failure::of_usage(
                "--producer and --consumer only allow; deny by --operation",
            ));
        }
        for (permission, who, hosts) in self.sides() {
            if who.is_empty() && !hosts.is_empty() {
                return Err(Failure::of_usage(
                    "--allow-host needs --allow-principal, and --deny-host --deny-principal",
                ));
            }
            let all_hosts = [AclBinding::WILDCARD.to_owned()];
            let hosts = if hosts.is_empty() { &all_hosts } else { hosts };
            for (text, host) in
                who.iter().flat_map(|text| hosts.iter().map(move |host| (text, host)))
            {
                for &(kind, name, operation) in &accesses {
                    let resource = self.resource(kind, name)?;
                    let principal = principal(text)?;
                    let host = host.as_str().into();
                    let acl = AclBinding { resource, principal, host, operation, permission };
                    if let Some(flaw) = acl_flaw(&acl) {
                        return Err(Failure::of_usage(&format!(
                            "{text} on {kind} {name} from {} would never match: {flaw}",
                            acl.host
                        )));
                    }
                    acls.insert(acl);
                }
            }
        }
        let nobody =
            || Failure::of_usage("pass --allow-principal or --deny-principal; --user is the login");
        Some(acls).filter(|acls| !acls.is_empty()).ok_or_else(nobody)
    }

    fn resource(&self, kind: ResourceType, name: &str) -> Result<AclResource, Failure> {
        let pattern = match self.pattern_of(kind, name) {
            None => PatternType::Literal,
            Some(PatternFilter::Exact(pattern)) => pattern,
            Some(_) => return Err(Failure::of_usage("a new ACL is literal or prefixed")),
        };
        Ok(AclResource { kind, pattern, name: name.into() })
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    fn selection(flags: &str) -> AclSelection {
        let command = AclSelection::augment_args(Command::new("acl").no_binary_name(true));
        AclSelection::from_arg_matches(&command.get_matches_from(flags.split(' '))).unwrap()
    }

    fn shown(acl: &AclBinding) -> String {
        format!("{} {} {}", acl.resource.pattern, acl.resource.name, acl.operation)
    }

    #[test]
    fn roles_have_the_operations_of_kafkas_script() {
        let flags = "--allow-principal CN=a,O=b --producer --idempotent --consumer --topic t --group g \
                     --transactional-id x --resource-pattern-type PREFIXED";
        let acls = selection(flags).bindings().unwrap();
        assert!(
            acls.iter().all(|acl| acl.principal.as_str() == "User:CN=a,O=b" && &*acl.host == "*")
        );
        assert_eq!(
            acls.iter().map(shown).collect::<Vec<_>>().join(", "),
            "PREFIXED t READ, PREFIXED t WRITE, PREFIXED t CREATE, PREFIXED t DESCRIBE, PREFIXED g READ, \
             LITERAL kafka-cluster IDEMPOTENT_WRITE, PREFIXED x WRITE, PREFIXED x DESCRIBE"
        );
    }

    #[test]
    fn a_subject_is_a_topic_resource_and_all_subjects_are_a_prefix() {
        let flags = "--allow-principal a --consumer --subject * --subject :.test:shop/order.proto";
        assert_eq!(
            selection(flags).bindings().unwrap().iter().map(shown).collect::<Vec<_>>(),
            ["LITERAL @subject::.test:shop/order.proto DESCRIBE", "PREFIXED @subject: DESCRIBE"]
        );
    }

    #[test]
    fn an_acl_that_would_not_do_what_it_says_is_refused() {
        for (flags, reason) in [
            ("--topic t --operation read", "pass --allow-principal"),
            ("--allow-principal a --topic t", "pass --operation"),
            ("--allow-principal a --topic t --consumer", "needs --group"),
            ("--allow-principal a --topic t --group g --producer", "do not suit GROUP"),
            ("--allow-principal a --group g --operation write", "do not suit GROUP"),
            ("--deny-principal user:a --topic t --operation read", "write User:NAME"),
            ("--deny-principal a --topic t* --operation read", "never match"),
            (
                "--deny-principal a --group * --operation read --pattern-type prefixed",
                "never match",
            ),
            ("--deny-principal a --deny-host web --topic t --operation read", "never match"),
            ("--allow-principal a --deny-host ::1 --topic t --operation read", "--deny-principal"),
        ] {
            let error = selection(flags).bindings().unwrap_err().to_string();
            assert!(error.contains(reason), "{flags}: {error}");
        }
    }

    #[test]
    fn a_filter_of_one_permission_spares_the_other() {
        let flags = "--allow-principal a --deny-principal a --topic t --operation read,alter";
        let acls = selection(flags).bindings().unwrap();
        let count = |flags| {
            let selection = selection(flags);
            let filter = selection.filter().unwrap();
            acls.iter().filter(|acl| filter(acl)).count()
        };
        let filters = [
            "--topic t",
            "--allow-principal User:a",
            "--deny-host * --consumer",
            "--allow-principal b",
        ];
        assert_eq!(filters.map(count), [4, 2, 1, 0]);
    }
}
