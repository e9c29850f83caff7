//! The order of a definition's stages, by their positions in it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_model::printable;

use super::{PipelineDefinition, StageDefinition, split_dependency};
use crate::error::{PipelineError, PipelineResult};

/// The stages of a definition without unknown names and cycles.
#[derive(Clone, Debug)]
pub(crate) struct StageGraph {
    pub stages: Vec<GraphStage>,
}

/// The edges of one stage.
#[derive(Clone, Debug, Default)]
pub(crate) struct GraphStage {
    /// The stages that complete before it.
    pub predecessors: BTreeSet<usize>,
    /// The outputs that its tasks have, by stage.
    pub inputs: BTreeMap<usize, BTreeSet<usize>>,
    /// Its outputs that the tasks of other stages have.
    pub needed_outputs: BTreeSet<usize>,
}

impl StageGraph {
    pub fn of(definition: &PipelineDefinition) -> PipelineResult<Self> {
        let declared = &definition.stages;
        let mut stages = vec![GraphStage::default(); declared.len()];
        for (position, stage) in declared.iter().enumerate() {
            for (index, name) in stage.after.iter().enumerate() {
                let path = format!("stages[{position}].after[{index}]");
                stages[position].predecessors.insert(find_stage(declared, &path, name)?);
            }
            for (index, text) in stage.dependencies.iter().enumerate() {
                let path = format!("stages[{position}].dependencies[{index}]");
                let (name, output) = split_dependency(text);
                let giver = find_stage(declared, &path, name)?;
                let outputs = find_outputs(&declared[giver], &path, output)?;
                stages[giver].needed_outputs.extend(&outputs);
                stages[position].inputs.entry(giver).or_default().extend(outputs);
                stages[position].predecessors.insert(giver);
            }
        }
        let graph = Self { stages };
        let Some(cycle) = graph.cycle() else { return Ok(graph) };
        let names: Vec<&str> = cycle.iter().map(|position| &*declared[*position].name).collect();
        Err(PipelineError::invalid(format!(
            "stages[{}]: a cycle, in which each stage waits for the next: {}",
            cycle[0],
            names.join(" -> ")
        )))
    }

    /// These stages, and all that wait for one of them.
    pub fn with_successors(&self, mut found: BTreeSet<usize>) -> BTreeSet<usize> {
        loop {
            let follows = |position: &usize| {
                !found.contains(position)
                    && !self.stages[*position].predecessors.is_disjoint(&found)
            };
            let Some(next) = (0..self.stages.len()).find(follows) else { return found };
            found.insert(next);
        }
    }

    /// A cycle, whose first stage is also its last.
    fn cycle(&self) -> Option<Vec<usize>> {
        let mut left: BTreeSet<usize> = (0..self.stages.len()).collect();
        let waits_for = |position: usize, left: &BTreeSet<usize>| {
            self.stages[position].predecessors.intersection(left).next().copied()
        };
        while let Some(free) =
            left.iter().copied().find(|position| waits_for(*position, &left).is_none())
        {
            left.remove(&free);
        }
        // Each remaining stage waits for another, so this walk returns to one that it has passed.
        let mut path = vec![*left.first()?];
        loop {
            let next = waits_for(*path.last()?, &left)?;
            let passed = path.iter().position(|position| *position == next);
            path.push(next);
            if let Some(start) = passed {
                return Some(path.split_off(start));
            }
        }
    }
}

fn find_stage(stages: &[StageDefinition], path: &str, name: &str) -> PipelineResult<usize> {
    stages.iter().position(|stage| stage.name == name).ok_or_else(|| {
        let known: Vec<&str> = stages.iter().map(|stage| &*stage.name).collect();
        PipelineError::invalid(format!(
            "{path}: unknown stage \"{:.60}\"; the stages are {}",
            printable(name),
            known.join(", ")
        ))
    })
}

/// The output of this name, or all.
fn find_outputs(
    stage: &StageDefinition,
    path: &str,
    name: Option<&str>,
) -> PipelineResult<Vec<usize>> {
    let known: Vec<&str> = stage.outputs.iter().map(|output| &*output.name).collect();
    if known.is_empty() {
        let message =
            format!("{path}: stage {} has no outputs: declare one, or use `after`", stage.name);
        return Err(PipelineError::invalid(message));
    }
    let Some(name) = name else { return Ok((0..known.len()).collect()) };
    let found = known.iter().position(|output| *output == name);
    found.map(|index| vec![index]).ok_or_else(|| {
        PipelineError::invalid(format!(
            "{path}: unknown output \"{:.60}\"; stage {} has {}",
            printable(name),
            stage.name,
            known.join(", ")
        ))
    })
}
