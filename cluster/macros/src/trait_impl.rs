//! Moves the bodies of a trait's async methods into an inherent `impl`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::visit_mut::{self, VisitMut};
use syn::{Error, ImplItem, ItemImpl, Path, Result, TypePath, parse_quote};

use crate::function::split;

pub(crate) fn expand(mut block: ItemImpl) -> Result<TokenStream> {
    let Some((trait_path, _)) = &block.trait_ else {
        return Err(Error::new_spanned(block.self_ty, "put the attribute on the methods instead"));
    };
    let mut hidden = Vec::new();
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            let mut function = parse_quote!(#method);
            hidden.extend(split(&mut function, true)?);
            *method = parse_quote!(#function);
        }
    }
    for function in &mut hidden {
        QualifyAssociatedTypes(trait_path).visit_item_fn_mut(function);
    }
    let self_type = &block.self_ty;
    Ok(quote! {
        #block

        #[allow(clippy::unused_async, clippy::unused_self, reason = "the trait sets the signatures")]
        impl #self_type {
            #(#hidden)*
        }
    })
}

/// Rewrites the type `Self::Name` as `<Self as Trait>::Name`, which is valid outside the trait's `impl`.
struct QualifyAssociatedTypes<'a>(&'a Path);

impl VisitMut for QualifyAssociatedTypes<'_> {
    fn visit_type_path_mut(&mut self, path: &mut TypePath) {
        visit_mut::visit_type_path_mut(self, path);
        let segments = &path.path.segments;
        if segments.len() == 2 && segments[0].ident == "Self" {
            let trait_path = self.0;
            let name = &segments[1];
            *path = parse_quote!(<Self as #trait_path>::#name);
        }
    }
}
