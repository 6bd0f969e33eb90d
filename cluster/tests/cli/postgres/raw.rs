//! A client that sends any message, and shows each reply as a line of text.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Buf as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(super) const VERSION_3: u32 = 3 << 16;
const CANCEL_REQUEST: u32 = 80_877_102;

pub(super) struct Raw {
    socket: BufReader<TcpStream>,
    /// The key for cancel requests.
    pub(super) key: Vec<u8>,
    /// The settings that the server has reported.
    pub(super) settings: BTreeMap<String, String>,
    /// The fields of the last error, by their codes.
    pub(super) error: BTreeMap<char, String>,
}

impl Raw {
    /// Opens a socket and sends nothing.
    pub(super) async fn open(port: u16) -> Self {
        let socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let (settings, error) = Default::default();
        Self { socket: BufReader::new(socket), key: Vec::new(), settings, error }
    }

    pub(super) async fn connect(port: u16, settings: &[&str]) -> Self {
        let mut raw = Self::open(port).await;
        raw.write(&startup(VERSION_3, settings)).await;
        assert_eq!(raw.replies().await, ["R", "ready I"]);
        raw
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) {
        self.socket.write_all(bytes).await.unwrap();
    }

    pub(super) async fn send(&mut self, kind: u8, body: &[u8]) {
        self.write(&message(kind, body)).await;
    }

    pub(super) async fn shut_down(&mut self) {
        self.socket.shutdown().await.unwrap();
    }

    pub(super) async fn byte(&mut self) -> u8 {
        self.socket.read_u8().await.unwrap()
    }

    /// Sends a simple query without waiting.
    pub(super) async fn start(&mut self, sql: &str) {
        self.send(b'Q', &strings(&[sql])).await;
    }

    pub(super) async fn query(&mut self, sql: &str) -> Vec<String> {
        self.start(sql).await;
        self.replies().await
    }

    /// Returns the rows of statements that must succeed, with `|` between the values.
    pub(super) async fn rows(&mut self, sql: &str) -> Vec<String> {
        let replies = self.query(sql).await;
        assert!(!replies.iter().any(|it| it.starts_with("error")), "{sql}: {:?}", self.error);
        replies.iter().filter_map(|it| it.strip_prefix("row ")).map(str::to_owned).collect()
    }

    /// Returns the SQLSTATE of a statement that must fail.
    pub(super) async fn state(&mut self, sql: &str) -> String {
        let replies = self.query(sql).await;
        let state = replies.iter().find_map(|it| it.strip_prefix("error "));
        state.unwrap_or_else(|| panic!("{sql}: {replies:?}")).to_owned()
    }

    /// Sends messages and Sync.
    pub(super) async fn sync(&mut self, messages: &[Vec<u8>]) -> Vec<String> {
        self.write(&[messages.concat(), message(b'S', b"")].concat()).await;
        self.replies().await
    }

    /// Returns the replies up to `ReadyForQuery` or the end of the connection.
    pub(super) async fn replies(&mut self) -> Vec<String> {
        self.until("ready").await
    }

    /// Returns the replies up to the first with a prefix, or to the end of the connection.
    pub(super) async fn until(&mut self, prefix: &str) -> Vec<String> {
        let mut replies: Vec<String> = Vec::new();
        while !replies.last().is_some_and(|last| last.starts_with(prefix)) {
            let next = timeout(Duration::from_mins(1), self.next()).await;
            let next = next.unwrap_or_else(|_| panic!("{replies:?} {:?}", self.error));
            let Some((kind, body)) = next else { break };
            replies.extend(self.shown(kind, &body));
        }
        replies
    }

    /// Sends a cancel request, and waits until the server has handled it.
    pub(super) async fn cancel(port: u16, key: &[u8]) {
        let mut other = Self::open(port).await;
        other.write(&[&16_u32.to_be_bytes(), &CANCEL_REQUEST.to_be_bytes(), key].concat()).await;
        assert_eq!(other.replies().await, [""; 0]);
    }

    async fn next(&mut self) -> Option<(u8, Vec<u8>)> {
        let kind = self.socket.read_u8().await.ok()?;
        let mut body = vec![0; self.socket.read_u32().await.ok()? as usize - 4];
        self.socket.read_exact(&mut body).await.ok()?;
        Some((kind, body))
    }

    fn shown(&mut self, kind: u8, mut body: &[u8]) -> Option<String> {
        Some(match kind {
            b'K' => {
                self.key = body.to_vec();
                return None;
            }
            b'S' => {
                self.settings.insert(string(&mut body), string(&mut body));
                return None;
            }
            b'E' => {
                self.error = fields(body);
                format!("{} {}", self.error[&'S'].to_lowercase(), self.error[&'C'])
            }
            b'N' => {
                let fields = fields(body);
                format!("{} {}", fields[&'S'].to_lowercase(), fields[&'M'])
            }
            b'T' => format!("columns {}", list(body, column)),
            b't' => format!("parameters {}", list(body, |body| body.get_u32().to_string())),
            b'D' => format!("row {}", list(body, value)),
            b'd' => format!("data {}", String::from_utf8_lossy(body)),
            b'C' => string(&mut body),
            b'Z' => format!("ready {}", char::from(body[0])),
            _ => char::from(kind).to_string(),
        })
    }
}

fn string(body: &mut &[u8]) -> String {
    let end = body.iter().position(|byte| *byte == 0).unwrap();
    String::from_utf8(body.split_off(..=end).unwrap()[..end].to_vec()).unwrap()
}

fn fields(mut body: &[u8]) -> BTreeMap<char, String> {
    let next = || (body[0] != 0).then(|| (char::from(body.get_u8()), string(&mut body)));
    std::iter::from_fn(next).collect()
}

fn list(mut body: &[u8], item: fn(&mut &[u8]) -> String) -> String {
    (0..body.get_u16()).map(|_| item(&mut body)).collect::<Vec<_>>().join("|")
}

fn column(body: &mut &[u8]) -> String {
    let (name, rest) = (string(body), body.split_off(..18).unwrap());
    format!("{name}:{}", (&rest[6..]).get_u32())
}

fn value(body: &mut &[u8]) -> String {
    let Ok(length) = usize::try_from(body.get_i32()) else { return "∅".to_owned() };
    String::from_utf8_lossy(body.split_off(..length).unwrap()).into_owned()
}

pub(super) fn strings(texts: &[&str]) -> Vec<u8> {
    texts.iter().flat_map(|text| text.bytes().chain([0])).collect()
}

pub(super) fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

/// Returns a startup message. `settings` alternates names and values.
pub(super) fn startup(version: u32, settings: &[&str]) -> Vec<u8> {
    let settings = strings(&[&["user", "test"], settings, &[""]].concat());
    message(0, &[&version.to_be_bytes(), &settings[..]].concat())[1..].to_vec()
}

pub(super) fn parse(name: &str, sql: &str, oids: &[u32]) -> Vec<u8> {
    let mut body = strings(&[name, sql]);
    body.extend((oids.len() as u16).to_be_bytes());
    body.extend(oids.iter().flat_map(|oid| oid.to_be_bytes()));
    message(b'P', &body)
}

/// Returns a Bind message that asks for a result in text.
pub(super) fn bind(portal: &str, name: &str, is_binary: bool, values: &[Option<&[u8]>]) -> Vec<u8> {
    let mut body = strings(&[portal, name]);
    body.extend([0, 1, 0, u8::from(is_binary)]);
    body.extend((values.len() as u16).to_be_bytes());
    for value in values {
        body.extend(value.map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
        body.extend(value.unwrap_or_default());
    }
    body.extend([0, 0]);
    message(b'B', &body)
}

/// Returns a Describe message for a statement (`S`) or a portal (`P`).
pub(super) fn describe(target: char, name: &str) -> Vec<u8> {
    message(b'D', &strings(&[&format!("{target}{name}")]))
}

pub(super) fn execute(portal: &str, rows: u32) -> Vec<u8> {
    message(b'E', &[strings(&[portal]), rows.to_be_bytes().to_vec()].concat())
}

/// Returns the messages that run a statement once, with values in text.
pub(super) fn once(sql: &str, oids: &[u32], values: &[Option<&str>]) -> [Vec<u8>; 3] {
    let values: Vec<_> = values.iter().map(|value| value.map(str::as_bytes)).collect();
    [parse("", sql, oids), bind("", "", false, &values), execute("", 0)]
}
