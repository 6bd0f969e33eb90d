//! COPY … TO STDOUT, which sends each row as soon as it is known.

use bytes::{BufMut as _, BytesMut};
use pgwire::messages::copy::{CopyDone, CopyOutResponse};
use rainstorm_sql_service::service::error::Result;

use super::super::cursor::{Cursor, Layout};
use super::super::wire::Writer;
use super::Format;
use super::binary::{END, SIGNATURE};

/// Sends all rows, and returns their number.
pub(crate) async fn send(mut cursor: Cursor, format: &Format, out: &mut Writer) -> Result<u64> {
    let (columns, code) = (cursor.columns.clone(), i16::from(format.is_binary));
    let (layout, width) = (Layout::new(&columns, &[code])?, columns.schema.fields().len());
    out.send(&CopyOutResponse::new(code as i8, width as i16, vec![code; width]))?;
    // As in PostgreSQL, it is a part of the first message.
    let mut header = [SIGNATURE, &[0; 8]].concat();
    if format.has_header == Some(true) {
        format.send_line(width, out, |index, value| {
            value.put_slice(crate::value::shown_name(columns.schema.field(index)).as_bytes());
            true
        });
    }
    let mut sent = 0;
    while let Some(rows) = cursor.next_rows(u64::MAX, out).await? {
        let encoders = layout.encoders(&rows, cursor.style())?;
        for row in 0..rows.num_rows() {
            if format.is_binary {
                out.send_with(b'd', |data| {
                    data.extend(header.drain(..));
                    data.put_i16(width as i16);
                    for encoder in &encoders {
                        encoder.write_field(row, data);
                    }
                });
            } else {
                format.send_line(width, out, |index, value| encoders[index].write(row, value));
            }
            if out.is_full() {
                out.flush().await?;
            }
        }
        sent += rows.num_rows() as u64;
    }
    if format.is_binary {
        out.send_with(b'd', |data| data.extend(header.into_iter().chain(END.to_be_bytes())));
    }
    out.send(&CopyDone::new())?;
    Ok(sent)
}

impl Format {
    /// Sends a line. `write` adds the value of a column, or returns `false` for NULL.
    fn send_line(
        &self,
        width: usize,
        out: &mut Writer,
        write: impl Fn(usize, &mut BytesMut) -> bool,
    ) {
        out.send_with(b'd', |line| {
            for index in 0..width {
                if index > 0 {
                    line.put_u8(self.delimiter());
                }
                let start = line.len();
                if !write(index, line) {
                    line.put_slice(self.null().as_bytes());
                } else if let Some(escaped) = self.escaped(&line[start..]) {
                    line.truncate(start);
                    line.put_slice(&escaped);
                }
            }
            line.put_u8(b'\n');
        });
    }

    /// Returns the form of a value that cannot be written as it is.
    fn escaped(&self, value: &[u8]) -> Option<Vec<u8>> {
        let (quote, escape) = (self.quote(), self.escape());
        let special = if self.is_csv { quote } else { b'\\' };
        let is_special = |byte: &u8| [special, self.delimiter(), b'\n', b'\r'].contains(byte);
        // A line with only `\.` would end the data.
        let is_reserved = self.is_csv && (value == self.null().as_bytes() || value == b"\\.");
        if !is_reserved && !value.iter().any(is_special) {
            return None;
        }
        let mut escaped = Vec::with_capacity(value.len() + 2);
        for &byte in value {
            match byte {
                _ if self.is_csv && [quote, escape].contains(&byte) => {
                    escaped.extend([escape, byte]);
                }
                _ if self.is_csv || !is_special(&byte) => escaped.push(byte),
                b'\n' => escaped.extend(b"\\n"),
                b'\r' => escaped.extend(b"\\r"),
                b'\t' => escaped.extend(b"\\t"),
                _ => escaped.extend([b'\\', byte]),
            }
        }
        Some(if self.is_csv { [&[quote], &escaped[..], &[quote]].concat() } else { escaped })
    }
}
