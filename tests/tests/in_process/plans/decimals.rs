//! Random decimal arithmetic in both dialects, compared with exact fractions.

use num_bigint::BigInt;

use super::engine::{plan, run};
use super::random::Random;
use super::{case_count, first_seed, on_thread};

/// A value of `DECIMAL(precision, scale)`.
struct Decimal {
    precision: u32,
    scale: u32,
    unscaled: BigInt,
}

fn power(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

impl Decimal {
    /// Makes a value that is not zero and has at most `most` integer digits.
    fn random(random: &mut Random, most: u32) -> Self {
        let precision = *random.pick(&[3, 5, 10, 18, 19, 28, 38, 38]);
        let scale = random.between(0, i64::from(precision.min(18))) as u32;
        let digits = random.between(1, i64::from(precision.min(scale + most)));
        let first = BigInt::from(random.between(1, 9));
        let magnitude = (1..digits).fold(first, |number, _| number * 10 + random.below(10));
        Self { precision, scale, unscaled: magnitude * random.pick(&[1, -1]) }
    }

    fn type_name(&self) -> String {
        format!("DECIMAL({}, {})", self.precision, self.scale)
    }

    fn text(&self) -> String {
        let scale = self.scale as usize;
        let digits = format!("{:0>1$}", self.unscaled.magnitude().to_string(), scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.unscaled < BigInt::ZERO { "-" } else { "" };
        format!("{sign}{whole}.{fraction}").trim_end_matches('.').to_owned()
    }
}

/// Returns the exact result as a numerator and a denominator.
fn exact(operator: char, a: &Decimal, b: &Decimal) -> (BigInt, BigInt) {
    let (left, right) = (&a.unscaled * power(b.scale), &b.unscaled * power(a.scale));
    let common = power(a.scale + b.scale);
    match operator {
        '+' => (left + right, common),
        '-' => (left - right, common),
        '%' => (left % right, common),
        '*' => (&a.unscaled * &b.unscaled, common),
        _ => (left, right),
    }
}

/// Returns the least scale that both dialects promise.
fn least_scale(operator: char, a: &Decimal, b: &Decimal) -> u32 {
    match operator {
        '/' => 6,
        '*' => (a.scale + b.scale).min(6),
        _ => a.scale.max(b.scale).min(6),
    }
}

fn check(seed: u64) {
    let mut random = Random::new(seed);
    let (a, b) = (Decimal::random(&mut random, 9), Decimal::random(&mut random, 9));
    let operator = *random.pick(&['+', '-', '%', '*', '*', '*', '/', '/', '/']);
    let (numerator, denominator) = exact(operator, &a, &b);
    let script = format!(
        "SET 'table.sql-dialect' = '{}';
         CREATE TABLE t (a {}, b {}) WITH ('connector' = 'values', 'bounded' = 'false',
           'rows' = '{{\"a\": \"{}\", \"b\": \"{}\"}}');
         SELECT CAST(a {operator} b AS STRING) FROM t",
        random.pick(&["default", "flink"]),
        a.type_name(),
        b.type_name(),
        a.text(),
        b.text()
    );
    let context = format!("seed {seed}\n{script}");
    let emitted = match run(plan(&script, 1).expect(&context)) {
        Ok(emitted) => emitted,
        // Only a quotient can outgrow its type here, and each type has room for 16 integer digits.
        Err(_)
            if operator == '/'
                && (&numerator / &denominator).magnitude() >= power(16).magnitude() =>
        {
            return;
        }
        Err(error) => panic!("{error}; {context}"),
    };
    let found = emitted.before_end[0].0[0].to_string();
    let scale = found.split_once('.').map_or(0, |(_, fraction)| fraction.len() as u32);
    assert!(scale >= least_scale(operator, &a, &b), "{found} has too few digits; {context}");
    let unscaled: BigInt = found.replace('.', "").parse().expect(&context);
    let error = (unscaled * &denominator - numerator * power(scale)) * 2_u8;
    assert!(error.magnitude() <= denominator.magnitude(), "{found} is not nearest; {context}");
}

#[test]
fn decimal_arithmetic_is_exact_or_rounded_to_the_nearest() {
    let seed = first_seed();
    let cases = case_count(400);
    on_thread(move || (seed..seed + cases).for_each(check)).join().expect("no difference");
}
