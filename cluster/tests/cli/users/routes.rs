//! Calls every route and every method of the `.proto` files, without credentials and as a reader.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rainstorm_net::local::LocalAccess;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::session::sessions_client::SessionsClient;
use rainstorm_proto::session::users_client::UsersClient;
use rainstorm_proto::session::{
    GetLoginRequest, GetSessionRequest, OpenSessionRequest, SessionState,
};
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Code, Request};
use tonic_prost::ProstCodec;

use super::{logged, with_users};
use crate::accounts::as_other_account;

const ROUTES: [&str; 3] = ["/metrics", "/healthz", "/readyz"];
const RUN: &str = "/rainstorm.session.v1.Statements/Run";
/// What a reader may call. The leader then authorizes the SQL.
const FOR_READERS: [&str; 6] = [
    RUN,
    "/rainstorm.client.v1.Client/Execute",
    "/rainstorm.client.v1.Client/ListJobs",
    "/rainstorm.session.v1.Sessions/OpenSession",
    "/rainstorm.session.v1.Sessions/GetSession",
    "/rainstorm.session.v1.Sessions/CloseSession",
];

fn methods() -> Vec<String> {
    let mut methods = Vec::new();
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto/proto")).unwrap()
    {
        let text = fs::read_to_string(file.unwrap().path()).unwrap();
        let (mut package, mut service) = ("", "");
        for line in text.lines() {
            match line.trim().split([' ', ';', '(']).collect::<Vec<_>>()[..] {
                ["package", name, ..] => package = name,
                ["service", name, ..] => service = name,
                ["rpc", name, ..] => methods.push(format!("/{package}.{service}/{name}")),
                _ => {}
            }
        }
    }
    assert!(FOR_READERS.iter().all(|known| methods.iter().any(|it| it == known)), "{methods:?}");
    methods
}

async fn channel(address: &str) -> Channel {
    let address = address.rsplit('@').next().unwrap();
    Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

fn request<T>(user: Option<&str>, message: T) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(user) = user {
        let header = format!("Basic {}", BASE64.encode(format!("{user}:{user}-hunter2")));
        request.metadata_mut().insert("authorization", header.parse().unwrap());
    }
    request
}

/// Calls a method with a message whose field 1 is a string, and whose other fields are unset.
async fn call(channel: &Channel, path: &str, user: Option<&str>) -> Code {
    let mut grpc = Grpc::new(channel.clone());
    grpc.ready().await.unwrap();
    // In a RunRequest, field 1 is such a message.
    let field = if path == RUN { "\x0a\x03any" } else { "any" };
    let (message, codec) = (request(user, field.to_owned()), ProstCodec::<String, ()>::default());
    let reply = grpc.server_streaming(message, path.parse().unwrap(), codec).await;
    reply.map_or_else(|status| status.code(), |_| Code::Ok)
}

#[tokio::test]
async fn every_method_is_closed_unless_it_is_meant_for_readers() {
    let cluster = with_users("CREATE USER nan PASSWORD 'nan-hunter2' ROLE none").await;
    let public = channel(&cluster.user_urls("m")[0]).await;
    for path in methods().iter().map(String::as_str).chain(ROUTES) {
        assert_eq!(call(&public, path, None).await, Code::Unauthenticated, "{path}");
        let expected = if FOR_READERS.contains(&path) { Code::Ok } else { Code::PermissionDenied };
        assert_eq!(call(&public, path, Some("rae")).await, expected, "{path}");
        assert_eq!(call(&public, path, Some("nan")).await, expected, "{path}");
    }
    // The port of the nodes takes no passwords.
    let Some([nodes, _]) = as_other_account(&cluster, LocalAccess::Owner).await else {
        return;
    };
    let nodes = channel(&nodes).await;
    for path in methods() {
        for user in [None, Some("rae")] {
            assert_eq!(call(&nodes, &path, user).await, Code::PermissionDenied, "{path}");
        }
    }
}

#[tokio::test]
async fn a_restricted_token_gains_no_other_credentials() {
    let cluster = with_users("").await;
    let token = cluster.csv("CREATE TOKEN t FOR ada RESTRICTED").await;
    let token = token.lines().last().unwrap();
    let mut client = ClientClient::new(channel(&cluster.user_urls("m")[0]).await);
    let mut state_of = async |text: &str| {
        let mut request = Request::new(ExecuteRequest { text: text.into(), ..Default::default() });
        request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
        let mut events = client.execute(request).await.unwrap().into_inner();
        loop {
            match events.message().await.unwrap().unwrap().event {
                Some(Event::Failed(failed)) => break Some(failed.sql_state),
                Some(Event::Finished(_)) => break None,
                _ => {}
            }
        }
    };
    for sql in [
        "CREATE TOKEN other",
        "CREATE TOKEN other RESTRICTED FOR rae",
        "ALTER USER ada PASSWORD 'other'",
        "ALTER USER rae ROLE admin",
        "CREATE USER other PASSWORD 'other' ROLE admin",
        "DROP USER rae",
    ] {
        assert_eq!(state_of(sql).await.as_deref(), Some("42501"), "{sql}");
    }
    let log = logged(&cluster, &["a request was refused", "user=ada", "restricted token"]).await;
    assert!(!log.contains(token), "{log}");

    // A master of release 0.2 reads no version 3, and does not send `accepts_restricted`.
    let stored = cluster.run(["fs", "cat", "/catalog/_users"]).await.stdout;
    let stored: serde_json::Value = serde_json::from_str(&stored).unwrap();
    assert_eq!(stored["version"], 3);
    let mut leader = UsersClient::new(channel(cluster.address("m")).await);
    for accepts_restricted in [false, true] {
        let token_hash = stored["users"]["ada"]["tokens"]["t"]["hash"].as_str().unwrap().to_owned();
        let asked = GetLoginRequest { user: String::new(), token_hash, accepts_restricted };
        let login = leader.get_login(asked).await.unwrap().into_inner();
        assert_eq!(!login.identity.is_empty(), accepts_restricted);
    }
    assert_eq!(state_of("SHOW USERS; SHOW TOKENS; DROP TOKEN t").await, None);
}

#[tokio::test]
async fn a_session_belongs_to_its_user_and_a_restored_one_gains_no_rights() {
    let cluster = with_users("").await;
    let channel = channel(&cluster.user_urls("m")[0]).await;
    let (mut sessions, mut client) =
        (SessionsClient::new(channel.clone()), ClientClient::new(channel));
    let file = cluster.path("staff.csv");
    let temporary_objects =
        format!("CREATE TEMPORARY VIEW pay AS SELECT * FROM '{}'", file.display());
    let (session, state) =
        ("one".to_owned(), SessionState { temporary_objects, ..SessionState::default() });
    let open = OpenSessionRequest { session: session.clone(), state: Some(state) };
    sessions.open_session(request(Some("wes"), open)).await.unwrap();

    let get = request(Some("win"), GetSessionRequest { session: session.clone() });
    assert_eq!(sessions.get_session(get).await.unwrap_err().code(), Code::NotFound);
    let select =
        ExecuteRequest { text: "SELECT * FROM pay".into(), session, ..ExecuteRequest::default() };
    let mut events = client.execute(request(Some("wes"), select)).await.unwrap().into_inner();
    let event = events.message().await.unwrap().unwrap().event;
    assert!(matches!(&event, Some(Event::Failed(it)) if it.sql_state == "42501"), "{event:?}");
}
