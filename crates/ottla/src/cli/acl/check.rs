//! `ottla acl check`: the brokers' authorizer, run on the cluster's ACLs.

use std::net::{IpAddr, Ipv4Addr};

use clap::Args;
use ottla_authorizer::{AccessDecision, AccessQuery, AclIndex, AuthorizerOptions, PatternFilter};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::output::{OutputFormat, print, print_error, print_json, printable};
use ottla_client::acls::describe_acls;
use ottla_client::address::broker_configs;
use ottla_client::cluster::{ClusterClient, broker_addresses};
use ottla_client::failure::{Failure, FailureKind};
use ottla_control_api::names::NameScope;
use ottla_model::{AclBinding, AclOperation, Principal, ResourceType};
use ottla_operations::rule_flaws::SUBJECT_RESOURCE_PREFIX;
use serde::Serialize;

use super::selection::{AclOperationArgs, AclResourceArgs, user_principal};
use super::{AclRow, acl_table};

/// The access that `ottla acl check` asks about.
#[derive(Debug, Args)]
pub struct CheckAclArgs {
    /// Principal, as in User:alice or alice.
    #[arg(long, value_name = "PRINCIPAL")]
    principal: String,
    /// Group that the principal's token names (oauth.groups_claim); repeatable.
    #[arg(long, value_name = "NAME")]
    member_of: Vec<String>,
    /// IP address of the client. Without it, only the ACLs for all hosts apply.
    #[arg(long, value_name = "IP")]
    host: Option<String>,
    #[command(flatten)]
    operations: AclOperationArgs,
    #[command(flatten)]
    resources: AclResourceArgs,
    #[command(flatten)]
    node: NodeArgs,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DecisionRow {
    principal: String,
    host: Option<IpAddr>,
    operation: &'static str,
    resource_type: &'static str,
    resource_name: String,
    allowed: bool,
    reason: &'static str,
    message: String,
    denying: Vec<AclRow>,
    /// Among them those that a denial overrules.
    allowing: Vec<AclRow>,
    /// Those that would apply to a client on another host.
    other_hosts: Vec<AclRow>,
}

/// Explains each decision. Fails if one is a denial.
pub async fn check(args: &CheckAclArgs) -> Result<(), Failure> {
    let (principal, accesses) =
        (user_principal(&args.principal)?, args.operations.on(&args.resources)?);
    if accesses.iter().any(|(.., operation)| *operation == AclOperation::All) {
        return Err(Failure::of_usage("no request has the operation ALL; name each operation"));
    }
    let host = args.host.as_deref().map(str::parse::<IpAddr>).transpose();
    let host = host.map_err(|_| Failure::of_usage("--host takes an IP address"))?;
    let acls = matching_acls(args).await?;
    // The authorizer takes stored names, in which a reserved name would stand for a namespace.
    let scope = NameScope::ROOT.allowing_reserved(true);
    let index: AclIndex = acls.iter().map(|acl| scope.stored_acl(acl)).collect();
    let stored_principal = scope.stored_principal(&principal);
    let options = authorizer_options(&args.node).await?;
    let group = |name: &String| Principal::group(name.strip_prefix("Group:").unwrap_or(name));
    let groups: &[Principal] = &args.member_of.iter().map(group).collect::<Vec<_>>();
    let rows = accesses.into_iter().map(|(kind, name, operation)| {
        // No client has the unspecified address.
        let from = host.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let stored_name = scope.guarded(name);
        let query = AccessQuery {
            principal: &stored_principal,
            groups,
            host: from,
            operation,
            kind,
            name: &stored_name,
        };
        let own = index.explain(&options, query);
        let topic = topic_of_subject(kind, name);
        let of_topic = topic.map(|name| index.explain(&options, AccessQuery { name, ..query }));
        let found = of_topic
            .filter(|of_topic| topic_decides(own.decision, of_topic.decision))
            .unwrap_or(own);
        let rows = |acls: &[AclBinding]| {
            acls.iter()
                .filter_map(|acl| scope.shown_acl(acl))
                .map(|acl| AclRow::from(&acl))
                .collect()
        };
        DecisionRow {
            principal: principal.to_string(),
            host,
            operation: operation.name(),
            resource_type: kind.name(),
            resource_name: name.to_owned(),
            allowed: found.decision.is_allowed(),
            reason: found.decision.name(),
            message: found.decision.to_string(),
            denying: rows(&found.denying),
            allowing: rows(&found.allowing),
            other_hosts: rows(&found.other_hosts),
        }
    });
    let rows: Vec<DecisionRow> = rows.collect();
    match args.node.output {
        OutputFormat::Json => print_json("AclDecision", &rows)?,
        OutputFormat::Table => print(&rows.iter().map(explanation).collect::<String>())?,
    }
    match rows.iter().all(|row| row.allowed) {
        true => Ok(()),
        false => Err(Failure::new(printable(&format!("{principal} is denied")))
            .with_kind(FailureKind::Denied)),
    }
}

/// The ACLs that cover one of the resources.
async fn matching_acls(args: &CheckAclArgs) -> Result<Vec<AclBinding>, Failure> {
    let mut client = ClusterClient::open(args.node.address.broker().await?).await?;
    let mut acls = Vec::new();
    for (kind, name) in args.operations.with_implied(&args.resources) {
        for name in [name].into_iter().chain(topic_of_subject(kind, name)) {
            acls.extend(
                describe_acls(&mut client, Some((kind, name)), PatternFilter::Match).await?,
            );
        }
    }
    acls.sort();
    acls.dedup();
    Ok(acls)
}

/// The topic `T` of the subjects `T-key` and `T-value`, whose ACLs apply to them too.
fn topic_of_subject(kind: ResourceType, resource: &str) -> Option<&str> {
    let subject =
        resource.strip_prefix(SUBJECT_RESOURCE_PREFIX).filter(|_| kind == ResourceType::Topic)?;
    let topic = subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"))?;
    (!topic.is_empty() && !topic.starts_with('@') && !topic.starts_with(":.")).then_some(topic)
}

/// Whether the registry follows the decision about a subject's topic. A DENY on either resource wins.
fn topic_decides(own: AccessDecision, of_topic: AccessDecision) -> bool {
    match own {
        AccessDecision::DeniedByAcl | AccessDecision::SuperUser => false,
        AccessDecision::AllowedWithoutAcls => true,
        AccessDecision::AllowedByAcl => of_topic == AccessDecision::DeniedByAcl,
        _ => matches!(of_topic, AccessDecision::DeniedByAcl | AccessDecision::AllowedByAcl),
    }
}

/// The super users and the default of a broker. They are among its configs, which need a right of their own.
async fn authorizer_options(node: &NodeArgs) -> Result<AuthorizerOptions, Failure> {
    let mut client = node.address.broker().await?;
    let names = [AuthorizerOptions::SUPER_USERS_CONFIG, AuthorizerOptions::ALLOW_EVERYONE_CONFIG];
    let mut brokers: Vec<_> = broker_addresses(&client.brokers().await?).into_iter().collect();
    brokers.sort_by_key(|(_, address)| address != client.address());
    // A broker describes only itself, and the given address may not be the advertised one.
    let mut configs = Err(Failure::new("no broker serves clients"));
    for (id, _) in brokers {
        if configs.as_ref().is_err_and(|failure| !failure.is_denied()) {
            configs = broker_configs(&mut client, id, &names).await;
        }
    }
    let configs = match configs {
        Err(failure) if failure.is_denied() => {
            print_error(
                "warning: without DESCRIBE_CONFIGS on the cluster, the answer ignores super users \
                 and security.allow_everyone_if_no_acl_found",
            );
            Default::default()
        }
        configs => configs?,
    };
    Ok(AuthorizerOptions::from_broker_configs(|name| configs.get(name).map(String::as_str)))
}

fn explanation(row: &DecisionRow) -> String {
    let DecisionRow { principal, operation, resource_type, resource_name, message, .. } = row;
    let verdict = if row.allowed { "allowed" } else { "denied" };
    let line = format!(
        "{verdict}: {principal}, {operation} on {resource_type} {resource_name}: {message}"
    );
    let mut text = format!("{}\n", printable(&line));
    let matching: Vec<&AclRow> = row.denying.iter().chain(&row.allowing).collect();
    let elsewhere: Vec<&AclRow> = row.other_hosts.iter().collect();
    for (heading, acls) in [("", matching), ("  For other hosts (--host):\n", elsewhere)] {
        if !acls.is_empty() {
            text.push_str(heading);
            text.extend(acl_table(acls).lines().map(|line| format!("  {line}\n")));
        }
    }
    text
}
