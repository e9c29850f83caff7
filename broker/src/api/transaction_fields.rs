//! The fields that the APIs of transactions share.

use kafka_protocol::messages::{ProducerId as WireId, TransactionalId};
use ottla_format::command::TransactionRefusal;
use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch};
use ottla_service::{ServiceErrorKind as Kind, TransactionalProducer};

pub(super) fn producer(id: WireId, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id.0), epoch: ProducerEpoch(epoch) }
}

pub(super) fn sender(id: &TransactionalId, of: WireId, epoch: i16) -> TransactionalProducer<'_> {
    TransactionalProducer { id: id.as_str(), producer: producer(of, epoch) }
}

/// The error for a client that may not know PRODUCER_FENCED (KIP-588).
pub(super) fn fenced_as(kind: Kind, is_known: bool) -> Kind {
    match kind {
        Kind::Transaction(TransactionRefusal::Fenced) if !is_known => Kind::StaleProducerEpoch,
        _ => kind,
    }
}

/// The error for a client that may not know TRANSACTION_ABORTABLE (KIP-890).
pub(super) fn abortable_as(kind: Kind, is_known: bool) -> Kind {
    match kind {
        Kind::OutsideTransaction if !is_known => {
            Kind::Transaction(TransactionRefusal::InvalidState)
        }
        _ => kind,
    }
}
