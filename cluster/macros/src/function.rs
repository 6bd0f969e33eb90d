//! Splits `async fn f` in three: `f` awaits `f_boxed`, which boxes the future of `f_body`.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{
    Error, FnArg, ItemFn, Lifetime, Pat, Receiver, ReceiverKind, Result, ReturnType, Signature,
    TypeReference, Visibility, parse_quote,
};

pub(crate) fn expand(mut function: ItemFn) -> Result<TokenStream> {
    let is_associated =
        function.sig.receiver().is_some() || mentions_self_type(function.to_token_stream());
    let hidden = split(&mut function, is_associated)?;
    if is_associated {
        return Ok(quote!(#function #(#hidden)*));
    }
    // The function may be free or in an `impl`. Nested functions work in both places.
    let call = &function.block.stmts;
    function.block = parse_quote!({ #(#hidden)* #(#call)* });
    Ok(function.into_token_stream())
}

/// Replaces the body of a function with a call, and returns the two functions behind that call.
pub(crate) fn split(function: &mut ItemFn, is_associated: bool) -> Result<[ItemFn; 2]> {
    if function.sig.asyncness.is_none() || !function.sig.generics.params.is_empty() {
        return Err(Error::new_spanned(&function.sig, "expected an async fn that is not generic"));
    }
    let scope = is_associated.then(|| quote!(Self::));
    let body_name = format_ident!("{}_body", function.sig.ident);
    let mut body = function.clone();
    body.vis = Visibility::Inherited;
    body.sig.ident = body_name.clone();
    body.attrs.retain(|attribute| !attribute.path().is_ident("deprecated"));
    function.attrs.retain(|attribute| !attribute.path().is_ident("expect"));

    let arguments = name_arguments(&mut function.sig);
    let signature = boxed_signature(function.sig.clone());
    let boxed_name = &signature.ident;
    function.block = parse_quote!({ #scope #boxed_name(#(#arguments),*).await });
    let boxed = parse_quote! {
        #[inline(never)]
        #[allow(clippy::all, clippy::pedantic)]
        #signature {
            ::std::boxed::Box::pin(#scope #body_name(#(#arguments),*))
        }
    };
    Ok([boxed, body])
}

/// Replaces the patterns of the parameters with plain names, and returns the names.
fn name_arguments(signature: &mut Signature) -> Vec<TokenStream> {
    let name = |(position, input): (usize, &mut FnArg)| match input {
        FnArg::Receiver(receiver) => {
            receiver.mutability = None;
            receiver.self_token.to_token_stream()
        }
        FnArg::Typed(parameter) => {
            let name = match &*parameter.pat {
                Pat::Ident(binding) if !binding.ident.to_string().starts_with('_') => {
                    binding.ident.clone()
                }
                _ => format_ident!("argument_{position}"),
            };
            *parameter.pat = parse_quote!(#name);
            name.into_token_stream()
        }
    };
    signature.inputs.iter_mut().enumerate().map(name).collect()
}

/// The signature has one lifetime and no bounds, because the compiler shares its proofs of `Send`
/// only between functions with equal bounds.
fn boxed_signature(mut signature: Signature) -> Signature {
    NameLifetimes.visit_signature_mut(&mut signature);
    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => output.to_token_stream(),
    };
    signature.asyncness = None;
    signature.ident = format_ident!("{}_boxed", signature.ident);
    signature.generics = parse_quote!(<'future>);
    signature.output = parse_quote! {
        -> ::std::pin::Pin<::std::boxed::Box<dyn ::std::future::Future<Output = #output> + ::std::marker::Send + 'future>>
    };
    signature
}

/// Names the elided lifetimes `'future`. Lifetimes behind a reference outlive it, and stay elided.
struct NameLifetimes;

impl VisitMut for NameLifetimes {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        match &mut receiver.kind {
            ReceiverKind::Reference(_, lifetime, _) => *lifetime = Some(parse_quote!('future)),
            ReceiverKind::Typed(_, self_type) => self.visit_type_mut(self_type),
            _ => {}
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('future));
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('future);
        }
    }
}

fn mentions_self_type(tokens: TokenStream) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Ident(name) => name == "Self",
        TokenTree::Group(group) => mentions_self_type(group.stream()),
        _ => false,
    })
}
