//! The encryption of secrets. Each command starts a cluster on the same data.

use std::fs;
use std::path::Path;

use rainstorm_testing::{Cluster, eventually};

use crate::{Ran, program, run};

const VALUE: &str = "correct-horse-battery";
const KEYS: [&str; 2] = ["0123456789abcdef0123456789abcdef", "fedcba9876543210fedcba9876543210"];

/// Creating a secret again succeeds only if the stored value can be read and is equal.
async fn create(here: &Path, keys: &[&str]) -> Ran {
    fs::write(here.join("keys"), keys.join("\n")).unwrap();
    let sql = format!("CREATE SECRET pass AS '{VALUE}'");
    let flags = if keys.is_empty() { &[][..] } else { &["--secrets-key-file", "keys"] };
    run(here, &[&["sql", "-c", &sql], flags].concat()).await
}

fn has_value(directory: &Path) -> bool {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
        if path.is_dir() {
            return has_value(&path);
        }
        fs::read(path)
            .is_ok_and(|bytes| bytes.windows(VALUE.len()).any(|it| it == VALUE.as_bytes()))
    })
}

#[tokio::test]
async fn an_encrypted_secret_is_in_no_file_and_needs_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    assert_eq!(create(here, &KEYS[..1]).await.code, Some(0));
    assert_eq!(run(here, &["backup", "copy"]).await.code, Some(0));
    assert!(!has_value(here));
    for (keys, words) in [
        (&[][..], "this node has no key"),
        (&KEYS[1..], "was encrypted with another key"),
        (&["short"], "at least 32 characters"),
    ] {
        let ran = create(here, keys).await;
        assert!(ran.code != Some(0) && ran.stderr.contains(words), "{}", ran.stderr);
    }
    assert_eq!(create(here, &KEYS[..1]).await.code, Some(0));
}

#[tokio::test]
async fn a_leader_encrypts_the_stored_secrets_with_its_first_key() {
    let (mut cluster, sql) = (Cluster::new(program), format!("CREATE SECRET pass AS '{VALUE}'"));
    cluster.start_with("m", &[]).await;
    cluster.csv(&sql).await;
    let mut stored = cluster.run(["fs", "cat", "/catalog/_secrets/pass"]).await.stdout;
    assert!(stored.contains(VALUE));
    cluster.variables = vec![("RAINSTORM_SECRETS_KEY_FILE", "keys")];
    for (keys, changes) in
        [(&[KEYS[0]][..], true), (&[KEYS[1], KEYS[0]], true), (&[KEYS[1]], false)]
    {
        cluster.kill("m").await;
        cluster.write("keys", &keys.join("\n"));
        cluster.start_with("m", &[]).await;
        stored = eventually("the secret is encrypted", async || {
            let now = cluster.run(["fs", "cat", "/catalog/_secrets/pass"]).await.stdout;
            (now.contains("encrypted") && (now != stored) == changes).then_some(now)
        })
        .await;
        cluster.csv(&sql).await;
    }
    cluster.write("job.sql", &sql);
    assert!(cluster.run(["submit", "job.sql"]).await.stderr.contains("without encryption"));
    let table = "CREATE TABLE t (a INT) WITH ('connector' = 'jdbc', 'table-name' = 't',
        'url' = 'jdbc:postgresql://127.0.0.1/db', 'username' = 'u', 'password' = 'p')";
    assert!(cluster.run(["sql", "-c", table]).await.stderr.contains("without encryption"));
}
