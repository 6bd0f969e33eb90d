//! The `rainstorm fs` commands.

use std::sync::Arc;

use rainstorm_cluster::fs::{Config, FilesServer, Sdfs};
use rainstorm_cluster::identity::DataDirectory;
use rainstorm_core::time::SystemClock;
use rainstorm_proto::files::files_server;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;

use rainstorm_proto::membership::membership_server::MembershipServer;

use crate::master::Alone;
use crate::run;

#[tokio::test]
async fn files_are_kept_between_commands() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let content = "a,b\n1,2\n".repeat(700_000);
    std::fs::write(here.join("big.csv"), &content).unwrap();
    let ran = run(here, &["fs", "ls"]).await;
    assert_eq!(ran.code, Some(1));
    assert!(ran.stderr.contains("does not exist: specify --data DIR"), "{}", ran.stderr);
    for arguments in [&["fs", "put", "big.csv", "/in/"], &["fs", "put", "big.csv", "/in/x.csv"]] {
        let ran = run(here, arguments).await;
        assert_eq!((ran.code, &*ran.stderr), (Some(0), ""));
    }
    let listed = run(here, &["fs", "ls"]).await.stdout;
    assert!(listed.trim_end().ends_with("/in/"), "{listed}");
    let listed = run(here, &["fs", "ls", "-r", "/"]).await.stdout;
    assert!(listed.contains("5600000  ") && listed.contains("  /in/big.csv\n"), "{listed}");
    assert_eq!(run(here, &["fs", "cat", "/in/x.csv"]).await.stdout, content);
    assert_eq!(run(here, &["fs", "get", "in/x.csv"]).await.code, Some(0));
    assert_eq!(std::fs::read_to_string(here.join("x.csv")).unwrap(), content);
    let stat = run(here, &["fs", "stat", "sdfs:///in/x.csv"]).await.stdout;
    assert!(stat.contains("size      5600000\n") && stat.contains("etag"), "{stat}");
    let ran = run(here, &["fs", "put", "--create", "big.csv", "/in/x.csv"]).await;
    assert_eq!(ran.code, Some(1));
    assert!(ran.stderr.contains("in/x.csv already exists"), "{}", ran.stderr);
    assert_eq!(run(here, &["fs", "rm", "/in/x.csv"]).await.code, Some(0));
    let ran = run(here, &["fs", "cat", "/in/x.csv"]).await;
    assert_eq!((ran.code, &*ran.stderr), (Some(1), "error: file /in/x.csv does not exist\n"));
    assert_eq!(run(here, &["fs", "rm", "-r", "/in"]).await.code, Some(0));
    assert_eq!(run(here, &["fs", "ls"]).await.stdout, "");
}

#[tokio::test]
async fn directories_are_told_from_files() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::write(here.join("x"), "rain\n").unwrap();
    for path in ["/d/x", "/d/y", "/jobs/a/steps/1/head"] {
        assert_eq!(run(here, &["fs", "put", "x", path]).await.code, Some(0));
    }
    for (arguments, told) in [
        (&["cat", "/d"][..], "/d is a directory"),
        (&["mv", "/d/x", "/d/y/x"], "/d/y is a file, not a directory"),
        (&["put", "x", "/d/y/"], "/d/y is a file, not a directory"),
        (&["append", "x", "/d/y/z/x"], "/d/y is a file, not a directory"),
        (&["stat", "/d"], "/d is a directory"),
        (&["get", "/d"], "/d is a directory: use -r to copy it and its contents"),
        (&["ls", "/nosuch"], "no such file or directory: /nosuch"),
        (&["cat", "/x*"], "no file or directory matches '/x*'"),
        (&["rm", "/d"], "/d is a directory: use -r to remove it and its contents"),
        (
            &["put", "-", "/d/"],
            "'/d/' is a directory: specify a file name, because standard input has none",
        ),
        (&["get", "/d/x", "nowhere/x"], "directory nowhere does not exist"),
        (&["ls", "--data", "x"], "x is a file, not a data directory"),
        (&["rm", "-r", "/"], "/jobs holds the cluster's system data: use --force to remove it"),
        (
            &["rm", "-r", "jobs/a"],
            "/jobs/a holds the cluster's system data: use --force to remove it",
        ),
    ] {
        let ran = run(here, &[&["fs"][..], arguments].concat()).await;
        assert_eq!((ran.code, ran.stderr), (Some(1), format!("error: {told}\n")));
    }
    let ran = run(here, &["fs", "get", "/d/x", "-"]).await;
    assert_eq!((ran.code, &*ran.stdout), (Some(0), "rain\n"));
    let ran = run(here, &["fs", "cat", "/d/*"]).await;
    assert_eq!((ran.code, &*ran.stdout), (Some(0), "rain\nrain\n"));
    assert_eq!(run(here, &["fs", "get", "-r", "/d", "/jobs", "."]).await.code, Some(0));
    assert_eq!(std::fs::read_to_string(here.join("jobs/a/steps/1/head")).unwrap(), "rain\n");
    assert_eq!(run(here, &["fs", "put", "-r", "d", "x", "/copies"]).await.code, Some(0));
    let tree = run(here, &["fs", "tree", "/copies"]).await.stdout;
    assert_eq!(tree, "/copies\n├── d/\n│   ├── x\n│   └── y\n└── x\n");
    let listed = run(here, &["fs", "ls", "-r", "/copies"]).await.stdout;
    let names: Vec<_> = listed.lines().map(|line| line.rsplit(' ').next().unwrap()).collect();
    assert_eq!(names, ["/copies/d/x", "/copies/d/y", "/copies/x"]);
    assert_eq!(run(here, &["fs", "rm", "-r", "/copies/*"]).await.code, Some(0));
    let ran = run(here, &["fs", "rm", "/d/x", "/nosuch", "/d/y"]).await;
    assert_eq!((ran.code, &*ran.stderr), (Some(1), "error: file /nosuch does not exist\n"));
    assert!(run(here, &["fs", "ls", "-r"]).await.stdout.ends_with("  /jobs/a/steps/1/head\n"));
    assert_eq!(run(here, &["fs", "rm", "-r", "--force", "/"]).await.code, Some(0));
    assert_eq!(run(here, &["fs", "ls"]).await.stdout, "");
}

#[tokio::test]
async fn while_a_process_holds_the_directory_it_is_asked() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let mut held = DataDirectory::open(&here.join("rainstorm-data")).unwrap();
    let config = Config::new(held.files_path(), held.identity().node_id, Arc::new(SystemClock));
    let fs = Sdfs::open(config).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let service = files_server::FilesServer::new(FilesServer::new(fs));
    let server = tonic::transport::Server::builder()
        .add_service(MembershipServer::new(Alone))
        .add_service(service);
    rainstorm_base::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    held.publish_address(&address).unwrap();

    std::fs::write(here.join("a.txt"), "rain\n").unwrap();
    let ran = run(here, &["fs", "put", "a.txt", "/a.txt"]).await;
    assert_eq!((ran.code, &*ran.stderr), (Some(0), ""));
    assert_eq!(run(here, &["fs", "cat", "/a.txt"]).await.stdout, "rain\n");
    let ran = run(here, &["fs", "cat", "/b.txt"]).await;
    assert_eq!((ran.code, &*ran.stderr), (Some(1), "error: file /b.txt does not exist\n"));

    let ran = run(here, &["sql", "-c", "SELECT 1"]).await;
    assert_eq!(ran.code, Some(1));
    assert!(ran.stderr.contains(&format!("--master {address}")), "{}", ran.stderr);
}

#[tokio::test]
async fn a_master_that_cannot_be_reached_is_said_to_be_so() {
    let directory = tempfile::tempdir().unwrap();
    // A port that was free a moment ago.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    drop(listener);
    for command in [&["cat", "/a"][..], &["rm", "/a"], &["stat", "/a"], &["get", "/a"]] {
        let arguments = [&["fs"], command, &["--master", &address]].concat();
        let ran = run(directory.path(), &arguments).await;
        assert_eq!(ran.code, Some(1), "{command:?}");
        let expected = format!("cannot reach a node at {address}");
        assert!(ran.stderr.contains(&expected), "{command:?}: {}", ran.stderr);
        assert!(!ran.stderr.contains("is a directory"), "{command:?}: {}", ran.stderr);
    }
}

#[tokio::test]
async fn what_is_appended_is_shown_by_tail_as_it_comes() {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    // More than one append has, and more than is searched for a line at a time.
    let long = "x".repeat(1_200_000);
    std::fs::write(here.join("lines"), format!("first\n{long}\nlast\n")).unwrap();
    assert_eq!(run(here, &["fs", "append", "lines", "/log"]).await.stderr, "");
    assert_eq!(
        run(here, &["fs", "tail", "-n", "2", "/log"]).await.stdout,
        format!("{long}\nlast\n")
    );
    assert!(
        run(here, &["fs", "tail", "-f", "/log"]).await.stderr.contains("no cluster is running")
    );

    let _master = crate::serving(here, &["master", "--listen", "127.0.0.1:0"]).await;
    let mut tail =
        crate::rainstorm(here, &["fs", "tail", "-f", "-n", "1", "/log"]).spawn().unwrap();
    let mut lines = BufReader::new(tail.stdout.take().unwrap()).lines();
    let mut next = async || lines.next_line().await.unwrap().unwrap();
    assert_eq!(next().await, "last");
    let mut append = crate::rainstorm(here, &["fs", "append", "-", "/log"]);
    let mut append = append.stdin(std::process::Stdio::piped()).spawn().unwrap();
    for (written, shown) in [("one\ntw", "one"), ("o\n", "two")] {
        append.stdin.as_mut().unwrap().write_all(written.as_bytes()).await.unwrap();
        assert_eq!(next().await, shown);
    }
    std::fs::write(here.join("lines"), "next\n").unwrap();
    run(here, &["fs", "put", "lines", "/log"]).await;
    assert_eq!(next().await, "next");
}

#[tokio::test]
async fn names_stay_as_they_are() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::create_dir(here.join("ä")).unwrap();
    std::fs::write(here.join("ä/ü #%41~"), "hi").unwrap();
    run(here, &["fs", "put", "-r", "ä", "/in/"]).await;
    run(here, &["fs", "cp", "/in/ä/ü #%41~", "/out/"]).await;
    assert_eq!(run(here, &["fs", "cat", "/out/ü #%41~"]).await.stdout, "hi");
}

/// Makes a data directory in which each file holds its own path.
async fn with_files(paths: &[&str]) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    for path in paths {
        let local = here.join("local").join(path);
        std::fs::create_dir_all(local.parent().unwrap()).unwrap();
        std::fs::write(local, path).unwrap();
    }
    let mut put = crate::rainstorm(&here.join("local"), &["fs", "put", "-r", "--force"]);
    let names = std::fs::read_dir(here.join("local")).unwrap().map(|it| it.unwrap().file_name());
    put.args(names).args(["/", "--data", "../rainstorm-data"]);
    assert!(put.status().await.unwrap().success());
    directory
}

async fn fs(here: &std::path::Path, command: &str) -> crate::Ran {
    run(here, &["fs"].into_iter().chain(command.split(' ')).collect::<Vec<_>>()).await
}

/// Checks that each command fails with its message, and that no file has changed.
async fn check_refused(here: &std::path::Path, commands: &[(&str, &str)]) {
    let before = fs(here, "ls -r /").await.stdout;
    for (command, message) in commands {
        let ran = fs(here, command).await;
        assert_eq!(ran.code, Some(1), "{command}");
        assert!(ran.stderr.starts_with(&format!("error: {message}")), "{command}: {}", ran.stderr);
    }
    assert_eq!(fs(here, "ls -r /").await.stdout, before);
}

#[tokio::test]
async fn a_transfer_that_would_lose_a_file_or_stop_halfway_changes_nothing() {
    let files = ["a/w", "a/x", "b/x", "c/x/y", "dest/a/x", "n/n/n/x", "n/n/x"];
    let directory = with_files(&files).await;
    let here = directory.path();
    std::fs::create_dir(here.join("out")).unwrap();
    let refused = [
        ("mv /a/w /a/x /b/x /dest/", "/a/x and /b/x both need the name /dest/x"),
        ("cp /[ab]/* /dest", "/a/x and /b/x both need the name /dest/x"),
        ("mv /a/x /c/x /dest", "/a/x and /c/x/y both need the name /dest/x"),
        ("put local/a/x local/b/x /dest", "local/a/x and local/b/x both need the name /dest/x"),
        ("get /a/w /a/x /b/x out", "/a/x and /b/x both need the name out/x"),
        ("mv /a/w /b/x /b", "cannot copy or move /b/x into itself, /b/x"),
        ("mv /b /a /a/inner", "cannot copy or move /a into itself, /a/inner/a"),
        ("mv /a /a/x /new/", "/a/x would be moved twice"),
        ("cp -r /n/n /", "/n/n/n/x would replace /n/n/x, which is a source too"),
        ("mv /a /dest", "/a/x would replace /dest/a/x"),
        ("mv /a/w /nosuch /dest", "no such file or directory: /nosuch"),
        ("mv /a/w /a/x /c", "/c/x is a directory"),
        ("put local/a/w nosuch /dest", "cannot read nosuch"),
    ];
    check_refused(here, &refused).await;
    assert_eq!(std::fs::read_dir(here.join("out")).unwrap().count(), 0);

    for command in ["mv /b/x /b/* /new", "mv /new/x /a/w", "mv --force /a /dest", "rm -r /n/**"] {
        assert_eq!(fs(here, command).await.stderr, "", "{command}");
    }
    assert_eq!(fs(here, "cat /dest/a/*").await.stdout, "b/xa/x");
}

#[tokio::test]
async fn system_data_changes_only_with_force() {
    let system = ["_logs/d/n/1", "catalog/default", "jobs/j/steps/1/head", "members/admin-states"];
    let directory = with_files(&[&system[..], &["in/default", "members/a.csv"]].concat()).await;
    let here = directory.path();
    let refused = [
        ("rm -r /*", "/_logs holds the cluster's system data"),
        ("rm -r /in /members", "/members holds the cluster's system data"),
        ("mv /in /_logs /old/", "/_logs holds the cluster's system data"),
        ("mv /jobs/j /old", "/jobs/j holds the cluster's system data"),
        ("mv /in/default /catalog", "/catalog/default holds the cluster's system data"),
        ("cp /in/* /members/admin-states", "/members/admin-states holds the cluster's system data"),
        ("put -r local/in local/catalog /", "/catalog/default holds the cluster's system data"),
        (
            "put local/in/default /jobs/k/submitted",
            "/jobs/k/submitted holds the cluster's system data",
        ),
        (
            "append - sdfs:///jobs/j/steps/1/head",
            "/jobs/j/steps/1/head holds the cluster's system data",
        ),
    ];
    check_refused(here, &refused).await;

    for command in [
        "cp -r /jobs /backup",
        "mv /members/a.csv /members/b.csv",
        "append --force local/in/default /catalog/default",
        "rm -r --force /_logs",
    ] {
        assert_eq!(fs(here, command).await.stderr, "", "{command}");
    }
    assert_eq!(fs(here, "cat /catalog/default").await.stdout, "catalog/defaultin/default");
}
