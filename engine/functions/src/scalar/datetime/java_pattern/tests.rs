use chrono::DateTime;

use super::*;
use crate::scalar::datetime::calendar::{Moment, Pattern};

/// 2024-02-09 17:05:03.007123, a Friday.
const MOMENT: i64 = 1_707_498_303_007_123;
const STYLES: [Style; 4] = [Style::V1, Style::V2, Style::JavaTime, Style::JavaText];

fn format(pattern: &str, style: Style, micros: i64) -> String {
    let mut out = String::new();
    JavaPattern::compile(pattern, style).unwrap().format(Moment::local(micros), &mut out);
    out
}

/// Returns the time in UTC, or "NULL".
fn parse(pattern: &str, style: Style, text: &str) -> String {
    let parsed = JavaPattern::compile(pattern, style).unwrap().parse(text);
    let time = parsed.and_then(|time| {
        let seconds = time.local - i64::from(time.offset.unwrap_or(0));
        DateTime::from_timestamp(seconds, time.nanos as u32)
    });
    time.map_or_else(|| "NULL".to_owned(), |time| time.naive_utc().to_string())
}

#[test]
fn letters_mean_what_they_mean_in_java() {
    for (pattern, expected) in [
        ("yyyy-MM-dd HH:mm:ss.SSS", "2024-02-09 17:05:03.007"),
        ("yy/M/d h:m a", "24/2/9 5:5 PM"),
        ("EEE, dd MMM yyyy", "Fri, 09 Feb 2024"),
        ("EEEE MMMM", "Friday February"),
        ("yyyyMMddHHmmssSSSSSS", "20240209170503007123"),
        ("DDD Q", "040 1"),
        ("HH 'o''clock'", "17 o'clock"),
        ("yyyy-MM-dd'T'HH:mm:ssX", "2024-02-09T17:05:03Z"),
        ("SSSSSSSSSS [Z]", "0071230000 [+0000]"),
    ] {
        for style in [Style::V1, Style::V2] {
            assert_eq!(format(pattern, style, MOMENT), expected, "{pattern}");
        }
    }
    assert_eq!(format("yyyy-MM-dd HH:mm:ss", Style::V2, -1), "1969-12-31 23:59:59");
    assert!(JavaPattern::compile("yyyy-MM-ddTHH", Style::V2).is_err(), "T stands in quotes");
}

#[test]
fn the_default_dialect_keeps_the_right_results_of_the_first_release() {
    for (pattern, text, expected) in [
        ("yyyy-MM-dd HH:mm:ss.SSSSSS", "2024-02-09 17:05:03.007123", "2024-02-09 17:05:03.007123"),
        ("yyyyMMddHHmmss", "20240209170503", "2024-02-09 17:05:03"),
        ("d/M/yy h:mm:ss a", "9/2/24 5:05:03 PM", "2024-02-09 17:05:03"),
        ("[dd MMM yyyy HH:mm:ss Z]", "[09 feb 2024 17:05:03 +0000]", "2024-02-09 17:05:03"),
        ("yyyy-MM-dd", "2024-02-30", "NULL"),
        ("yyyy-MM-dd", "24-02-09", "NULL"),
        ("yyyy-MM-dd", "2024-02-09x", "NULL"),
        ("yyyyMMdd", "2024021", "NULL"),
        ("HH:mm", "24:00", "NULL"),
        ("HH:mm", "", "NULL"),
        ("yyyy DDD", "2023 366", "NULL"),
    ] {
        for style in [Style::V1, Style::V2] {
            assert_eq!(parse(pattern, style, text), expected, "{pattern} {text} {style:?}");
        }
    }
}

#[test]
fn restored_jobs_keep_the_results_that_were_corrected() {
    for (pattern, text, old, new) in [
        ("yyyy-MM-dd", "2024-2-9", "NULL", "2024-02-09 00:00:00"),
        ("hh:mm", "15:30", "1970-01-01 03:30:00", "1970-01-01 15:30:00"),
        ("HH:mm Z", "15:30 +0100", "NULL", "1970-01-01 14:30:00"),
        ("Hmm", "1530", "NULL", "1970-01-01 15:30:00"),
        ("HH[:mm]", "15", "NULL", "1970-01-01 15:00:00"),
    ] {
        assert_eq!(parse(pattern, Style::V1, text), old, "{pattern}");
        assert_eq!(parse(pattern, Style::V2, text), new, "{pattern}");
    }
}

#[test]
fn week_fields_are_read_as_they_are_printed() {
    for day in (-400..30_000).step_by(11) {
        let micros = day * 86_400_000_000;
        let expected = format("yyyy-MM-dd HH:mm:ss", Style::V2, micros);
        for pattern in ["YYYY ww e", "yyyy MM W EEE", "yyyy MM F EEEE"] {
            let text = format(pattern, Style::V2, micros);
            assert_eq!(parse(pattern, Style::V2, &text), expected, "{pattern} {text}");
        }
    }
}

#[test]
fn long_runs_and_large_numbers_do_not_panic() {
    let texts = ["0".repeat(40), "9".repeat(40), "9".repeat(18), "é".to_owned(), "+".to_owned()];
    for style in STYLES {
        for letter in style.letters().chars() {
            for count in [1, 3, 19, 40, RUN_MAX + 1] {
                let pattern = letter.to_string().repeat(count);
                let Ok(compiled) = JavaPattern::compile(&pattern, style) else { continue };
                for micros in [i64::MIN, i64::MAX] {
                    compiled.format(Moment::local(micros), &mut String::new());
                }
                let parsed = texts.iter().filter_map(|text| compiled.parse(text));
                assert!(parsed.into_iter().all(|time| time.nanos < 1_000_000_000));
            }
        }
    }
}
