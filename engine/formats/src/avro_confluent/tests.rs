//! Requests to a registry are tested in `tests/services`.

use super::*;
use crate::testing::{decode, spec};

const URL: (&str, &str) = ("url", "http://127.0.0.1:1");

fn refusal(options: &[(&str, &str)]) -> String {
    AvroConfluentFormat.encoder(&spec("a INT", options)).err().unwrap().to_string()
}

#[test]
fn a_message_without_a_schema_id_is_malformed_and_needs_no_request() {
    assert_eq!(
        decode(&AvroConfluentFormat, &spec("a INT", &[URL]), &[b"{}", b"\0\0", b"\0\xff\0\0\0"]),
        [
            "0! malformed Avro: unknown magic byte 0x7b: it was not written with a schema registry",
            "1! malformed Avro: it is too short for the magic byte and a schema id",
            "2! malformed Avro: the registry has no schema with id 4278190080",
        ]
    );
}

#[test]
fn missing_and_unsupported_options_are_named() {
    assert_eq!(refusal(&[]), "format 'avro-confluent' needs the option 'url'");
    assert_eq!(refusal(&[URL]), "a sink of format 'avro-confluent' needs the option 'subject'");
    assert!(refusal(&[URL, ("ssl.truststore.location", "/a.jks")]).contains("JKS and PKCS12"));
    assert_eq!(
        refusal(&[URL, ("bearer-auth.credentials-source", "OAUTHBEARER")]),
        "option 'bearer-auth.credentials-source' = 'OAUTHBEARER' is not supported: use STATIC_TOKEN"
    );
}

#[test]
fn invalid_credentials_are_not_shown() {
    assert_eq!(
        refusal(&[("schema-registry.url", "ftp://ann:hunter2@127.0.0.1")]),
        "option 'schema-registry.url' is invalid: expected an http or https URL"
    );
    assert_eq!(
        refusal(&[URL, ("properties.basic.auth.user.info", "hunter2")]),
        "option 'properties.basic.auth.user.info' is invalid: expected user:password"
    );
}

#[test]
fn a_declared_schema_must_match_the_table() {
    for (fields, reason) in [
        (r#"{"name": "b", "type": "int"}"#, "field 'a': the schema lacks it"),
        (r#"{"name": "a", "type": "string"}"#, "field 'a': cannot convert int to string"),
        (
            r#"{"name": "a", "type": "int"}, {"name": "b", "type": "int"}"#,
            "field 'b': it is missing, cannot be NULL and has no default",
        ),
    ] {
        let schema = format!(r#"{{"type": "record", "name": "r", "fields": [{fields}]}}"#);
        let message = refusal(&[URL, ("subject", "s"), ("schema", &schema)]);
        assert_eq!(message, format!("option 'schema' does not match the table: {reason}"));
    }
}
