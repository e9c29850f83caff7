//! The macro that reads the rows of `query.rs`.

/// Defines `Query` with its encoding, and the module `queries` with its constructors.
macro_rules! declare_queries {
    ($(
        $(#[$doc:meta])*
        $number:literal $variant:ident
        $(($($item:ident: $item_type:ty),*))?
        $({ $($(#[$field_doc:meta])* $field:ident: $field_type:ty,)* })?
        as $name:ident -> $result:ident;
    )*) => {
        wire_messages! {
            /// A question to the leader. The methods of the traits by use say what each one means.
            pub enum Query as "query";
            $(
                $(#[$doc])*
                $number $variant $(($($item: $item_type),*))? $({ $($(#[$field_doc])* $field: $field_type,)* })?;
            )*
        }

        /// A constructor for each query, with the type of its result.
        pub mod queries {
            use super::*;

            $(
                $(#[$doc])*
                pub fn $name(
                    $($($item: $item_type,)*)? $($($field: $field_type,)*)?
                ) -> TypedRequest<Query, results::$result> {
                    TypedRequest::declared(Query::$variant $(($($item),*))? $({ $($field),* })?)
                }
            )*
        }

        impl Query {
            /// Whether `result` is of the kind that answers this query.
            pub fn is_answered_by(&self, result: &QueryResult) -> bool {
                match self {
                    $(Self::$variant { .. } => matches!(result, QueryResult::$result(_)),)*
                }
            }
        }
    };
}

pub(crate) use declare_queries;
