//! A store that refuses one object, or all of them.

use ottla_object_io::faults::{FaultRates, ReadFault};

use super::*;

#[tokio::test(start_paused = true)]
async fn a_refusal_counts_against_an_object_only_while_the_store_serves_others() {
    let mut setting = Setting::new();
    for _ in 0..4 {
        setting.write(&[0], 3, 100, ExtentFlags::NONE).await;
    }
    setting.store.put(keys::MARKER, Bytes::from("9").into()).await.unwrap();
    let faults = setting.add_faults();
    let key = keys::object(CLUSTER, &setting.plan.inputs[2].name);
    for (fault, is_final) in [(ReadFault::Denied, true), (ReadFault::Refused, false)] {
        faults.set_unreadable(Some((key.clone(), fault)));
        let error = setting.merge().await.unwrap_err();
        let MergeError::Input { number, is_refused, .. } = error else { panic!("{error}") };
        assert_eq!((number, is_refused), (ObjectId(2), is_final));
        let verified = setting.merger().verify(&setting.plan).await;
        assert!(matches!(verified, Err(MergeError::Read(_))), "a repair must not discard it");
    }
    faults.set_rates(FaultRates { denied: 1.0, ..FaultRates::default() });
    assert!(matches!(setting.merge().await, Err(MergeError::Read(_))));
}
