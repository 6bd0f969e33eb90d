use std::sync::Arc;

use arrow::array::{
    Array, BooleanArray, Decimal128Array, Float32Array, Float64Array, Int8Array, Int16Array,
    Int32Array, Int64Array, StringViewArray, TimestampMillisecondArray, UInt8Array, UInt32Array,
    UInt64Array,
};
use proptest::option::of;
use proptest::prelude::*;

use super::*;

/// Returns a column of the `kind`th supported type, made from arbitrary bits and strings.
fn column(kind: usize, values: &[Option<(i128, String)>]) -> ArrayRef {
    macro_rules! of {
        ($array:ty, $value:expr) => {
            values.iter().map(|it| it.as_ref().map(|it| it.0).map($value)).collect::<$array>()
        };
    }
    match kind {
        0 => Arc::new(of!(BooleanArray, |bits| bits & 1 == 1)),
        1 => Arc::new(of!(Int8Array, |bits| bits as i8)),
        2 => Arc::new(of!(Int16Array, |bits| bits as i16)),
        3 => Arc::new(of!(Int32Array, |bits| bits as i32)),
        4 => Arc::new(of!(Int64Array, |bits| bits as i64)),
        5 => Arc::new(of!(TimestampMillisecondArray, |bits| bits as i64).with_timezone("UTC")),
        6 => Arc::new(of!(Float32Array, |bits| f32::from_bits(bits as u32))),
        7 => Arc::new(of!(Float64Array, |bits| f64::from_bits(bits as u64))),
        8 => Arc::new(of!(Decimal128Array, |bits| bits)),
        9 => Arc::new(of!(UInt8Array, |bits| bits as u8)),
        10 => Arc::new(of!(UInt32Array, |bits| bits as u32)),
        11 => Arc::new(of!(UInt64Array, |bits| bits as u64)),
        _ => Arc::new(
            values.iter().map(|it| it.as_ref().map(|it| &it.1)).collect::<StringViewArray>(),
        ),
    }
}

fn value() -> impl Strategy<Value = Option<(i128, String)>> {
    let extremes = prop::sample::select(vec![i64::MIN.into(), i64::MAX.into(), i128::MIN, 256]);
    let bits = prop_oneof![(any::<i128>(), 0..128).prop_map(|(all, by)| all >> by), extremes];
    of((bits, "(a{15})?[\\x00\\x01a\u{10ffff}]{0,3}(.{0,40})?"))
}

proptest! {
    #[test]
    fn compact_rows_sort_like_arrow_rows_and_decode_to_their_values(
        kinds in prop::array::uniform3((0..16_usize, any::<bool>(), any::<bool>())),
        values in prop::array::uniform3(prop::collection::vec(value(), 13)),
    ) {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for ((kind, descending, nulls_first), values) in kinds.into_iter().zip(&values) {
            let column = column(kind, values).slice(1, 12);
            fields.push((column.data_type().clone(), SortOptions { descending, nulls_first }));
            columns.push(column);
        }
        let mut compact = RowCodec::compact(&fields).unwrap();
        let mut prefix = compact.prefix(&fields[..1]).unwrap();
        let mut arrow = RowCodec::arrow(&fields).unwrap();
        let selected = [11, 0, 1, 2, 3, 3, 4, 5, 6, 7, 8, 9];
        compact.encode(&columns, Some(&selected)).unwrap();
        prefix.encode(&columns[..1], Some(&selected)).unwrap();
        arrow.encode(&columns, Some(&selected)).unwrap();

        for (one, other) in (0..12).flat_map(|one| (0..12).map(move |other| (one, other))) {
            let order = |codec: &RowCodec| codec.row(one).cmp(codec.row(other));
            prop_assert_eq!(order(&compact), order(&arrow));
            prop_assert!(compact.row(one).starts_with(prefix.row(one)));
        }
        let expected = take_arrays(&columns, &UInt32Array::from(selected.to_vec()), None).unwrap();
        prop_assert_eq!(compact.decode((0..12).map(|row| compact.row(row))).unwrap(), expected);
    }
}

#[test]
fn a_string_takes_one_byte_more_than_its_text() {
    let columns = [12, 4].map(|kind| column(kind, &[Some((70_000, "x".repeat(65)))]));
    let fields = columns.each_ref().map(|it| (it.data_type().clone(), SortOptions::default()));
    let mut codec = RowCodec::new(&fields).unwrap();
    codec.encode(&columns, None).unwrap();
    assert_eq!(codec.row(0).len(), 66 + 4);
    assert!(codec.encode(&columns[1..], None).is_err());
}
