//! Stores that are compatible otherwise, and cannot delete many objects with one request.

use super::*;
use crate::StoreError;

/// How many of three objects are left after a request that deletes them, and whether that failed.
async fn left_after(error: StoreError) -> (usize, bool) {
    let inner = memory();
    let keys = ["a/1", "a/2", "a/3"].map(str::to_owned);
    for key in &keys {
        inner.put(key, Payload::default()).await.unwrap();
    }
    let store = FaultStore::charging(Arc::clone(&inner), Random::seeded(1));
    store.fail_bulk_deletes(error);
    let store = reliable(store, &StoreOptions::default(), Random::seeded(2), Metrics::new());
    let failed = store.delete_many(&keys).await.is_err();
    (inner.list("a").await.unwrap().len(), failed)
}

#[tokio::test(start_paused = true)]
async fn objects_are_deleted_one_by_one_where_a_request_for_many_fails_for_good() {
    type Failure = fn(String, String) -> StoreError;
    let answers: [(Failure, (usize, bool)); 6] = [
        (|key, _| StoreError::NotFound { key }, (0, false)),
        (|key, reason| StoreError::Corrupt { key, reason }, (0, false)),
        (|key, reason| StoreError::OutcomeUnknown { key, reason }, (0, false)),
        (|key, reason| StoreError::Invalid { key, reason }, (0, false)),
        (|key, reason| StoreError::Unavailable { key, reason }, (3, true)),
        (|key, reason| StoreError::Denied { key, reason }, (3, true)),
    ];
    for (failure, expected) in answers {
        let error = failure("a/1".to_owned(), "test".to_owned());
        assert_eq!(left_after(error.clone()).await, expected, "{error}");
    }
}
