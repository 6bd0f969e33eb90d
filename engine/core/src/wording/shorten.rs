//! Limits the length of messages that quote input.

/// The longest message about a record. It may quote a value of any length.
const REASON_BYTES_MAX: usize = 1000;

/// Elides the middle of a message that quotes too much input.
#[doc(hidden)]
pub fn shortened(message: &str) -> String {
    if message.len() <= REASON_BYTES_MAX {
        return message.to_owned();
    }
    let head = message.floor_char_boundary(REASON_BYTES_MAX / 4);
    let tail = message.floor_char_boundary(message.len() - REASON_BYTES_MAX / 4);
    format!("{}… ({} bytes left out) …{}", &message[..head], tail - head, &message[tail..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_its_beginning_and_its_end() {
        assert_eq!(shortened("found 'x'"), "found 'x'");
        let short = shortened(&format!("found '{}' as INT", "é".repeat(5000)));
        assert!(short.starts_with("found 'é") && short.ends_with("é' as INT"), "{short}");
        assert!(short.len() < REASON_BYTES_MAX && short.contains("bytes left out"), "{short}");
    }
}
