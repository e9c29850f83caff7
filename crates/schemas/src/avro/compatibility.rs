//! The compatibility of two whole schemas.
//!
//! The check visits each reachable pair of types once, and then spreads the failures to the pairs
//! that depend on them. A cycle without a failure resolves. Nothing recurses, and named types that
//! are used many times cost no exponential work.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::finding::{AvroPlace, finding};
use super::limits::PAIR_STEPS;
use super::resolution::{AvroPair, AvroRequirement, AvroResolution};
use crate::limits::INCOMPATIBILITIES_MAX;
use crate::{BudgetExceeded, Incompatibility, WorkBudget};

/// The reasons why the reader's type of `root` cannot read the writer's, the outermost first.
pub fn incompatibilities(
    resolution: AvroResolution<'_>,
    root: AvroPair,
    budget: &mut WorkBudget,
) -> Result<Vec<Incompatibility>, BudgetExceeded> {
    let requirements = reachable_requirements(resolution, root, budget)?;
    let failed = failed_pairs(&requirements);
    let mut findings = Vec::new();
    let mut seen = BTreeSet::from([root]);
    let mut pending = VecDeque::from([(root, AvroPlace::default())]);
    while let Some((pair, place)) = pending.pop_front() {
        for requirement in requirements.get(&pair).into_iter().flatten() {
            if !requirement.alternatives.iter().all(|alternative| failed.contains(alternative)) {
                continue;
            }
            budget.spend(PAIR_STEPS)?;
            let place = place.after(requirement.rule);
            findings.extend(finding(resolution, pair, requirement.rule, &place));
            if findings.len() >= INCOMPATIBILITIES_MAX {
                return Ok(findings);
            }
            for alternative in requirement.alternatives.iter().filter(|next| seen.insert(**next)) {
                pending.push_back((*alternative, place.clone()));
            }
        }
    }
    debug_assert_eq!(findings.is_empty(), !failed.contains(&root), "a failure has a reason");
    Ok(findings)
}

type AvroRequirements<'a> = BTreeMap<AvroPair, Vec<AvroRequirement<'a>>>;

fn reachable_requirements<'a>(
    resolution: AvroResolution<'a>,
    root: AvroPair,
    budget: &mut WorkBudget,
) -> Result<AvroRequirements<'a>, BudgetExceeded> {
    let mut reachable = AvroRequirements::new();
    let mut pending = vec![root];
    while let Some(pair) = pending.pop() {
        if reachable.contains_key(&pair) {
            continue;
        }
        budget.spend(PAIR_STEPS)?;
        let requirements = resolution.requirements(pair, budget)?;
        pending.extend(requirements.iter().flat_map(|requirement| &requirement.alternatives));
        reachable.insert(pair, requirements);
    }
    Ok(reachable)
}

/// A requirement, with the number of its alternatives that have not failed.
struct OpenRequirement {
    owner: AvroPair,
    alternatives_left: usize,
}

fn failed_pairs(requirements: &AvroRequirements<'_>) -> BTreeSet<AvroPair> {
    let mut open = Vec::new();
    // The positions in `open` of the requirements that have a pair as an alternative.
    let mut dependents: BTreeMap<AvroPair, Vec<usize>> = BTreeMap::new();
    let mut failing = Vec::new();
    for (owner, owned) in requirements {
        for AvroRequirement { alternatives, .. } in owned {
            for alternative in alternatives {
                dependents.entry(*alternative).or_default().push(open.len());
            }
            open.push(OpenRequirement { owner: *owner, alternatives_left: alternatives.len() });
            failing.extend(alternatives.is_empty().then_some(*owner));
        }
    }
    let mut failed = BTreeSet::new();
    while let Some(pair) = failing.pop() {
        failed.insert(pair);
        for position in dependents.remove(&pair).unwrap_or_default() {
            let requirement = &mut open[position];
            requirement.alternatives_left -= 1;
            failing.extend((requirement.alternatives_left == 0).then_some(requirement.owner));
        }
    }
    failed
}
