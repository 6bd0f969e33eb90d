//! Random input for the decoders. A decoder that panics closes its connection without a reply.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::raw::{bind, describe, execute, message, once, parse};
use super::server::{Server as _, start};
use super::stored;

const SEED: u64 = 42;

/// Joins up to `count_max` random pieces.
fn joined(random: &mut StdRng, pieces: &[&[u8]], count_max: usize) -> Vec<u8> {
    let count = random.random_range(0..=count_max);
    (0..count).flat_map(|_| pieces[random.random_range(0..pieces.len())]).copied().collect()
}

fn pieces(text: &[u8]) -> Vec<&[u8]> {
    text.split(|byte| *byte == b'|').collect()
}

/// Counts the inputs that were taken and refused, to show that both happen.
#[derive(Debug, Default)]
struct Outcomes([usize; 2]);

impl Outcomes {
    fn add(&mut self, input: &[u8], replies: &[String]) {
        let is_answered = replies.last().is_some_and(|last| last.starts_with("ready"));
        let is_sound = is_answered && !replies.iter().any(|reply| reply == "error XX000");
        assert!(is_sound, "seed {SEED}: {}: {replies:?}", input.escape_ascii());
        self.0[usize::from(replies.iter().any(|reply| reply.starts_with("error")))] += 1;
    }

    fn check(&self) {
        assert!(self.0.iter().all(|count| *count >= 10), "seed {SEED}: {self:?}");
    }
}

#[tokio::test]
async fn random_parameters_are_decoded_or_refused() {
    let server = start(&[]).await;
    let (mut raw, mut random) = (server.raw().await, StdRng::seed_from_u64(SEED));
    let binary = pieces(
        b"\0\0\0\0|\0\0\0\x01|\0\0\0\x04|\0\0|\0\x01|\x40\0|\xff\xff\xff\xff|\x7f\xff\xff\xff|\x80\0\0\0|a",
    );
    let text = pieces("{|}|,|\"|\\|\\x|NULL| |:|-|+|1|.|e|é|Z|2024-01-01|10:00:00| day".as_bytes());
    let mut outcomes = Outcomes::default();
    for oid in [16, 17, 20, 25, 700, 1082, 1083, 1114, 1184, 1186, 1700, 1007, 1009, 1115, 1231] {
        raw.sync(&[parse("", "SELECT $1", &[oid])]).await;
        for round in 0..300 {
            let is_binary = random.random();
            let value = joined(&mut random, if is_binary { &binary } else { &text }, 7);
            let mut messages = vec![bind("", "", is_binary, &[Some(&value)])];
            // Running a statement takes much longer than decoding.
            messages.extend((round % 15 == 0).then(|| execute("", 0)));
            outcomes.add(&value, &raw.sync(&messages).await);
        }
    }
    outcomes.check();
}

#[tokio::test]
async fn random_commands_are_parsed_or_refused() {
    let server = start(&[]).await;
    let (mut raw, mut random) = (server.raw().await, StdRng::seed_from_u64(SEED));
    let firsts = ["COPY ", "COPY t ", "SET ", "SHOW ", "RESET ", "FETCH ", "DECLARE c ", "CLOSE "];
    let words = pieces(
        "TO STDOUT |FROM STDIN |TIME |ZONE |CURSOR FOR |SELECT |ALL |NULL |QUOTE |CSV |(|)|,|.|=|1 |é |\
         'a'|E'\\x'|'|\"|\r\n|;|/*+ x */|ARRAY<ARRAY<INT>>"
            .as_bytes(),
    );
    let mut outcomes = Outcomes::default();
    for round in 0..5000 {
        let rest = String::from_utf8(joined(&mut random, &words, 6)).unwrap();
        let sql = format!("{}{rest}", firsts[round % firsts.len()]);
        outcomes.add(sql.as_bytes(), &raw.sync(&[parse("", &sql, &[])]).await);
    }
    outcomes.check();
}

#[tokio::test]
async fn random_data_is_copied_or_refused() {
    let server = start(&[]).await;
    let (mut raw, mut random) = (server.raw().await, StdRng::seed_from_u64(SEED));
    let columns =
        "s STRING, d DECIMAL(3, 1), y BYTES, z TIMESTAMP_LTZ(9), a ARRAY<TIME>, r ROW<x INT>";
    raw.rows(&stored("t", columns)).await;
    let data = pieces(
        b"\\|\\N|\\.|\\x|\\377|\"|,|\t|\n|\r|{|}|1|e9|-|\xc3\xa9|\xc3|9999-01-01 |10:00:00|+01|'",
    );
    let mut outcomes = Outcomes::default();
    for round in 0..240 {
        let columns = ["s", "s, d", "y", "z", "a", "r"][round % 6];
        let format = if random.random() { "CSV" } else { "TEXT" };
        let data = joined(&mut random, &data, 5);
        raw.start(&format!("COPY t ({columns}) FROM STDIN {format}")).await;
        raw.write(&[message(b'd', &data), message(b'c', b"")].concat()).await;
        outcomes.add(&data, &raw.replies().await);
    }
    outcomes.check();
}

#[tokio::test]
async fn damaged_messages_never_stop_the_server() {
    let server = start(&[]).await;
    let (mut other, mut random) = (server.raw().await, StdRng::seed_from_u64(SEED));
    let valid = once("SHOW TimeZone", &[23], &[Some("1")]).concat();
    let valid = [valid, describe('S', ""), message(b'S', b""), message(b'Q', b"BEGIN\0")].concat();
    let mut refused = 0;
    for _ in 0..300 {
        let (mut raw, mut bytes) = (server.raw().await, valid.clone());
        for _ in 0..random.random_range(1..3) {
            let index = random.random_range(0..bytes.len());
            bytes[index] = [0, 1, 0xff, random.random()][random.random_range(0..4)];
        }
        raw.write(&bytes).await;
        raw.shut_down().await;
        refused += usize::from(raw.until("fatal").await.iter().any(|it| it.starts_with("fatal")));
    }
    assert!(refused > 50, "seed {SEED}: {refused}");
    assert_eq!(other.rows("SELECT 1").await, ["1"]);
}
