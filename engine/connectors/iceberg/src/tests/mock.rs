//! A REST catalog of one table, and its bucket. It imitates catalogs that the tests cannot run.
//!
//! As with S3 Tables, the bucket refuses listings and conditional writes. [`State`] has the other
//! behaviours.

use std::sync::{Mutex, MutexGuard};

use rainstorm_core::time::SystemClock;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::*;

#[derive(Default)]
pub(super) struct State {
    /// The location of the table that is created.
    pub(super) location: String,
    /// The answer of `/v1/config`.
    pub(super) config: Value,
    /// The fields that are added to each answer with a table.
    pub(super) vended: Value,
    /// Whether only the current snapshot is shown, as by Nessie.
    pub(super) hides_history: bool,
    /// How many of the next requests for the table are answered with 404, by method.
    pub(super) table_misses: BTreeMap<&'static str, usize>,
    /// The same for all reads of objects.
    pub(super) object_misses: usize,
    /// Whether the bucket has Object Lock.
    pub(super) needs_checksums: bool,
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    pub(super) requests: Vec<Request>,
    table: Value,
}

#[derive(Default)]
pub(super) struct Request {
    pub(super) method: String,
    /// It includes the query.
    pub(super) path: String,
    pub(super) headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

/// A status, further header lines and a body.
type Answer = (u16, String, Vec<u8>);

pub(super) struct Mock {
    pub(super) lake: Lake,
    state: Arc<Mutex<State>>,
}

impl Mock {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let keys = json!({
            "s3.endpoint": address, "s3.access-key-id": "table", "s3.secret-access-key": "secret",
        });
        let state = Arc::new(Mutex::new(State {
            location: "s3://depot/t".to_owned(),
            config: json!({}),
            vended: json!({ "config": keys }),
            ..State::default()
        }));
        let shared = Arc::clone(&state);
        rainstorm_base::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                rainstorm_base::spawn(serve(stream, Arc::clone(&shared)));
            }
        });
        let mut lake = Lake::new().with("uri", &address);
        lake.table.options.remove("warehouse");
        lake.context.clock = Arc::new(SystemClock);
        Self { lake, state }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

async fn serve(stream: TcpStream, state: Arc<Mutex<State>>) -> Option<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let request = read_request(&mut stream).await?;
        let is_head = request.method == "HEAD";
        let (status, headers, body) = state.lock().unwrap().answer(request);
        let head =
            format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n{headers}\r\n", body.len());
        stream
            .write_all(&[head.as_bytes(), if is_head { &[] } else { &body }].concat())
            .await
            .ok()?;
    }
}

async fn read_request(stream: &mut BufReader<TcpStream>) -> Option<Request> {
    let mut line = String::new();
    stream.read_line(&mut line).await.ok()?;
    let mut words = line.split(' ').map(str::to_owned);
    let mut request = Request { method: words.next()?, path: words.next()?, ..Request::default() };
    loop {
        line.clear();
        stream.read_line(&mut line).await.ok()?;
        let Some((name, value)) = line.split_once(':') else { break };
        request.headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
    let length = request.headers.get("content-length").map_or(0, |length| length.parse().unwrap());
    request.body = vec![0; length];
    stream.read_exact(&mut request.body).await.ok()?;
    Some(request)
}

fn json_answer(status: u16, body: &Value) -> Answer {
    (status, String::new(), body.to_string().into())
}

fn refusal(status: u16, code: &str) -> Answer {
    (status, String::new(), format!("<Error><Code>{code}</Code></Error>").into())
}

/// Counts down, and returns whether the count was positive.
fn takes_one(count: &mut usize) -> bool {
    std::mem::replace(count, count.saturating_sub(1)) > 0
}

impl State {
    fn answer(&mut self, request: Request) -> Answer {
        let is_catalog = request.path.starts_with("/v1/");
        let answer = if is_catalog { self.catalog(&request) } else { self.bucket(&request) };
        self.requests.push(request);
        answer
    }

    fn catalog(&mut self, Request { method, path, body, .. }: &Request) -> Answer {
        if !path.contains("/tables") {
            return json_answer(200, &self.config);
        }
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        if path.ends_with("/tables") {
            if !self.table.is_null() {
                return json_answer(409, &json!({}));
            }
            self.create(&body);
        }
        if self.table.is_null() || self.table_misses.get_mut(method.as_str()).is_some_and(takes_one)
        {
            return json_answer(404, &json!({ "error": { "message": "no such table" } }));
        }
        for update in body["updates"].as_array().into_iter().flatten() {
            self.apply(update);
        }
        let mut answer = self.vended.clone();
        answer["metadata"] = self.table.clone();
        answer["metadata-location"] =
            blake3::hash(self.table.to_string().as_bytes()).to_string().into();
        if self.hides_history {
            let snapshots = answer["metadata"]["snapshots"].as_array_mut().unwrap();
            snapshots.drain(..snapshots.len().saturating_sub(1));
        }
        json_answer(200, &answer)
    }

    fn create(&mut self, request: &Value) {
        self.table = json!({
            "format-version": 2, "table-uuid": "uuid", "location": self.location, "last-updated-ms": 0,
            "last-column-id": request["schema"]["fields"].as_array().unwrap().len(),
            "schemas": [request["schema"]], "current-schema-id": 0,
            "partition-specs": [request["partition-spec"]], "default-spec-id": 0,
            "properties": request["properties"], "snapshots": [],
        });
    }

    fn apply(&mut self, update: &Value) {
        let table = &mut self.table;
        match update["action"].as_str().unwrap() {
            "add-snapshot" => {
                table["last-sequence-number"] = update["snapshot"]["sequence-number"].clone();
                table["snapshots"].as_array_mut().unwrap().push(update["snapshot"].clone());
            }
            "set-snapshot-ref" => {
                table["refs"][update["ref-name"].as_str().unwrap()] = update.clone();
            }
            "set-properties" => {
                let properties = table["properties"].as_object_mut().unwrap();
                properties.extend(update["updates"].as_object().unwrap().clone());
            }
            other => panic!("the mock has no {other}"),
        }
    }

    fn bucket(&mut self, Request { method, path, headers, body }: &Request) -> Answer {
        let found = "etag: \"1\"\r\nlast-modified: Mon, 01 Jan 2024 00:00:00 GMT\r\n".to_owned();
        if path.contains('?') || headers.keys().any(|name| name.starts_with("if-")) {
            return refusal(405, "MethodNotAllowed");
        }
        if method == "PUT" {
            if self.needs_checksums && !headers.contains_key("x-amz-checksum-sha256") {
                return refusal(400, "InvalidRequest");
            }
            self.objects.insert(path.clone(), body.clone());
            return (200, found, Vec::new());
        }
        let is_missed = takes_one(&mut self.object_misses);
        let Some(object) = self.objects.get(path).filter(|_| !is_missed) else {
            return refusal(404, "NoSuchKey");
        };
        let range =
            headers.get("range").and_then(|range| range.strip_prefix("bytes=")?.split_once('-'));
        let Some((first, last)) = range else { return (200, found, object.clone()) };
        let [first, last] = [first, last].map(|number| number.parse::<usize>().unwrap());
        let range = format!("content-range: bytes {first}-{last}/{}\r\n", object.len());
        (206, found + &range, object[first..=last].to_vec())
    }
}
