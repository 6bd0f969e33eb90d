//! Traversals of syntax trees.
//!
//! sqlparser's traversals are generic, so each visitor instantiates them again for every node type.
//! These wrappers call visitors through trait objects, so each traversal is compiled once.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, Visit, VisitMut,
    Visitor, VisitorMut,
};

/// Defines a function that traverses a tree with a type-erased visitor.
macro_rules! walk {
    ($(#[$doc:meta])* $walk:ident($node:ty) $visitor:ident { $($method:ident: $part:ty,)* }) => {
        $(#[$doc])*
        pub fn $walk<V: $visitor>(node: $node, visitor: &mut V) -> ControlFlow<V::Break> {
            /// Stores a visitor's break value, so that all visitors have the same `Break` type.
            struct Kept<'v, V: $visitor>(&'v mut V, Option<V::Break>);

            impl<V: $visitor> $visitor for Kept<'_, V> {
                type Break = ();
                $(fn $method(&mut self, part: $part) -> ControlFlow<()> {
                    self.0.$method(part).map_break(|with| self.1 = Some(with))
                })*
            }

            struct Behind<'v>(&'v mut dyn $visitor<Break = ()>);

            impl $visitor for Behind<'_> {
                type Break = ();
                $(fn $method(&mut self, part: $part) -> ControlFlow<()> {
                    self.0.$method(part)
                })*
            }

            let mut kept = Kept(visitor, None);
            #[expect(clippy::disallowed_methods, reason = "this is the one walk")]
            let _ = node.visit(&mut Behind(&mut kept));
            kept.1.map_or(ControlFlow::Continue(()), ControlFlow::Break)
        }
    };
}

walk! {
    /// Calls a visitor on all parts of a tree.
    visit(&impl Visit) Visitor {
        pre_visit_query: &Query,
        post_visit_query: &Query,
        pre_visit_select: &Select,
        post_visit_select: &Select,
        pre_visit_relation: &ObjectName,
        post_visit_relation: &ObjectName,
        pre_visit_table_factor: &TableFactor,
        post_visit_table_factor: &TableFactor,
        pre_visit_expr: &Expr,
        post_visit_expr: &Expr,
        pre_visit_statement: &Statement,
        post_visit_statement: &Statement,
        pre_visit_value: &ValueWithSpan,
        post_visit_value: &ValueWithSpan,
    }
}

walk! {
    /// Lets a visitor change all parts of a tree.
    visit_mut(&mut impl VisitMut) VisitorMut {
        pre_visit_query: &mut Query,
        post_visit_query: &mut Query,
        pre_visit_select: &mut Select,
        post_visit_select: &mut Select,
        pre_visit_relation: &mut ObjectName,
        post_visit_relation: &mut ObjectName,
        pre_visit_table_factor: &mut TableFactor,
        post_visit_table_factor: &mut TableFactor,
        pre_visit_expr: &mut Expr,
        post_visit_expr: &mut Expr,
        pre_visit_statement: &mut Statement,
        post_visit_statement: &mut Statement,
        pre_visit_value: &mut ValueWithSpan,
        post_visit_value: &mut ValueWithSpan,
    }
}

/// Calls a function on every expression of a tree, in pre-order.
pub fn visit_expressions<B>(
    node: &impl Visit,
    look: impl FnMut(&Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    struct Expressions<F>(F);

    impl<B, F: FnMut(&Expr) -> ControlFlow<B>> Visitor for Expressions<F> {
        type Break = B;

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<B> {
            self.0(expr)
        }
    }

    visit(node, &mut Expressions(look))
}

/// Lets a function modify every expression of a tree, in post-order.
pub fn change_expressions(node: &mut impl VisitMut, change: impl FnMut(&mut Expr)) {
    struct Expressions<F>(F);

    impl<F: FnMut(&mut Expr)> VisitorMut for Expressions<F> {
        type Break = ();

        fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
            self.0(expr);
            ControlFlow::Continue(())
        }
    }

    let _ = visit_mut(node, &mut Expressions(change));
}
