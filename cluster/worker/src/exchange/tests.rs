//! Tests of frame encoding.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, DictionaryArray, Int8Array, Int64Array, NullArray, RecordBatch, RecordBatchOptions,
    StringViewArray,
};
use arrow::buffer::Buffer;
use arrow::datatypes::{Int32Type, Schema, SchemaRef};
use arrow::ipc::reader::StreamReader;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::ChangelogMode;

use super::*;

fn rows(range: std::ops::Range<i64>) -> RecordBatch {
    let names: StringViewArray =
        range.clone().map(|value| Some(format!("a name of some length, {value}"))).collect();
    let kinds: DictionaryArray<Int32Type> =
        range.clone().map(|value| ["red", "green", "blue"][value as usize % 3]).collect();
    RecordBatch::try_from_iter([
        ("value", Arc::new(Int64Array::from_iter_values(range)) as ArrayRef),
        ("name", Arc::new(names)),
        ("kind", Arc::new(kinds)),
    ])
    .unwrap()
}

fn encode(encoder: &mut Encoder, batch: &Batch) -> Vec<u8> {
    let pieces = encoder.encode_buffers(batch).unwrap();
    pieces.iter().flat_map(|(_, buffers)| buffers).flat_map(Buffer::as_slice).copied().collect()
}

fn check_round_trip(changelog: ChangelogMode, batches: &[Batch]) {
    let schema = batches[0].schema();
    let mut encoder = Encoder::new(&schema, changelog).unwrap();
    let mut decoder = Decoder::new(&schema, changelog);
    for batch in batches {
        let decoded =
            decoder.decode_buffer(Buffer::from(&encode(&mut encoder, batch)[..])).unwrap();
        assert_eq!(decoded.rows(), batch.rows());
        assert_eq!(decoded.weights(), batch.weights());
    }
}

#[test]
fn batches_come_back_with_their_weights_and_dictionaries() {
    let changes = Batch::changes(rows(3..5), Int8Array::from(vec![-1, 1])).unwrap();
    let inserts = [Batch::insert(rows(0..3)), Batch::insert(rows(1..2)), Batch::insert(rows(5..9))];
    check_round_trip(ChangelogMode::AppendOnly, &inserts);
    let [first, second, _] = inserts;
    check_round_trip(ChangelogMode::Retract, &[first, changes, second]);
}

#[test]
fn batches_without_bytes_arrive_at_once() {
    let options = RecordBatchOptions::new().with_row_count(Some(5));
    let none: SchemaRef = Arc::new(Schema::empty());
    let bare = RecordBatch::try_new_with_options(none, vec![], &options).unwrap();
    check_round_trip(
        ChangelogMode::AppendOnly,
        &[Batch::insert(bare.clone()), Batch::insert(bare)],
    );
    let nulls = RecordBatch::try_from_iter([("n", Arc::new(NullArray::new(2)) as ArrayRef)]);
    check_round_trip(ChangelogMode::AppendOnly, &[Batch::insert(nulls.unwrap())]);
}

#[test]
fn damaged_pieces_are_errors() {
    let schema = rows(0..1).schema();
    let decode = |piece: &[u8]| {
        Decoder::new(&schema, ChangelogMode::AppendOnly).decode_buffer(Buffer::from(piece))
    };
    let mut encoder = Encoder::new(&schema, ChangelogMode::AppendOnly).unwrap();
    let piece = encode(&mut encoder, &Batch::insert(rows(0..3)));
    assert!(decode(&piece[..piece.len() - 8]).is_err());
    assert!(decode(&[piece.as_slice(), &[0, 0, 0, 0]].concat()).is_err());
    assert!(decode(b"no Arrow at all").is_err());
    let later = encode(&mut encoder, &Batch::insert(rows(0..3)));
    assert!(decode(&later).is_err(), "the schema comes with the first piece only");
}

#[test]
fn rows_for_the_client_are_a_stream_of_their_own() {
    let batch = Batch::changes(rows(0..2), Int8Array::from(vec![1, -1])).unwrap();
    let streams = encode_rows(&batch.schema(), ChangelogMode::Retract, &batch).unwrap();
    let [stream] = streams.try_into().expect("two rows fit into one message");
    let reader = StreamReader::try_new(std::io::Cursor::new(stream), None).unwrap();
    assert_eq!(reader.schema().fields().last().unwrap().name(), "__weight");
    assert_eq!(reader.map(|batch| batch.unwrap().num_rows()).sum::<usize>(), 2);
}
