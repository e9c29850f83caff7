//! The entries of the APIs for delegation tokens (KIP-48).

use super::{INT64, api};
use crate::apis::{Api, ApiKey, ApiKind};
use crate::shape::FieldType::{Bytes, Fixed, List, Text};
use crate::shape::Shape;

const PRINCIPAL: Shape = Shape::of(&[
    Text.always(), // type
    Text.always(), // name
]);

const NEW_EXPIRY: Shape = Shape::of(&[
    Bytes.always(),        // HMAC
    Fixed(INT64).always(), // period
]);

pub(super) const CREATE: Api = api(
    ApiKey::CreateDelegationToken,
    "CreateDelegationToken",
    (1, 3),
    ApiKind::Call,
    Shape::of(&[
        Text.since(3),             // type of the owner
        Text.since(3),             // its name
        List(&PRINCIPAL).always(), // renewers
        Fixed(INT64).always(),     // lifetime
    ]),
);

pub(super) const RENEW: Api =
    api(ApiKey::RenewDelegationToken, "RenewDelegationToken", (1, 2), ApiKind::Call, NEW_EXPIRY);

pub(super) const EXPIRE: Api =
    api(ApiKey::ExpireDelegationToken, "ExpireDelegationToken", (1, 2), ApiKind::Call, NEW_EXPIRY);

pub(super) const DESCRIBE: Api = api(
    ApiKey::DescribeDelegationToken,
    "DescribeDelegationToken",
    (1, 3),
    ApiKind::Call,
    Shape::of(&[
        List(&PRINCIPAL).always(), // owners
    ]),
);
