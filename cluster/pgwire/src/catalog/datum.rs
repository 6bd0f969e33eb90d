//! The values of catalog queries, and their types.

use std::fmt;
use std::rc::Rc;

/// A value. NULL sorts last.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Datum {
    Bool(bool),
    Int(i64),
    Text(Rc<str>),
    Array(Rc<[Datum]>),
    Null,
}

pub(super) type Row = Rc<[Datum]>;

/// Builds a `Vec<Datum>` from values of different types.
macro_rules! datums {
    ($($value:expr),* $(,)?) => { vec![$($crate::catalog::datum::Datum::from($value)),*] };
}
pub(super) use datums;

impl Datum {
    pub(super) fn int(&self) -> Option<i64> {
        if let Self::Int(value) = self { Some(*value) } else { None }
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the elements of an array. NULL has none.
    pub(super) fn elements(&self) -> &[Self] {
        if let Self::Array(elements) = self { elements } else { &[] }
    }

    pub(super) fn is_null(&self) -> bool {
        *self == Self::Null
    }

    /// Returns its size, as if it shared nothing.
    pub(super) fn bytes(&self) -> usize {
        let elements: usize = self.elements().iter().map(Self::bytes).sum();
        size_of::<Self>() + self.text().map_or(0, str::len) + elements
    }
}

impl From<bool> for Datum {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for Datum {
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}

impl From<&str> for Datum {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl From<String> for Datum {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl<T: Into<Self>> From<Option<T>> for Datum {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl<T: Into<Self>> FromIterator<T> for Datum {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Self {
        Self::Array(elements.into_iter().map(Into::into).collect())
    }
}

/// The type of a single value. Of two types that mix, the later one is their common type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Base {
    /// NULL, or a string literal that its context may convert.
    Unknown,
    Bool,
    Text,
    /// The ids that are shown as the name of a relation, a type, a schema or a function.
    RegClass,
    RegType,
    RegNamespace,
    RegProc,
    Int2,
    Int4,
    /// Also `oid`.
    Int8,
    /// The record `(x, n)` of an integer and its position in an array.
    Numbered,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Single,
    Array,
    /// An array whose subscripts start at 0, such as `int2vector`.
    Vector,
}

/// The type of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kind {
    pub(super) base: Base,
    pub(super) shape: Shape,
}

pub(super) const UNKNOWN: Kind = Base::Unknown.single();
pub(super) const BOOL: Kind = Base::Bool.single();
pub(super) const TEXT: Kind = Base::Text.single();
pub(super) const INT4: Kind = Base::Int4.single();
pub(super) const INT8: Kind = Base::Int8.single();

impl Base {
    pub(super) const fn single(self) -> Kind {
        Kind { base: self, shape: Shape::Single }
    }

    pub(super) const fn array(self) -> Kind {
        Kind { base: self, shape: Shape::Array }
    }

    pub(super) fn is_integer(self) -> bool {
        (Self::RegClass..=Self::Int8).contains(&self)
    }

    /// Returns the name of the type that clients get.
    pub(super) fn sent_as(self) -> &'static str {
        match self {
            Self::Bool => "boolean",
            Self::Int2 => "smallint",
            Self::Int4 => "integer",
            Self::Int8 => "bigint",
            _ => "text",
        }
    }
}

impl Kind {
    /// Returns the type with this name in lower case.
    pub(super) fn named(name: &str) -> Option<Self> {
        if let Some(element) = name.strip_suffix("[]") {
            return Self::named(element).filter(|it| !it.is_array()).map(|it| it.base.array());
        }
        let base = match name {
            "bool" | "boolean" => Base::Bool,
            "int2" | "smallint" => Base::Int2,
            "int4" | "int" | "integer" => Base::Int4,
            "int8" | "bigint" | "oid" => Base::Int8,
            "text" | "name" | "char" | "varchar" | "character varying" | "\"char\"" => Base::Text,
            "regclass" => Base::RegClass,
            "regtype" => Base::RegType,
            "regnamespace" => Base::RegNamespace,
            "regproc" => Base::RegProc,
            "int2vector" => return Some(Self { base: Base::Int2, shape: Shape::Vector }),
            "oidvector" => return Some(Self { base: Base::Int8, shape: Shape::Vector }),
            _ => return None,
        };
        Some(base.single())
    }

    pub(super) fn is_array(self) -> bool {
        self.shape != Shape::Single
    }

    /// Returns the subscript of an array's first element.
    pub(super) fn lower_bound(self) -> i64 {
        i64::from(self.shape != Shape::Vector)
    }

    /// Returns the type to which values of both types convert without a cast.
    pub(super) fn common(self, other: Self) -> Option<Self> {
        if self == UNKNOWN || other == UNKNOWN {
            return Some(if self == UNKNOWN { other } else { self });
        }
        let (low, high) = (self.base.min(other.base), self.base.max(other.base));
        let mixes = low == high || low == Base::Unknown || (low.is_integer() && high.is_integer());
        (mixes && self.is_array() == other.is_array()).then_some(Self { base: high, ..self })
    }

    /// Returns the type that a literal has if nothing converts it.
    pub(super) fn resolved(self) -> Self {
        if self.base == Base::Unknown { Self { base: Base::Text, ..self } } else { self }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.base {
            Base::RegClass => "regclass",
            Base::RegType => "regtype",
            Base::RegNamespace => "regnamespace",
            Base::RegProc => "regproc",
            Base::Numbered => "record",
            other => other.sent_as(),
        };
        write!(f, "{name}{}", if self.is_array() { "[]" } else { "" })
    }
}
