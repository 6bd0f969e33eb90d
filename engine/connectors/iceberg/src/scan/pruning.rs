//! Skips the manifests and files whose partitions or statistics rule out a filter.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, Literal,
};
use rainstorm_core::time::text::per_second;
use rainstorm_formats::adapt;

use crate::spec::datum::Datum;
use crate::spec::manifest::{Content, ContentFile};
use crate::spec::manifest_list::Manifest;
use crate::spec::metadata::Metadata;
use crate::spec::partition::Transform;
use crate::spec::schema::{Field, Type, index_of};

type Expr = Arc<dyn PhysicalExpr>;

/// A condition that every matching row meets.
#[derive(Debug)]
pub(crate) enum Condition {
    All(Vec<Self>),
    Any(Vec<Self>),
    /// A test of a column, and the tests of partition fields that follow from it.
    Column(Box<Field>, Test, Vec<PartitionTest>),
}

#[derive(Debug, Clone)]
pub(crate) enum Test {
    IsNull,
    /// The value is not NULL, and is within these inclusive limits.
    Within(Option<Datum>, Option<Datum>),
}

#[derive(Debug)]
pub(crate) struct PartitionTest {
    spec_id: i32,
    index: usize,
    kind: Type,
    test: Test,
}

/// The values that a column or a partition field may have in some rows.
struct Bounds {
    has_nulls: bool,
    has_values: bool,
    lower: Option<Datum>,
    upper: Option<Datum>,
}

impl Test {
    fn may_pass(&self, bounds: &Bounds) -> bool {
        let is_ordered = |low: &Option<Datum>, high: &Option<Datum>| high.is_none() || low <= high;
        match self {
            Self::IsNull => bounds.has_nulls,
            Self::Within(lower, upper) => {
                bounds.has_values
                    && is_ordered(lower, &bounds.upper)
                    && is_ordered(&bounds.lower, upper)
            }
        }
    }

    /// Returns a test that the transformed value passes if the value passes this one.
    fn project(&self, transform: &Transform, source: &Type) -> Option<Self> {
        let apply = |value: &Option<Datum>| {
            let values = transform.apply(&value.as_ref()?.to_array(source).ok()?, source).ok()?;
            Datum::at(&values, 0).ok()?
        };
        match (self, transform) {
            (_, Transform::Void | Transform::Unknown(_)) => None,
            (Self::IsNull, _) => Some(Self::IsNull),
            (Self::Within(lower, upper), _) if lower == upper => {
                Some(Self::Within(apply(lower), apply(upper)))
            }
            (_, Transform::Bucket(_)) => None,
            // The lowest integers wrap around when they are truncated, and so lose their order.
            (Self::Within(lower, _), Transform::Truncate(_))
                if matches!(source, Type::Int | Type::Long) && *lower < Some(Datum::Integer(0)) =>
            {
                None
            }
            (Self::Within(lower, upper), _) => Some(Self::Within(apply(lower), apply(upper))),
        }
    }
}

impl Condition {
    /// Derives a condition from filters on these columns.
    pub(crate) fn of(filters: &[Expr], columns: &[Field], table: &Metadata) -> Self {
        let builder = Builder { columns, table };
        Self::All(filters.iter().filter_map(|filter| builder.condition(filter)).collect())
    }

    fn holds(&self, leaf: &impl Fn(&Field, &Test, &[PartitionTest]) -> bool) -> bool {
        match self {
            Self::All(parts) => parts.iter().all(|part| part.holds(leaf)),
            Self::Any(parts) => parts.iter().any(|part| part.holds(leaf)),
            Self::Column(field, test, partitions) => leaf(field, test, partitions),
        }
    }

    pub(crate) fn may_match_manifest(&self, manifest: &Manifest) -> bool {
        let may_pass = |field: &PartitionTest| {
            let summary = manifest.partitions.as_ref().and_then(|all| all.get(field.index));
            summary.is_none_or(|summary| {
                let [lower, upper] = [&summary.lower, &summary.upper]
                    .map(|bound| Datum::decode(bound.as_ref()?, &field.kind));
                let has_nulls = summary.contains_null;
                field.test.may_pass(&Bounds { has_nulls, has_values: true, lower, upper })
            })
        };
        self.holds(&|_, _, tests| {
            tests.iter().filter(|it| it.spec_id == manifest.spec_id).all(may_pass)
        })
    }

    pub(crate) fn may_match_file(&self, file: &ContentFile) -> bool {
        let may_pass = |field: &PartitionTest| {
            file.partition.get(field.index).is_none_or(|value| {
                let (lower, upper) = (value.clone(), value.clone());
                let has_nulls = value.is_none();
                field.test.may_pass(&Bounds { has_nulls, has_values: !has_nulls, lower, upper })
            })
        };
        self.holds(&|field, test, tests| {
            tests.iter().filter(|it| it.spec_id == file.spec_id).all(may_pass)
                // The other columns of an equality delete say nothing of the rows that it deletes.
                && (file.content != Content::Data || test.may_pass(&column_bounds(file, field)))
        })
    }
}

fn column_bounds(file: &ContentFile, field: &Field) -> Bounds {
    let statistics = &file.statistics;
    let nulls = statistics.nulls.get(&field.id).copied();
    let [lower, upper] = [&statistics.lower, &statistics.upper]
        .map(|bounds| Datum::decode(bounds.get(&field.id)?, &field.kind));
    Bounds {
        has_nulls: nulls != Some(0),
        has_values: nulls != Some(file.rows as i64),
        lower,
        upper,
    }
}

struct Builder<'a> {
    columns: &'a [Field],
    table: &'a Metadata,
}

impl Builder<'_> {
    /// Returns `None` if nothing follows from a filter.
    fn condition(&self, filter: &Expr) -> Option<Condition> {
        if let Some(call) = filter.downcast_ref::<IsNullExpr>() {
            return Some(self.test(self.field(call.arg())?, Test::IsNull));
        }
        if let Some(call) = filter.downcast_ref::<IsNotNullExpr>() {
            return Some(self.test(self.field(call.arg())?, Test::Within(None, None)));
        }
        if let Some(list) = filter.downcast_ref::<InListExpr>().filter(|list| !list.negated()) {
            let parts = list.list().iter().map(|it| self.comparison(list.expr(), Operator::Eq, it));
            return parts.collect::<Option<_>>().map(Condition::Any);
        }
        let binary = filter.downcast_ref::<BinaryExpr>()?;
        let (left, right) = (binary.left(), binary.right());
        let parts = [left, right].into_iter().map(|part| self.condition(part));
        match *binary.op() {
            Operator::And => Some(Condition::All(parts.flatten().collect())),
            Operator::Or => parts.collect::<Option<_>>().map(Condition::Any),
            op => self
                .comparison(left, op, right)
                .or_else(|| self.comparison(right, op.swap()?, left)),
        }
    }

    fn field(&self, column: &Expr) -> Option<&Field> {
        Some(&self.columns[index_of(self.columns, column.downcast_ref::<Column>()?.name())?])
    }

    fn comparison(&self, column: &Expr, op: Operator, constant: &Expr) -> Option<Condition> {
        let field = self.field(column)?;
        // Bounds leave out NaN, and the other two types may be compared as text.
        if matches!(field.kind, Type::Float | Type::Double | Type::Uuid | Type::Time) {
            return None;
        }
        let constant = constant.downcast_ref::<Literal>()?.value().to_array().ok()?;
        let stored = field.kind.to_arrow();
        // A column that is declared with fewer digits reads this many stored values as the same one.
        let width = match (constant.data_type(), &stored) {
            (DataType::Timestamp(declared, _), DataType::Timestamp(stored, _)) => {
                Some(i128::from(per_second(*stored) / per_second(*declared)))
                    .filter(|it| *it > 0)?
            }
            _ => 1,
        };
        let value = Datum::at(&adapt(&constant, &stored).ok()?, 0).ok()??;
        let plus = |step: i128| match &value {
            Datum::Integer(number) => {
                let sum = number + step;
                let fits = matches!(field.kind, Type::Decimal { .. }) || i64::try_from(sum).is_ok();
                fits.then_some(Datum::Integer(sum))
            }
            other => Some(other.clone()),
        };
        let test = match op {
            Operator::Eq => Test::Within(plus(0), plus(width - 1)),
            Operator::Lt => Test::Within(None, plus(-1)),
            Operator::LtEq => Test::Within(None, plus(width - 1)),
            Operator::Gt => Test::Within(plus(width), None),
            Operator::GtEq => Test::Within(plus(0), None),
            _ => return None,
        };
        Some(self.test(field, test))
    }

    fn test(&self, column: &Field, test: Test) -> Condition {
        let mut partitions = Vec::new();
        for spec in &self.table.partition_specs {
            for (index, field) in spec.fields.iter().enumerate() {
                if field.source_id == column.id
                    && let Some(kind) = field.transform.result_type(&column.kind)
                    && let Some(test) = test.project(&field.transform, &column.kind)
                {
                    partitions.push(PartitionTest { spec_id: spec.id, index, kind, test });
                }
            }
        }
        Condition::Column(Box::new(column.clone()), test, partitions)
    }
}
