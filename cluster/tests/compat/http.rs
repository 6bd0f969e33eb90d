//! A minimal HTTP client.

use std::fmt::Write as _;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The response to a request.
pub(crate) struct Response {
    pub(crate) status: String,
    /// The status line and the headers.
    pub(crate) head: String,
    pub(crate) body: String,
}

/// Sends a request such as `GET /metrics`. HTTP/1.0 has no chunks, so the body arrives as it is.
pub(crate) async fn request(address: &str, line: &str, headers: &[&str], body: &str) -> Response {
    let mut text = format!("{line} HTTP/1.0\r\nHost: {address}\r\n");
    for header in headers {
        write!(text, "{header}\r\n").unwrap();
    }
    write!(text, "Content-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    let mut connection = TcpStream::connect(address).await.unwrap();
    connection.write_all(text.as_bytes()).await.unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().to_owned();
    Response { status, head: head.to_owned(), body: body.to_owned() }
}
