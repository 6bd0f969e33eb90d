//! The functions of catalog queries whose parameters have fixed types.

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::Result;

use super::context::{Assignment, Context};
use super::datum::{BOOL, Base, Datum, INT4, INT8, Kind, TEXT};
use super::error::{bad_data, invalid, unsupported};
use super::objects::{Attribute, DATABASE, OWNER, Object, PG_CATALOG, parse_name, quote};
use super::roles::role_oid;
use super::{privileges, query, types};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Word;

const TEXTS: Kind = Base::Text.array();
const OID: Kind = INT8;
const UTF8: i64 = 6;

/// The functions that are called without parentheses.
pub(super) const BARE: [&str; 6] =
    ["current_catalog", "current_schema", "current_user", "current_role", "session_user", "user"];

pub(super) struct Function {
    pub(super) name: &'static str,
    pub(super) parameters: &'static [Kind],
    /// The number of parameters that must be given. If one of those is NULL, so is the result.
    pub(super) required: usize,
    pub(super) result: Kind,
    pub(super) body: fn(&Call<'_>) -> Result<Datum>,
}

pub(super) struct Call<'a> {
    pub(super) arguments: &'a [Datum],
    pub(super) context: &'a Context,
}

const fn function(
    name: &'static str,
    parameters: &'static [Kind],
    required: usize,
    result: Kind,
    body: fn(&Call<'_>) -> Result<Datum>,
) -> Function {
    Function { name, parameters, required, result, body }
}

/// The functions that describe the server or its objects. Rainstorm's SQL does not have them.
#[rustfmt::skip]
static OF_CATALOG: &[Function] = &[
    function("version", &[], 0, TEXT, |it| Ok(format!("PostgreSQL {}", it.setting("server_version").unwrap_or_default()).into())),
    function("current_database", &[], 0, TEXT, |_| Ok(DATABASE.into())),
    function("current_catalog", &[], 0, TEXT, |_| Ok(DATABASE.into())),
    function("current_schema", &[], 0, TEXT, |it| Ok(it.context.objects.path.first().map(String::as_str).into())),
    function("current_schemas", &[BOOL], 1, TEXTS, |it| Ok(it.flag(0).then_some(PG_CATALOG).into_iter().chain(it.context.objects.path.iter().map(String::as_str)).collect())),
    function("current_user", &[], 0, TEXT, user),
    function("current_role", &[], 0, TEXT, user),
    function("session_user", &[], 0, TEXT, user),
    function("user", &[], 0, TEXT, user),
    function("has_database_privilege", &[TEXT, TEXT, TEXT], 3, BOOL, has_database_privilege),
    function("has_schema_privilege", &[TEXT, TEXT, TEXT], 3, BOOL, privileges::on_schema),
    function("has_table_privilege", &[TEXT, TEXT, TEXT], 3, BOOL, privileges::on_table),
    function("has_any_column_privilege", &[TEXT, TEXT, TEXT], 3, BOOL, privileges::on_table),
    function("acldefault", &[TEXT, OID], 2, TEXTS, |it| Ok(privileges::of_owner(it.text(0), &role_name(it.context, it.int(1))?).into_iter().collect())),
    function("pg_backend_pid", &[], 0, INT4, |it| Ok(i64::from(it.context.backend).into())),
    function("pg_terminate_backend", &[INT8, INT8], 1, BOOL, |it| Ok(terminate_backend(it).into())),
    function("current_setting", &[TEXT, BOOL], 1, TEXT, current_setting),
    function("set_config", &[TEXT, TEXT, BOOL], 3, TEXT, set_config),
    function("pg_my_temp_schema", &[], 0, OID, |_| Ok(0.into())),
    function("pg_is_in_recovery", &[], 0, BOOL, |_| Ok(false.into())),
    // Pools call it to reset a connection. There are no advisory locks.
    function("pg_advisory_unlock_all", &[], 0, TEXT, |_| Ok("".into())),
    function("pg_encoding_to_char", &[INT4], 1, TEXT, |it| Ok(if it.int(0) == UTF8 { "UTF8" } else { "" }.into())),
    function("pg_get_userbyid", &[OID], 1, TEXT, |it| role_name(it.context, it.int(0)).map(Datum::from)),
    function("quote_ident", &[TEXT], 1, TEXT, |it| Ok(quote(it.text(0)).into())),
    function("parse_ident", &[TEXT], 1, TEXTS, parse_ident),

    function("format_type", &[OID, INT4], 1, TEXT, |it| Ok(types::format(it.int(0), it.int(1)).unwrap_or("???".into()).into())),
    function("to_regtype", &[TEXT], 1, Base::RegType.single(), |it| Ok(types::oid_of(it.text(0)).into())),
    function("to_regclass", &[TEXT], 1, Base::RegClass.single(), |it| it.context.relation(it.text(0)).map(Datum::from)),
    function("pg_type_is_visible", &[OID], 1, BOOL, |it| Ok(types::find(it.int(0)).map(|_| true).into())),
    function("pg_collation_is_visible", &[OID], 1, BOOL, |it| Ok((it.int(0) == types::DEFAULT_COLLATION).then_some(true).into())),
    function("pg_table_is_visible", &[OID], 1, BOOL, |it| Ok(it.object().or(it.indexed()).map(|it| it.is_visible).into())),
    function("pg_relation_is_publishable", &[OID], 1, BOOL, |it| Ok(it.object().map(|_| false).into())),
    function("obj_description", &[OID, TEXT], 1, TEXT, |it| Ok(it.object().and_then(|it| it.comment.as_deref()).into())),
    function("col_description", &[OID, INT4], 2, TEXT, |it| Ok(it.column().and_then(|it| it.comment.as_deref()).into())),
    function("pg_get_viewdef", &[Base::RegClass.single(), BOOL], 1, TEXT, |it| Ok(it.object().and_then(|it| it.definition.as_deref()).into())),
    function("pg_get_indexdef", &[OID, INT4, BOOL], 1, TEXT, |it| Ok(index_definition(it).into())),
    function("pg_get_constraintdef", &[OID, BOOL], 1, TEXT, |it| Ok(constraint_definition(it).into())),

    // Sizes are not known, and the other functions describe objects that do not exist.
    function("pg_table_size", &[Base::RegClass.single()], 1, INT8, |_| Ok(Datum::Null)),
    function("pg_relation_size", &[Base::RegClass.single()], 1, INT8, |_| Ok(Datum::Null)),
    function("pg_total_relation_size", &[Base::RegClass.single()], 1, INT8, |_| Ok(Datum::Null)),
    function("pg_database_size", &[TEXT], 1, INT8, |_| Ok(Datum::Null)),
    function("pg_stat_get_numscans", &[OID], 1, INT8, |_| Ok(Datum::Null)),
    function("pg_get_partkeydef", &[OID], 1, TEXT, |_| Ok(Datum::Null)),
    function("pg_get_triggerdef", &[OID, BOOL], 1, TEXT, |_| Ok(Datum::Null)),
    function("pg_tablespace_location", &[OID], 1, TEXT, |_| Ok("".into())),
    function("shobj_description", &[OID, TEXT], 2, TEXT, |_| Ok(Datum::Null)),
    function("pg_size_pretty", &[INT8], 1, TEXT, |it| Ok(pretty_size(it.int(0)).into())),
    function("pg_get_expr", &[TEXT, OID, BOOL], 2, TEXT, |it| Ok(it.text(0).into())),
    function("pg_get_ruledef", &[OID, BOOL], 1, TEXT, |_| Ok(Datum::Null)),
    function("pg_get_serial_sequence", &[TEXT, TEXT], 2, TEXT, |_| Ok(Datum::Null)),
    function("pg_get_statisticsobjdef_columns", &[OID], 1, TEXT, |_| Ok(Datum::Null)),
];

#[rustfmt::skip]
static OF_STRINGS: &[Function] = &[
    function("lower", &[TEXT], 1, TEXT, |it| Ok(it.text(0).to_lowercase().into())),
    function("upper", &[TEXT], 1, TEXT, |it| Ok(it.text(0).to_uppercase().into())),
    function("length", &[TEXT], 1, INT4, |it| Ok((it.text(0).chars().count() as i64).into())),
    function("format", &[TEXT; 8], 1, TEXT, format),
    function("quote_literal", &[TEXT], 1, TEXT, |it| Ok(format!("'{}'", it.text(0).replace('\'', "''")).into())),
    function("replace", &[TEXT, TEXT, TEXT], 3, TEXT, replace),
    function("btrim", &[TEXT, TEXT], 1, TEXT, |it| Ok(it.text(0).trim_matches(it.trimmed()?).into())),
    function("ltrim", &[TEXT, TEXT], 1, TEXT, |it| Ok(it.text(0).trim_start_matches(it.trimmed()?).into())),
    function("rtrim", &[TEXT, TEXT], 1, TEXT, |it| Ok(it.text(0).trim_end_matches(it.trimmed()?).into())),
    function("substring", &[TEXT, INT4, INT4], 2, TEXT, substring),
    function("string_to_array", &[TEXT, TEXT], 2, TEXTS, string_to_array),
];

pub(super) fn find(name: &str) -> Option<&'static Function> {
    OF_CATALOG.iter().chain(OF_STRINGS).find(|function| function.name == name)
}

/// Returns whether the arguments of a function are cast to text, whatever their types.
pub(super) fn takes_any_as_text(name: &str) -> bool {
    ["format", "pg_database_size"].contains(&name)
        || (name.starts_with("has_") && find(name).is_some())
}

/// Returns whether a word calls a function that the planner does not have.
pub(super) fn is_exclusive(word: &str, has_parentheses: bool) -> bool {
    let is = |name: &str| name.eq_ignore_ascii_case(word);
    if has_parentheses { OF_CATALOG.iter().any(|it| is(it.name)) } else { BARE.into_iter().any(is) }
}

/// Returns whether a word calls a function that only the planner has.
pub(super) fn is_only_in_planner(word: &Word, has_parentheses: bool) -> bool {
    use Keyword::{
        CURRENT_DATE, CURRENT_TIME, CURRENT_TIMESTAMP, LOCALTIME, LOCALTIMESTAMP, NoKeyword,
    };
    let name = word.value.to_lowercase();
    let is_known = || {
        find(&name).is_some()
            || name.contains("pg_")
            || name.starts_with("array_")
            || query::is_special(&name)
    };
    matches!(
        word.keyword,
        CURRENT_DATE | CURRENT_TIME | CURRENT_TIMESTAMP | LOCALTIME | LOCALTIMESTAMP
    ) || (has_parentheses && word.keyword == NoKeyword && !is_known())
}

/// Returns whether a word names a function or a type that may look up an object.
pub(super) fn reads_objects(word: &str) -> bool {
    let word = word.to_lowercase();
    let takes_id = |it: &Function| it.parameters.first().is_some_and(|it| it.base.is_integer());
    if word == "pg_terminate_backend" {
        return false;
    }
    word.ends_with("regclass") || word.ends_with("_privilege") || find(&word).is_some_and(takes_id)
}

impl<'a> Call<'a> {
    /// Returns an argument, or 0 if it is missing. The others below have such defaults too.
    fn int(&self, index: usize) -> i64 {
        self.arguments.get(index).and_then(Datum::int).unwrap_or_default()
    }

    pub(super) fn text(&self, index: usize) -> &'a str {
        self.arguments.get(index).and_then(Datum::text).unwrap_or_default()
    }

    fn flag(&self, index: usize) -> bool {
        self.arguments.get(index) == Some(&Datum::Bool(true))
    }

    fn object(&self) -> Option<&'a Object> {
        self.context.objects.get(self.int(0))
    }

    fn indexed(&self) -> Option<&'a Object> {
        self.context.objects.of_index(self.int(0))
    }

    fn column(&self) -> Option<&'a Attribute> {
        self.object()?.columns.get(usize::try_from(self.int(1) - 1).ok()?)
    }

    fn setting(&self, name: &str) -> Option<&'a str> {
        let found = self.context.settings.iter().find(|it| it.0.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the test for the characters to trim.
    fn trimmed(&self) -> Result<impl Fn(char) -> bool + use<'a>> {
        let characters = if self.arguments.len() > 1 { self.text(1) } else { " " };
        self.context.spend(characters.len().saturating_mul(self.text(0).len()) / 256)?;
        Ok(move |character| characters.contains(character))
    }
}

#[expect(clippy::unnecessary_wraps, reason = "it is the body of a function")]
fn user(call: &Call<'_>) -> Result<Datum> {
    Ok(call.context.user.as_str().into())
}

/// Asks for the termination of a session, and returns whether the user may do that.
fn terminate_backend(call: &Call<'_>) -> bool {
    let (id, mut effects) = (call.int(0), call.context.effects.borrow_mut());
    let is_allowed = call.context.sessions.contains(&id);
    if is_allowed {
        effects.terminations.push(id);
    } else {
        effects.warnings.push(format!("there is no session {id}, or it belongs to another user"));
    }
    is_allowed
}

fn has_database_privilege(call: &Call<'_>) -> Result<Datum> {
    if call.text(1) == DATABASE && call.text(2).eq_ignore_ascii_case("CONNECT") {
        return Ok(true.into());
    }
    Err(unsupported(format!("the privilege {} on the database {}", call.text(2), call.text(1))))
}

fn current_setting(call: &Call<'_>) -> Result<Datum> {
    match call.setting(call.text(0)) {
        None if !call.flag(1) => {
            let message = format!("unrecognized configuration parameter \"{}\"", call.text(0));
            Err(invalid(SqlErrorCode::InvalidSetting, message))
        }
        value => Ok(value.into()),
    }
}

fn set_config(call: &Call<'_>) -> Result<Datum> {
    call.context.hold(size_of::<Assignment>() + call.text(0).len() + call.text(1).len())?;
    let (name, value) = (call.text(0).to_owned(), call.text(1).to_owned());
    call.context.effects.borrow_mut().assignments.push(Assignment {
        name,
        value,
        is_local: call.flag(2),
    });
    Ok(call.text(1).into())
}

fn role_name(context: &Context, oid: i64) -> Result<String> {
    context.spend(context.roles.len())?;
    let name = context.roles.keys().find(|name| role_oid(name) == oid).map(String::as_str);
    let name = name.or((oid == OWNER.0).then_some(OWNER.1));
    Ok(name.map_or_else(|| format!("unknown (OID={oid})"), str::to_owned))
}

/// Supports `%s`, `%I` and `%%`.
fn format(call: &Call<'_>) -> Result<Datum> {
    let (mut text, mut used, mut characters) = (String::new(), 0, call.text(0).chars());
    while let Some(character) = characters.next() {
        let conversion = if character == '%' { characters.next() } else { None };
        used += usize::from(conversion.is_some_and(|it| it != '%'));
        match conversion {
            None | Some('%') => text.push(character),
            Some(_) if used >= call.arguments.len() => {
                return Err(bad_data("too few arguments for format()"));
            }
            Some('s') => text.push_str(call.text(used)),
            Some('I') => text.push_str(&quote(call.text(used))),
            Some(other) => return Err(unsupported(format!("%{other} in format()"))),
        }
    }
    call.context.hold(text.len()).map(|()| text.into())
}

fn parse_ident(call: &Call<'_>) -> Result<Datum> {
    call.context.hold(call.text(0).len() * size_of::<Datum>())?;
    let parts = parse_name(call.text(0)).map(Datum::from_iter);
    parts.ok_or_else(|| bad_data(format!("'{}' is not a valid identifier", call.text(0))))
}

fn index_definition(call: &Call<'_>) -> Option<String> {
    let table = call.indexed()?;
    if let Ok(column) = usize::try_from(call.int(1) - 1) {
        return Some(table.key.get(column).map(|name| quote(name)).unwrap_or_default());
    }
    let (name, key) = (quote(&table.key_name()), table.key_sql());
    Some(format!("CREATE UNIQUE INDEX {name} ON {} USING btree ({key})", table.full_name()))
}

fn constraint_definition(call: &Call<'_>) -> Option<String> {
    let (objects, oid) = (&call.context.objects, call.int(0));
    let key = objects.of_constraint(oid).map(|table| format!("PRIMARY KEY ({})", table.key_sql()));
    let mut checks = objects.iter().flat_map(Object::checks);
    key.or_else(|| {
        checks.find(|it| it.0 == oid).map(|(.., condition)| format!("CHECK (({condition}))"))
    })
}

fn pretty_size(bytes: i64) -> String {
    let units = ["bytes", "kB", "MB", "GB", "TB", "PB"];
    let scaled = |power: usize| (bytes as f64 / 1024_f64.powi(power as i32)).round();
    let power = (0..units.len()).find(|it| scaled(*it).abs() < 10_240.0).unwrap_or(units.len() - 1);
    format!("{} {}", scaled(power), units[power])
}

fn replace(call: &Call<'_>) -> Result<Datum> {
    let (text, old, new) = (call.text(0), call.text(1), call.text(2));
    if old.is_empty() {
        return Ok(text.into());
    }
    call.context.hold(text.matches(old).count().saturating_mul(new.len()))?;
    Ok(text.replace(old, new).into())
}

fn substring(call: &Call<'_>) -> Result<Datum> {
    if call.arguments.contains(&Datum::Null) {
        return Ok(Datum::Null);
    }
    if call.int(2) < 0 {
        return Err(bad_data("the length of a substring must not be negative"));
    }
    let start = call.int(1);
    let end = if call.arguments.len() > 2 { start + call.int(2) } else { i64::MAX };
    let characters = (1..).zip(call.text(0).chars());
    let kept = characters.filter(|(place, _)| (start..end).contains(place));
    Ok(kept.map(|it| it.1).collect::<String>().into())
}

fn string_to_array(call: &Call<'_>) -> Result<Datum> {
    let (text, separator) = (call.text(0), call.text(1));
    call.context.hold(text.len() * size_of::<Datum>())?;
    Ok(match (text, separator) {
        ("", _) => Datum::Array([].into()),
        (_, "") => [text].into_iter().collect(),
        _ => text.split(separator).collect(),
    })
}
