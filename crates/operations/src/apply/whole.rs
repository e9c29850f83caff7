//! The plan of all files: namespaces, the lists at the top, the lists inside each namespace, aliases and the lists of features.
//!
//! Aliases are deleted first and created last, because a topic with an alias cannot be deleted, and an alias needs its
//! topic. No broker can validate the contents of a namespace that does not exist yet. They are planned again once it does.
//! A kind that needs topics and aliases, as a pipeline does, is deleted before all those and created after them.
//! Events are turned on first and off last, so that the plan's changes have theirs.

use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::events::switch_events;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::namespaces::NamespaceRow;
use ottla_client::registry::RegistryClient;
use ottla_client::topics::TopicPlacement;
use ottla_control_api::topic_configs;
use ottla_model::{NamespaceName, TopicName, printable};
use serde::Serialize;

use super::aliases::{AliasChanges, AliasStep};
use super::events::{needs_switch, switch_line};
use super::manifest::Declared;
use super::namespaces::{NamespacePlanStep, is_operators};
use super::plan::{ApplyPlan, PlanLine, PlanStep};
use super::present::Present;
use super::resource::{ResourceChange, ResourcePhase, ResourcePlan, ResourceSurvey};
use super::{CheckedPlan, carry_out, checked_plan};

/// The files of `ottla apply`, and the ports that they need besides a broker's.
#[derive(Clone, Copy)]
pub struct ApplyInput<'a> {
    /// The declared state.
    pub declared: &'a Declared,
    /// Whether the plan deletes what is not declared.
    pub prunes: bool,
    /// Set if [`Declared::needs_any_registry`].
    pub registry: Option<&'a RegistryClient>,
    /// Set if [`Declared::needs_admin`].
    pub admin: Option<&'a NodeClient>,
}

/// A line of a plan, with its place.
#[derive(Debug, Serialize)]
pub struct ScopedPlanLine {
    /// The change.
    #[serde(flatten)]
    pub line: PlanLine,
    /// The entry of `namespaces` whose lists it comes from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// The changes that lead from the cluster to all declared files, in the order in which they run.
pub struct WholePlan<'a> {
    input: ApplyInput<'a>,
    stages: Vec<PlanStage<'a>>,
}

/// A part of a plan. `None` stands for the namespace of the command.
enum PlanStage<'a> {
    Events { turns_on: bool },
    Namespace(NamespacePlanStep),
    Alias(Option<&'a NamespaceName>, AliasStep),
    Resource(Option<&'a NamespaceName>, Box<dyn ResourceChange>),
    Lists(Option<&'a NamespaceName>, CheckedPlan),
    NewLists { name: &'a NamespaceName, contents: &'a Declared, preview: Vec<PlanLine> },
}

/// The stages of a plan by their turn, and the reasons why the declaration cannot be applied.
#[derive(Default)]
struct StageDraft<'a> {
    first: Vec<PlanStage<'a>>,
    lists: Vec<PlanStage<'a>>,
    last: Vec<PlanStage<'a>>,
    errors: Vec<String>,
}

impl<'a> WholePlan<'a> {
    /// Plans the way to the declared state.
    pub async fn new(client: &mut ClusterClient, input: ApplyInput<'a>) -> Result<Self, Failure> {
        if input.declared.namespaces.is_some()
            && client.context().security.namespace.name().is_some()
        {
            return Err(Failure::of_usage(
                "the files declare namespaces, which are not inside one; unset --namespace",
            ));
        }
        if input.declared.events.is_some() && client.context().security.namespace.name().is_some() {
            return Err(Failure::of_usage(
                "the files declare events, whose switch is for all namespaces; unset --namespace",
            ));
        }
        let mut draft = StageDraft::default();
        Box::pin(draft.add_lists(client, input, None, input.declared)).await?;
        if let Some((admin, wanted)) = input.admin.zip(input.declared.namespaces.as_ref()) {
            let present = admin.namespaces().await?;
            for (name, namespace) in wanted {
                let row = present.iter().find(|row| row.name == name.as_str());
                match namespace.step(name, row, input.prunes) {
                    Ok(step) => draft.first.extend(step.map(PlanStage::Namespace)),
                    Err(reason) => {
                        draft.errors.push(reason);
                        continue;
                    }
                }
                let contents = &namespace.contents;
                if row.is_none() {
                    draft.add_new_lists(name, contents, input.prunes);
                } else if contents.has_lists() {
                    let mut inside = client.within(name).await?;
                    let added = Box::pin(draft.add_lists(&mut inside, input, Some(name), contents));
                    added.await.map_err(|failure| in_namespace(name, &failure))?;
                }
            }
            let is_declared =
                |row: &NamespaceRow| wanted.keys().any(|name| name.as_str() == row.name);
            for row in present.iter().filter(|row| input.prunes && !is_declared(row)) {
                draft.add_deletion(admin, row).await?;
            }
        }
        if let Some(turns_on) = input.declared.events
            && Box::pin(needs_switch(client, turns_on)).await?
        {
            match turns_on {
                true => draft.first.insert(0, PlanStage::Events { turns_on }),
                false => draft.last.push(PlanStage::Events { turns_on }),
            }
        }
        Box::pin(draft.check_across_namespaces(client, input)).await?;
        let StageDraft { first, lists, last, mut errors } = draft;
        if !errors.is_empty() {
            errors.push("nothing was changed".to_owned());
            return Err(Failure::of_lines(&errors));
        }
        Ok(Self { input, stages: first.into_iter().chain(lists).chain(last).collect() })
    }

    /// Its changes, for people.
    pub fn lines(&self) -> Vec<ScopedPlanLine> {
        self.stages.iter().flat_map(PlanStage::lines).collect()
    }

    /// Makes the changes, in order.
    pub async fn carry_out(&self, client: &mut ClusterClient) -> Result<(), Failure> {
        let mut done = 0;
        for stage in &self.stages {
            let changes = stage.lines().len();
            if changes == 0 {
                continue;
            }
            Box::pin(self.run(client, stage)).await.map_err(|failure| match done {
                0 => failure,
                _ if failure.kind() == FailureKind::Partial => {
                    failure.with_advice(&format!("the {done} before this part are applied too"))
                }
                _ => failure
                    .with_advice(&format!(
                        "the {done} before this part of the plan are applied; rerun the command"
                    ))
                    .with_kind(FailureKind::Partial),
            })?;
            done += changes;
        }
        Ok(())
    }

    async fn run(&self, client: &mut ClusterClient, stage: &PlanStage<'_>) -> Result<(), Failure> {
        let admin = || self.input.admin.expect("this stage needs an admin listener");
        match stage {
            PlanStage::Events { turns_on } => switch_events(client, *turns_on).await,
            PlanStage::Namespace(step) => step.run(admin()).await,
            PlanStage::Alias(None, step) => step.run(admin()).await,
            PlanStage::Alias(Some(name), step) => step.run(&admin().within(name)).await,
            PlanStage::Resource(None, step) => step.run(admin()).await,
            PlanStage::Resource(Some(name), step) => step
                .run(&admin().within(name))
                .await
                .map_err(|failure| in_namespace(name, &failure)),
            PlanStage::Lists(None, plan) => carry_out(client, plan).await,
            PlanStage::Lists(Some(name), plan) => {
                let done = carry_out(&mut client.within(name).await?, plan).await;
                done.map_err(|failure| in_namespace(name, &failure))
            }
            PlanStage::NewLists { name, contents, .. } => {
                let mut inside = client.within(name).await?;
                let done = async {
                    let plan = self.input.plan_lists(&mut inside, Some(name), contents).await?;
                    carry_out(&mut inside, &plan).await
                };
                Box::pin(done).await.map_err(|failure| in_namespace(name, &failure))
            }
        }
    }
}

impl ApplyInput<'_> {
    async fn plan_lists(
        &self,
        client: &mut ClusterClient,
        namespace: Option<&NamespaceName>,
        declared: &Declared,
    ) -> Result<CheckedPlan, Failure> {
        let registry = self.registry.filter(|_| declared.needs_registry(self.prunes));
        let registry = registry.map(|registry| match namespace {
            Some(name) => registry.within(name),
            None => registry.clone(),
        });
        Box::pin(checked_plan(client, registry.as_ref(), self.admin, declared, self.prunes)).await
    }
}

impl<'a> StageDraft<'a> {
    /// Checks the changes of namespaces and the new shared topics.
    async fn check_across_namespaces(
        &mut self,
        client: &ClusterClient,
        input: ApplyInput<'a>,
    ) -> Result<(), Failure> {
        let needs_operator = self.first.iter().chain(&self.last).any(|stage| match stage {
            PlanStage::Namespace(_) => true,
            PlanStage::Alias(_, step) => step.shares_a_topic(),
            _ => false,
        });
        let Some(admin) = input.admin.filter(|_| needs_operator) else { return Ok(()) };
        // Inside a namespace, the list does not show who asks.
        let is_inside = client.context().security.namespace.name().is_some();
        if !is_inside && !is_operators(&admin.namespaces().await?) {
            let reason = "only an operator of the cluster changes namespaces and their limits, or \
                          shares a topic; remove `namespaces` and aliases with `from`";
            self.errors.push(reason.to_owned());
            return Ok(());
        }
        for stage in &self.last {
            let PlanStage::Alias(_, step) = stage else { continue };
            let missing = step.missing_shared_topic(client, input.declared, input.prunes).await;
            self.errors.extend(missing);
        }
        Ok(())
    }

    /// Adds the lists of an existing namespace. `client` is within it.
    async fn add_lists(
        &mut self,
        client: &mut ClusterClient,
        input: ApplyInput<'a>,
        namespace: Option<&'a NamespaceName>,
        declared: &'a Declared,
    ) -> Result<(), Failure> {
        let plan = input.plan_lists(client, namespace, declared).await?;
        self.lists.push(PlanStage::Lists(namespace, plan));
        let Some(admin) = input.admin else { return Ok(()) };
        let admin = namespace.map_or_else(|| admin.clone(), |name| admin.within(name));
        if declared.aliases.is_some() {
            self.plan_aliases(client, &admin, namespace, declared, input.prunes).await?;
        }
        let prunes = input.prunes;
        let resources = declared.planned_resources(prunes);
        for resource in resources.filter(|resource| resource.phase() == ResourcePhase::AroundTopics)
        {
            let survey =
                ResourceSurvey { client, admin: &admin, declared, prunes, may_lack_topics: true };
            let plan = resource.plan(survey).await?;
            plan.notes.iter().for_each(|note| client.note(&printable(&format!("note: {note}"))));
            self.add_resource(namespace, declared, plan);
        }
        Ok(())
    }

    async fn plan_aliases(
        &mut self,
        client: &mut ClusterClient,
        admin: &NodeClient,
        namespace: Option<&'a NamespaceName>,
        declared: &Declared,
        prunes: bool,
    ) -> Result<(), Failure> {
        let of_command = client.context().security.namespace.name().cloned().unwrap_or_default();
        let own = namespace.unwrap_or(&of_command);
        let mut changes = AliasChanges::new(declared, own, admin.aliases().await?, prunes);
        for step in &changes.additions {
            let AliasStep::Create(alias) = step else { continue };
            if alias.from.is_none() && !declared.creates_topic(&alias.topic) {
                let missing = TopicPlacement::read(client, &alias.topic).await.err();
                changes
                    .errors
                    .extend(missing.map(|reason| format!("alias {}: {reason}", alias.name)));
            }
        }
        self.add_aliases(namespace, changes);
        Ok(())
    }

    /// Adds the lists of a namespace that the plan creates, with the checks that need no broker.
    fn add_new_lists(&mut self, name: &'a NamespaceName, contents: &'a Declared, prunes: bool) {
        let empty = Present { acls: Some(Default::default()), ..Present::default() };
        let mut plan = ApplyPlan::new(contents, &empty, &Default::default(), false);
        for topic in contents.topics.iter().flat_map(|topics| topics.values()) {
            let configs = topic.configs.iter();
            let configs = configs.map(|(config, value)| (config.as_str(), Some(value.as_str())));
            let invalid = TopicName::new(&topic.name).err();
            let invalid = invalid.map(|error| error.to_string());
            let refused = invalid.or(topic_configs::check(configs).err());
            plan.errors.extend(refused.map(|reason| format!("topic {}: {reason}", topic.name)));
        }
        self.errors.extend(plan.errors.iter().map(|reason| format!("namespace {name}: {reason}")));
        let subjects = contents.schemas.iter().flat_map(|schemas| schemas.entries.keys());
        let schemas = subjects.map(|key| PlanLine {
            action: "create",
            kind: "schema",
            name: key.subject.clone(),
            detail: String::new(),
        });
        let preview = plan.steps.iter().flat_map(PlanStep::lines).chain(schemas).collect();
        self.lists.push(PlanStage::NewLists { name, contents, preview });
        let mut changes = AliasChanges::new(contents, name, Vec::new(), prunes);
        for step in &changes.additions {
            if let AliasStep::Create(alias) = step
                && alias.from.is_none()
                && !contents.creates_topic(&alias.topic)
            {
                changes.errors.push(format!("alias {} needs topic {}", alias.name, alias.topic));
            }
        }
        self.add_aliases(Some(name), changes);
        for resource in contents.planned_resources(prunes) {
            self.add_resource(Some(name), contents, resource.plan_in_new_namespace(contents));
        }
    }

    /// Adds the changes of a feature after the aliases of their namespace. An alias of a topic that an entry creates begins
    /// after that entry, and ends before it.
    fn add_resource(
        &mut self,
        namespace: Option<&'a NamespaceName>,
        declared: &Declared,
        plan: ResourcePlan,
    ) {
        let stage = |step| PlanStage::Resource(namespace, step);
        let is_alias =
            |stage: &PlanStage<'_>| matches!(stage, PlanStage::Alias(of, _) if *of == namespace);
        let at = self.first.iter().rposition(is_alias).map_or(0, |last| last + 1);
        self.first.splice(at..at, plan.deletions.into_iter().map(stage));
        for step in plan.additions {
            let needs_step = |stage: &mut PlanStage<'_>| match stage {
                PlanStage::Alias(of, AliasStep::Create(alias)) if *of == namespace => {
                    alias.from.is_none()
                        && !declared.has_topic(&alias.topic)
                        && step.creates_topic(&alias.topic)
                }
                _ => false,
            };
            let aliases: Vec<PlanStage<'a>> = self.last.extract_if(.., needs_step).collect();
            self.last.push(stage(step));
            self.last.extend(aliases);
        }
        self.add_errors(namespace, &plan.errors);
    }

    fn add_aliases(&mut self, namespace: Option<&'a NamespaceName>, changes: AliasChanges) {
        let stage = |step| PlanStage::Alias(namespace, step);
        self.first.extend(changes.deletions.into_iter().map(stage));
        self.last.extend(changes.additions.into_iter().map(stage));
        self.add_errors(namespace, &changes.errors);
    }

    fn add_errors(&mut self, namespace: Option<&NamespaceName>, reasons: &[String]) {
        let place = namespace.map(|name| format!("namespace {name}: ")).unwrap_or_default();
        self.errors.extend(reasons.iter().map(|reason| format!("{place}{reason}")));
    }

    async fn add_deletion(
        &mut self,
        admin: &NodeClient,
        row: &NamespaceRow,
    ) -> Result<(), Failure> {
        let name = NamespaceName::new(&row.name).map_err(Failure::new)?;
        if !name.is_default() {
            let contents = admin.namespace(&name).await?.in_words();
            let step = NamespacePlanStep::Delete { namespace: row.clone(), contents };
            self.last.push(PlanStage::Namespace(step));
        }
        Ok(())
    }
}

impl PlanStage<'_> {
    fn lines(&self) -> Vec<ScopedPlanLine> {
        let scoped = |namespace: Option<&NamespaceName>, lines: Vec<PlanLine>| {
            let namespace = namespace.map(ToString::to_string);
            let with_place = |line| ScopedPlanLine { line, namespace: namespace.clone() };
            lines.into_iter().map(with_place).collect()
        };
        match self {
            Self::Events { turns_on } => scoped(None, vec![switch_line(*turns_on)]),
            Self::Namespace(step) => scoped(None, step.lines()),
            Self::Alias(namespace, step) => scoped(*namespace, vec![step.line()]),
            Self::Resource(namespace, step) => scoped(*namespace, step.lines()),
            Self::Lists(namespace, plan) => scoped(*namespace, plan.lines()),
            Self::NewLists { name, preview, .. } => scoped(Some(name), preview.clone()),
        }
    }
}

fn in_namespace(name: &NamespaceName, failure: &Failure) -> Failure {
    let text = failure.to_string();
    let lines = text.lines().map(|line| printable(&format!("namespace {name}: {line}")));
    Failure::new(lines.collect::<Vec<_>>().join("\n")).with_kind(failure.kind())
}
