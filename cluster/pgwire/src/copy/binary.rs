//! The binary format of COPY: a header, rows of fields with their lengths, and an end marker.

use bytes::Buf as _;

pub(super) const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";
/// The number of fields that ends the data.
pub(super) const END: i16 = -1;

/// What follows in the data.
pub(super) enum Next<'a> {
    /// The bytes of each field. `None` is NULL.
    Row(Vec<Option<&'a [u8]>>),
    End,
}

/// Reads the header. Returns `None` if it is incomplete.
pub(super) fn skip_header(data: &mut &[u8]) -> Option<Result<(), &'static str>> {
    if data.split_off(..SIGNATURE.len())? != SIGNATURE {
        return Some(Err("the data does not begin with the signature of the binary format"));
    }
    // A reader must know each of the high flags that is set.
    if data.try_get_u32().ok()? >> 16 != 0 {
        return Some(Err("the header has unknown flags"));
    }
    let extension = data.try_get_u32().ok()?;
    data.split_off(..extension as usize).map(|_| Ok(()))
}

/// Reads a row of `width` fields, or the end marker. Returns `None` if it is incomplete.
pub(super) fn next<'a>(
    data: &mut &'a [u8],
    width: usize,
) -> Option<Result<Next<'a>, &'static str>> {
    match data.try_get_i16().ok()? {
        END => return Some(Ok(Next::End)),
        count if usize::try_from(count) != Ok(width) => {
            return Some(Err("the row does not have one field for each column"));
        }
        _ => {}
    }
    let mut fields = Vec::with_capacity(width);
    for _ in 0..width {
        fields.push(match data.try_get_i32().ok()? {
            -1 => None,
            ..0 => return Some(Err("a field has a negative length")),
            length => Some(data.split_off(..length as usize)?),
        });
    }
    Some(Ok(Next::Row(fields)))
}
