//! The faults and planted defects between a node's broker and its control plane.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_control_api::ControlPlane;
use ottla_env::{Random, delay};
use ottla_test_kit::{CallFaults, FaultyControlPlane};

use super::Server;
use crate::nodes::defects::DefectiveControlPlane;
use crate::nodes::lagging_views::LaggingControlPlane;
use crate::nodes::lock;
use crate::nodes::scenarios::{BrokenRule, RuleDefect, with_planner};
use crate::nodes::staging::{StagingTerms, WithStager};

/// The interval at which calls that were held back arrive.
const HELD_CALLS_ARRIVE: Duration = Duration::from_secs(3);

type ControlWrapper = Box<dyn FnOnce(Arc<dyn ControlPlane>) -> Arc<dyn ControlPlane> + Send>;

impl Server {
    /// The wrapper for the next start of the node.
    pub(super) fn control_wrapper(&self) -> ControlWrapper {
        let defect = self.shared.defect;
        let rule_defect = self.shared.rule_defect;
        let random = Random::seeded(self.random.u64());
        let calls = self.calls.clone();
        let lag = (!self.place.is_controller).then_some(self.place.view_lag);
        let terms = StagingTerms {
            stages_all: self.place.stages_all,
            assumes_receipts: rule_defect == Some(RuleDefect::ReceiptsAssumed),
        };
        let wrap = move |mut control: Arc<dyn ControlPlane>| {
            if let Some(lag) = lag {
                control =
                    Arc::new(LaggingControlPlane { inner: control, lag, random: random.clone() });
            }
            if let Some(defect) = rule_defect {
                control = BrokenRule::wrap(control, defect);
            }
            let control = behind_bad_network(with_planner(control), random.clone(), calls);
            match defect {
                Some(defect) => DefectiveControlPlane::wrap(control, defect, random),
                None => control,
            }
        };
        Box::new(move |control| WithStager::wrap(control, terms, wrap))
    }
}

/// Loses, doubles and delays the calls to a control plane.
fn behind_bad_network(
    control: Arc<dyn ControlPlane>,
    random: Random,
    faults: Arc<Mutex<CallFaults>>,
) -> Arc<dyn ControlPlane> {
    let control = FaultyControlPlane::new(control, random, *lock(&faults));
    let network = control.clone();
    tokio::spawn(async move {
        loop {
            delay(HELD_CALLS_ARRIVE).await;
            network.set_faults(*lock(&faults));
            network.release().await;
        }
    });
    control
}
