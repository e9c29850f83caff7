//! The namespace that a client's options name, and whether it applies.
//!
//! Scripts can export `OTTLA_NAMESPACE` for another purpose, such as the namespace of Kubernetes. The variable is
//! therefore *optional*: a cluster that never had namespaces ignores it. On any other cluster, and when the cluster does not
//! say, it counts like the flag, so that a mistyped name never reaches `default`.

use std::sync::{Arc, OnceLock};

use kafka_protocol::messages::DescribeClusterRequest;
use ottla_model::{NamespaceName, printable};
use ottla_wire::codec::{HAS_NAMESPACES, WANTS_NAMESPACES};

use crate::address::ListenerSet;
use crate::context::ClientContext;
use crate::credentials::{ClientOptions, ClientProperty};
use crate::failure::Failure;
use crate::kafka::KafkaClient;

/// The namespace that requests act within.
#[derive(Debug, Default)]
pub struct NamespaceChoice {
    /// The text of an optional namespace.
    optional: Option<String>,
    /// Empty until an optional namespace is decided.
    decided: OnceLock<Option<NamespaceName>>,
}

impl NamespaceChoice {
    pub(crate) fn of(options: &ClientOptions) -> Result<Self, Failure> {
        let Some(text) = options.get(ClientProperty::Namespace) else { return Ok(Self::default()) };
        let name = NamespaceName::new(text);
        let is_optional = options.switch(ClientProperty::IsNamespaceOptional)? == Some(true);
        if is_optional && !name.as_ref().is_ok_and(NamespaceName::is_default) {
            return Ok(Self { optional: Some(text.to_owned()), decided: OnceLock::new() });
        }
        let name = name.map_err(|error| Failure::of_usage(&error.to_string()))?;
        Ok(Self { optional: None, decided: Some(name).into() })
    }

    /// The namespace. `None`: that of the user or the listener, or an optional one that is not decided yet.
    pub fn name(&self) -> Option<&NamespaceName> {
        self.decided.get()?.as_ref()
    }

    /// The origin of an optional namespace, for the error that it does not exist. Empty for any other.
    pub fn origin_hint(&self) -> &'static str {
        match self.optional {
            Some(_) => {
                "; the name is from OTTLA_NAMESPACE, or from a profile that was made with it"
            }
            None => "",
        }
    }

    /// Whether [`Self::decide`] is due. A command calls it before its first request about topics, groups or users.
    pub fn is_undecided(&self) -> bool {
        self.optional.is_some() && self.decided.get().is_none()
    }

    /// Decides whether an optional namespace applies. `has_namespaces` is `None` if the cluster has not said it.
    ///
    /// # Errors
    /// When it applies, and is no valid name.
    pub fn decide(&self, has_namespaces: Option<bool>, note: fn(&str)) -> Result<(), Failure> {
        let Some(text) = self.optional.as_deref() else { return Ok(()) };
        let variable = printable(&format!("OTTLA_NAMESPACE={text}"));
        if has_namespaces == Some(false) {
            if self.decided.set(None).is_ok() {
                note(&format!("warning: {variable} is ignored: the cluster has no namespaces"));
            }
            return Ok(());
        }
        let name = NamespaceName::new(text)
            .map_err(|error| Failure::of_usage(&format!("{variable}: {error}")))?;
        self.decided.get_or_init(|| Some(name));
        Ok(())
    }
}

/// Decides the optional namespace of a context, if it has one, by asking these listeners.
///
/// # Errors
/// As [`NamespaceChoice::decide`].
pub async fn decide_namespace(
    context: &Arc<ClientContext>,
    listeners: &ListenerSet,
) -> Result<(), Failure> {
    let choice = &context.security.namespace;
    if !choice.is_undecided() {
        return Ok(());
    }
    let has_namespaces = match Box::pin(ask_broker(context, listeners)).await {
        None => Box::pin(ask_admin_listener(context, listeners)).await,
        known => known,
    };
    choice.decide(has_namespaces, context.note)
}

/// `None` from a broker of release 0.4.0, which has namespaces but not this question.
async fn ask_broker(context: &Arc<ClientContext>, listeners: &ListenerSet) -> Option<bool> {
    let mut broker: KafkaClient = listeners.broker(context).await.ok()?;
    let question = [WANTS_NAMESPACES.with(1)].into();
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(question);
    let response = broker.call(0, &request).await.ok()?;
    match HAS_NAMESPACES.get(&response.unknown_tagged_fields) {
        0 => Some(false),
        1 => Some(true),
        _ => broker.ignores_namespaces().await.then_some(false),
    }
}

async fn ask_admin_listener(context: &Arc<ClientContext>, listeners: &ListenerSet) -> Option<bool> {
    let node = listeners.admin(context).await.ok()?;
    let namespaces = node.namespaces().await.ok()?;
    Some(namespaces.iter().any(|row| row.name != NamespaceName::default().as_str()))
}
