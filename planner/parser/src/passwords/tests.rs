use super::*;

fn masked(text: &str) -> String {
    Passwords::find(text).masked()
}

#[test]
fn values_of_secret_options_are_masked() {
    for (text, expected) in [
        (
            "('a' = 'b', 'x.password' = 'it''s', 'c' = 'd')",
            "('a' = 'b', 'x.password' = '******', 'c' = 'd')",
        ),
        ("('password'='a'', b')", "('password'='******')"),
        ("(\n-- 'sasl.jaas.config' = 'old',\n)", "(\n-- 'sasl.jaas.config' = '******',\n)"),
        (
            "('x.url' = 'https://me:p@ss@host,http://b')",
            "('x.url' = 'https://me:******@host,http://b')",
        ),
        ("create secret s as 'a;b'; SELECT 'c'", "create secret s as '******'; SELECT 'c'"),
    ] {
        assert_eq!(masked(text), expected);
    }
}

#[test]
fn invalid_statements_are_masked_too() {
    for text in [
        "('password' 'hunter2')",
        "('password' = \"hunter2\")",
        "('password' = hunter2)",
        "('password' = 'hunter2",
        "('topic' = 't' 'password' = 'hunter2')",
        "(properties.sasl.password = 'hunter2')",
        "(\"properties.sasl.password\": 'hunter2')",
        "('sasl.jaas.config' = 'M required username='me' password='hunter2';')",
        "CREATE SECRET s 'hunter2'",
        "CREATE SECRET 'hunter2'",
        "CREATE OR REPLACE SECRET s (TYPE kafka, PASSWORD 'hunter2');",
        "CREATE SECRET s AS hunter2;",
        "CREATE SECRET s /* prod */ AS -- new\n'hunter2';",
        "('password' = -- prod\n'hunter2')",
        "('x.url' = 'http://me:hunter2,1@host')",
    ] {
        assert!(!masked(text).contains("hunter2"), "{text}");
        assert_eq!(Passwords::find(text).starred().len(), text.len());
    }
}

#[test]
fn references_and_other_text_are_shown() {
    for text in [
        "('password' = '{{secret:kafka}}', 'token' = '${TOKEN}')",
        r#"('jaas' = 'a.B required username="me" password="{{env:P}}";')"#,
        "SELECT * FROM t WHERE doc ->> 'token' = 'x' OR 'secret' = kind",
        "('fields.password.length' = '8')",
        "SELECT 'password', 'x', t.token FROM t WHERE password = 'x' AND t.token = 'y'",
    ] {
        assert_eq!(masked(text), text);
    }
}

#[test]
fn a_variable_in_a_password_is_secret() {
    let passwords = Passwords::find("('topic' = '${T}', 'password' = '${P}')");
    assert!(passwords.has_variable("P") && !passwords.has_variable("T"));
}

#[test]
fn an_error_inside_a_value_does_not_quote_it() {
    let passwords = Passwords::find("(\n'jaas' = 'password='abc';')");
    let message = passwords.mask_message("expected ), found: abc", 2, 21);
    assert_eq!(message, "expected ), found: ******");
}

#[test]
fn escapes_and_nested_comments_hide_no_password() {
    for text in [
        r"CREATE USER u PASSWORD E'a\'; hunter2'",
        r"('password' = E'a;\', hunter2')",
        r"(E'password' = 'hunter2')",
        "CREATE SECRET s /* a /* b */ c;\n */ AS 'x;hunter2'",
        "/* old /* 'password' = 'hunter2' */ */",
    ] {
        assert!(!masked(text).contains("hunter2"), "{text}");
    }
}

#[test]
fn tokens_in_urls_are_masked() {
    let options = "('url' = 'https://host/hook?id=7&access_token=abc&sig=d%2F', 'a' = 'b')";
    let masked = Passwords::find(options).masked();
    assert_eq!(
        masked,
        "('url' = 'https://host/hook?id=7&access_token=******&sig=******', 'a' = 'b')"
    );
    assert_eq!(super::without_url_path(&masked), "('url' = 'https://host/******', 'a' = 'b')");
}
