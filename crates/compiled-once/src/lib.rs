//! The attribute [`macro@compiled_once`]. `ottla_env` exports it.
//!
//! The compiler treats the body of an `async fn` like generic code: each crate that awaits the function compiles the
//! body again, with every private `async fn` below it. A boxed future ends that, because callers see only its vtable.
//!
//! `async-recursion` also boxes a function. It lets the future capture only the arguments that the body uses, so a
//! guard among the others would be dropped before the first poll.

use proc_macro::TokenStream;
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{FnArg, ImplItemFn, Lifetime, Pat, ReceiverKind, ReturnType, Signature, parse_quote};

/// Makes an `async fn` return a boxed future, which is `Send`. Each call costs one allocation.
///
/// Use it on public functions that are large, or that await large ones, and that other crates call. The function can
/// have no type parameters, and must write every lifetime in the types of its arguments, at least as `'_`. As with any
/// `async fn`, the future owns all arguments, and does nothing before its first poll.
#[proc_macro_attribute]
pub fn compiled_once(_arguments: TokenStream, item: TokenStream) -> TokenStream {
    let boxed = syn::parse::<ImplItemFn>(item).and_then(with_boxed_future);
    boxed.map_or_else(syn::Error::into_compile_error, ToTokens::into_token_stream).into()
}

fn with_boxed_future(mut function: ImplItemFn) -> syn::Result<ImplItemFn> {
    let signature = &mut function.sig;
    if signature.asyncness.take().is_none() || signature.generics.type_params().next().is_some() {
        let message = "`compiled_once` needs an `async fn` without type parameters";
        return Err(syn::Error::new(signature.ident.span(), message));
    }
    name_lifetimes(signature);
    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => output.to_token_stream(),
    };
    signature.output = parse_quote! {
        -> ::core::pin::Pin<Box<dyn ::core::future::Future<Output = #output> + Send + 'future>>
    };
    let mut captures = Vec::new();
    for (position, argument) in signature.inputs.iter_mut().enumerate() {
        let FnArg::Typed(argument) = argument else {
            captures.push(quote!(let _ = &self;));
            continue;
        };
        let name = match &*argument.pat {
            Pat::Ident(plain) => plain.ident.clone(),
            _ => format_ident!("argument_{position}"),
        };
        let pattern = &argument.pat;
        captures.push(quote!(let #name = #name; let #pattern = #name;));
        *argument.pat = parse_quote!(#name);
    }
    let body = &function.block;
    function.block = parse_quote!({
        Box::pin(async move {
            // This tells the compiler the type to which each `return` converts.
            if let Some(output) = None::<#output> {
                return output;
            }
            #(#captures)*
            let output: #output = #body;
            #[allow(unreachable_code, reason = "the body may never end")]
            output
        })
    });
    function.attrs.push(parse_quote!(#[must_use = "futures do nothing unless you await them"]));
    function.attrs.push(parse_quote! {
        #[allow(
            mismatched_lifetime_syntaxes,
            clippy::diverging_sub_expression,
            clippy::let_unit_value,
            clippy::redundant_locals,
            clippy::type_complexity,
            reason = "the attribute has written these"
        )]
    });
    Ok(function)
}

/// Makes the arguments outlive `'future`, with as few bounds as possible. The compiler reuses its proofs that a future
/// is `Send` only among functions with the same bounds, and a bound for each argument makes a crate several times slower.
fn name_lifetimes(signature: &mut Signature) {
    signature.inputs.iter_mut().for_each(|argument| OuterLifetimes.visit_fn_arg_mut(argument));
    let owns_self =
        signature.receiver().is_some_and(|own| !matches!(own.kind, ReceiverKind::Reference(..)));
    let generics = &mut signature.generics;
    let named: Vec<Lifetime> = generics.lifetimes().map(|param| param.lifetime.clone()).collect();
    generics.params.push(parse_quote!('future));
    let bounds = &mut generics.make_where_clause().predicates;
    for name in named {
        bounds.push(parse_quote!(#name: 'future));
    }
    if owns_self {
        bounds.push(parse_quote!(Self: 'future));
    }
}

/// Replaces elided lifetimes with `'future`. Those behind a reference outlive that reference anyway.
struct OuterLifetimes;

impl VisitMut for OuterLifetimes {
    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('future);
        }
    }

    fn visit_receiver_kind_mut(&mut self, receiver: &mut ReceiverKind) {
        if let ReceiverKind::Reference(_, lifetime, _) = receiver {
            lifetime.get_or_insert_with(|| parse_quote!('future));
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('future));
    }

    // The lifetimes in `fn(&str)` and `Fn(&str)` belong to each call of that function.
    fn visit_type_fn_ptr_mut(&mut self, _: &mut syn::TypeFnPtr) {}

    fn visit_parenthesized_generic_arguments_mut(
        &mut self,
        _: &mut syn::ParenthesizedGenericArguments,
    ) {
    }
}
