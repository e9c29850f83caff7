//! The doubts of a broker about the store, and its answers to others.

use std::future::pending;
use std::net::Ipv4Addr;

use ottla_env::{Random, VitalTasks, delay, net};
use ottla_model::{Az, BrokerId, ClusterId, HostPort};
use ottla_object_io::faults::{FaultStore, ReadFault, WriteFault};
use ottla_object_io::{ReadCause, Store as _, keys, memory};
use ottla_rpc::{LocalNode, Peers, RpcServer, Services};
use ottla_telemetry::Metrics;
use ottla_test_kit::TestNetwork;
use ottla_test_kit::values::broker;

use super::*;
use crate::limits::{STORE_DOUBT_AFTER, WITNESS_RESULT_AGE_MAX};

const CLUSTER: ClusterId = ClusterId(1);

fn access() -> (Arc<FaultStore>, Arc<StoreAccess>) {
    let store = FaultStore::new(memory(), Random::seeded(1));
    (store.clone(), StoreAccess::new(store, CLUSTER, BrokerId(1), Random::seeded(2)))
}

/// A broker that listens, as a member and as others know it.
fn member(id: i32) -> (ZoneMember, BrokerInfo) {
    let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let mut info = broker(id, "");
    let address = HostPort::new("127.0.0.1", listener.local_addr().unwrap().port());
    Arc::make_mut(&mut info.profile).internal = address;
    let local = LocalNode::new(BrokerId(id), Some(CLUSTER));
    let (services, metrics, tasks) = (Services::default(), Metrics::new(), VitalTasks::default());
    let peers = Peers::new(local.clone(), metrics.clone(), tasks.clone(), Random::seeded(1));
    let server = RpcServer { local, services: services.clone(), metrics, tasks };
    tokio::spawn(server.serve(listener, pending()));
    (ZoneMember { broker: BrokerId(id), az: Az(String::new()), peers, services }, info)
}

fn facts(store: Arc<StoreAccess>, brokers: VouchedBrokers) -> WitnessFacts {
    WitnessFacts { store, brokers, is_refusing: Box::new(|| false) }
}

#[tokio::test(start_paused = true)]
async fn a_refused_denied_or_hanging_put_raises_a_doubt_that_a_probe_ends() {
    for fault in [WriteFault::Refused, WriteFault::Denied, WriteFault::AnswerLost] {
        let (store, access) = access();
        store.script_write(fault);
        let put = access.put("key", Bytes::from_static(b"bytes").into());
        let put = tokio::time::timeout(STORE_DOUBT_AFTER / 2, put).await;
        assert!(!matches!(put, Ok(Ok(_))) && !access.is_in_doubt());
        delay(STORE_DOUBT_AFTER).await;
        assert!(access.is_in_doubt());
        access.probe().await.unwrap();
        assert!(!access.is_in_doubt());
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_read_raises_a_doubt_and_a_missing_object_does_not() {
    let (store, access) = access();
    access.put("key", Bytes::from_static(b"bytes").into()).await.unwrap();
    for (fault, is_doubted) in [(ReadFault::Missing, false), (ReadFault::Refused, true)] {
        store.script_read(fault);
        access.get_range("key", 0..1, ReadCause::Tail).await.unwrap_err();
        delay(STORE_DOUBT_AFTER).await;
        assert_eq!(access.is_in_doubt(), is_doubted);
    }
}

#[tokio::test(start_paused = true)]
async fn probes_with_an_unknown_outcome_are_deleted_too() {
    let (store, access) = access();
    let folder = keys::probe_folder(CLUSTER, BrokerId(1));
    store.script_write(WriteFault::FailedAfter);
    access.probe().await.unwrap_err();
    access.probe().await.unwrap();
    assert_eq!(store.list(&folder).await.unwrap().len(), 2);
    access.clean_up().await;
    assert_eq!(store.list(&folder).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_witness_probes_once_for_all_who_ask_and_does_not_vouch_for_a_slow_store() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let ((asking, _), (witness, info), (_, without_service)) = (member(1), member(2), member(3));
    let (store, access) = access();
    witness.offer_witness(facts(access, Box::new(|| None)));
    let asked = [without_service, info];
    let answers = tokio::join!(asking.any_can_write(&asked), asking.any_can_write(&asked));
    assert_eq!((answers, store.puts().len()), ((true, true), 1));

    delay(WITNESS_RESULT_AGE_MAX).await;
    store.script_write(WriteFault::Slow(WITNESS_ANSWER_TIME_MAX));
    assert!(!asking.any_can_write(&asked).await);
}

#[tokio::test(start_paused = true)]
async fn only_a_witness_with_a_session_names_its_brokers() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let ((asking, _), without, with) = (member(1), member(2), member(3));
    without.0.offer_witness(facts(access().1, Box::new(|| None)));
    with.0.offer_witness(facts(access().1, Box::new(|| Some([broker(7, "c")].into()))));
    let (asked, within) = ([without.1, with.1], Duration::from_secs(1));
    assert_eq!(asking.brokers_of_any_with_session(&asked[..1], within).await, None);
    let brokers = asking.brokers_of_any_with_session(&asked, within).await;
    assert_eq!(brokers, Some(vec![broker(7, "c")]));
}
