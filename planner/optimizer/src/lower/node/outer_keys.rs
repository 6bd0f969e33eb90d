//! Marks the join keys whose errors must not remove their row.
//!
//! With `ON ERROR SKIP`, an error in a join condition omits only the pairs of a row. Keys are computed
//! before the join, so a row whose key fails gets a substitute that matches nothing.

use datafusion::common::{DFSchema, JoinType, NullEquality, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, ExprSchemable as _, lit};
use rainstorm_binder::inspect::can_fail;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::join_key;

use crate::lower::Lowering;

impl Lowering<'_> {
    /// Marks the fallible keys on each side of a view's join that keeps its unmatched rows.
    pub(super) fn mark_outer_keys(
        &self,
        keys: &mut [Vec<Expr>; 2],
        schemas: [&DFSchema; 2],
        join_type: JoinType,
        nulls: NullEquality,
    ) -> Result<()> {
        use JoinType::{Full, Left, LeftAnti, LeftMark, Right, RightAnti, RightMark};
        if !self.is_view || self.version < SemanticsVersion::V5 {
            return Ok(());
        }
        let keeps_rows = [
            matches!(join_type, Left | Full | LeftAnti | LeftMark),
            matches!(join_type, Right | Full | RightAnti | RightMark),
        ];
        let mut is_marked = [false; 2];
        for side in (0..2).filter(|side| keeps_rows[*side]) {
            for key in keys[side].iter_mut().filter(|key| can_fail(key, schemas[side])) {
                let null = ScalarValue::try_from(key.get_type(schemas[side])?)?;
                *key = join_key(std::mem::take(key), null);
                is_marked[side] = true;
            }
        }
        // Here NULL would match, so a further key tells the failed rows of each side apart.
        if nulls == NullEquality::NullEqualsNull && is_marked.contains(&true) {
            for (side, substitute) in [(0, 1_i32), (1, 2)] {
                let key = lit(0_i32);
                keys[side].push(if is_marked[side] {
                    join_key(key, substitute.into())
                } else {
                    key
                });
            }
        }
        Ok(())
    }
}
