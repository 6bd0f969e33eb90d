//! The attribute [`macro@boxed`], which shortens the build.

#![doc(hidden)]

mod function;
mod trait_impl;

use proc_macro::TokenStream;
use syn::{Error, Item, parse_macro_input};

/// Compiles an `async fn` only once, for one allocation in each call. The signature stays the same.
///
/// An optimized build compiles an `async fn` again in every crate that awaits it, with everything that
/// it awaits. `Box::pin` in the caller does not prevent that. This attribute hides the future behind a
/// plain function that returns a trait object. The future must be `Send`, and the function cannot be
/// generic. Do not use the attribute on a function that is called for each row.
///
/// Above `#[async_trait]`, the attribute applies to each async method of the `impl`. Otherwise, the
/// compiler proves for each method separately that all nested futures are `Send`.
///
/// ```
/// use std::pin::pin;
/// use std::task::{Context, Poll, Waker};
///
/// #[rainstorm_macros::boxed]
/// async fn append(log: &mut Vec<String>, line: &str) -> usize {
///     let buffer = [0_u8; 4096];
///     std::future::ready(()).await;
///     log.push(line.to_owned());
///     buffer.len()
/// }
///
/// let mut log = Vec::new();
/// assert!(size_of_val(&append(&mut log, "never polled")) < 100);
/// let result = pin!(append(&mut log, "polled")).poll(&mut Context::from_waker(Waker::noop()));
/// assert_eq!(result, Poll::Ready(4096));
/// assert_eq!(log, ["polled"]);
/// ```
#[proc_macro_attribute]
pub fn boxed(_: TokenStream, item: TokenStream) -> TokenStream {
    let expanded = match parse_macro_input!(item as Item) {
        Item::Fn(function) => function::expand(function),
        Item::Impl(block) => trait_impl::expand(block),
        other => Err(Error::new_spanned(other, "expected an async function or a trait's impl")),
    };
    expanded.unwrap_or_else(Error::into_compile_error).into()
}
