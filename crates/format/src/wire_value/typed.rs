//! Requests with the type of their reply, which their declaration names.

use std::marker::PhantomData;

/// A variant of the replies `R`, as a type.
pub trait ReplyKind<R>: 'static {
    /// Its content.
    type Value: Send;

    /// The reply with this content.
    fn reply(value: Self::Value) -> R;

    /// The content of a reply.
    ///
    /// # Errors
    /// The reply, if it is another variant.
    fn value(reply: R) -> Result<Self::Value, R>;
}

/// A command or query, whose reply is of the [`ReplyKind`] `K`.
pub struct TypedRequest<Q, K> {
    /// The request.
    pub request: Q,
    reply: PhantomData<fn() -> K>,
}

impl<Q, K> TypedRequest<Q, K> {
    /// Only the declarations of commands and queries call this.
    #[doc(hidden)]
    pub fn declared(request: Q) -> Self {
        Self { request, reply: PhantomData }
    }
}
